#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# quickstart.sh: goes from a fresh Debian machine to a mounted volume. It installs the build
# packages, builds an unoptimized fusefs and mounts an embedded volume (one process, one directory,
# no servers). Then it builds the optimized programs, and upgrades the mount while it is in use.
# Running it again keeps an existing mount.
set -euo pipefail

usage() {
  cat <<'USAGE'
usage: packaging/quickstart.sh [--data DIR] [--mount-only] MOUNTPOINT

Mounts an embedded volume at MOUNTPOINT, which is created if it does not exist.
The mount is usable as soon as an unoptimized fusefs is built. The optimized fusefs, kvnode, kvctl
and the Python client are built next, and the mount is then upgraded in place.
  --data DIR     where the volume is stored
                 (default: ${XDG_DATA_HOME:-~/.local/share}/metaring/quickstart)
  --mount-only   stop after mounting; a first mount then stays unoptimized
USAGE
}

fail() {
  echo "quickstart.sh: $*" >&2
  exit 1
}

data="${XDG_DATA_HOME:-$HOME/.local/share}/metaring/quickstart"
mountpoint=
mount_only=false
while (($# > 0)); do
  case $1 in
    -h | --help) usage; exit 0 ;;
    --data) (($# > 1)) || fail "--data needs a directory"; data=$2; shift ;;
    --mount-only) mount_only=true ;;
    --data=*) data=${1#*=} ;;
    -*) usage >&2; fail "unknown option $1" ;;
    *) [[ -z $mountpoint ]] || fail "give only one mountpoint"; mountpoint=$1 ;;
  esac
  shift
done
if [[ -z $mountpoint ]]; then
  usage >&2
  exit 2
fi
data=$(realpath -m -- "$data")
mountpoint=$(realpath -m -- "$mountpoint")
root=$(realpath -- "$(dirname -- "$0")/..")

# The source of the topmost mount at the mountpoint, or nothing.
mounted_source() {
  findmnt --noheadings --first-only --output SOURCE --mountpoint "$mountpoint" 2>/dev/null || true
}

say_what_to_try() {
  cat <<SAY

The volume in $data is mounted at $mountpoint. Try:
  cp -a /etc $mountpoint/etc-copy; ls -l $mountpoint/etc-copy
  git init $mountpoint/project
  setfattr -n user.colour -v blue $mountpoint/project; getfattr -d $mountpoint/project
  df -h $mountpoint; df -i $mountpoint
Unmount with:
  $root/build/release/bin/fusefs unmount $mountpoint
Mount again with this command, or with:
  $root/build/release/bin/fusefs embedded:$data $mountpoint
SAY
}

"$root/packaging/deps.sh" build
PATH=$root/build/toolchain/bin:$PATH

source=$(mounted_source)
if [[ -n $source ]] && ! stat "$mountpoint" >/dev/null 2>&1; then
  # Its fusefs has died; what was acknowledged is in the data directory.
  echo "quickstart.sh: removing the dead mount at $mountpoint"
  fusermount3 -u -z "$mountpoint"
  source=$(mounted_source)
fi
[[ -z $source || $source == "embedded:$data" ]] ||
  fail "$source is already mounted at $mountpoint; unmount it or choose another mountpoint"

cd "$root"
jobs=${METARING_JOBS:-$(nproc)}
fusefs=build/release/bin/fusefs
if [[ -n $source ]]; then
  echo "Already mounted."
else
  if [[ -e $fusefs ]]; then
    cmake --preset release >/dev/null
    cmake --build --preset release -j "$jobs" --target fusefs
  else
    cmake --preset first-mount >/dev/null
    cmake --build --preset first-mount -j "$jobs" --target fusefs
    # An upgrade runs the program at the path of the first one.
    mkdir -p "${fusefs%/*}"
    mv build/first-mount/bin/fusefs "$fusefs"
    rm -r build/first-mount
  fi
  mkdir -p "$mountpoint" "$(dirname "$data")"
  "$fusefs" "embedded:$data" "$mountpoint"
fi
say_what_to_try
if $mount_only; then
  exit 0
fi

log=$root/build/release/quickstart.log
cat <<SAY

You can use the mount now, from another terminal. Building the optimized fusefs, kvnode, kvctl and
the Python client takes some more minutes (log: $log).
Ctrl-C stops the build and leaves the volume mounted.
SAY
cmake --preset release >/dev/null
cmake --build --preset release -j "$jobs" --target fusefs kvctl kvnode python_client &>"$log" || {
  tail -n 40 "$log" >&2
  fail "the volume is mounted, but building the other programs failed; see $log"
}
if [[ $(mounted_source) == "embedded:$data" ]]; then
  "$fusefs" upgrade "$mountpoint" || echo "quickstart.sh: mount again to use the new fusefs" >&2
fi
echo "Done. The programs are in $root/build/release/bin."
