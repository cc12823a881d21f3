"""Runs a job in this process, by the rules of a cluster."""

from __future__ import annotations

import os
import pickle
import sys
from collections.abc import Iterable, Mapping
from operator import itemgetter
from types import ModuleType
from typing import Any, NamedTuple

from . import placing
from .context import counters, earlier, position
from .errors import JobError
from .mapping import map_batch, map_task, reduce_task, with_rows_of_tables
from .shuffle import Grouper, pickled
from .stages import Stage, rounds_of, stages_of
from .steps import Step, load


class Records(NamedTuple):
    """What a round reads or yields."""

    items: list[Any]
    are_tables: bool


def run(
    job: ModuleType | str | os.PathLike[str], records: Iterable[Any], file: str = ""
) -> list[Any]:
    """What the last step of a job yields for these records, with one reducer.

    `job` is its module or its path. The records of `map_batches` are tables. A job with `inputs`
    takes a dict with the records of each. `file` is what `input_file()` answers. An exception of
    the job passes through.
    """
    earlier.begin(0, ())
    stages = stages_of(job if isinstance(job, ModuleType) else load(os.fspath(job)))
    counters.clear()
    position.file = file
    named = [stage for stage in stages if stage.input]
    if named:
        records = _map_inputs(named, records)
    first = stages[len(named)].step
    read = result = Records(list(records), not named and first.map_batches is not None)
    for stage in stages[len(named) :]:
        keeps_input = stage.has_side_input
        counter = stage.step.repeat_while
        for number in range(rounds_of(stage.step) or 1):
            earlier.begin(number, result.items if keeps_input else ())
            read = read if keeps_input else result
            counted = counters.get(counter or "")
            result = _run_round(stage.step, read)
            keeps_input = stage.step.as_side_input
            if counter is not None and counters.get(counter, 0) == (counted or 0):
                break
    return result.items


def _map_inputs(stages: list[Stage], records: Any) -> list[Any]:
    names = [stage.input["name"] for stage in stages if stage.input]
    if not isinstance(records, Mapping) or set(records) != set(names):
        raise JobError(f"it has named inputs; give a dict with the records of {', '.join(names)}")
    pairs = []
    for stage, name in zip(stages, names):
        pairs += _run_round(stage.step, Records(list(records[name]), False)).items
    return pairs


def _run_round(step: Step, read: Records) -> Records:
    batches = read.items if read.are_tables else [read.items]
    if read.are_tables and step.map_batches is None:
        batches = [table.to_pylist() for table in read.items]
    if step.as_side_input:
        # The next round reads the same records, which this one may change.
        batches = pickle.loads(pickled(batches))
    results = [pickle.loads(pickled(result)) for result in _run_step(step, batches)]
    if step.map_batches is None or step.reduce is not None:
        return Records(results, False)
    from . import tables

    check = tables.SchemaCheck()
    return Records([table for table in results if check.admits(table)], True)


def _run_step(step: Step, batches: list[Any]) -> Iterable[Any]:
    mapped = map_task(step, (map_batch(step, batch) for batch in batches if len(batch)))
    if step.reduce is None:
        return mapped
    records: list[tuple[bytes, bytes]] = []
    encode = placing.encoder(step, 1)
    grouper = Grouper(
        step.combine, lambda key, values: records.append((key, values)), sys.maxsize, encode
    )
    grouper.add(placing.with_order(step, mapped))
    grouper.finish()
    position.file = ""
    return with_rows_of_tables(reduce_task(step, sorted(records, key=itemgetter(0))))
