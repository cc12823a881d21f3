"""Onefold beside the best peer for each load, as bars on a logarithmic axis."""

import math

from comparisons import Comparison
from plots import GRID, INK, LEFT, MEASURED, document, text

CAPTION = "Onefold's speed ÷ that of the best peer. Bars to the left of 1× are losses."
WIDTH, TOP, ROW_HEIGHT = 960, 52, 18
LOAD_X, PEER_X, AXIS_LEFT, AXIS_RIGHT = 150, 420, 540, 900
LOSS = "#c4500b"


class Axis:
    """Reaches from one power of two to another, so that a win and an equal loss are equally long."""

    def __init__(self, speedups: list[float]) -> None:
        self.lowest = math.floor(math.log2(min(0.5, *speedups)))
        self.highest = math.ceil(math.log2(max(2, *speedups)))

    def x(self, speedup: float) -> float:
        share = (math.log2(speedup) - self.lowest) / (self.highest - self.lowest)
        return AXIS_LEFT + share * (AXIS_RIGHT - AXIS_LEFT)

    def grid(self, bottom: int) -> list[str]:
        parts = []
        for power in range(self.lowest, self.highest + 1):
            x = self.x(2.0**power)
            parts.append(f'<path d="M{x:.1f} {TOP}V{bottom}" stroke="{GRID if power else INK}"/>')
            parts.append(text(x, TOP - 6, f"1/{2**-power}" if power < 0 else f"{2**power}×"))
        return parts


def draw_row(axis: Axis, y: int, comparison: Comparison) -> list[str]:
    speedup = comparison.speedup()
    left, right = sorted([axis.x(1), axis.x(speedup)])
    colour = MEASURED if speedup >= 1 else LOSS
    return [
        text(LOAD_X, y, comparison.load, "start"),
        text(PEER_X, y, comparison.best_peer(), "start"),
        f'<path d="M{left:.1f} {y - 4}H{right:.1f}" stroke="{colour}" stroke-width="12"/>',
        text(right + 5, y, f"{speedup:.2f}", "start", colour),
    ]


def draw(subjects: dict[str, list[Comparison]]) -> str:
    axis = Axis([each.speedup() for comparisons in subjects.values() for each in comparisons])
    parts = [text(LOAD_X, TOP - 6, "load", "start"), text(PEER_X, TOP - 6, "best peer", "start")]
    y = TOP
    for subject, comparisons in subjects.items():
        parts.append(f'<path d="M{LEFT} {y}H{AXIS_RIGHT}" stroke="{GRID}"/>')
        parts.append(text(LEFT, y + ROW_HEIGHT, subject, "start"))
        for comparison in comparisons:
            y += ROW_HEIGHT
            parts += draw_row(axis, y, comparison)
        y += ROW_HEIGHT // 2
    return document(CAPTION, WIDTH, y + ROW_HEIGHT, axis.grid(y) + parts)
