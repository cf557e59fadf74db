# SPDX-License-Identifier: Apache-2.0
"""Formats the results of compare.py as Markdown."""

import statistics
import textwrap

# Step -> side -> the rate in each round.
Rates = dict[str, dict[str, list[float]]]

SIDE_TITLES = {
    "fusefs-three": "Default", "writeback": "Write-back", "previous": "Previous release",
    "previous-writeback": "Previous write-back",
    "moosefs": "MooseFS", "moosefs-three": "MooseFS, three copies", "seaweedfs": "SeaweedFS",
    "ceiling": "Ceiling",
}
STEP_TITLES = {
    "stat-cold": "cold stat", "create-shared": "create in one directory", "tar-x": "tar x, files",
    "rm-rf": "rm -rf, files", "write-large": "large file, MB", "fill": "create all files",
    "read-large": "reading it, MB",
}
RATIOS = (("writeback", "moosefs"), ("fusefs-three", "moosefs"), ("fusefs-three", "previous"),
          ("writeback", "previous-writeback"), ("fusefs-three", "moosefs-three"))


def median_ratio(numerators: list[float], denominators: list[float]) -> float:
    pairs = zip(numerators, denominators)
    return statistics.median(a / b if b else float("inf") for a, b in pairs)


def side_title(side: str) -> str:
    return SIDE_TITLES.get(side, side)


def step_title(step: str) -> str:
    return STEP_TITLES.get(step, step)


def paragraph(text: str) -> str:
    return textwrap.fill(text, 105)


def table(head: list[str], rows: list[list[str]]) -> str:
    lines = ["| " + " | ".join(cells) + " |" for cells in [head, *rows]]
    lines.insert(1, "|---|" + "---:|" * (len(head) - 1))
    return "\n".join(lines)


def rates_table(rates: Rates, names: list[str]) -> str:
    ratios = [(a, b) for a, b in RATIOS if a in names and b in names]
    head = ["Per second", *map(side_title, names),
            *(f"{side_title(a)} / {side_title(b)}" for a, b in ratios)]
    return table(head, [
        [step_title(step), *(f"{statistics.median(by_side[name]):,.0f}" for name in names),
         *(f"{median_ratio(by_side[a], by_side[b]):.2f}" for a, b in ratios)]
        for step, by_side in rates.items()])
