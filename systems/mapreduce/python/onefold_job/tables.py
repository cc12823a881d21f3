"""The tables that a job gets and returns. Only jobs with tables import pyarrow."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any, Callable

import pyarrow as pa

from .arrays import type_of
from .errors import JobError, shown
from .lines import shortest_float
from .selection import check_for_reduce
from .shuffle import results_of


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
        table = as_table(result)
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


def as_table(value: Any) -> pa.Table:
    if isinstance(value, pa.Table):
        return value
    if type(value).__module__.startswith("pandas"):
        # A filter leaves an index without a name, which would be a column of only some batches.
        return pa.Table.from_pandas(value, preserve_index=any(value.index.names))
    # The stream of Polars has views of strings, which not every pyarrow can write.
    return value.to_arrow() if hasattr(type(value), "to_arrow") else pa.table(value)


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


class SchemaCheck:
    """Holds all tables of a result to the names and types of the first."""

    def __init__(self) -> None:
        self.schema = ""

    def admits(self, table: pa.Table) -> bool:
        """False for a table without rows, whose types were often inferred from nothing."""
        if not table.num_rows:
            return False
        schema = ", ".join(f"{field.name}: {field.type}" for field in table.schema)
        self.schema = self.schema or schema
        if _as_stored(schema) != _as_stored(self.schema):
            raise JobError(
                f"it returned tables whose schemas differ: ({self.schema}) and"
                f" ({schema}); cast them to one"
            )
        return True


def _as_stored(schema: str) -> str:
    """Without the differences between Arrow's types that Parquet does not have."""
    for kind in ("string", "binary", "list<"):
        schema = schema.replace(f"large_{kind}", kind)
    return schema.replace("list<element: ", "list<item: ")
