"""How the costs of Onefold's mount grow with the random writes into a file, and with a directory."""

import os
import random
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from figures import Cost, cells, cost_of, median, names_of, parser_for, ratio, table
from nodes import Setup, idle_cores
from systems import BUCKET, Onefold, set_up_network, variables
from work import MIB, PAGE, expect, run

FILE_MIB, WRITES, WRITES_PER_SYNC = 256, 100_000, 100
# The writes are timed in so many equal parts.
PARTS = 20
FILES = (10_000, 100_000)
# Nodes are idle once they have used at most twice the CPU of a new cluster for so long.
QUIET_SECONDS, BUSY_SECONDS_MAX = 20, 300
REPEATS = 3


class Row(NamedTuple):
    name: str
    cost: Cost
    compared_with: str = ""


def cores(mount: Onefold, seconds: float) -> float:
    return sum(idle_cores(mount.nodes, seconds).values())


def wait_until_idle(mount: Onefold, cores_at_rest: float) -> None:
    began = last_busy = time.monotonic()
    while time.monotonic() < last_busy + QUIET_SECONDS:
        if cores(mount, 4) > 2 * cores_at_rest:
            last_busy = time.monotonic()
        if last_busy > began + BUSY_SECONDS_MAX:
            print(f"the nodes are not idle after {BUSY_SECONDS_MAX} s; the file is read anyway")
            return


def scattered(mount: Onefold, scale: float) -> Iterator[Row]:
    chance, path, cores_at_rest = random.Random(1), mount.at / "file", cores(mount, 5)
    pieces = [bytearray(chance.randbytes(MIB)) for _ in range(max(1, round(FILE_MIB * scale)))]
    syncs = max(1, round(WRITES * scale / PARTS / WRITES_PER_SYNC))

    def read() -> None:
        with path.open("rb") as file:
            expect("the file is right", all(file.read(MIB) == it for it in [*pieces, b""]), True)

    def cold_read(repeats: int) -> Cost:
        costs = []
        for _ in range(repeats):
            mount.renew()
            costs.append(cost_of(mount, read))
        return sorted(costs)[repeats // 2]

    def write_part(file: int) -> None:
        for _ in range(syncs):
            for _ in range(WRITES_PER_SYNC):
                number, at = chance.randrange(len(pieces)), chance.randrange(0, MIB, PAGE)
                pieces[number][at : at + PAGE] = page = chance.randbytes(PAGE)
                expect("bytes written", os.pwrite(file, page, number * MIB + at), PAGE)
            os.fsync(file)

    with path.open("wb") as new:
        new.writelines(pieces)
    in_order = Row("read, written in order", cold_read(REPEATS))
    with path.open("r+b", buffering=0) as file:
        parts = [cost_of(mount, lambda: write_part(file.fileno())) for _ in range(PARTS)]
    count = syncs * WRITES_PER_SYNC
    print(f"seconds for each {count:,} writes:", *(f"{it.seconds:.2f}" for it in parts), flush=True)
    first = Row(f"first {count:,} writes", parts[0])
    yield first
    yield Row(f"last {count:,} of {count * PARTS:,}", parts[-1], first.name)
    yield in_order
    yield Row("read, at once", cold_read(1), in_order.name)
    waited = cost_of(mount, lambda: wait_until_idle(mount, cores_at_rest))
    yield Row(f"until nodes were idle for {QUIET_SECONDS} s", waited)
    yield Row("read, after that", cold_read(REPEATS), in_order.name)


def listing(mount: Onefold, scale: float) -> Iterator[Row]:
    """The files are empty, and made by `fs put -r`, which makes many at once."""
    counts = [max(1, round(it * scale)) for it in FILES]
    for count in set(counts):
        local = Path(mount.setup.data_dir, str(count))
        local.mkdir()
        for number in range(count):
            (local / f"file-{number:06}").touch()
        put = [*mount.fs, "put", "-r", str(local), f"/{BUCKET}/{count}"]
        subprocess.run(put, env=variables(mount.setup), stdout=subprocess.DEVNULL, check=True)

    def ls(count: int) -> None:
        expect("files", run("ls", "-l", mount.at / str(count)).count(" file-"), count)

    for count in counts * REPEATS:
        mount.renew()
        yield Row(
            f"ls -l of {count:,}", cost_of(mount, lambda: ls(count)), f"ls -l of {counts[0]:,}"
        )


def main() -> None:
    works = {"scattered": scattered, "listing": listing}
    parser = parser_for(__doc__, rounds=1)
    parser.add_argument("--only", type=names_of(works), default=list(works))
    options = parser.parse_args()
    set_up_network()
    for work in options.only:
        costs: dict[str, list[Cost]] = defaultdict(list)
        bases = {}
        for _ in range(options.rounds):
            with tempfile.TemporaryDirectory(dir=options.data_dir) as folder, ExitStack() as stack:
                setup = Setup(options.program, folder, options.base_port, yields_to_clients=False)
                for row in works[work](Onefold(stack, setup), options.scale):
                    costs[row.name].append(row.cost)
                    bases[row.name] = row.compared_with
        medians = {name: median(it) for name, it in costs.items()}
        table(
            [work, "s", "CPU s", "ratio", "of CPU", "to"],
            [
                [name, *cells(it), *ratio(it, medians.get(bases[name], "")), bases[name]]
                for name, it in medians.items()
            ],
        )


if __name__ == "__main__":
    main()
