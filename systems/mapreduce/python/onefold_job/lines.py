"""Results as lines of output, by the rule for the fields of any command."""

from __future__ import annotations

import binascii
import json
import math
import numbers
import struct
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, Callable

from .errors import JobError, shown, warn_once

ESCAPES = str.maketrans({"\\": r"\\", "\t": r"\t", "\n": r"\n", "\r": r"\r"})
NOT_FINITE = {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}
NULLS_OF_PANDAS = {"NaTType", "NAType"}
FLOAT = struct.Struct("f")
MISTAKES: dict[str, type] = {"string": bytes, "binary": str}


def plain(value: Any) -> Any:
    """What stands for a value that JSON has no type for."""
    if type(value).__name__ in NULLS_OF_PANDAS:
        return None
    if _is_numpy_time(value):
        return _of_numpy_time(value)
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


def _is_numpy_time(value: Any) -> bool:
    return type(value).__module__ == "numpy" and value.dtype.kind in "Mm"


def _of_numpy_time(value: Any) -> Any:
    """NumPy gives nanoseconds as an int, since no type of Python holds them."""
    if value.ndim:
        return list(value)
    item = value.item()
    if not isinstance(item, int):
        return item
    coarse = value.astype(f"{value.dtype.kind}8[us]")
    if coarse == value:
        return coarse.item()
    if value.dtype.kind == "M":
        return str(value)
    whole, rest = divmod(abs(int(value.astype("m8[ns]").item())), 1000)
    return "-" * (item < 0) + _duration(timedelta(microseconds=whole), rest)


def _duration(value: timedelta, more_nanoseconds: int = 0) -> str:
    """ISO 8601, in the form that a column of the type `interval` has."""
    sign = "-" if value < timedelta(0) else ""
    length = abs(value)
    nanoseconds = length.microseconds * 1000 + getattr(length, "nanoseconds", more_nanoseconds)
    seconds = f"{length.seconds}.{nanoseconds:09}".rstrip("0").rstrip(".")
    return f"{sign}P0M{length.days}DT{seconds}S"


def shortest_float(value: float) -> float:
    """The double with the fewest digits that stands for the same number of 32 bits."""
    for digits in range(6, 9):
        short = float(f"{value:.{digits}g}")
        if abs(short) < 1e38 and FLOAT.unpack(FLOAT.pack(short))[0] == value:
            return short
    return float(f"{value:.9g}")


_encode = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=plain
).encode


def to_json(value: Any) -> str:
    try:
        encoded = _encode(value)
    except (ValueError, TypeError):
        encoded = _encode(_as_json(value))
    return _without_surrogates(encoded)


def _without_surrogates(encoded: str) -> str:
    """Half a surrogate pair has no UTF-8, so it stays an escape."""
    return encoded if encoded.isascii() else encoded.encode("utf-8", "backslashreplace").decode()


def _refuse(_: Any) -> None:
    raise TypeError


_encode_builtin = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_refuse
).encode


def to_document(value: Any) -> str:
    """JSON as the node writes rows: a decimal is a number, and UTC is Z."""
    try:
        return _without_surrogates(_encode_builtin(value))
    except (ValueError, TypeError):
        return _typed_document(value)


def _typed_document(value: Any) -> str:
    if isinstance(value, dict):
        names = (to_json("null" if name is None else text(name)) for name in value)
        members = (f"{name}:{_typed_document(item)}" for name, item in zip(names, value.values()))
        return f"{{{','.join(members)}}}"
    if isinstance(value, (list, tuple)):
        return f"[{','.join(map(_typed_document, value))}]"
    if isinstance(value, Decimal) and value.is_finite():
        return f"{value:f}"
    if isinstance(value, datetime):
        return to_json(value).replace("+00:00", "Z")
    return to_json(value)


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
    if isinstance(value, numbers.Integral) and not _is_numpy_time(value):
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
        # For a column of text or of bytes, the other type.
        self._mistakes = {
            at: MISTAKES[column["type"]]
            for at, column in enumerate(columns)
            if column["type"] in MISTAKES
        }
        self._folders = folders

    def line(self, result: Any) -> bytes:
        return (self._text(result) + "\n").encode("utf-8", "surrogateescape")

    def document(self, result: Any) -> bytes:
        """A line of JSON, whatever the result is."""
        if isinstance(result, dict):
            return self.line(self._with_folders(result, to_document))
        if self._folders:
            raise JobError(f"{shown(result)} has no columns for --partition-by; yield a dict")
        return self.line(to_document(result))

    def _with_folders(self, row: dict[str, Any], encode: Callable[[Any], str]) -> str:
        folders = [field(value) for value in _members(row, self._folders)]
        rest = {name: value for name, value in row.items() if name not in self._folders}
        return "\t".join([*folders, encode(rest)])

    def _text(self, result: Any) -> str:
        if self._names:
            return "\t".join(map(field, self._row(result)))
        if isinstance(result, str):
            return result
        if isinstance(result, dict):
            return self._with_folders(result, to_json)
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
        for at, mistake in self._mistakes.items():
            if type(row[at]) is mistake:
                effect = "written as" if mistake is bytes else "read as"
                warn_once(
                    f"{mistake.__name__} in the column {self._names[at]} is {effect} Base64;"
                    " call decode() or encode() to keep the text"
                )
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
