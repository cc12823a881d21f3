"""One attempt at a map or reduce task, in a process that a node has started."""

from __future__ import annotations

import binascii
import faulthandler
import gc
import json
import os
import pickle
import signal
import sys
import threading
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any, Callable

from . import columns, lines, pipe, placing
from .context import counters, earlier, position
from .errors import JobError, explain
from .mapping import (
    map_batch,
    map_json_lines,
    map_task,
    parse_json,
    reduce_task,
    skipping,
    with_rows_of_tables,
)
from .shuffle import Grouper, pickled
from .stages import stages_of
from .steps import HOOKS, PATH_VARIABLE, Step, load

ALIVE_SECONDS = 0.4


class Task:
    """`order` is the node's first frame."""

    def __init__(self, node: pipe.Pipe, order: dict[str, Any]) -> None:
        self._node = node
        self._order = order
        self.rows_read = 0
        self.written = 0

    def run(self) -> None:
        side_input = self._node.receive() if self._order["has_side_input"] else None
        earlier.begin(self._order["round"], unpickled_lines(side_input[1] if side_input else b""))
        step = self._load_step()
        if step.reduce is None:
            self._write(self._map(step), are_tables=step.map_batches is not None)
        elif self._order["is_map"]:
            self._shuffle(step)
        else:
            self._write(reduce_task(step, self._sorted_records()), are_tables=False)

    def _shuffle(self, step: Step) -> None:
        kind = pipe.PLACED_PAIRS if placing.is_placed(step) else pipe.PAIRS
        frames = pipe.Frames(self._node, kind)
        encode = placing.encoder(step, self._order["reducers"])
        grouper = Grouper(step.combine, frames.write_pair, self._order["held_bytes"], encode)
        grouper.add(placing.with_order(step, self._map(step)))
        grouper.finish()
        frames.flush()

    def _load_step(self) -> Step:
        order = self._order
        path = os.path.abspath(order["file"])
        os.environ[PATH_VARIABLE] = path
        steps = [stage.step for stage in stages_of(load(path))]
        if len(steps) == order["steps"]:
            step: Step = steps[order["index"]]
            shape = (step.reduce is not None, step.map_batches is not None)
            if any(getattr(step, name) for name in HOOKS) and not order["has_hooks"]:
                raise JobError(
                    "it has functions that were not seen where it was submitted; define them at"
                    " its top level, and submit it with release 0.5.0 or later"
                )
            if shape == (order["has_reduce"], order["has_batches"]):
                return step
        raise JobError("it has other steps here than where it was submitted; set them with --env")

    def _map(self, step: Step) -> Iterator[Any]:
        are_json_lines = self._order["reads"] == "json" and step.map_batches is None
        function = step.map
        if function and self._order["skip"]:
            # A line that does not parse is skipped like one on which map fails.
            whole = (lambda line: function(parse_json(line))) if are_json_lines else function
            step = step._replace(map=skipping(whole, self._order["skip"], self._skip))
        elif function and are_json_lines:
            return map_task(step, self._mapped_batches(partial(map_json_lines, step)))
        expected = self._order["input_columns"]
        return map_task(step, self._mapped_batches(partial(map_batch, step, expected=expected)))

    def _mapped_batches(self, function: Callable[[Any], Iterable[Any]]) -> Iterator[Iterable[Any]]:
        for kind, payload in iter(self._node.receive, None):
            batches = self._open(payload) if kind == pipe.FILE else [self._decode(kind, payload)]
            for batch in filter(len, batches):
                yield function(batch)
                position.leave()
        position.file = ""
        position.unusual_columns = frozenset()

    def _open(self, payload: bytes) -> Iterator[Any]:
        """Begins a range of a file, and reads it unless the node does."""
        about = json.loads(payload)
        position.file = about["name"]
        if self._order["reads"] != "parquet":
            return
        from . import parquet

        planned = {column["name"]: column for column in self._order["input_columns"]}
        for table in parquet.read(self._node, about, self._order["wanted_columns"], planned):
            self.rows_read += table.num_rows
            yield table if self._order["has_batches"] else table.to_pylist()
        self._node.send(pipe.NEXT_FILE)

    def _decode(self, kind: bytes, payload: bytes) -> Any:
        reads = self._order["reads"]
        if kind == pipe.COLUMNS:
            planned = self._order["input_columns"]
            if not self._order["has_batches"]:
                return columns.rows(columns.parse(planned, payload))
            from . import arrays

            return arrays.from_stream(planned, payload)
        if reads == "bytes":
            return pipe.split(payload)
        if kind == pipe.RECORDS:
            return [record.decode("utf-8", "surrogateescape") for record in pipe.split(payload)]
        if reads == "pickles":
            return list(unpickled_lines(payload))
        texts = payload.decode("utf-8", "surrogateescape").removesuffix("\n").split("\n")
        if reads != "json":
            return texts
        texts = [text for text in texts if text.strip()]
        if self._order["has_batches"]:
            return [parse_json(text) for text in position.through("json.loads", "line", texts)]
        return texts

    def _skip(self, record: Any, error: Exception) -> None:
        print(f"[skipped, since it {position.describe()}: {error!r}]")
        if not isinstance(record, bytes):
            record = lines.LineFormat([], []).line(record)
        self._node.send(pipe.SKIPPED, record)

    def _sorted_records(self) -> Iterator[tuple[bytes, bytes]]:
        for _, payload in iter(self._node.receive, None):
            items = pipe.split(payload)
            yield from zip(items[::2], items[1::2])

    def _write(self, results: Iterable[Any], are_tables: bool) -> None:
        order = self._order
        if order["writes"] == "parquet":
            from . import parquet, tables

            writer = parquet.Writer(self._node, order["folders"], order["codec"])
            writer.write(results if are_tables else map(tables.of_reduce, results))
            self.written = writer.rows
            return
        if are_tables:
            results = self._rows_of(results)
        elif not order["is_map"]:
            results = with_rows_of_tables(results, are_documents=order["writes"] == "json")
        form = lines.LineFormat(order["output_columns"], order["folders"])
        line = form.document if order["writes"] == "json" else form.line
        are_pickles = order["writes"] == "pickles"
        frames = pipe.Frames(self._node, pipe.OUTPUT)
        for result in results:
            frames.write(binascii.b2a_base64(pickled(result)) if are_pickles else line(result))
            self.written += 1
        frames.flush()

    def _rows_of(self, results: Iterable[Any]) -> Iterator[Any]:
        from . import tables

        check = tables.SchemaCheck()
        for table in filter(check.admits, results):
            if not self.written:
                tables.announce(self._node, table)
            is_json = self._order["writes"] == "json"
            yield from tables.documents(table) if is_json else table.to_pylist()


