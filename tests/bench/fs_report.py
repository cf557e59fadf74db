# SPDX-License-Identifier: Apache-2.0
"""Formats the results of compare.py as Markdown and SVG, and puts them into docs/performance.md."""

import html
import pathlib
import re
import statistics
import textwrap

# Step -> side -> the rate in each round.
Rates = dict[str, dict[str, list[float]]]

SIDE_TITLES = {
    "fusefs-three": "Default", "writeback": "Write-back", "previous": "Previous release",
    "moosefs": "MooseFS", "seaweedfs": "SeaweedFS", "ceiling": "Ceiling",
}
STEP_TITLES = {
    "stat-cold": "cold stat", "create-shared": "create in one directory", "tar-x": "tar x, files",
    "rm-rf": "rm -rf, files", "write-large": "large file, MB", "fill": "create all files",
}
RATIOS = (("writeback", "moosefs"), ("fusefs-three", "moosefs"), ("fusefs-three", "previous"))
COLORS = {"fusefs-three": "#1f6fb2", "writeback": "#e08a1e"}
OTHER_COLOR = "#a9b0b8"
PANELS_PER_ROW = 3
PANEL_WIDTH = 300
LABEL_WIDTH = 120
BAR_WIDTH = 115
LINE_HEIGHT = 20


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


def _text(x: int, y: int, content: str, attributes: str = "") -> str:
    return f'<text x="{x}" y="{y}"{attributes}>{html.escape(content)}</text>'


def _panel(left: int, top: int, step: str, by_side: dict[str, list[float]]) -> list[str]:
    medians = {name: statistics.median(rounds) for name, rounds in by_side.items()}
    elements = [_text(left + 10, top, step_title(step), ' font-weight="bold"')]
    for line, (name, rate) in enumerate(medians.items(), 1):
        x, y = left + LABEL_WIDTH, top + line * LINE_HEIGHT
        width = max(1, round(BAR_WIDTH * rate / max(medians.values())))
        elements += [
            _text(x - 6, y, side_title(name), ' text-anchor="end"'),
            f'<rect x="{x}" y="{y - 12}" width="{width}" height="15" '
            f'fill="{COLORS.get(name, OTHER_COLOR)}"/>',
            _text(x + width + 5, y, f"{rate:,.0f}")]
    return elements


def chart(rates: Rates) -> str:
    """One group of bars per step."""
    panel_height = (max(map(len, rates.values())) + 2) * LINE_HEIGHT
    elements = []
    bottom = 0
    for number, (step, by_side) in enumerate(rates.items()):
        row, column = divmod(number, PANELS_PER_ROW)
        top = LINE_HEIGHT + row * panel_height
        elements += _panel(column * PANEL_WIDTH, top, step, by_side)
        bottom = top + panel_height
    width = PANELS_PER_ROW * PANEL_WIDTH
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {bottom + 10}" '
        'font-family="sans-serif" font-size="13" fill="#222" role="img">',
        "<title>Filesystem operations per second</title>",
        f'<rect width="{width}" height="{bottom + 10}" fill="#fff"/>',
        *elements,
        _text(10, bottom - 5, "Per second; longer is better. Each group has its own scale."),
        "</svg>\n"])


def _split(page: pathlib.Path, section: str) -> tuple[str, str]:
    """The text before and after the section, with its markers."""
    found = re.fullmatch(f"(.*<!-- compare.py {section} -->\n).*?(<!-- end -->.*)",
                         page.read_text(), re.S)
    if not found:
        raise OSError(f"{page} has no section between '<!-- compare.py {section} -->' and "
                      "'<!-- end -->'")
    return found[1], found[2]


def check_section(page: pathlib.Path, section: str) -> None:
    _split(page, section)


def publish(page: pathlib.Path, section: str, markdown: str) -> None:
    before, after = _split(page, section)
    page.write_text(f"{before}\n{markdown}\n\n{after}")
