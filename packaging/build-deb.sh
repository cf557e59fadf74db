#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# build-deb.sh: makes the Debian packages, with debhelper and packaging/debian. The sources are
# left as they are: dpkg wants a folder debian/ at their top, so it works in a copy.
set -euo pipefail

usage() {
  cat <<'USAGE'
usage: packaging/build-deb.sh [--arch ARCH] [--build DIR] [--output DIR]

Builds the packages for this machine's Debian release and prints their paths. It also writes an
index, so that apt can use the output directory as a repository.
  --arch ARCH    this machine's architecture (the default), or arm64 to cross-compile
  --build DIR    package an existing release build, without debug symbols, instead of
                 building with Debian's flags
  --output DIR   where the packages go (default: build/packages, or build/packages-arm64 when
                 cross-compiling); packages that are already there are deleted
USAGE
}

fail() {
  echo "build-deb.sh: $*" >&2
  exit 1
}

root=$(realpath -- "$(dirname -- "$0")/..")
build=
output=
native=$(dpkg --print-architecture)
arch=$native
while (($# > 0)); do
  case $1 in
    -h | --help) usage; exit 0 ;;
    --arch) (($# > 1)) || fail "--arch needs an architecture"; arch=$2; shift ;;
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

groups=(package)
cross=()
if [[ $arch == "$native" ]]; then
  output=${output:-$root/build/packages}
elif [[ $arch == arm64 ]]; then
  output=${output:-$root/build/packages-$arch}
  groups+=("$arch")
  cross=(--host-arch "$arch" --build-profiles=cross)
else
  fail "cannot build for \"$arch\" on $native; only arm64 can be cross-compiled"
fi
"$root/packaging/deps.sh" "${groups[@]}" >&2
PATH=$root/build/toolchain/bin:$PATH

if [[ -n $build ]]; then
  triplet=$(dpkg-architecture --host-arch "$arch" --query DEB_HOST_MULTIARCH 2>/dev/null)
  grep -qs "LIBRARY_ARCHITECTURE \"$triplet\"" "$build"/CMakeFiles/*/CMakeCXXCompiler.cmake ||
    fail "$build is not a build for $arch; name its architecture with --arch"
fi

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
rm -f "$output"/{*.deb,metaring_*.{buildinfo,changes},Packages{,.gz},Release{,.gpg},InRelease}
for entry in "$root"/*; do
  [[ ${entry##*/} == build ]] || cp -r "$entry" "$work/metaring/"
done
cp -r "$root/packaging/debian" "$work/metaring/debian"

cd "$work/metaring"
# Each Debian release has other libraries. With the release in the version, an upgrade of Debian
# replaces these packages too.
# shellcheck source=/dev/null
suffix=$(. /etc/os-release && [[ $ID == debian ]] && echo "${VERSION_ID:++deb$VERSION_ID}") || true
sed -i "1s/($version)/($version$suffix)/" debian/changelog
export METARING_BUILD=$build
export DEB_BUILD_OPTIONS="parallel=${METARING_JOBS:-$(nproc)} ${DEB_BUILD_OPTIONS:-}"
if ! dpkg-buildpackage --build=binary --no-pre-clean --no-sign "${cross[@]}" >"$log" 2>&1; then
  tail -n 40 "$log" >&2
  fail "dpkg-buildpackage failed; the full output is in $log"
fi
mv "$work"/*.deb "$work"/*.buildinfo "$work"/*.changes "$output"

# A flat repository (sources.list(5)). Release must not list itself, so it is written last.
cd "$output"
rm -rf "$work"
apt-ftparchive packages . >Packages
gzip --keep --no-name Packages
release=$(apt-ftparchive -o APT::FTPArchive::Release::Origin=Metaring release .)
echo "$release" >Release
ls "$output"/*.deb