def unpickled_lines(text: bytes) -> Iterator[Any]:
    """The records in the result of an earlier step."""
    return map(pickle.loads, map(binascii.a2b_base64, text.split()))


def report_progress(node: pipe.Pipe, ended: threading.Event) -> None:
    """A slow job may take longer for one batch than a task may be silent."""
    before = None
    while not ended.wait(ALIVE_SECONDS):
        if node.is_gone():
            # A node that was killed could not end the task's processes.
            os.killpg(0, signal.SIGKILL)
        now = (position.batches, position.taken(), counters.copy())
        if now != before:
            node.send(pipe.ALIVE)
        before = now


def main() -> None:
    node = pipe.Pipe()
    first = node.receive()
    if first is None or first[0] != pipe.TASK:
        sys.exit("a node starts this program; run a job with `onefold mr run job.py`")
    order = json.loads(first[1])
    sys.argv = [order["file"]]
    sys.path.insert(1, os.getcwd())
    faulthandler.enable(all_threads=False)
    ended = threading.Event()
    reporter = threading.Thread(target=report_progress, args=(node, ended))
    reporter.start()
    task = Task(node, order)
    try:
        task.run()
    except BaseException as error:
        reason = f"{order['file']} {position.describe()}:\n{explain(error)}"
        sys.stderr.flush()
        node.send(pipe.FAILED, reason.encode("utf-8", "backslashreplace"))
    else:
        totals = {"rows_read": task.rows_read, "written": task.written, "counters": counters}
        node.send_json(pipe.DONE, totals)
    finally:
        ended.set()
        reporter.join()
        # A last collection would walk all that the job has imported.
        gc.freeze()
