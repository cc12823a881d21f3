"""Python's values for lists, structs and maps, which the node sends as JSON."""

from __future__ import annotations

import binascii
import json
import struct
from datetime import date, datetime, time, timezone
from decimal import Decimal
from typing import Any, Callable
from uuid import UUID

Convert = Callable[[Any], Any]

FLOAT = struct.Struct("f")
MICROSECOND_DIGITS = 6

# A fraction stays text until its type is known, so that no decimal is rounded.
_decode = json.JSONDecoder(parse_float=str).decode


def converter(about: dict[str, Any]) -> Convert:
    """From the bytes of one value of a column."""
    convert = _of_part(about)
    return lambda data: convert(_decode(data.decode()))


def _of_part(about: dict[str, Any]) -> Convert:
    convert = _of_container(about) if "parts" in about else _of_leaf(about)
    return lambda value: None if value is None else convert(value)


def _of_container(about: dict[str, Any]) -> Convert:
    parts = [_of_part(part) for part in about["parts"]]
    if about["type"] == "list":
        return lambda items: list(map(parts[0], items))
    if about["type"] == "map":
        # A key that is itself a list or a struct stays JSON, since a dict cannot hold it.
        key = str if "parts" in about["parts"][0] else parts[0]
        return lambda pairs: {key(text): parts[1](value) for text, value in pairs.items()}
    names = [part["name"] for part in about["parts"]]
    return lambda fields: {name: part(fields.get(name)) for name, part in zip(names, parts)}


def _of_leaf(about: dict[str, Any]) -> Convert:
    """The key of a map is text, whatever its type."""
    zone = timezone.utc if about.get("is_utc") else None
    converters: dict[str, Convert] = {
        "boolean": lambda value: value in (True, "true"),
        "int": int,
        "uint": int,
        "float": lambda value: FLOAT.unpack(FLOAT.pack(float(value)))[0],
        "double": float,
        "decimal": Decimal,
        "wide_decimal": Decimal,
        "binary": binascii.a2b_base64,
        "uuid": UUID,
        "json": lambda value: json.loads(str(value)),
        "date": date.fromisoformat,
        "time": lambda text: _with_fraction(time.fromisoformat, text),
        "timestamp": lambda text: _with_fraction(datetime.fromisoformat, text).replace(tzinfo=zone),
    }
    return converters.get(about["type"], lambda value: value)


def _with_fraction(parse: Convert, text: str) -> Any:
    """Python 3.9 reads neither a Z nor every number of digits."""
    whole, _, fraction = text.removesuffix("Z").partition(".")
    if len(fraction) > MICROSECOND_DIGITS:
        raise OverflowError("it has nanoseconds")
    return parse(whole).replace(microsecond=int(fraction.ljust(MICROSECOND_DIGITS, "0")))
