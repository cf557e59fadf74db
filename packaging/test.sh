#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# test.sh: installs the packages that the chosen parts need, builds, and runs the tests. CI runs it
# without arguments. A failed part does not stop the later ones, but makes the exit status 1.
set -euo pipefail

usage() {
  cat <<'USAGE'
usage: packaging/test.sh [full | PART...] [OPTION...]

Without arguments it runs the part `release`, as CI does. `full` runs every part but arm64.

Parts, in the order in which they run:
  release    lint, clang-tidy on changed code, unit tests, simulation, tests on real mounts
  tidy       clang-tidy and clang's thread-safety analysis on the whole tree
  slow       Debian packages, Linux 6.1, rolling upgrades, every header compiled alone
  deep       the following parts, side by side; name some of them to run only those
    asan       unit and simulation tests under AddressSanitizer and UBSan
    tsan       unit and simulation tests under ThreadSanitizer
    real-asan  real nodes and mounts under AddressSanitizer and UBSan
    real-tsan  real nodes and mounts under ThreadSanitizer
    fuzz       every fuzz target
    sim        every simulator load with fresh seeds
    soak       long fault loops
    mixed      all kinds of clients at once, under a schedule of faults
  arm64      cross-compile, then run unit tests and open the x86-64 fixtures under qemu-user;
             this adds the architecture arm64 to dpkg, so consider in-debian.sh

Options of `deep` and its parts:
  --minutes N        time after the builds (default: 60, or the share of the named parts)
  --seed N           the seed from which every test's seed is derived (default: random)
  --job PRESET/TEST  run only this test, with exactly that seed
  --seconds N        the duration of that test, if it takes one
  --no-build         use the builds as they are

METARING_JOBS sets the number of parallel jobs (default: the number of processors).
USAGE
}

readonly PARTS=(release tidy slow deep)
wanted=()
deep_parts=()
while (($# > 0)) && [[ $1 != -* ]]; do
  case $1 in
    full) wanted+=("${PARTS[@]}") ;;
    release | tidy | slow | deep | arm64) wanted+=("$1") ;;
    asan | tsan | real-asan | real-tsan | fuzz | sim | soak | mixed)
      wanted+=(deep)
      deep_parts+=("$1")
      ;;
    *) usage >&2; exit 2 ;;
  esac
  shift
done
((${#wanted[@]} > 0)) || wanted=(release)
is_wanted() { [[ " ${wanted[*]} " == *" $1 "* ]]; }
if [[ " $* " == *" -h "* || " $* " == *" --help "* ]]; then
  usage
  exit 0
elif (($# > 0)) && ! is_wanted deep; then
  usage >&2
  exit 2
fi
readonly DEEP=(/usr/bin/python3 -B tests/deep/deep.py "${deep_parts[@]}" "$@")

cd "$(dirname -- "$0")/.."
PATH=$PWD/build/toolchain/bin:$PATH
readonly JOBS=${METARING_JOBS:-$(nproc)}
failed=()
results=()

heading() { printf '\n== %s (%s)\n' "$*" "$(date -u +%H:%M:%S)"; }

build() {  # CONFIGURE_PRESET [BUILD_PRESET]
  heading "build ${2:-$1}"
  cmake --preset "$1" >/dev/null && cmake --build --preset "${2:-$1}" -j "$JOBS"
}

run_ctest() {  # CONFIGURE_PRESET TEST_PRESET JOBS
  local junit=$PWD/build/$1/$2.xml status=0
  heading "tests $2"
  rm -f "$junit"
  ctest --preset "$2" -j "$3" --output-junit "$junit" || status=$?
  [[ ! -f $junit ]] || results+=("$junit")
  return "$status"
}

# Cluster tests wait most of the time. So two of them run per processor, and the other test programs
# are compiled meanwhile. A unit or simulation test takes two of ctest's jobs (metaring_test).
run_release() {
  local log=build/release/background-build.log builder status=0
  build release cluster || return
  nice -n 19 cmake --build --preset release -j "$JOBS" &>"$log" &
  builder=$!
  run_ctest release cluster $((2 * JOBS)) || status=$?
  heading "build the remaining tests (log: $log)"
  wait "$builder" || { cat "$log"; return 1; }
  run_ctest release non-cluster $((2 * JOBS)) || status=$?
  return "$status"
}

run_part() {
  case $1 in
    release) run_release ;;
    tidy) /usr/bin/python3 -B tests/lint/tidy.py -j "$JOBS" ;;
    slow) build release && run_ctest release full "$JOBS" ;;
    deep) "${DEEP[@]}" ;;
    # Its libraries displace a native one, so they are installed after the other parts have run.
    arm64) packaging/deps.sh arm64 && build arm64 && run_ctest arm64 arm64 $((2 * JOBS)) ;;
  esac
}

groups=()
for part in "${wanted[@]}"; do
  case $part in
    release) groups+=(test lint) ;;
    tidy) groups+=(lint) ;;
    slow) groups+=(test package machines) ;;
    deep) groups+=(test sanitize) ;;
  esac
done
((${#groups[@]} == 0)) || packaging/deps.sh "${groups[@]}"
# A mistyped option fails now, and not after the other parts.
! is_wanted deep || "${DEEP[@]}" --check-arguments

for part in "${PARTS[@]}" arm64; do
  is_wanted "$part" || continue
  heading "$part"
  run_part "$part" || failed+=("$part")
done
((${#results[@]} == 0)) || /usr/bin/python3 -B tests/deep/unfinished.py "${results[@]}"
if ((${#failed[@]} > 0)); then
  echo "test.sh: failed: ${failed[*]}" >&2
  exit 1
fi
