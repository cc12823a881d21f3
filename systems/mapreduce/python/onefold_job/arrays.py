"""Arrow's types for the columns of a job, and arrays of those types."""

from __future__ import annotations

import operator
from collections.abc import Sequence
from typing import Any

import pyarrow as pa

from . import columns
from .errors import JobError

UNITS = {0: "s", 3: "ms", 6: "us", 9: "ns"}
ALIASES = {name: name for name in ("string", "binary", "float", "double", "null", "boolean")}
ALIASES["date"] = "date32"
WIDE_DIGITS = 76


def type_of(about: dict[str, Any]) -> pa.DataType | None:
    """The type of a flat column. None where the values have to tell it, as those of JSON do."""
    kind = about["type"]
    if kind in ("int", "uint"):
        return pa.type_for_alias(f"{kind}{about['bits']}")
    if kind == "decimal":
        return pa.decimal128(about["precision"], about["digits"])
    if kind == "wide_decimal":
        return pa.decimal256(WIDE_DIGITS, about["digits"])
    if kind == "timestamp":
        return pa.timestamp(UNITS[about["digits"]], "UTC" if about["is_utc"] else None)
    if kind == "time":
        return pa.time32("ms") if about["digits"] == 3 else pa.time64(UNITS[about["digits"]])
    return pa.type_for_alias(ALIASES[kind]) if kind in ALIASES else None


def from_stream(planned: Sequence[dict[str, Any]], stream: bytes) -> pa.Table:
    """A batch of the node, whose arrays have the types in which Parquet stores values."""
    stored = pa.ipc.open_stream(stream).read_next_batch().columns
    arrays = []
    for about, array in zip(planned, stored):
        try:
            arrays.append(_typed(about, array))
        except pa.ArrowInvalid as error:
            raise JobError(
                f"the column {about['name']} has a value that Arrow's type cannot hold ({error});"
                " give it another with --column-types, or leave it out with --columns"
            ) from None
    return pa.table(arrays, names=[about["name"] for about in planned])


def _typed(about: dict[str, Any], stored: pa.Array) -> pa.Array:
    kind = about["type"]
    if "parts" in about:
        return _nested(about, stored)
    if about.get("duration_digits") is not None:
        return stored.view(pa.duration(UNITS[about["duration_digits"]]))
    if kind == "null":
        return pa.nulls(len(stored))
    if kind == "uint":
        return stored.view(f"uint{stored.type.bit_width}").cast(type_of(about))
    if kind == "decimal":
        return _unscaled(stored).view(type_of(about))
    if kind == "wide_decimal":
        return stored.cast("string").cast(type_of(about))
    if kind == "json" and not about.get("is_member"):
        return _extension("json_", stored.cast("string"))
    if kind == "uuid":
        return _extension("uuid", stored)
    if type_of(about) is not None:
        return stored.cast(type_of(about))
    convert = columns.converter(about)
    assert convert is not None
    values = [None if value is None else convert(value) for value in stored.to_pylist()]
    return pa.array(values, pa.list_(pa.int64()) if kind == "interval" else None)


def _extension(name: str, storage: pa.Array) -> pa.Array:
    """Older releases of pyarrow have only the storage of these types."""
    kind = getattr(pa, name, None)
    return storage if kind is None else pa.ExtensionArray.from_storage(kind(), storage)


def _unscaled(stored: pa.Array) -> pa.Array:
    """Integers of 128 bits. Those that the node stores as bytes are big-endian."""
    if stored.type == pa.int64():
        return stored.cast(pa.decimal128(38))
    from pyarrow.compute import call_function

    return call_function("binary_reverse", [stored.cast("binary")]).cast(stored.type)


def _nested(about: dict[str, Any], stored: pa.Array) -> pa.Array:
    parts = about["parts"]
    if about["type"] == "struct":
        children = [_typed(part, stored.field(at)) for at, part in enumerate(parts)]
        kind = pa.struct([(part["name"], child.type) for part, child in zip(parts, children)])
    elif about["type"] == "list":
        children = [_typed(parts[0], stored.values)]
        kind = pa.list_(children[0].type)
    else:
        keys, items = _typed(parts[0], stored.keys), _typed(parts[1], stored.items)
        kind = pa.map_(keys.type, items.type)
        fields = [kind.key_field, kind.item_field]
        children = [pa.StructArray.from_arrays([keys, items], fields=fields)]
    buffers = stored.buffers()[: kind.num_buffers]
    return pa.Array.from_buffers(kind, len(stored), buffers, children=children)


def widened(array: pa.ChunkedArray, about: dict[str, Any]) -> pa.ChunkedArray:
    """A column of one file with the type that the job has planned for all, if that is only wider."""
    own = array.type
    if pa.types.is_struct(own) and about["type"] == "struct":
        return _widened_struct(array, about["parts"])
    planned = _finer(own, about) if pa.types.is_temporal(own) else type_of(about)
    if planned is None or planned == own:
        return array
    is_number = pa.types.is_floating(planned) or pa.types.is_decimal(planned)
    if pa.types.is_integer(own):
        is_wider = is_number or planned == pa.string() or pa.types.is_integer(planned)
        is_wider = is_wider and not (
            pa.types.is_integer(planned) and planned.bit_width < own.bit_width
        )
    else:
        is_wider = is_number and (own == pa.float32() or pa.types.is_decimal128(own))
    is_unmarked = (own, planned) == (pa.binary(), pa.string())
    is_wider = is_wider or is_unmarked or pa.types.is_temporal(own)
    try:
        return array.cast(planned) if is_wider or own == pa.null() else array
    except pa.ArrowInvalid:
        # The plan has seen only a sample of the files.
        return array


def _widened_struct(array: pa.ChunkedArray, parts: list[dict[str, Any]]) -> pa.ChunkedArray:
    """With its fields in the planned order, if it has just those."""
    own = dict(zip((field.name for field in array.type), array.flatten()))
    names = [part["name"] for part in parts]
    if sorted(field.name for field in array.type) != sorted(names):
        return array
    members = [widened(own[part["name"]], part) for part in parts]
    if list(own) == names and all(map(operator.is_, members, own.values())):
        return array
    children = [member.combine_chunks() for member in members]
    is_null = array.is_null().combine_chunks()
    return pa.chunked_array([pa.StructArray.from_arrays(children, names, mask=is_null)])


def _finer(own: pa.DataType, about: dict[str, Any]) -> pa.DataType | None:
    """The same timestamp or duration in the planned unit, if that is finer."""
    is_duration = pa.types.is_duration(own)
    if not is_duration and not (pa.types.is_timestamp(own) and about["type"] == "timestamp"):
        return None
    digits = about.get("duration_digits" if is_duration else "digits")
    units = list(UNITS.values())
    if digits is None or units.index(UNITS[digits]) <= units.index(own.unit):
        return None
    return pa.duration(UNITS[digits]) if is_duration else pa.timestamp(UNITS[digits], own.tz)
