"""Large files on Onefold: a second pass through --cache-dir, and the space that cp takes.

Runs in a network namespace of its own.
"""

import argparse
import filecmp
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from figures import names_of, parser_for, table
from nodes import Setup, wait_until
from systems import Onefold, set_up_network
from work import MIB, expect, forget, run

COPIED_MIB = 1024
DATA_SET_MIB = 2048
DATA_SET_FILES = 8
# The mount and its reader have a quarter of the data set's size, but no less than this.
MEMORY_MIB_MIN = 192


def make_file(path: Path, mib: int) -> None:
    noise = os.urandom(MIB)
    with path.open("wb") as file:
        for number in range(mib):
            file.write(number.to_bytes(8, "little") + noise[8:])
        os.fsync(file)


@contextmanager
def memory_limit(mib: int) -> Iterator[list[str]]:
    """The words before a command that put it into a new cgroup, which also bounds its cached pages."""
    lines = Path("/proc/self/cgroup").read_text().splitlines()
    own = dict(line.split(":", 2)[1:] for line in lines)
    if "memory" in own:
        parent = Path("/sys/fs/cgroup/memory" + own["memory"])
        setting = "memory.limit_in_bytes"
    else:
        # In version 2 a group with processes cannot limit its children.
        parent = Path("/sys/fs/cgroup" + os.path.dirname(own[""]))
        setting = "memory.max"
    group = parent / f"onefold-bench-{os.getpid()}"
    members = group / "cgroup.procs"
    group.mkdir()
    try:
        (group / setting).write_text(str(mib * MIB))
        yield ["sh", "-ec", 'echo $$ >"$0"; exec "$@"', str(members)]
    finally:
        wait_until("the cgroup is empty", lambda: not members.read_text())
        group.rmdir()


def network_bytes() -> int:
    """All that the mount and the nodes have sent."""
    return int(Path("/proc/net/dev").read_text().partition(" lo:")[2].split()[0])


def cache(stack: ExitStack, setup: Setup, options: argparse.Namespace) -> None:
    file_mib = max(1, round(DATA_SET_MIB * options.scale / DATA_SET_FILES))
    total_mib = file_mib * DATA_SET_FILES
    memory_mib = max(MEMORY_MIB_MIN, total_mib // 4)
    if total_mib < 2 * memory_mib:
        raise SystemExit("the data set would nearly fit into memory; give a larger --scale")
    limited = stack.enter_context(memory_limit(memory_mib))
    mount = Onefold(stack, setup)
    local = Path(setup.data_dir)
    names = [f"part{number}" for number in range(DATA_SET_FILES)]
    for name in names:
        make_file(local / name, file_mib)
        run("cp", local / name, mount.at)
        forget(local / name)
    flags = [f"--cache-dir={local}/cache", f"--cache-bytes={2 * total_mib}M"]
    mount.command = [*limited, *mount.command, *flags]
    mount.renew()

    def read(folder: Path) -> tuple[float, float]:
        """MiB a second, and the percentage that has crossed the network."""
        os.sync()
        sent = network_bytes()
        began = time.monotonic()
        for name in names:
            run(*limited, "dd", f"if={folder / name}", "of=/dev/null", "bs=1M")
        rate = total_mib / (time.monotonic() - began)
        return rate, 100 * (network_bytes() - sent) / (total_mib * MIB)

    passes = {"first pass": [read(mount.at)], "local disk": []}
    for name, more in {"later passes": [], "with --direct-reads": ["--direct-reads"]}.items():
        mount.command += more
        mount.renew()
        for _ in range(options.rounds):
            passes.setdefault(name, []).append(read(mount.at))
            passes["local disk"].append(read(local))
    expect("right files", filecmp.cmpfiles(local, mount.at, names, shallow=False)[0], names)

    local_rate = statistics.median(rate for rate, _ in passes["local disk"])
    rows = []
    for name, results in passes.items():
        rates, fetched = zip(*results)
        rate = statistics.median(rates)
        spread = f"{rate:.0f} ({min(rates):.0f}-{max(rates):.0f})"
        rows.append([name, spread, f"{rate / local_rate:.2f}", f"{max(fetched):.2f}"])
    title = f"{total_mib} MiB in {memory_mib} MiB of memory"
    table([title, "MiB/s", "times the local disk", "% fetched"], rows)


def copy(stack: ExitStack, setup: Setup, options: argparse.Namespace) -> None:
    mib = max(1, round(COPIED_MIB * options.scale))
    mount = Onefold(stack, setup)
    original = mount.at / "original"
    copied = mount.at / "copy"

    def used_mib() -> float:
        # It fails when a node removes a file meanwhile, and still prints the sum.
        du = subprocess.run(["du", "-sk", mount.cluster.folder], capture_output=True, check=False)
        return int(du.stdout.split()[0]) / 1024

    empty = used_mib()
    make_file(original, mib)
    mount.renew()
    before = used_mib()
    began = time.monotonic()
    run("cp", original, copied)
    seconds = time.monotonic() - began
    added = used_mib() - before
    mount.renew()
    run("cmp", original, copied)
    stored = before - empty
    figures = [f"{figure:.2f}" for figure in (seconds, stored, added, 100 * added / stored)]
    head = ["cp", "s", "the original on all nodes, MiB", "the copy, MiB", "% more space"]
    table(head, [[f"{mib} MiB", *figures]])


MEASUREMENTS = {"cache": cache, "copy": copy}


def main() -> None:
    parser = parser_for(__doc__, rounds=3)
    parser.add_argument("--only", type=names_of(MEASUREMENTS), default=list(MEASUREMENTS))
    options = parser.parse_args()
    set_up_network()
    for name in options.only:
        with tempfile.TemporaryDirectory(dir=options.data_dir) as folder, ExitStack() as stack:
            setup = Setup(options.program, folder, options.base_port, yields_to_clients=False)
            MEASUREMENTS[name](stack, setup, options)


if __name__ == "__main__":
    main()
