"""Seeded inputs. Each is a folder of files."""

import itertools
import random
import string
from collections.abc import Callable
from functools import cache
from pathlib import Path

MEGABYTE = 10**6
FILE_BYTES = 250 * MEGABYTE
VOCABULARY = 500_000
LINE_WORDS = 12
# Drawing is slow. Texts repeat so many lines, each time in another order.
DRAWN_LINES = 1_500_000
RECORD_BYTES = 100


@cache
def zipf_lines() -> list[bytes]:
    """The word of rank r is drawn in proportion to 1/r. Words have 2 to 12 letters."""
    draw = random.Random(1)
    found: dict[str, None] = {}
    while len(found) < VOCABULARY:
        found["".join(draw.choices(string.ascii_lowercase, k=draw.randint(2, 12)))] = None
    words, weights = (
        list(found),
        list(itertools.accumulate(1 / (it + 1) for it in range(VOCABULARY))),
    )
    lines = (draw.choices(words, cum_weights=weights, k=LINE_WORDS) for _ in range(DRAWN_LINES))
    return [f"{' '.join(it)}\n".encode() for it in lines]


def text(draw: random.Random, size: int) -> bytes:
    lines, content = zipf_lines().copy(), b""
    while len(content) < size:
        draw.shuffle(lines)
        content += b"".join(lines)
    return content[: content.rindex(b"\n", 0, size) + 1]


def records(draw: random.Random, size: int) -> bytes:
    """Lines of 99 random characters, which every tool can read."""
    alphabet = f"{string.ascii_letters}{string.digits}+/".encode()
    content = bytearray(draw.randbytes(size).translate(alphabet * 4))
    content[RECORD_BYTES - 1 :: RECORD_BYTES] = b"\n" * (size // RECORD_BYTES)
    return bytes(content)


def write(
    folder: Path,
    content: Callable[[random.Random, int], bytes],
    size: int,
    file_bytes: int = FILE_BYTES,
) -> None:
    folder.mkdir()
    draw = random.Random(2)
    for number, start in enumerate(range(0, size, file_bytes)):
        (folder / f"{number:05}.txt").write_bytes(content(draw, min(file_bytes, size - start)))
