"""Python's values for the typed columns that the node has read."""

from __future__ import annotations

import json
import struct
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from functools import lru_cache
from itertools import chain, count
from typing import Any, Callable, NamedTuple

from . import pipe
from .errors import JobError


class Column(NamedTuple):
    """`words` has 64 bits for each row: its value, or the sum of the lengths up to it.

    In `data`, each value is followed by a zero byte.
    """

    about: dict[str, Any]
    present: bytes
    words: bytes
    data: bytes


def parse(columns: list[dict[str, Any]], payload: bytes) -> list[Column]:
    items = pipe.split(payload)
    return [Column(about, *items[3 * at : 3 * at + 3]) for at, about in enumerate(columns)]


def rows(columns: list[Column]) -> list[dict[str, Any]]:
    names = tuple(column.about["name"] for column in columns)
    return list(map(_row_maker(names), *map(values, columns))) if columns else []


@lru_cache
def _row_maker(names: tuple[str, ...]) -> Callable[..., dict[str, Any]]:
    """A dict display is three times as fast as `dict(zip(…))`. The names are not in its source."""
    places = range(len(names))
    parameters = ", ".join(f"v{at}" for at in places)
    members = ", ".join(f"n{at}: v{at}" for at in places)
    scope = {f"n{at}": names[at] for at in places}
    maker: Callable[..., dict[str, Any]] = eval(f"lambda {parameters}: {{{members}}}", scope)
    return maker


def _stored(column: Column) -> list[Any]:
    code = {"float": "d", "double": "d", "uint": "Q"}.get(column.about["type"], "q")
    words = struct.unpack(f"={len(column.present)}{code}", column.words)
    if column.about["is_word"]:
        return list(words)
    spans = zip(count(), chain([0], words), words)
    return [column.data[start + zeros : end + zeros] for zeros, start, end in spans]


def values(column: Column) -> list[Any]:
    if column.about["type"] == "string" and column.data.count(0) == len(column.present):
        texts = column.data.decode("utf-8", "surrogateescape").split("\0")[:-1]
        if 0 not in column.present:
            return texts
        return [text if has else None for text, has in zip(texts, column.present)]
    raw = _stored(column)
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
