"""Keys as bytes that are equal where Python's values are, and sort as they do.

Nothing decodes them: the key itself travels with its values. Nodes of different releases must
agree on these bytes.
"""

from __future__ import annotations

import numbers
import sys
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

from .errors import JobError, shown

INVERTED = bytes(range(255, -1, -1))
MICROSECOND = timedelta(microseconds=1)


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
        if key.utcoffset() is None:
            return b"l" + encode(key - datetime(1970, 1, 1))
        return b"z" + encode(key - datetime(1970, 1, 1, tzinfo=timezone.utc))
    if isinstance(key, date):
        return b"d" + _number(key.toordinal())
    if isinstance(key, time):
        return b"c" + encode(datetime.combine(date(1970, 1, 1), key))
    if isinstance(key, timedelta):
        return b"e" + _number(key // MICROSECOND)
    if isinstance(key, numbers.Integral):
        return encode(int(key))
    if "uuid" in sys.modules and isinstance(key, sys.modules["uuid"].UUID):
        return b"u" + str(key).encode()
    raise JobError(
        f"the {type(key).__name__} {shown(key)} cannot be a key; take a string, bytes, a number,"
        " a date or time, a UUID, None, or a tuple of these"
    )


def _terminated(text: bytes) -> bytes:
    return text.replace(b"\0", b"\0\1") + b"\0\0"


def _number(number: float | Decimal) -> bytes:
    """The sign, the exponent and all digits, so 1, 1.0 and Decimal("1.00") are one key."""
    exact = Decimal(number)
    if exact.is_nan():
        return b"6"
    if exact.is_infinite():
        return b"1" if exact < 0 else b"5"
    if not exact:
        return b"3"
    digits = f"{exact:e}".partition("e")[0].replace(".", "").strip("-0")
    magnitude = (exact.adjusted() + (1 << 31)).to_bytes(4, "big") + digits.encode() + b"\0"
    return b"2" + magnitude.translate(INVERTED) if exact < 0 else b"4" + magnitude
