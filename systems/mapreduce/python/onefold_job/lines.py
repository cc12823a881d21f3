"""Results as lines of output, by the rule for the fields of any command."""

from __future__ import annotations

import binascii
import json
import math
import numbers
from datetime import date, time, timedelta
from decimal import Decimal
from typing import Any

from .errors import JobError, shown

ESCAPES = str.maketrans({"\\": r"\\", "\t": r"\t", "\n": r"\n", "\r": r"\r"})
NOT_FINITE = {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}


def plain(value: Any) -> Any:
    """What stands for a value that JSON has no type for."""
    if isinstance(value, (date, time)):
        return value.isoformat()
    if isinstance(value, timedelta):
        return _duration(value)
    if isinstance(value, Decimal):
        return f"{value:f}"
    if isinstance(value, (bytes, bytearray)):
        return binascii.b2a_base64(value, newline=False).decode()
    if type(value).__name__ == "UUID":
        return str(value)
    if hasattr(value, "as_py"):
        return value.as_py()
    if hasattr(value, "tolist"):
        return value.tolist()
    raise JobError(
        f"the {type(value).__name__} {shown(value)} cannot be written; yield strings, bytes,"
        " numbers, dates, times, durations, None, or lists and dicts of these"
    )


def _duration(value: timedelta) -> str:
    """ISO 8601, in the form that a column of the type `interval` has."""
    sign = "-" if value < timedelta(0) else ""
    length = abs(value)
    nanoseconds = length.microseconds * 1000 + getattr(length, "nanoseconds", 0)
    seconds = f"{length.seconds}.{nanoseconds:09}".rstrip("0").rstrip(".")
    return f"{sign}P0M{length.days}DT{seconds}S"


_encode = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=plain
).encode


def to_json(value: Any) -> str:
    try:
        encoded = _encode(value)
    except (ValueError, TypeError):
        encoded = _encode(_as_json(value))
    # Half a surrogate pair has no UTF-8, so it stays an escape.
    return encoded if encoded.isascii() else encoded.encode("utf-8", "backslashreplace").decode()


def _as_json(value: Any) -> Any:
    """NaN, the infinities and all keys as their text, since JSON has no other form for them."""
    if isinstance(value, dict):
        return {text(key): _as_json(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_as_json(item) for item in value]
    if isinstance(value, float):
        return value if math.isfinite(value) else text(value)
    return value if value is None or isinstance(value, (str, int)) else _as_json(plain(value))


def text(value: Any) -> str | None:
    if isinstance(value, str) or value is None:
        return value
    if isinstance(value, (bool, list, tuple, dict)):
        return to_json(value)
    if isinstance(value, float):
        digits = repr(float(value))
        return NOT_FINITE.get(digits, digits)
    if isinstance(value, numbers.Integral):
        return str(int(value))
    return text(plain(value))


def field(value: Any) -> str:
    if type(value) is int:
        return str(value)
    content = value if type(value) is str else text(value)
    if content is None:
        return r"\N"
    return content if content.isalnum() else content.translate(ESCAPES)


class LineFormat:
    """`columns` are those of --output-columns, `folders` those of --partition-by."""

    def __init__(self, columns: list[dict[str, Any]], folders: list[str]) -> None:
        self._names = [column["name"] for column in columns]
        self._json_places = [at for at, column in enumerate(columns) if column["type"] == "json"]
        self._folders = folders

    def line(self, result: Any) -> bytes:
        return (self._text(result) + "\n").encode("utf-8", "surrogateescape")

    def document(self, result: Any) -> bytes:
        """A line of JSON, whatever the result is."""
        if isinstance(result, dict):
            return self.line(result)
        if self._folders:
            raise JobError(f"{shown(result)} has no columns for --partition-by; yield a dict")
        return self.line(to_json(result))

    def _text(self, result: Any) -> str:
        if self._names:
            return "\t".join(map(field, self._row(result)))
        if isinstance(result, str):
            return result
        if isinstance(result, dict):
            folders = [field(value) for value in _members(result, self._folders)]
            rest = {name: value for name, value in result.items() if name not in self._folders}
            return "\t".join([*folders, to_json(rest)])
        return "\t".join(map(field, _flattened(result)))

    def _row(self, result: Any) -> list[Any]:
        row = _members(result, self._names) if isinstance(result, dict) else _flattened(result)
        fields = len(result) if isinstance(result, dict) else len(row)
        if fields != len(self._names):
            raise JobError(
                f"{shown(result)} has {fields} fields, and --output-columns {len(self._names)}"
            )
        for at in self._json_places:
            if row[at] is not None:
                row[at] = to_json(row[at])
        return row


def _members(row: dict[str, Any], names: list[str]) -> list[Any]:
    try:
        return [row[name] for name in names]
    except KeyError as name:
        raise JobError(f"{shown(row)} lacks the column {name}; give None for null") from None


def _flattened(result: Any) -> list[Any]:
    """A key or a value that is a tuple makes several fields."""
    if not isinstance(result, tuple):
        return [result]
    fields: list[Any] = []
    for part in result:
        if isinstance(part, tuple):
            fields.extend(part)
        else:
            fields.append(part)
    return fields
