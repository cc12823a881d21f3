"""Small line charts side by side, as one SVG."""

import math
from dataclasses import dataclass
from html import escape
from pathlib import Path

COLUMNS_MAX = 4
PANEL_WIDTH, PANEL_HEIGHT, CAPTION_HEIGHT = 250, 200, 30
LEFT, RIGHT, TOP, BOTTOM = 44, 22, 30, 42
INK, GRID, MEASURED, REFERENCE = "#222", "#ddd", "#0b62c4", "#888"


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


def draw(panel: Panel) -> list[str]:
    highest = 1.1 * max([*panel.measured.values(), *panel.reference.values(), 1e-3])
    step = tick_step(highest)
    ticks = [step * it for it in range(math.ceil(highest / step) + 1)]
    floor = PANEL_HEIGHT - BOTTOM

    def x(nodes: int) -> float:
        return LEFT + (PANEL_WIDTH - LEFT - RIGHT) * nodes / max(panel.measured)

    def y(value: float) -> float:
        return floor - (floor - TOP) * value / ticks[-1]

    def line(values: dict[int, float], style: str) -> str:
        points = " ".join(f"{x(nodes):.1f},{y(it):.1f}" for nodes, it in sorted(values.items()))
        return f'<polyline points="{points}" fill="none" {style}/>'

    parts = [text(LEFT, TOP - 12, panel.title, "start"), text(x(0), floor + 30, "nodes", "start")]
    for tick in ticks:
        parts.append(line({0: tick, max(panel.measured): tick}, f'stroke="{GRID}"'))
        parts.append(text(LEFT - 6, y(tick) + 4, f"{tick:g}", "end"))
    parts.append(line(panel.reference, f'stroke="{REFERENCE}" stroke-dasharray="4 3"'))
    parts.append(line(panel.measured, f'stroke="{MEASURED}" stroke-width="2"'))
    for nodes, value in panel.measured.items():
        parts.append(f'<circle cx="{x(nodes):.1f}" cy="{y(value):.1f}" r="3" fill="{MEASURED}"/>')
        parts.append(text(x(nodes), y(value) - 7, f"{value:.1f}", colour=MEASURED))
        parts.append(text(x(nodes), floor + 15, str(nodes)))
    return parts


def write(path: Path, caption: str, panels: list[Panel]) -> None:
    width = PANEL_WIDTH * COLUMNS_MAX
    height = CAPTION_HEIGHT + PANEL_HEIGHT * math.ceil(len(panels) / COLUMNS_MAX)
    size = f'width="{width}" height="{height}"'
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {width} {height}"'
        ' font-family="sans-serif" font-size="12">',
        f'<title>{escape(caption)}</title><rect {size} fill="white"/>',
        text(LEFT, 20, caption, "start"),
    ]
    for place, panel in enumerate(panels):
        row, column = divmod(place, COLUMNS_MAX)
        shift = f"{column * PANEL_WIDTH} {CAPTION_HEIGHT + row * PANEL_HEIGHT}"
        parts += [f'<g transform="translate({shift})">', *draw(panel), "</g>"]
    path.write_text("\n".join([*parts, "</svg>", ""]))
