#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What history costs a put, on three nodes.

Each round measures puts of 200 B in a keyspace without history and in one that keeps ten versions,
both strong and lww. Every key has its ten versions before the timing starts. With --baseline, the
programs of a build without history and TTLs give the cost of having them unused. Each ratio is the
median of the ratios within the rounds.
"""

import argparse
import contextlib
import dataclasses
import json
import pathlib
import statistics
import subprocess
import time

import sides

VERSIONS = 10
HISTORY = ('--keep-versions', str(VERSIONS))
KEYSPACES = {'strong': (), 'strong-history': HISTORY, 'lww': ('--mode', 'eventual'),
             'lww-history': ('--mode', 'eventual', *HISTORY)}


@dataclasses.dataclass
class Side:
    kvctl: str
    config: str
    keyspace: str

    def run(self, *arguments: object) -> str:
        return subprocess.run([self.kvctl, '--config', self.config, *map(str, arguments)],
                              check=True, stdout=subprocess.PIPE, text=True).stdout

    def puts_per_second(self, keys: int, *limit: object) -> float:
        report = self.run('bench', 'kv', self.keyspace, '-o', 'json', '--phases', 'put', '--keep',
                          '--keys', keys, *limit)
        return float(json.loads(report)['results'][0]['ops_per_second'])


def print_row(name: str, before: list[float], after: list[float]) -> None:
    ratio = statistics.median(b / a for a, b in zip(before, after))
    print(f'| {name} | {statistics.median(before):,.0f} | {statistics.median(after):,.0f} | '
          f'{ratio:.2f} |')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--rounds', type=int, default=5, help='(default: %(default)s)')
    parser.add_argument('--put-seconds', type=int, default=5,
                        help='of each measurement (default: %(default)s)')
    parser.add_argument('--keys', type=int, default=10_000, help='(default: %(default)s)')
    parser.add_argument('--settle', type=float, default=5,
                        help='seconds for the leaders to spread (default: %(default)s)')
    parser.add_argument('--baseline', type=pathlib.Path, help='bin directory to compare with')
    sides.add_setup_arguments(parser)
    args = parser.parse_args()
    setup = sides.setup_from(args)
    with contextlib.ExitStack() as stack:
        config = str(stack.enter_context(sides.dev_cluster(setup, 3)))
        measured = {name: Side(setup.binary('kvctl'), config, name) for name in KEYSPACES}
        if args.baseline:
            older = dataclasses.replace(setup, bin_dir=args.baseline)
            config = str(stack.enter_context(sides.dev_cluster(older, 3)))
            measured['baseline'] = Side(older.binary('kvctl'), config, 'strong')
        for side in measured.values():
            side.run('keyspace', 'create', side.keyspace, *KEYSPACES[side.keyspace])
        time.sleep(args.settle)
        for side in measured.values():
            side.puts_per_second(args.keys, '--operations', VERSIONS * args.keys)
        rates: dict[str, list[float]] = {name: [] for name in measured}
        for _ in range(args.rounds):
            for name, side in measured.items():
                rates[name].append(side.puts_per_second(args.keys, '--seconds', args.put_seconds))
    print('| puts/s | first | second | ratio |\n|---|---:|---:|---:|')
    if args.baseline:
        print_row('strong, baseline and unused', rates['baseline'], rates['strong'])
    for mode in ('strong', 'lww'):
        print_row(f'{mode}, history off and on', rates[mode], rates[f'{mode}-history'])


if __name__ == '__main__':
    sides.run_main(main)
