#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# build-deb.sh: makes the Debian packages, with debhelper and packaging/debian. The sources are
# left as they are: dpkg wants a folder debian/ at their top, so it works in a copy.
set -euo pipefail

usage() {
  cat <<'USAGE'
usage: packaging/build-deb.sh [--build DIR] [--output DIR]

Builds the Debian packages and prints their paths.
  --build DIR    package an existing release build, without debug symbols, instead of
                 building with Debian's flags
  --output DIR   where the packages go (default: build/packages)
USAGE
}

fail() {
  echo "build-deb.sh: $*" >&2
  exit 1
}

root=$(realpath -- "$(dirname -- "$0")/..")
build=
output=$root/build/packages
while (($# > 0)); do
  case $1 in
    -h | --help) usage; exit 0 ;;
    --build) (($# > 1)) || fail "--build needs a directory"; build=$(realpath -- "$2"); shift ;;
    --output)
      (($# > 1)) || fail "--output needs a directory"
      output=$(realpath -m -- "$2")
      shift
      ;;
    *) usage >&2; exit 2 ;;
  esac
  shift
done
[[ -z $build || -f $build/CMakeCache.txt ]] || fail "$build is not a CMake build directory"

"$root/packaging/deps.sh" package >&2

version=$(sed -n 's/^project(metaring VERSION \([0-9.]*\).*/\1/p' "$root/CMakeLists.txt")
packaged=$(dpkg-parsechangelog -l "$root/packaging/debian/changelog" -S Version)
[[ $version == "$packaged" ]] ||
  fail "packaging/debian/changelog has version $packaged, and CMakeLists.txt $version"

# Always at the same place: so a second build finds in ccache what the first has compiled.
work=$output/work
log=$output/build.log
[[ $output/ != "$root"/* || $output/ == "$root"/build/* ]] ||
  fail "$output is inside the source tree; use a directory under build/ or elsewhere"
trap 'rm -rf "$work"' EXIT
rm -rf "$work"
mkdir -p "$work/metaring"
rm -f "$output"/*.deb
for entry in "$root"/*; do
  [[ ${entry##*/} == build ]] || cp -r "$entry" "$work/metaring/"
done
cp -r "$root/packaging/debian" "$work/metaring/debian"

cd "$work/metaring"
export METARING_BUILD=$build
export DEB_BUILD_OPTIONS="parallel=${METARING_JOBS:-$(nproc)} ${DEB_BUILD_OPTIONS:-}"
if ! dpkg-buildpackage --build=binary --no-pre-clean --no-sign >"$log" 2>&1; then
  tail -n 40 "$log" >&2
  fail "dpkg-buildpackage failed; the full output is in $log"
fi
mv "$work"/*.deb "$work"/*.buildinfo "$work"/*.changes "$output"
ls "$output"/*.deb
