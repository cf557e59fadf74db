#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# deps.sh: installs the Debian packages that Metaring needs, after toolchain.sh has provided GCC and
# CMake. If nothing is missing it prints nothing and does not use the network. Otherwise it needs
# root or sudo.
set -euo pipefail

usage() {
  cat <<'USAGE'
usage: packaging/deps.sh [GROUP...]

Without arguments it installs every group but arm64. Each group includes `build`.
  build     build the programs and mount a volume
  test      run the tests on real mounts and nodes
  lint      run the linters
  sanitize  build with sanitizers and libFuzzer
  package   build the Debian packages
  machines  check those packages, install them on clean machines, and test on Debian's kernel
  arm64     cross-compile for arm64 and run the result. This adds that architecture to dpkg and
            replaces the native prometheus-cpp-dev, which the next run without arm64 restores.
USAGE
}

# Debian's g++ brings the C library's headers. The tests also compile clients of libmetaring and
# the earlier releases with it.
readonly BUILD=(libboost-dev g++ ninja-build ccache lld pkg-config python3 thrift-compiler)
# Mounting, and the commands that quickstart.sh suggests.
readonly MOUNT=(fuse3 mount util-linux attr git)
readonly LINT=(clang-22 clang-tidy-22 clang-format shellcheck mandoc manpages-dev flake8 mypy)
# llvm-22 has the symbolizer, without which reports name no functions.
readonly SANITIZE=(clang-22 libclang-rt-22-dev llvm-22)
# What is linked. On Debian 13, libtcmalloc-minimal4t64 provides libtcmalloc-minimal4.
readonly LIBRARIES=(libfuse3-dev liblmdb-dev libthrift-dev libspdlog-dev libfmt-dev
  libxxhash-dev libzstd-dev libssl-dev libboost-context-dev libsystemd-dev libgtest-dev libmount-dev
  libtcmalloc-minimal4 prometheus-cpp-dev)
# Header-only libraries, which serve every architecture.
readonly HEADERS=(libcli11-dev nlohmann-json3-dev libasio-dev libexpected-dev libtoml11-dev)
readonly ARM64=(crossbuild-essential-arm64 qemu-user pkgconf:arm64 libboost-dev:arm64
  "${LIBRARIES[@]/%/:arm64}")
readonly PACKAGING=(build-essential debhelper dh-python mandoc apt-utils)
readonly MACHINES=(lintian mmdebstrap user-mode-linux)
# What the Python client runs on; the last two for the ring and volumes, and for compressed values.
readonly PYTHON=(python3-thrift python3-six python3-xxhash python3-zstandard)
# Programs that the tests run on mounts, and tools for their networks and disks.
readonly RUN=(make mandoc iproute2 nftables e2fsprogs procps acl rsync tar sqlite3
  lmdb-utils ed openssl vim-tiny man-db xfsprogs btrfs-progs zsh fish strace)
# The tests of discovery run a ZooKeeper, which brings a Java runtime but starts no service.
readonly DISCOVERY=(zookeeper python3-kazoo)
# The clients' tests: pip, fsspec, and the example in Perl.
readonly CLIENTS=(python3-pip python3-setuptools python3-wheel python3-fsspec libthrift-perl
  libio-socket-ssl-perl libclass-accessor-perl libbit-vector-perl)
# What the status page is tested in: 64 MB to load, 230 MB on the disk.
readonly BROWSER=(chromium-headless-shell)

(($# > 0)) || set -- test lint sanitize package machines
wanted=("${BUILD[@]}" "${HEADERS[@]}" "${PYTHON[@]}" "${MOUNT[@]}")
# prometheus-cpp-dev can be installed for only one architecture at a time, because of civetweb.
[[ " $* " == *" arm64 "* ]] || wanted+=("${LIBRARIES[@]}")
for group in "$@"; do
  case $group in
    -h | --help) usage; exit 0 ;;
    build) ;;
    test) wanted+=("${RUN[@]}" "${DISCOVERY[@]}" "${CLIENTS[@]}" "${BROWSER[@]}") ;;
    lint) wanted+=("${LINT[@]}") ;;
    sanitize) wanted+=("${SANITIZE[@]}") ;;
    package) wanted+=("${PACKAGING[@]}") ;;
    machines) wanted+=("${MACHINES[@]}") ;;
    arm64) wanted+=("${ARM64[@]}") ;;
    *) usage >&2; echo "deps.sh: unknown group $group" >&2; exit 2 ;;
  esac
done

"$(dirname -- "$0")/toolchain.sh"

# Every name that an installed package has or provides, as NAME:ARCH. Native ones also as NAME.
installed_names() {
  dpkg-query -W -f='${db:Status-Status} ${Architecture} ${Package} ${Provides}\n' |
    awk -v native="$(dpkg --print-architecture)" '$1 == "installed" {
      gsub(/\([^)]*\)|,/, "")
      for (i = 3; i <= NF; ++i) {
        print $i ":" $2
        if ($2 == native || $2 == "all") print $i
      }
    }'
}

mapfile -t missing < <(printf '%s\n' "${wanted[@]}" | sort -u | grep -vxFf <(installed_names))
if ((${#missing[@]} == 0)); then
  exit 0
fi

as_root=()
if ((EUID != 0)); then
  if ! command -v sudo >/dev/null; then
    echo "deps.sh: needs root or sudo to install: ${missing[*]}" >&2
    exit 1
  fi
  as_root=(sudo)
fi
apt() {
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq -o Dpkg::Use-Pty=0 "$@" \
    </dev/null >>"$log" 2>&1
}

echo "deps.sh: installing ${missing[*]}"
[[ ${missing[*]} != *:arm64* ]] || "${as_root[@]}" dpkg --add-architecture arm64
log=$(mktemp)
trap 'rm -f "$log"' EXIT
if ! { apt update && apt install -y --no-install-recommends "${missing[@]}"; }; then
  tail -n 40 "$log" >&2
  echo "deps.sh: apt-get failed" >&2
  exit 1
fi
