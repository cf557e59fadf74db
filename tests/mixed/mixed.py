# SPDX-License-Identifier: Apache-2.0
"""Runs mounts, the Files API and every kind of keyspace against models, under a seeded schedule of
faults. It needs root. The exit status is 0 without findings, 1 with findings, 2 if the harness
itself broke, and 128 plus the signal's number if it was interrupted.
"""

import argparse
import contextlib
import os
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import traceback

import janitor
from board import Board
from schedule import KINDS

_BROKEN = 2
_SIGNALS = signal.SIGTERM, signal.SIGINT, signal.SIGHUP


def _parse_kinds(text: str) -> list[str]:
    kinds = [] if text == 'none' else list(dict.fromkeys(text.split(',')))
    for kind in kinds:
        if kind not in KINDS:
            raise argparse.ArgumentTypeError(f'unknown fault "{kind}"; use {",".join(KINDS)}')
    return kinds


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--seed', type=int, default=random.randrange(1 << 32))
    parser.add_argument('--seconds', type=float, default=300,
                        help='wall time to aim for, with set-up and final checks (default: 300)')
    parser.add_argument('--faults', type=_parse_kinds, default=list(KINDS),
                        help=f'"none", or some of {",".join(KINDS)} (default: all)')
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        parser.error('loop devices and network namespaces need root')
    return arguments


def _ignore_signals() -> None:
    for number in _SIGNALS:
        signal.signal(number, signal.SIG_IGN)


def _interrupt(number: int, _frame: object) -> None:
    _ignore_signals()
    sys.exit(128 + number)


def _run(arguments: argparse.Namespace) -> int:
    # Imported here, so that a missing program or package does not look like a finding.
    sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
    from network import enter_own_network
    enter_own_network()
    print(f'seed {arguments.seed}', flush=True)
    board = Board()
    import rig
    import workload

    for number in _SIGNALS:
        signal.signal(number, _interrupt)
    directory = pathlib.Path(tempfile.mkdtemp(
        prefix='metaring-mixed-', dir=os.environ.get('METARING_TEST_DIR'))).resolve()
    has_passed = False
    try:
        with janitor.watching(directory), contextlib.ExitStack() as cleanup:
            try:
                workload.run(directory, cleanup, board, arguments.seed, arguments.seconds,
                             arguments.faults)
            finally:
                _ignore_signals()  # nothing may interrupt the cleanup
        has_passed = not board.shared.has_findings
    finally:
        if not has_passed:
            rig.keep_logs(directory)
        shutil.rmtree(directory, ignore_errors=True)
    board.say('passed' if has_passed else 'failed')
    return 0 if has_passed else 1


def main() -> int:
    arguments = _parse_arguments()
    try:
        return _run(arguments)
    except Exception:
        traceback.print_exc()
        return _BROKEN


if __name__ == '__main__':
    sys.exit(main())
