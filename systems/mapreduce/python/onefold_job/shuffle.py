"""Pairs on their way from map to reduce: grouped and combined here, sorted by the node."""

from __future__ import annotations

import pickle
import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import date
from functools import lru_cache
from itertools import chain, groupby, islice, repeat
from operator import itemgetter
from types import CodeType, GeneratorType
from typing import Any, Callable

from . import keys
from .context import position
from .errors import JobError, shown
from .steps import Reducer

PICKLE_PROTOCOL = 5
# Estimates of what Python needs beside the content.
KEY_BYTES = 250
VALUE_BYTES = 40
COUNT_BYTES = 70
PART_BYTES = 60
# Pairs between two looks at the memory.
SLICE_PAIRS = 4096
# Values in one record of the shuffle.
RECORD_VALUES_MAX = 1024

# Values of these types cannot change, and are small.
SCALARS = frozenset({int, float, bool, type(None), date})

_BY_ENCODING = object()

# A place in the job: its function, the offset of its instruction, and its line.
Site = tuple[CodeType, int, int]


def pickled(value: object) -> bytes:
    try:
        return pickle.dumps(value, PICKLE_PROTOCOL)
    except Exception as error:
        raise JobError(
            f"the value {shown(value)} cannot be sent: {error}; yield what pickle can store"
        ) from None


def is_table(value: object) -> bool:
    """Whether it is a table of pyarrow, Polars, pandas or DuckDB, none of which is imported here."""
    return hasattr(type(value), "columns") and hasattr(value, "__arrow_c_stream__")


def results_of(returned: Iterable[Any] | None) -> Iterable[Any]:
    """What a function has yielded, or returned as a list."""
    if type(returned) is GeneratorType:
        return returned
    if returned is None:
        return ()
    if is_table(returned):
        return (returned,)
    if type(returned).__name__ == "LazyFrame":
        raise JobError("it returned a LazyFrame; return its collect()")
    if isinstance(returned, (tuple, str, bytes, dict)) or not hasattr(returned, "__iter__"):
        if returned != ():
            raise JobError(f"it returned {shown(returned)}; write yield in place of return")
    return returned


class Values:
    """The values of a key. They may be too many for memory, so a second pass is an error."""

    def __init__(self, values: Iterator[Any]) -> None:
        self._end: Any = _nothing()
        self._values = chain(values, self._end)
        self._reader: Site | None = None

    def __iter__(self) -> Iterator[Any]:
        caller = sys._getframe(1)
        site = caller.f_code, caller.f_lasti, caller.f_lineno
        # A loop that takes slices until one is empty has to ask once more at the end.
        if self._end.gi_frame is None and not (_slices(site) and _slices(self._reader or site)):
            raise JobError("it reads its values twice; begin with `values = list(values)`")
        self._reader = site
        return self._values

    def __next__(self) -> Any:
        return next(self._values)


