#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Draws docs/performance.svg from the tables of docs/performance.md, so that the two agree."""

import html
import pathlib

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/performance.md"
# The title of each group of bars, and the first cell of its row on the page.
PANELS = {
    "Put, 64 in flight": "Puts per second, 64 in flight",
    "Get, 64 in flight": "Gets per second, 64 in flight",
    "Create a file, 8 threads": "create",
    "Cold stat, 8 threads": "cold stat",
}
BARS = 3  # the first columns of a row
COLORS = {"Metaring": "#1f6fb2", "Default": "#1f6fb2", "Write-back": "#e08a1e"}
PEER_COLOR = "#a9b0b8"
PANELS_PER_ROW = 2
PANEL_WIDTH = 320
LABEL_WIDTH = 100
BAR_WIDTH = 150
LINE_HEIGHT = 20
PANEL_HEIGHT = (BARS + 2) * LINE_HEIGHT


def row_of(page: str, name: str) -> dict[str, float]:
    """The first figures of a table's row, by the heading of their column."""
    for block in page.split("\n\n"):
        rows = [[cell.strip() for cell in line.strip("|").split("|")]
                for line in block.splitlines() if line.startswith("|")]
        for row in rows[2:]:
            if row[0] == name:
                return {heading: float(cell.replace(",", ""))
                        for heading, cell in zip(rows[0][1:BARS + 1], row[1:])}
    raise SystemExit(f'{PAGE} has no row "{name}"')


def _text(x: int, y: int, content: str, attributes: str = "") -> str:
    return f'<text x="{x}" y="{y}"{attributes}>{html.escape(content)}</text>'


def _panel(left: int, top: int, title: str, rates: dict[str, float]) -> list[str]:
    elements = [_text(left + 10, top, title, ' font-weight="bold"')]
    for line, (name, rate) in enumerate(rates.items(), 1):
        x, y = left + LABEL_WIDTH, top + line * LINE_HEIGHT
        width = max(1, round(BAR_WIDTH * rate / max(rates.values())))
        elements += [
            _text(x - 6, y, name, ' text-anchor="end"'),
            f'<rect x="{x}" y="{y - 12}" width="{width}" height="15" '
            f'fill="{COLORS.get(name, PEER_COLOR)}"/>',
            _text(x + width + 5, y, f"{rate:,.0f}")]
    return elements


def chart(page: str) -> str:
    elements = []
    bottom = 0
    for number, (title, name) in enumerate(PANELS.items()):
        row, column = divmod(number, PANELS_PER_ROW)
        top = LINE_HEIGHT + row * PANEL_HEIGHT
        elements += _panel(column * PANEL_WIDTH, top, title, row_of(page, name))
        bottom = top + PANEL_HEIGHT
    width = PANELS_PER_ROW * PANEL_WIDTH
    return "\n".join([
        f'<svg width="{width}" xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {bottom}" '
        'font-family="sans-serif" font-size="13" fill="#222" role="img">',
        "<title>Operations per second: three Metaring nodes and their peers</title>",
        f'<rect width="{width}" height="{bottom}" fill="#fff"/>',
        *elements,
        _text(10, bottom - 10, "Per second; longer is better. Each group has its own scale."),
        "</svg>\n"])


if __name__ == "__main__":
    PAGE.with_suffix(".svg").write_text(chart(PAGE.read_text()))
