"""Keeps the page cache from growing while large objects are put.

In a virtual machine, the first use of a page can cost more than all else that a put does. A small
cluster gets by with pages that were used before, and a large one does not. On a server that has run
for a while, all pages have been used.
"""

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from nodes import Cluster

INTERVAL_SECONDS = 0.25


def chunk_files(clusters: list[Cluster]) -> list[Path]:
    return [file for it in clusters for file in it.folder.glob("*/chunks/**/*.chunk")]


@contextmanager
def recycled(clusters: list[Cluster]) -> Iterator[None]:
    """Drops the cached pages of chunks again and again."""
    ended = threading.Event()

    def drop() -> None:
        while not ended.wait(INTERVAL_SECONDS):
            for path in chunk_files(clusters):
                with suppress(FileNotFoundError), path.open("rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    dropper = threading.Thread(target=drop)
    dropper.start()
    try:
        yield
    finally:
        ended.set()
        dropper.join()
    if not chunk_files(clusters):
        raise SystemExit("the nodes' chunk files were not found")


def fill(clusters: list[Cluster]) -> None:
    for path in chunk_files(clusters):
        with suppress(FileNotFoundError):
            path.read_bytes()
