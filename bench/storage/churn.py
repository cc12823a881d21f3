"""Puts and deletes for an hour: whether memory, disk and the cost of a listing level off."""

import argparse
import os
import tempfile
import time
from collections import deque
from contextlib import suppress
from pathlib import Path
from statistics import median

from clients import BlockingS3
from nodes import Cluster, Setup, running

BUCKET = "/churn"
MIB = 1 << 20
# Most lie in the table; one in ten goes to a chunk.
CONTENTS = [os.urandom(size) for size in [1000] * 9 + [20_000]]
LISTINGS = 21


def bytes_below(folder: Path) -> int:
    total = 0
    for file in folder.rglob("*"):
        with suppress(FileNotFoundError):
            total += file.stat().st_blocks * 512
    return total


def listing_ms(store: BlockingS3) -> float:
    """Of the first page, which begins behind all keys that were deleted."""
    seconds = []
    for _ in range(LISTINGS):
        began = time.perf_counter()
        store.request("GET", f"{BUCKET}?list-type=2&max-keys=10")
        seconds.append(time.perf_counter() - began)
    return 1000 * median(seconds)


def report(cluster: Cluster, store: BlockingS3, when: str, puts: int) -> None:
    memory = max(node.status("RssAnon") for node in cluster.nodes) / 1024
    cells = [when, f"{puts:,}", f"{memory:.0f}"]
    for part in ["log", "table", "chunks"]:
        sizes = [bytes_below(cluster.folder / f"node{node.id}" / part) for node in cluster.nodes]
        cells.append(f"{max(sizes) / MIB:.0f}")
    print(f"| {' | '.join(cells)} | {listing_ms(store):.1f} |", flush=True)


def churn(cluster: Cluster, given: argparse.Namespace) -> None:
    stores = [BlockingS3(node.s3) for node in cluster.nodes]
    stores[0].request("PUT", BUCKET)
    live: deque[str] = deque()
    puts = 0
    began = time.monotonic()
    print("| minute | puts | memory, MiB | log, MiB | table, MiB | chunks, MiB | listing, ms |")
    print("| ---: " * 7 + "|")
    for minute in range(given.every, given.minutes + 1, given.every):
        while time.monotonic() < began + 60 * minute:
            time.sleep(max(0, began + puts / given.rate - time.monotonic()))
            store = stores[puts % len(stores)]
            live.append(f"{BUCKET}/{puts:012}")
            store.request("PUT", live[-1], CONTENTS[puts % len(CONTENTS)])
            puts += 1
            if len(live) > given.objects:
                store.request("DELETE", live.popleft())
        report(cluster, stores[0], str(minute), puts)
    for path in live:
        stores[0].request("DELETE", path)
    time.sleep(15)
    report(cluster, stores[0], "emptied", puts)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--base-port", type=int, default=28000)
    parser.add_argument("--minutes", type=int, default=60)
    parser.add_argument("--every", type=int, default=5, help="minutes between two lines")
    parser.add_argument("--rate", type=float, default=50, help="most puts a second")
    parser.add_argument("--objects", type=int, default=2000, help="that exist at a time")
    given = parser.parse_args()
    setup = Setup(given.program, tempfile.gettempdir(), given.base_port, yields_to_clients=False)
    # What can be undeleted would grow for as long as its grace lasts.
    with running(setup, 3, ONEFOLD_UNDELETE_HOURS="0") as cluster:
        churn(cluster, given)


if __name__ == "__main__":
    main()
