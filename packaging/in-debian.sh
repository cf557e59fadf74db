#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# in-debian.sh: runs a command on this source tree in a minimal Debian root. The root has its own
# mount and process namespaces, so whatever the command mounts or starts ends with it. It shares the
# kernel, the devices and the network with this machine, and is not a security boundary.
set -euo pipefail

usage() {
  cat <<'USAGE'
usage: packaging/in-debian.sh [--root DIR] [--mirror URL] 12|13 [COMMAND...]

Runs COMMAND (default: a shell) as root in a minimal Debian 12 or 13, which is created on first use.
The source tree is read-only there, and its build/ is DIR/build. Delete DIR to start afresh.
GCC and CMake are installed there with the micromamba of this machine.
  --root DIR     where that Debian is kept (default: build/debian-12 or build/debian-13)
  --mirror URL   the Debian mirror of a new root (default: that of mmdebstrap)

Variables named METARING_* are passed on.
USAGE
}

fail() {
  echo "in-debian.sh: $*" >&2
  exit 1
}

tree=$(realpath -- "$(dirname -- "$0")/..")
root=
mirror=()
while [[ ${1:-} == -* ]]; do
  case $1 in
    -h | --help) usage; exit 0 ;;
    --root) (($# > 1)) || fail "--root needs a directory"; root=$(realpath -m -- "$2") ;;
    --mirror) (($# > 1)) || fail "--mirror needs a URL"; mirror=("$2") ;;
    *) usage >&2; exit 2 ;;
  esac
  shift 2
done
release=${1:-}
case $release in
  12) suite=bookworm ;;
  13) suite=trixie ;;
  *) usage >&2; exit 2 ;;
esac
shift
(($# > 0)) || set -- bash
root=${root:-$tree/build/debian-$release}
((EUID == 0)) || fail "needs root; run it with sudo"

# The marker is written last, so that an interrupted installation is not taken for a root.
marker=$root/etc/metaring-root
if [[ ! -e $root ]]; then
  command -v mmdebstrap >/dev/null || "$tree/packaging/deps.sh" machines >&2
  echo "in-debian.sh: installing Debian $release in $root" >&2
  mkdir -p "$root"
  unshare --mount mmdebstrap --quiet --variant=minbase --dpkgopt=force-unsafe-io \
    "$suite" "$root" "${mirror[@]}" </dev/null
  # Packages must not start their services on this machine's network.
  printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
  chmod +x "$root/usr/sbin/policy-rc.d"
  echo "$release" >"$marker"
fi
[[ -f $marker && $(<"$marker") == "$release" ]] ||
  fail "$root is not a complete Debian $release created by this script; choose another --root"
"$tree/packaging/toolchain.sh" --into "$root/build/toolchain"

enter() {  # TREE ROOT COMMAND...
  local tree=$1 root=$2 history
  shift 2
  mount --bind "$root" "$root"
  cd "$root"
  mkdir -p src build .old
  mount --bind -o ro "$tree" src
  mount --bind build src/build
  # The linters read the history, which a git worktree keeps elsewhere.
  if [[ -f $tree/.git ]]; then
    history=$(git -C "$tree" rev-parse --path-format=absolute --git-common-dir)
    mount --bind --mkdir -o ro "$history" ".$history"
  fi
  mount -t proc proc proc
  mount -t sysfs sysfs sys
  mount -t tmpfs -o mode=755 tmpfs run
  mount --bind /dev dev
  mount --bind /dev/pts dev/pts
  mount -t tmpfs tmpfs dev/shm
  cp --remove-destination /etc/hosts /etc/resolv.conf etc/
  # Unlike chroot, this drops the copies of this machine's mounts, which would keep them busy.
  pivot_root . .old
  umount --lazy /.old
  cd /src
  # This shell stays process 1 and reaps the daemons that the command leaves behind.
  "$@" || exit
}

[[ -d $tree/build ]] ||
  install -d -o "$(stat -c %u "$tree")" -g "$(stat -c %g "$tree")" "$tree/build"
environment=(HOME=/root LC_ALL=C.UTF-8 "TERM=${TERM:-dumb}")
environment+=(PATH=/src/build/toolchain/bin:/usr/sbin:/usr/bin:/sbin:/bin)
environment+=(GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=safe.directory "GIT_CONFIG_VALUE_0=*")
for name in "${!METARING_@}"; do
  environment+=("$name=${!name}")
done
exec env -i "${environment[@]}" unshare --mount --pid --fork --kill-child \
  bash -ec "$(declare -f enter); enter \"\$@\"" in-debian.sh "$tree" "$root" "$@"
