"""The tables that a job gets and returns. Only jobs with tables import pyarrow."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any, Callable

import pyarrow as pa

from . import pipe
from .arrays import type_of
from .errors import JobError, shown, warn_once
from .keys import nanoseconds_of
from .lines import shortest_float
from .selection import check_for_reduce, distinct
from .shuffle import results_of

UNIT_NANOSECONDS = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}


def from_records(records: list[Any], expected: Sequence[dict[str, Any]]) -> pa.Table:
    """Dicts are rows, pairs make the columns `key` and `value`, and all else the column `line`."""
    if all(isinstance(record, dict) for record in records):
        types = {column["name"]: type_of(column) for column in expected}
        names = dict.fromkeys([*types, *(name for record in records for name in record)])
        members = {name: [record.get(name) for record in records] for name in names}
        return pa.table({name: _member(members[name], types.get(name)) for name in names})
    if all(isinstance(record, tuple) and len(record) == 2 for record in records):
        return pa.table(dict(zip(("key", "value"), zip(*records))))
    return pa.table({"line": records})


def _member(values: list[Any], expected: pa.DataType | None) -> pa.Array:
    """A batch may have only nulls of a member, or only whole numbers of one with fractions."""
    array = pa.array(values)
    if pa.types.is_floating(array.type) and bool in set(map(type, values)):
        raise JobError("a member is a number in one row and a boolean in another; read it with map")
    is_narrower = array.type == pa.null() or (array.type, expected) == (pa.int64(), pa.float64())
    return array.cast(expected) if is_narrower and expected is not None else array


def results(returned: Any, wants_pairs: bool) -> Iterator[Any]:
    """What map_batches has returned or yielded: tables, or pairs for reduce."""
    for result in [returned] if _is_table(returned) else results_of(returned):
        if not _is_table(result):
            if not wants_pairs:
                raise JobError(f"{shown(result)} is not a table; return one, or define reduce")
            yield result
            continue
        table = as_table(result, index_is_key=wants_pairs)
        if not wants_pairs:
            yield table
            continue
        check_for_reduce(table)
        key, *rest = [column.to_pylist() for column in table.columns]
        if not rest:
            raise JobError("a table for reduce needs a column of keys, and then those of values")
        yield from zip(key, rest[0] if len(rest) == 1 else zip(*rest))


def of_reduce(result: Any) -> pa.Table:
    """What reduce has yielded for a Parquet file without declared columns."""
    if not _is_table(result):
        raise JobError(f"{shown(result)} is not a table; yield tables, or give --output-columns")
    return as_table(result)


def _is_table(value: object) -> bool:
    return isinstance(value, (pa.Table, pa.RecordBatch)) or hasattr(value, "__arrow_c_stream__")


def as_table(value: Any, index_is_key: bool = False) -> pa.Table:
    """A name that comes again, as after a join, gets a number."""
    if isinstance(value, pa.Table):
        table = value
    elif type(value).__module__.startswith("pandas"):
        table = _of_pandas(value, index_is_key)
    elif hasattr(type(value), "to_arrow"):
        # The stream of Polars has views of strings, which not every pyarrow can write.
        table = value.to_arrow()
    else:
        table = pa.table(value)
    names = distinct(table.column_names)
    return table if names == table.column_names else table.rename_columns(names)


def _of_pandas(frame: Any, index_is_key: bool) -> pa.Table:
    """The index becomes the last columns, or for reduce the first."""
    if hasattr(frame, "to_frame"):
        frame = frame.to_frame()
    # A filter leaves row numbers as an index, which would be a column of only some batches.
    has_labels = any(frame.index.names) or frame.index.dtype.kind not in "iu"
    if not has_labels and not frame.index.equals(frame.reset_index(drop=True).index):
        warn_once(
            "the index of a DataFrame has no name, and is left out; keep it with rename_axis(NAME),"
            " or drop it with reset_index(drop=True)"
        )
    table = pa.Table.from_pandas(frame, preserve_index=has_labels)
    if not (has_labels and index_is_key):
        return table
    places = range(table.num_columns)
    return table.select([*places[len(frame.columns) :], *places[: len(frame.columns)]])


def documents(table: pa.Table) -> Iterator[dict[str, Any]]:
    """Its rows, with values that are written as the node writes those of such columns."""
    spell = _speller(pa.struct(list(table.schema)))
    rows = table.to_pylist()
    return iter(rows) if spell is None else map(spell, rows)


def _speller(kind: pa.DataType) -> Callable[[Any], Any] | None:
    """None if pyarrow's value is the one to write."""
    spell = _speller_of_value(kind)
    return spell and (lambda value: None if value is None else spell(value))


def _speller_of_value(kind: pa.DataType) -> Callable[[Any], Any] | None:
    if kind == pa.float32():
        return shortest_float
    if getattr(kind, "extension_name", "") == "arrow.json":
        return json.loads
    if pa.types.is_duration(kind):
        return lambda value: nanoseconds_of(value) // UNIT_NANOSECONDS[kind.unit]
    if pa.types.is_map(kind):
        item = _speller(kind.item_type) or (lambda value: value)
        return lambda pairs: {key: item(value) for key, value in pairs}
    if pa.types.is_struct(kind):
        fields = {field.name: spell for field in kind if (spell := _speller(field.type))}
        if not fields:
            return None
        return lambda row: row | {name: spell(row[name]) for name, spell in fields.items()}
    inner = _speller(kind.value_type) if hasattr(kind, "value_field") else None
    return inner and (lambda items: list(map(inner, items)))


def announce(node: pipe.Pipe, table: pa.Table) -> None:
    """Tells the node the columns of a task's first table with rows."""
    node.send(pipe.SCHEMA, _schema_of(table).encode())
    tests = pa.types.is_integer, pa.types.is_floating, pa.types.is_decimal
    numbers = [field.name for field in table.schema if any(test(field.type) for test in tests)]
    node.send_json(pipe.NUMBERS, numbers)


def _schema_of(table: pa.Table) -> str:
    return ", ".join(f"{field.name}: {field.type}" for field in table.schema)


class SchemaCheck:
    """Holds all tables of a result to the names and types of the first."""

    def __init__(self) -> None:
        self.schema = ""

    def admits(self, table: pa.Table) -> bool:
        """False for a table without rows, whose types were often inferred from nothing."""
        if not table.num_rows:
            return False
        schema = _schema_of(table)
        self.schema = self.schema or schema
        if _as_stored(schema) != _as_stored(self.schema):
            raise JobError(
                f"it returned tables whose schemas differ: ({self.schema}) and"
                f" ({schema}); cast them to one, or give --union-by-name if the input files differ"
            )
        return True


def _as_stored(schema: str) -> str:
    """Without the differences between Arrow's types that Parquet does not have."""
    for kind in ("string", "binary", "list<"):
        schema = schema.replace(f"large_{kind}", kind)
    return schema.replace("list<element: ", "list<item: ")
