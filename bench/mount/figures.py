"""What mounts.py and scaling.py share: their flags, costs and tables."""

import argparse
import statistics
import time
from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from systems import Mount
from work import cpu_seconds


class Cost(NamedTuple):
    seconds: float
    cpu_seconds: float
    failed_its_check: bool = False


# A cost, or why there is none.
type Outcome = Cost | str


def parser_for(description: str | None, rounds: int) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("program")
    parser.add_argument("--data-dir", required=True)
    parser.add_argument("--base-port", type=int, default=23000)
    parser.add_argument("--rounds", type=int, default=rounds)
    parser.add_argument("--scale", type=float, default=1, help="a part of all counts and sizes")
    return parser


def names_of(known: Collection[str]) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        names = text.lower().split(",")
        if not set(names) <= set(known):
            raise argparse.ArgumentTypeError(f"takes some of {','.join(known)}")
        return names

    return parse


def cost_of(mount: Mount, action: Callable[[], object], with_caller: bool = False) -> Cost:
    def used() -> float:
        groups = cpu_seconds(mount.watched())
        return sum(groups.values()) if with_caller else groups["system"]

    before, began = used(), time.monotonic()
    action()
    return Cost(time.monotonic() - began, used() - before)


def combined(costs: list[Cost], how: Callable[[Sequence[float]], float]) -> Cost:
    seconds, cpu, failed = zip(*costs)
    return Cost(how(seconds), how(cpu), any(failed))


def median(rounds: Sequence[Outcome]) -> Outcome:
    """What went wrong in any round shows."""
    costs = []
    for it in rounds:
        if isinstance(it, str):
            return it
        costs.append(it)
    return combined(costs, statistics.median)


def cells(outcome: Outcome) -> list[str]:
    if isinstance(outcome, str):
        return [outcome, ""]
    mark = " (wrong)" if outcome.failed_its_check else ""
    return [f"{outcome.seconds:.3f}{mark}", f"{outcome.cpu_seconds:.3f}"]


def ratio(outcome: Outcome, base: Outcome) -> list[str]:
    if isinstance(outcome, str) or isinstance(base, str):
        return ["", ""]
    return [f"{it / of:.2f}" if of else "" for it, of in zip(outcome[:2], base[:2])]


def table(head: list[str], rows: list[list[str]]) -> None:
    lines = [head, ["---"] * len(head), *rows]
    widths = [max(map(len, column)) for column in zip(*lines)]
    print()
    for line in lines:
        print("|", " | ".join(map(str.ljust, line, widths)), "|", flush=True)
