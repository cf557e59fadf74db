#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# test.sh: installs the packages that the chosen parts need, builds, and runs the tests. CI runs it
# without arguments. A failed part does not stop the later ones, but makes the exit status 1.
set -euo pipefail

usage() {
  cat <<'USAGE'
usage: packaging/test.sh [full | PART...]

Without arguments it runs the part `release`, as CI does. `full` runs every part.

Parts, in the order in which they run:
  tidy     clang-tidy and clang's thread-safety analysis on the whole tree
  asan     unit and simulation tests under AddressSanitizer and UBSan; each fuzz target for 10 s
  tsan     unit and simulation tests under ThreadSanitizer
  soak     long fault loops, many more simulation seeds, each fuzz target for two minutes
  slow     Debian packages installed on three clean machines; every header compiled alone
  release  lint, clang-tidy on changed code, unit tests, simulation, tests on real mounts

METARING_JOBS sets the number of parallel jobs (default: the number of processors).
USAGE
}

readonly PARTS=(tidy asan tsan soak slow release)
wanted=()
for argument in "$@"; do
  case $argument in
    -h | --help) usage; exit 0 ;;
    full) wanted+=("${PARTS[@]}") ;;
    tidy | asan | tsan | soak | slow | release) wanted+=("$argument") ;;
    *) usage >&2; exit 2 ;;
  esac
done
((${#wanted[@]} > 0)) || wanted=(release)

cd "$(dirname -- "$0")/.."
readonly JOBS=${METARING_JOBS:-$(nproc)}
# Tests on mounts and nodes wait most of the time; the others count twice (metaring_test).
readonly TESTS=$((2 * JOBS))
failed=()

heading() { printf '\n== %s (%s)\n' "$*" "$(date -u +%H:%M:%S)"; }

build() {  # PRESET [TARGET...]
  local preset=$1
  shift
  heading "build $preset"
  cmake --preset "$preset" -Wno-dev >/dev/null &&
    cmake --build --preset "$preset" -j "$JOBS" ${1:+--target "$@"}
}

# The test programs of some labels: by metaring_test, each is a target of its test's name.
test_targets() {  # PRESET LABELS
  ctest --preset "$1" -L "$2" -N | sed -n 's/^ *Test *#[0-9]*: *//p'
}

run_sanitizer() {  # PRESET
  local targets
  cmake --preset "$1" -Wno-dev >/dev/null || return 1
  mapfile -t targets < <(test_targets "$1" '^(unit|sim|fuzz)$')
  build "$1" "${targets[@]}" && ctest --preset "$1" -j "$TESTS" -L '^(unit|sim|fuzz)$'
}

run_part() {
  case $1 in
    tidy) /usr/bin/python3 -B tests/lint/tidy.py -j "$JOBS" ;;
    asan | tsan) run_sanitizer "$1" ;;
    soak)
      build release && build asan fuzz_targets &&
        ctest --preset soak && ctest --preset fuzz-soak -j "$TESTS"
      ;;
    slow) build release && ctest --preset full ;;
    release) build release && heading tests && ctest --preset release -j "$TESTS" ;;
  esac
}

groups=()
for part in "${wanted[@]}"; do
  case $part in
    tidy) groups+=(lint) ;;
    asan | tsan) groups+=(sanitize) ;;
    soak) groups+=(test sanitize) ;;
    slow) groups+=(test package machines) ;;
    release) groups+=(test lint) ;;
  esac
done
packaging/deps.sh "${groups[@]}"

for part in "${PARTS[@]}"; do
  [[ " ${wanted[*]} " == *" $part "* ]] || continue
  heading "$part"
  run_part "$part" || failed+=("$part")
done
if ((${#failed[@]} > 0)); then
  echo "test.sh: failed: ${failed[*]}" >&2
  exit 1
fi
