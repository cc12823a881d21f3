"""Calls a step's map or map_batches."""

from __future__ import annotations

import pickle
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import Any, Callable

from .context import position
from .errors import JobError
from .shuffle import pickled, results_of
from .steps import Mapper, Step

CO_GENERATOR = 0x20  # As in `inspect`, which is slow to import.


def map_batch(step: Step, batch: Any) -> Iterable[Any]:
    """The results for a list of records, or for a table."""
    if step.map_batches is None:
        return _map_records(step.map, batch)
    from . import tables

    table = tables.from_records(batch) if isinstance(batch, list) else batch
    next(position.through("map_batches", "table", (table,)))
    return tables.results(step.map_batches(table), wants_pairs=step.reduce is not None)


def _map_records(function: Mapper | None, batch: Sequence[Any]) -> Iterable[Any]:
    records = position.through("map", "record", batch)
    if function is None:
        return records
    returned: Iterable[Any] = map(function, records)
    code = getattr(function, "__code__", None)
    if code is None or not code.co_flags & CO_GENERATOR:
        returned = map(results_of, returned)
    return chain.from_iterable(returned)


def skipping(function: Mapper, allowed: int, skip: Callable[[Any, Exception], None]) -> Mapper:
    """A map that leaves out so many records on which it raises, with all it yielded for them."""

    def map_or_skip(record: Any) -> Iterable[Any]:
        nonlocal allowed
        as_read = pickled(record)
        try:
            results = [pickled(result) for result in results_of(function(record))]
        except (JobError, ImportError, MemoryError):
            raise
        except Exception as error:
            if not allowed:
                position.function = "map, once more than --skip-bad-records allows,"
                raise
            allowed -= 1
            skip(pickle.loads(as_read), error)
            return []
        return map(pickle.loads, results)

    return map_or_skip
