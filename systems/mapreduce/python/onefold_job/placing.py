"""A step's own partitioner, and the order of a key's values."""

from __future__ import annotations

import operator
import sys
import zlib
from collections.abc import Iterable, Iterator
from itertools import chain, groupby
from typing import Any, Callable

from . import keys
from .context import position
from .errors import JobError, shown
from .shuffle import Values, check_pair, results_of, unpickled
from .steps import Reducer, Step

PARTITION_BYTES = 4


def is_placed(step: Step) -> bool:
    """Whether the step's keys in the shuffle begin with their partitions."""
    return step.partitioner is not None or step.sort_values_by is not None


def with_order(step: Step, pairs: Iterable[Any]) -> Iterable[Any]:
    """The shuffle sorts only keys, so what values are sorted by becomes a part of the key."""
    order = step.sort_values_by
    if order is None:
        return pairs

    def extended(pair: Any) -> tuple[Any, Any]:
        check_pair(pair)
        return (pair[0], order(pair[1])), pair[1]

    return (extended(pair) for pair in pairs)


def encoder(step: Step, reducers: int) -> Callable[[Any], bytes]:
    """From a key of `with_order` to its bytes in the shuffle."""
    if not is_placed(step):
        return keys.encode

    def encode(extended: Any) -> bytes:
        key = extended[0] if step.sort_values_by else extended
        partition = _partition(step, key, reducers)
        return partition.to_bytes(PARTITION_BYTES, "big") + keys.encode(extended)

    return encode


def _partition(step: Step, key: Any, reducers: int) -> int:
    if step.partitioner is None:
        return zlib.crc32(keys.encode(key)) % reducers
    if sys.version_info < (3, 12) and _hashes_none(step.partitioner, key):
        raise JobError(
            f"partitioner calls hash, which differs between tasks for the key {shown(key)};"
            " take zlib.crc32(repr(key).encode())"
        )
    chosen = step.partitioner(key, reducers)
    if not hasattr(chosen, "__index__") or not 0 <= chosen < reducers:
        raise JobError(
            f"partitioner gave {shown(chosen)} for the key {shown(key)}; return a whole number"
            f" from 0 to {reducers - 1}"
        )
    return operator.index(chosen)


def _hashes_none(partitioner: Any, key: Any) -> bool:
    """Older releases of Python hash None by its address."""
    code = getattr(partitioner, "__code__", None)
    has_none = key is None or (isinstance(key, tuple) and None in key)
    return has_none and code is not None and "hash" in code.co_names


def reduce_in_order(reduce: Reducer, records: Iterable[tuple[bytes, bytes]]) -> Iterator[Any]:
    """Reduces the keys of `with_order`, all values of a key in one call."""
    groups = (unpickled(record) for record in records)
    for _, same in groupby(groups, lambda group: keys.encode(group[0][0])):
        (key, _), first = next(same)
        values = chain(first, chain.from_iterable(group[1] for group in same))
        next(position.through("reduce", "key", (key,)))
        yield from results_of(reduce(key, Values(values)))
    position.leave()
