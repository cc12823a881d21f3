"""What a job's functions can ask of their task, and where in its input the task is."""

from __future__ import annotations

import operator
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from .errors import JobError, shown

counters: dict[str, int] = {}
"""What this task has counted, or the last `run` in a test."""


class Position:
    """Costs nothing for each record: the iterator over a batch knows how far it is."""

    def __init__(self) -> None:
        self.file = ""
        # The columns of that file, if some stand in the place of those that the first file has.
        self.unusual_columns: frozenset[str] = frozenset()
        self.function = ""
        self.batches = 0
        self._noun = ""
        self._batch: Sequence[Any] = ()
        self._rest: Iterator[Any] = iter(())

    def through(self, function: str, noun: str, batch: Sequence[Any]) -> Iterator[Any]:
        """The items of a batch that a function of the job is about to get."""
        self.function = function
        self.batches += 1
        self._noun = noun
        self._batch = batch
        self._rest = iter(batch)
        return self._rest

    @contextmanager
    def aside(self) -> Iterator[None]:
        """For work that interrupts map. If that fails, the position stays where it has failed."""
        interrupted = vars(self).copy()
        self.file = ""
        yield
        vars(self).update(interrupted)

    def leave(self) -> None:
        self.through("", "", ())

    def taken(self) -> int:
        return len(self._batch) - operator.length_hint(self._rest)

    def describe(self) -> str:
        """Says at what the job has failed."""
        source = f" of {self.file}" if self.file else ""
        if not self.taken():
            return f"failed at the input{source}" if source else "failed"
        item = shown(self._batch[self.taken() - 1])
        return f"failed in {self.function} at the {self._noun} {item}{source}"


position = Position()


class Earlier:
    """What the steps and rounds before a task have left to it."""

    def __init__(self) -> None:
        self.begin(0, ())

    def begin(self, rounds: int, results: Iterable[Any]) -> None:
        """`results` are read when the job asks: its classes have to be defined by then."""
        self.rounds = rounds
        self._unread = iter(results)
        self._results: list[Any] = []

    def results(self) -> list[Any]:
        self._results.extend(self._unread)
        return self._results


earlier = Earlier()


def count(name: str, amount: int = 1) -> None:
    """Adds to the counter `job.NAME`. A task counts once, however often it is attempted."""
    if not isinstance(name, str) or amount < 0:
        raise JobError(f"count takes a name and an amount from 0 on, not {name!r} and {amount!r}")
    counters[name] = counters.get(name, 0) + operator.index(amount)


def input_file() -> str:
    """The path of the file that the current record or table is from; empty in `reduce`."""
    return position.file


def side_input() -> list[Any]:
    """All that the step or round before has yielded, if that has `as_side_input`; else nothing."""
    return earlier.results()


def round_number() -> int:
    """Which round of its step the task belongs to, from 1."""
    return earlier.rounds + 1
