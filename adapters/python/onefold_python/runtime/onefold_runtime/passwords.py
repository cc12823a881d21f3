"""The password hashes that `hashlib` has only with OpenSSL. The node computes them."""

import hashlib
from collections.abc import Buffer

from componentize_py_types import Err
from wit.imports.onefold.service_v1 import host


def pbkdf2_hmac(
    hash_name: str, password: Buffer, salt: Buffer, iterations: int, dklen: int | None = None
) -> bytes:
    digest = hashlib.new(hash_name.lower().replace("-", ""))
    length = digest.digest_size if dklen is None else dklen
    try:
        return host.pbkdf2(digest.name, *byte_strings(password, salt), *counts(iterations, length))
    except Err as error:
        raise ValueError(error.value) from None


def scrypt(
    password: Buffer, *, salt: Buffer, n: int, r: int, p: int, maxmem: int = 0, dklen: int = 64
) -> bytes:
    if maxmem and 128 * n * r > maxmem:
        raise ValueError("these parameters need more memory than maxmem")
    try:
        return host.scrypt(*byte_strings(password, salt), *counts(n, r, p, dklen))
    except Err as error:
        raise ValueError(error.value) from None


def byte_strings(password: Buffer, salt: Buffer) -> tuple[bytes, bytes]:
    return memoryview(password).tobytes(), memoryview(salt).tobytes()


def counts(*numbers: int) -> tuple[int, ...]:
    """The bindings would trap at a number that does not fit their type."""
    if not all(isinstance(number, int) and 0 < number < 1 << 32 for number in numbers):
        raise ValueError("counts and lengths must be whole numbers from 1 to 2**32 - 1")
    return numbers
