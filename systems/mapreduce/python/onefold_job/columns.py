"""Python's values for the typed columns that the node has read."""

from __future__ import annotations

import json
import struct
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from itertools import chain
from typing import Any, Callable, NamedTuple

from . import pipe
from .errors import JobError


class Column(NamedTuple):
    """`words` has 64 bits for each row: its value, or where that ends in `data`."""

    about: dict[str, Any]
    present: bytes
    words: bytes
    data: bytes


def parse(columns: list[dict[str, Any]], payload: bytes) -> list[Column]:
    items = pipe.split(payload)
    return [Column(about, *items[3 * at : 3 * at + 3]) for at, about in enumerate(columns)]


def rows(columns: list[Column]) -> list[dict[str, Any]]:
    names = [column.about["name"] for column in columns]
    return [dict(zip(names, row)) for row in zip(*map(values, columns))]


def values(column: Column) -> list[Any]:
    kind = column.about["type"]
    code = {"float": "d", "double": "d", "uint": "Q"}.get(kind, "q")
    raw: list[Any] = list(struct.unpack(f"={len(column.present)}{code}", column.words))
    if not column.about["is_word"]:
        raw = [column.data[start:end] for start, end in zip(chain([0], raw), raw)]
    convert = converter(column.about)
    try:
        if 0 not in column.present:
            return raw if convert is None else list(map(convert, raw))
        convert = convert or (lambda value: value)
        return [convert(value) if has else None for value, has in zip(raw, column.present)]
    except (OverflowError, ValueError) as error:
        raise JobError(
            f"the column {column.about['name']} has a value that Python's type cannot hold"
            f" ({error}); read it with map_batches, or leave it out with --columns"
        ) from None


def converter(about: dict[str, Any]) -> Callable[[Any], Any] | None:
    """From a value as the node stores it; None where that is Python's already."""
    if "parts" in about:
        from . import nested

        return nested.converter(about)
    if about["type"] == "uuid":
        from uuid import UUID

        return lambda value: UUID(bytes=value)
    digits = about.get("digits", 0)
    epoch = datetime(1970, 1, 1, tzinfo=timezone.utc if about.get("is_utc") else None)
    converters: dict[str, Callable[[Any], Any]] = {
        "boolean": bool,
        "string": lambda value: value.decode("utf-8", "surrogateescape"),
        "json": json.loads,
        "decimal": lambda value: _decimal(value, digits),
        "wide_decimal": lambda text: Decimal(text.decode()),
        "date": lambda days: date(1970, 1, 1) + timedelta(days),
        "time": lambda ticks: (epoch + _duration(ticks, digits)).time(),
        "timestamp": lambda ticks: epoch + _duration(ticks, digits),
        "interval": struct.Struct("<III").unpack,
    }
    return converters.get(about["type"])


def _decimal(unscaled: int | bytes, scale: int) -> Decimal:
    if isinstance(unscaled, bytes):
        unscaled = int.from_bytes(unscaled, "big", signed=True)
    return Decimal(f"{unscaled}e-{scale}")


def _duration(ticks: int, digits: int) -> timedelta:
    microseconds, rest = divmod(ticks * 10**6, 10**digits)
    if rest:
        raise OverflowError("it has nanoseconds")
    return timedelta(microseconds=microseconds)
