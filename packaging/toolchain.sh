#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# toolchain.sh: finds GCC and CMake in the versions that Metaring needs. Debian 12 and 13 package
# older ones, so missing ones are installed from conda-forge, below build/ and without root.
set -euo pipefail

readonly GCC=16 CMAKE=4.4 MARKER=.metaring-toolchain

usage() {
  cat <<USAGE
usage: packaging/toolchain.sh [--into DIR]

Checks that c++ is GCC $GCC and cmake is CMake $CMAKE, or later. Otherwise it installs both into
build/toolchain with micromamba. The scripts in packaging/ find them there. For other commands:

  export PATH=\$PWD/build/toolchain/bin:\$PATH

  --into DIR   install them into DIR, whatever is on PATH
USAGE
}

fail() {
  echo "toolchain.sh: $*" >&2
  exit 1
}

is_at_least() {  # FOUND WANTED
  [[ -n $1 ]] && printf '%s\n' "$2" "$1" | sort --version-sort --check=quiet
}

is_on_path() {
  is_at_least "$(c++ -dumpfullversion 2>/dev/null)" "$GCC" &&
    is_at_least "$(cmake --version 2>/dev/null | sed -n 's/^cmake version //p')" "$CMAKE"
}

# The compiler is installed without its sysroot, and uses this machine's headers and libraries.
# The result can be moved, because in-debian.sh mounts it at another path.
install_into() {  # DIR
  local dir=$1 cpu platform tool
  cpu=$(uname -m)
  platform=linux-${cpu/x86_64/64}
  command -v micromamba >/dev/null ||
    fail "Metaring needs GCC $GCC and CMake $CMAKE. Put them on PATH, or install micromamba, with" \
      "which this script installs them from conda-forge."
  [[ -e $dir/$MARKER || -z $(ls -A "$dir" 2>/dev/null) ]] ||
    fail "$dir is not empty, and this script did not create it; choose another directory"
  echo "toolchain.sh: installing GCC $GCC and CMake $CMAKE into $dir" >&2
  mkdir -p "$dir"
  touch "$dir/$MARKER"
  rm -rf "${dir:?}"/{bin,bin.new,cmake,gcc,cache}
  local create=(micromamba create --quiet --yes --no-rc --root-prefix "$dir/cache"
    --override-channels --channel conda-forge)
  {
    "${create[@]}" --prefix "$dir/cmake" "cmake=$CMAKE" &&
      "${create[@]}" --prefix "$dir/gcc" --no-deps {binutils,ld}"_impl_$platform" \
        {gcc_impl,gxx_impl,libgcc-devel,libstdcxx-devel}"_$platform=$GCC" lib{gcc,stdcxx}"=$GCC"
  } >&2 || fail "micromamba could not install GCC $GCC and CMake $CMAKE"
  rm -rf "$dir/cache"
  # Otherwise every program, also in the packages, would look for its libraries in this directory.
  sed -i 's/%{!static:-rpath [^}]*}//' "$dir"/gcc/lib/gcc/*/*/specs
  # bin/ appears last and complete, so an interrupted installation is repeated.
  mkdir "$dir/bin.new"
  ln -s ../cmake/bin/{cmake,ctest} "$dir/bin.new"
  for tool in cc gcc c++ g++; do
    cat >"$dir/bin.new/$tool" <<WRAPPER
#!/bin/sh
exec "\${0%/*}/../gcc/bin/$cpu-conda-linux-gnu-$tool" --sysroot=/ "\$@"
WRAPPER
    chmod +x "$dir/bin.new/$tool"
  done
  mv "$dir/bin.new" "$dir/bin"
}

dir=$(realpath -m -- "$(dirname -- "$0")/../build/toolchain")
case ${1:-}/$# in
  -h/1 | --help/1) usage; exit 0 ;;
  --into/2) dir=$(realpath -m -- "$2") ;;
  /0) ! PATH=$dir/bin:$PATH is_on_path || exit 0 ;;
  *) usage >&2; exit 2 ;;
esac
if [[ ! -d $dir/bin ]] || ! PATH=$dir/bin:$PATH is_on_path; then
  install_into "$dir"
fi