@lru_cache
def _slices(site: Site) -> bool:
    """Whether a call is one of islice. Before Python 3.11, only its line is known."""
    code, offset, line_number = site
    if "islice" not in code.co_names:
        return False
    import linecache

    text = linecache.getline(code.co_filename, line_number).encode()
    positions: Iterable[Any] = getattr(code, "co_positions", tuple)()
    _, _, column, _ = next(islice(positions, offset // 2, None), (None,) * 4)
    callee = text if column is None else text[column:].partition(b"(")[0]
    return not text or b"islice" in callee


def _nothing() -> Iterator[Any]:
    yield from ()


def _thawed(values: Iterable[Any]) -> Iterator[Any]:
    return (pickle.loads(value) if type(value) is bytearray else value for value in values)


class Grouper:
    """Holds pairs by key, and emits records of an encoded key and some of its values."""

    def __init__(
        self,
        combine: Reducer | None,
        emit: Callable[[bytes, bytes], None],
        bytes_max: int,
        encode: Callable[[Any], bytes] = keys.encode,
    ) -> None:
        self._encode = encode
        self._bytes_max = bytes_max
        self._combine = combine
        self._emit = emit
        self._groups: dict[Any, list[Any]] = {}
        # For each group, in the same order.
        self._keys: list[Any] = []
        self._encoded: list[bytes] = []
        self._key_bytes = 0
        self._value_bytes = 0
        self._has_frozen = False

    def add(self, pairs: Iterable[Any]) -> None:
        rest = self._count_ones(iter(pairs))
        while self._add_slice(rest):
            self._value_bytes += SLICE_PAIRS * VALUE_BYTES
            if self._key_bytes + self._value_bytes > self._bytes_max:
                self._combine_all()
                if self._key_bytes + self._value_bytes > self._bytes_max // 2:
                    self._emit_all()

    def finish(self) -> None:
        self._combine_all()
        self._emit_all()

    def _count_ones(self, pairs: Iterator[Any]) -> Iterator[Any]:
        """Takes pairs for as long as each is a string and 1, and answers the rest.

        Many jobs yield nothing else, and Counter is faster and smaller than lists of ones.
        """
        counts: Counter[str] = Counter()
        held_bytes = 0
        while True:
            words, other = _take_ones(pairs)
            known = len(counts)
            counts.update(words)
            new = islice(reversed(counts), len(counts) - known)
            held_bytes += sum(map(sys.getsizeof, new)) + (len(counts) - known) * COUNT_BYTES
            is_last = len(words) < SLICE_PAIRS
            if is_last or held_bytes > self._bytes_max:
                self._emit_counts(counts)
                counts.clear()
                held_bytes = 0
            if is_last:
                return chain(other, pairs)

    def _emit_counts(self, counts: Counter[str]) -> None:
        with position.aside():
            words = position.through("combine", "key", list(counts))
            for word, count in zip(words, counts.values()):
                encoded = self._encode(word)
                if self._combine and count > 1:
                    combined = self._combined(self._combine, word, repeat(1, count))
                    self._emit_group(encoded, word, combined)
                    continue
                for left in range(count, 0, -RECORD_VALUES_MAX):
                    self._emit_group(encoded, word, [1] * min(left, RECORD_VALUES_MAX))

    def _add_slice(self, pairs: Iterator[Any]) -> bool:
        """The hot loop of most jobs. Answers whether there was a pair."""
        groups = self._groups
        bytes_left = self._bytes_max - self._value_bytes
        pair = None
        for pair in islice(pairs, SLICE_PAIRS):
            if type(pair) is not tuple:
                check_pair(pair)
            try:
                key, value = pair
                values = groups[key]
            except (KeyError, TypeError, ValueError):
                check_pair(pair)
                values = self._new_group(key)
            kind = type(value)
            if kind in SCALARS:
                values.append(value)
                continue
            if kind is str:
                bytes_left -= len(value) + VALUE_BYTES
            else:
                # A tuple of scalars and strings needs no copy.
                for part in value if kind is tuple else (value,):
                    if type(part) is str:
                        bytes_left -= len(part) + PART_BYTES
                    elif type(part) in SCALARS:
                        bytes_left -= PART_BYTES
                    else:
                        value = self._pickled(value)
                        bytes_left -= len(value) + VALUE_BYTES
                        break
            values.append(value)
            if bytes_left < 0:
                break
        self._value_bytes = self._bytes_max - bytes_left
        return pair is not None

    def _new_group(self, key: object) -> list[Any]:
        """A key that Python would take for another one has its group under its encoded form."""
        encoded = self._encode(key)
        name = key if keys.is_unambiguous(key) else (_BY_ENCODING, encoded)
        if name not in self._groups:
            self._groups[name] = []
            self._keys.append(key)
            self._encoded.append(encoded)
            self._key_bytes += KEY_BYTES + 2 * len(encoded)
        return self._groups[name]

    def _pickled(self, value: Any) -> bytearray:
        """A value as it is now: the job may change it afterwards. A bytearray holds a pickle."""
        self._has_frozen = True
        return bytearray(pickled(value))

    def _frozen(self, value: Any) -> Any:
        if type(value) in SCALARS:
            return value
        if type(value) is not str:
            value = self._pickled(value)
        self._value_bytes += len(value) + VALUE_BYTES
        return value

    def _combine_all(self) -> None:
        if self._combine is None:
            return
        self._value_bytes = 0
        with position.aside():
            taken = position.through("combine", "key", self._keys)
            for key, held in zip(taken, self._groups.values()):
                if len(held) > 1:
                    values = _thawed(held) if self._has_frozen else iter(held)
                    held[:] = self._combined(self._combine, key, values)
                elif held:
                    self._value_bytes += _held_bytes(held[0])
                self._value_bytes += len(held) * VALUE_BYTES

    def _combined(self, combine: Reducer, key: object, values: Iterator[Any]) -> list[Any]:
        combined = []
        for pair in results_of(combine(key, Values(values))):
            check_pair(pair)
            if pair[0] is not key and pair[0] != key:
                raise JobError(f"it yielded the key {shown(pair[0])}; only reduce may change keys")
            combined.append(self._frozen(pair[1]))
        return combined

    def _emit_all(self) -> None:
        for encoded, key, values in zip(self._encoded, self._keys, self._groups.values()):
            self._emit_group(encoded, key, values)
        self._groups.clear()
        self._keys.clear()
        self._encoded.clear()
        self._key_bytes = 0
        self._value_bytes = 0

    def _emit_group(self, encoded: bytes, key: object, values: list[Any]) -> None:
        for start in range(0, len(values), RECORD_VALUES_MAX):
            some = values[start : start + RECORD_VALUES_MAX]
            self._emit(encoded, pickled((key, some, self._has_frozen)))


def _held_bytes(value: Any) -> int:
    if type(value) is tuple:
        return sum(map(_held_bytes, value)) + len(value) * PART_BYTES
    return 0 if type(value) in SCALARS else len(value)


def _take_ones(pairs: Iterator[Any]) -> tuple[list[str], list[Any]]:
    """The keys of a slice of pairs of a string and 1, and the other pair that has cut it short."""
    words: list[str] = []
    # Identity tells it from True and 1.0.
    one = 1
    for pair in islice(pairs, SLICE_PAIRS):
        if type(pair) is not tuple:
            return words, [pair]
        try:
            key, value = pair
        except ValueError:
            return words, [pair]
        if value is not one or type(key) is not str:
            return words, [pair]
        words.append(key)
    return words, []


def check_pair(pair: object) -> None:
    if not isinstance(pair, (tuple, list)) or len(pair) != 2:
        raise JobError(f"{shown(pair)} is not a pair; write `yield key, value`") from None


def reduce_all(reduce: Reducer, records: Iterable[tuple[bytes, bytes]]) -> Iterator[Any]:
    """Reduces what groupers have emitted, sorted by encoded key."""
    for _, group in groupby(records, itemgetter(0)):
        key, values, has_frozen = pickle.loads(next(group)[1])
        all_values = _thawed(values) if has_frozen else iter(values)
        second = next(group, None)
        if second is not None:
            further = chain.from_iterable(unpickled(record)[1] for record in chain([second], group))
            all_values = chain(all_values, further)
        next(position.through("reduce", "key", (key,)))
        yield from results_of(reduce(key, Values(all_values)))
    position.leave()


def unpickled(record: tuple[bytes, bytes]) -> tuple[Any, Iterable[Any]]:
    """The key and the values of a record."""
    key, values, has_frozen = pickle.loads(record[1])
    position.batches += 1
    return key, _thawed(values) if has_frozen else values
