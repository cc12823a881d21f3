"""Runs a job in this process, by the rules of a cluster."""

from __future__ import annotations

import os
import pickle
import sys
from collections.abc import Iterable
from operator import itemgetter
from types import ModuleType
from typing import Any

from . import placing
from .context import counters, position
from .mapping import map_batch, map_task, reduce_task
from .shuffle import Grouper, pickled
from .steps import Step, load, steps_of


def run(
    job: ModuleType | str | os.PathLike[str], records: Iterable[Any], file: str = ""
) -> list[Any]:
    """What the last step of a job yields for these records, with one reducer.

    `job` is its module or its path. The records of `map_batches` are tables. `file` is what
    `input_file()` answers. An exception of the job passes through.
    """
    steps = steps_of(job if isinstance(job, ModuleType) else load(os.fspath(job)))
    counters.clear()
    position.file = file
    results = list(records)
    are_tables = steps[0].map_batches is not None
    for step in steps:
        batches = results if are_tables else [results]
        if are_tables and step.map_batches is None:
            batches = [table.to_pylist() for table in results]
        results = [pickle.loads(pickled(result)) for result in _run_step(step, batches)]
        are_tables = step.map_batches is not None and step.reduce is None
        if are_tables:
            from . import tables

            check = tables.SchemaCheck()
            results = [table for table in results if check.admits(table)]
    return results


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
    return reduce_task(step, sorted(records, key=itemgetter(0)))
