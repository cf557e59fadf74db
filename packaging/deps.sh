#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# deps.sh: installs the Debian 12 packages that Metaring needs. If none is missing it prints nothing
# and does not use the network. Otherwise it needs root or sudo.
set -euo pipefail

usage() {
  cat <<'USAGE'
usage: packaging/deps.sh [GROUP...]

Without arguments it installs every group. Each group includes `build`.
  build     build the programs and mount a volume
  test      run the tests on real mounts and nodes
  lint      run the linters
  sanitize  build with sanitizers and libFuzzer
  package   build the Debian packages
  machines  check those packages, install them on clean machines, and test on Debian's kernel
USAGE
}

readonly BUILD=(libboost-dev g++ cmake ninja-build ccache lld pkg-config python3)
# Mounting, and the commands that quickstart.sh suggests.
readonly MOUNT=(fuse3 mount util-linux attr git)
readonly LINT=(clang clang-tidy clang-format shellcheck mandoc flake8 mypy)
# llvm has the symbolizer, without which reports name no functions.
readonly SANITIZE=(clang libclang-rt-dev llvm)
# What is linked or generated.
readonly LIBRARIES=(libfuse3-dev liblmdb-dev libthrift-dev thrift-compiler libspdlog-dev libfmt-dev
  libcli11-dev nlohmann-json3-dev libxxhash-dev libzstd-dev libasio-dev libssl-dev libexpected-dev
  libboost-context-dev libtoml11-dev libsystemd-dev libgtest-dev libmount-dev
  libtcmalloc-minimal4 prometheus-cpp-dev)
readonly PACKAGING=(build-essential debhelper dh-python mandoc)
readonly MACHINES=(lintian mmdebstrap user-mode-linux)
# What the Python client runs on; the last two for the ring and volumes, and for compressed values.
readonly PYTHON=(python3-thrift python3-six python3-xxhash python3-zstandard)
# Programs that the tests run on mounts, and tools for their networks and disks.
readonly RUN=(make mandoc iproute2 nftables e2fsprogs procps acl rsync tar sqlite3
  lmdb-utils ed openssl vim-tiny man-db xfsprogs btrfs-progs zsh fish)
# The tests of discovery run a ZooKeeper, which brings a Java runtime but starts no service.
readonly DISCOVERY=(zookeeper python3-kazoo)
# The clients' tests: pip, fsspec, and the example in Perl.
readonly CLIENTS=(python3-pip python3-setuptools python3-wheel python3-fsspec libthrift-perl
  libio-socket-ssl-perl libclass-accessor-perl libbit-vector-perl)
# What the status page is tested in: 64 MB to load, 230 MB on the disk.
readonly BROWSER=(chromium-headless-shell)

(($# > 0)) || set -- test lint sanitize package machines
wanted=("${BUILD[@]}" "${LIBRARIES[@]}" "${PYTHON[@]}" "${MOUNT[@]}")
for group in "$@"; do
  case $group in
    -h | --help) usage; exit 0 ;;
    build) ;;
    test) wanted+=("${RUN[@]}" "${DISCOVERY[@]}" "${CLIENTS[@]}" "${BROWSER[@]}") ;;
    lint) wanted+=("${LINT[@]}") ;;
    sanitize) wanted+=("${SANITIZE[@]}") ;;
    package) wanted+=("${PACKAGING[@]}") ;;
    machines) wanted+=("${MACHINES[@]}") ;;
    *) usage >&2; echo "deps.sh: unknown group $group" >&2; exit 2 ;;
  esac
done

missing_packages() {
  local package
  for package in "${wanted[@]}"; do
    [[ $(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null) == installed ]] ||
      echo "$package"
  done
}

mapfile -t missing < <(missing_packages | sort -u)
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
log=$(mktemp)
trap 'rm -f "$log"' EXIT
if ! { apt update && apt install -y --no-install-recommends "${missing[@]}"; }; then
  tail -n 40 "$log" >&2
  echo "deps.sh: apt-get failed" >&2
  exit 1
fi
