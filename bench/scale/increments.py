"""What a standby's round and a backup cost after a few changes, as one bucket grows.

The primary and the standby are one node each. The changes overwrite names all over the bucket.
"""

import argparse
import os
import random
import resource
import statistics
import time
from collections.abc import Callable
from dataclasses import replace

from clients import ObjectClient, closed_after, drive
from nodes import Cluster, CpuMeter, Node, Setup, running

FOLDER_NAMES = 10_000
WRITERS = 16


def path(number: int) -> str:
    return f"/names/{number // FOLDER_NAMES:05}/{number % FOLDER_NAMES:030}"


def put(node: Node, next_number: Callable[[], int], count: int, size: int) -> None:
    content = os.urandom(size)
    writers = [
        ObjectClient(node.s3, "PUT", lambda: path(next_number()), content) for _ in range(WRITERS)
    ]
    with closed_after(writers):
        if drive(writers, count=count).failed:
            raise SystemExit("some puts have failed")


def fill(primary: Cluster, names: int, arguments: argparse.Namespace) -> None:
    primary.run("fs", "mkdir", "/names")
    written = FOLDER_NAMES if arguments.snapshots else names
    put(primary.nodes[0], iter(range(written)).__next__, written, arguments.size)
    for folder in range(written // FOLDER_NAMES, names // FOLDER_NAMES):
        primary.run("fs", "snapshot", "/names/00000", f"/names/{folder:05}")


def catch_up(standby: Cluster) -> None:
    # A round shows when it is staged, so only the next one shows that it has ended.
    for _ in range(2):
        now_ms = time.time() * 1000
        while (standby.ask("standby", "status")["following"]["holds"] or 0) < now_ms:
            time.sleep(0.2)


def cost(nodes: list[Node], work: Callable[[], object], counts_commands: bool) -> list[float]:
    """Entries that the nodes read, and milliseconds of CPU time."""

    def entries() -> float:
        return sum(node.metric("onefold_image_entries_read_total") for node in nodes)

    def commands_seconds() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime if counts_commands else 0

    entries_before = entries()
    commands_before = commands_seconds()
    meter = CpuMeter(nodes)
    work()
    seconds = sum(meter.used().values()) + commands_seconds() - commands_before
    return [entries() - entries_before, 1000 * seconds]


def measure(setup: Setup, names: int, arguments: argparse.Namespace) -> list[float]:
    second_site = replace(setup, base_port=setup.base_port + 100)
    with running(setup, 1) as primary, running(second_site, 1) as standby:

        def back_up() -> None:
            primary.run("backup", "create", str(primary.folder / "backups"))

        def change() -> None:
            put(source, lambda: random.randrange(names), arguments.changes, arguments.size)

        source = primary.nodes[0]
        fill(primary, names, arguments)
        back_up()
        rounds = []
        for _ in range(arguments.rounds):
            change()
            rounds.append(cost([source], back_up, counts_commands=True))
        standby.run("standby", "follow", f"--from={source.peer}", "--interval=5s")
        catch_up(standby)
        for figures in rounds:
            # A round has just ended, and the changes take less than the pause until the next.
            change()
            nodes = [source, *standby.nodes]
            figures.extend(cost(nodes, lambda: catch_up(standby), counts_commands=False))
        return [statistics.median(column) for column in zip(*rounds, strict=True)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--data-dir", required=True)
    parser.add_argument("--base-port", type=int, default=7000)
    parser.add_argument("--names", default="100000,10000000", help="multiples of 10,000")
    parser.add_argument("--changes", type=int, default=1000)
    parser.add_argument("--size", type=int, default=16, help="bytes of a file")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--snapshots", action="store_true", help="fill by copying one folder")
    arguments = parser.parse_args()
    setup = Setup(arguments.program, arguments.data_dir, arguments.base_port, False)
    print("| names | backup, entries | backup, CPU ms | standby, entries | standby, CPU ms |")
    print("| ---: " * 5 + "|")
    for names in map(int, arguments.names.split(",")):
        figures = [names, *measure(setup, names, arguments)]
        print("".join(f"| {figure:,.0f} " for figure in figures) + "|", flush=True)


if __name__ == "__main__":
    main()
