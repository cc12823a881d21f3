"""Small line charts side by side, as one SVG."""

import math
from collections.abc import Iterable
from dataclasses import dataclass
from html import escape
from pathlib import Path

PANEL_WIDTH, PANEL_HEIGHT, CAPTION_HEIGHT = 250, 200, 30
LEFT, RIGHT, TOP, BOTTOM = 44, 22, 30, 42
INK, GRID, MEASURED, REFERENCE = "#222", "#ddd", "#0b62c4", "#888"
SOLID = f'stroke="{MEASURED}" stroke-width="2"'
DASHED = f'stroke="{REFERENCE}" stroke-dasharray="4 3"'
FLOOR = PANEL_HEIGHT - BOTTOM


@dataclass(frozen=True)
class Panel:
    """Values by the number of nodes: those measured, and a dashed line to compare them with."""

    title: str
    measured: dict[int, float]
    reference: dict[int, float]


def text(x: float, y: float, words: str, anchor: str = "middle", colour: str = INK) -> str:
    place = f'x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}"'
    return f'<text {place} fill="{colour}">{escape(words)}</text>'


def tick_step(highest: float) -> float:
    """A round step of which at most five reach the highest value."""
    power = 10.0 ** math.floor(math.log10(highest / 5))
    return next(power * it for it in (1, 2, 5, 10) if 5 * power * it >= highest)


class Axes:
    """The grid of one chart, and where values lie in it."""

    def __init__(self, title: str, unit: str, widest: float, highest: float) -> None:
        highest = 1.1 * max(highest, 1e-3)
        step = tick_step(highest)
        ticks = [step * it for it in range(math.ceil(highest / step) + 1)]
        self.widest, self.highest = widest, ticks[-1]
        self.parts = [text(LEFT, TOP - 12, title, "start"), text(LEFT, FLOOR + 30, unit, "start")]
        for tick in ticks:
            self.line([(0, tick), (widest, tick)], f'stroke="{GRID}"')
            self.parts.append(text(LEFT - 6, self.y(tick) + 4, f"{tick:g}", "end"))

    def x(self, value: float) -> float:
        return LEFT + (PANEL_WIDTH - LEFT - RIGHT) * value / self.widest

    def y(self, value: float) -> float:
        return FLOOR - (FLOOR - TOP) * value / self.highest

    def line(self, values: Iterable[tuple[float, float]], style: str = SOLID) -> None:
        points = " ".join(f"{self.x(x):.1f},{self.y(y):.1f}" for x, y in sorted(values))
        self.parts.append(f'<polyline points="{points}" fill="none" {style}/>')

    def mark(self, x: float) -> None:
        self.parts.append(text(self.x(x), FLOOR + 15, f"{x:g}"))


def draw(panel: Panel) -> list[str]:
    highest = max([*panel.measured.values(), *panel.reference.values()])
    axes = Axes(panel.title, "nodes", max(panel.measured), highest)
    axes.line(panel.reference.items(), DASHED)
    axes.line(panel.measured.items())
    for nodes, value in panel.measured.items():
        x, y = axes.x(nodes), axes.y(value)
        axes.parts.append(f'<circle cx="{x:.1f}" cy="{y:.1f}" r="3" fill="{MEASURED}"/>')
        axes.parts.append(text(x, y - 7, f"{value:.1f}", colour=MEASURED))
        axes.mark(nodes)
    return axes.parts


def document(caption: str, width: int, height: int, parts: list[str]) -> str:
    size = f'width="{width}" height="{height}"'
    opening = [
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {width} {height}"'
        ' font-family="sans-serif" font-size="12">',
        f'<title>{escape(caption)}</title><rect {size} fill="white"/>',
        text(LEFT, 20, caption, "start"),
    ]
    return "\n".join([*opening, *parts, "</svg>", ""])


def write(path: Path, caption: str, panels: list[list[str]], columns: int = 4) -> None:
    parts = []
    for place, panel in enumerate(panels):
        row, column = divmod(place, columns)
        shift = f"{column * PANEL_WIDTH} {CAPTION_HEIGHT + row * PANEL_HEIGHT}"
        parts += [f'<g transform="translate({shift})">', *panel, "</g>"]
    height = CAPTION_HEIGHT + PANEL_HEIGHT * math.ceil(len(panels) / columns)
    path.write_text(document(caption, PANEL_WIDTH * columns, height, parts))
