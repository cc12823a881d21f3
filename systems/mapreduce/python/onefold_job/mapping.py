"""Calls the functions of a step."""

from __future__ import annotations

import json
import pickle
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import Any, Callable

from .context import position
from .errors import JobError
from .placing import reduce_in_order
from .shuffle import is_table, pickled, reduce_all, results_of
from .steps import Hook, Mapper, Step

CO_GENERATOR = 0x20  # As in `inspect`, which is slow to import.

_decode_json = json.JSONDecoder().raw_decode


def parse_json(line: str) -> Any:
    """`json.loads`, which spends a third of its time on the blanks that few lines have."""
    try:
        value, end = _decode_json(line)
    except ValueError:
        return json.loads(line)
    return value if end == len(line) else json.loads(line)


def map_batch(step: Step, batch: Any, expected: Sequence[dict[str, Any]] = ()) -> Iterable[Any]:
    """The results for a list of records, or for a table. A table gets the `expected` columns."""
    if step.map_batches is None:
        return _map_records(step.map, position.through("map", "record", batch))
    from . import tables

    table = tables.from_records(batch, expected) if isinstance(batch, list) else batch
    next(position.through("map_batches", "table", (table,)))
    return tables.results(step.map_batches(table), wants_pairs=step.reduce is not None)


def map_json_lines(step: Step, lines: Sequence[str]) -> Iterable[Any]:
    """Each line is parsed in its turn, so that an error shows it."""
    return _map_records(step.map, map(parse_json, position.through("map", "record", lines)))


def _map_records(function: Mapper | None, records: Iterator[Any]) -> Iterable[Any]:
    if function is None:
        return records
    code = getattr(function, "__code__", None)
    if code is not None and code.co_flags & CO_GENERATOR:
        generators: Iterable[Any] = map(function, records)
        return chain.from_iterable(generators)
    # The built-in `map` would take a StopIteration of the function for the end of the records.
    return chain.from_iterable(results_of(function(record)) for record in records)


def map_task(step: Step, batches: Iterable[Iterable[Any]]) -> Iterator[Any]:
    """All that a map task yields, given the results for each of its batches."""
    first = _map_hook(step, step.map_init)
    last = _map_hook(step, step.map_final)
    return chain.from_iterable(chain([first], batches, [last]))


def _map_hook(step: Step, function: Hook | None) -> Iterator[Any]:
    if function is None:
        return
    position.leave()
    if step.map_batches is None:
        yield from results_of(function())
        return
    from . import tables

    yield from tables.results(function(), wants_pairs=step.reduce is not None)


def reduce_task(step: Step, records: Iterable[tuple[bytes, bytes]]) -> Iterator[Any]:
    """All that a reduce task yields."""
    assert step.reduce is not None
    reduce_keys = reduce_in_order if step.sort_values_by else reduce_all
    return chain(
        _results_of_call(step.reduce_init),
        reduce_keys(step.reduce, records),
        _results_of_call(step.reduce_final),
    )


def with_rows_of_tables(results: Iterable[Any], are_documents: bool = False) -> Iterator[Any]:
    """What reduce has yielded, with a dict for each row in place of a table."""
    for result in results:
        if type(result) is tuple or not is_table(result):
            yield result
            continue
        from . import tables

        table = tables.as_table(result)
        yield from tables.documents(table) if are_documents else table.to_pylist()


def _results_of_call(function: Hook | None) -> Iterator[Any]:
    if function is not None:
        yield from results_of(function())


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
