"""Keys as bytes that are equal where Python's values are, and sort as they do.

These bytes decide: two moments are one key only if they are the same instant. Nothing decodes
them, since the key itself travels with its values. Nodes of different releases must agree on them.
"""

from __future__ import annotations

import numbers
import sys
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any

from .errors import JobError, shown

INVERTED = bytes(range(255, -1, -1))
MICROSECOND = timedelta(microseconds=1)
PLAIN_TYPES = {bytes, bool, float, Decimal, date, timedelta, type(None)}


def encode(key: object) -> bytes:
    """No result is the beginning of another one."""
    if isinstance(key, str):
        return b"s" + _terminated(key.encode("utf-8", "surrogatepass"))
    if isinstance(key, tuple):
        return b"t" + b"".join([encode(part) for part in key]) + b"\0"
    if isinstance(key, (int, float, Decimal)):
        return b"n" + _number(key)
    if key is None:
        return b"0"
    if isinstance(key, bytes):
        return b"b" + _terminated(key)
    if isinstance(key, datetime):
        if type(key).__name__ == "NaTType":
            return encode(None)
        if key.utcoffset() is None:
            return b"l" + encode(key - datetime(1970, 1, 1))
        return b"z" + encode(key - datetime(1970, 1, 1, tzinfo=timezone.utc))
    if isinstance(key, date):
        return b"d" + _number(key.toordinal())
    if isinstance(key, time):
        return b"c" + encode(datetime.combine(date(1970, 1, 1), key))
    if isinstance(key, timedelta):
        return b"e" + _microseconds(nanoseconds_of(key))
    if "numpy" in sys.modules and isinstance(key, sys.modules["numpy"].generic):
        return _of_numpy(key)
    if isinstance(key, numbers.Integral):
        return encode(int(key))
    if "uuid" in sys.modules and isinstance(key, sys.modules["uuid"].UUID):
        return b"u" + str(key).encode()
    raise JobError(
        f"the {type(key).__name__} {shown(key)} cannot be a key; take a string, bytes, a number,"
        " a date or time, a UUID, None, or a tuple of these"
    )


def nanoseconds_of(duration: timedelta) -> int:
    """Only the durations of pandas have any beyond their microseconds."""
    return duration // MICROSECOND * 1000 + int(getattr(duration, "nanoseconds", 0))


def is_unambiguous(key: object) -> bool:
    """Whether Python finds a key equal only to those with the same bytes."""
    if type(key) is str or type(key) is int:
        return True
    if isinstance(key, tuple):
        return type(key).__eq__ is tuple.__eq__ and all(map(is_unambiguous, key))
    if type(key) is datetime:
        # Within one zone Python compares what the clock shows, which repeats when it goes back.
        return key.utcoffset() == key.replace(fold=1 - key.fold).utcoffset()
    return type(key) in PLAIN_TYPES


def _of_numpy(key: Any) -> bytes:
    value = key.item()
    if key.dtype.kind in "Mm" and isinstance(value, int):
        # No type of Python has the unit.
        nanoseconds = int(key.astype(f"{key.dtype.kind}8[ns]").item())
        duration = b"e" + _microseconds(nanoseconds)
        return b"l" + duration if key.dtype.kind == "M" else duration
    return encode(float(key) if key.dtype.kind == "f" else value)


def _terminated(text: bytes) -> bytes:
    return text.replace(b"\0", b"\0\1") + b"\0\0"


def _microseconds(nanoseconds: int) -> bytes:
    # A division would be rounded as the job's context says.
    return _number(Decimal(f"{nanoseconds}e-3"))


def _number(number: float | Decimal) -> bytes:
    """The sign, the exponent and all digits, so 1, 1.0 and Decimal("1.00") are one key."""
    if type(number) is int and 0 < number < 1 << 64:
        whole = b"%d" % number
        return b"4" + _magnitude(len(whole) - 1, whole.rstrip(b"0"))
    exact = Decimal(number)
    if exact.is_nan():
        return b"6"
    if exact.is_infinite():
        return b"1" if exact < 0 else b"5"
    if not exact:
        return b"3"
    digits = f"{exact:e}".partition("e")[0].replace(".", "").strip("-0")
    magnitude = _magnitude(exact.adjusted(), digits.encode())
    return b"2" + magnitude.translate(INVERTED) if exact < 0 else b"4" + magnitude


def _magnitude(exponent: int, digits: bytes) -> bytes:
    return (exponent + (1 << 31)).to_bytes(4, "big") + digits + b"\0"
