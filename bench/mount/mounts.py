"""The steps of work.py on Onefold and its peers, in turns. Runs in a network namespace of its own."""

import argparse
import filecmp
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bare_log import append_in_turn
from figures import (
    Cost,
    Outcome,
    cells,
    combined,
    cost_of,
    median,
    names_of,
    parser_for,
    ratio,
    table,
)
from nodes import Setup
from systems import BUCKET, PROGRAMS, SYSTEMS, Mount, Onefold, set_up_network, variables
from work import Sizes, Work, expect, measure, too_long

EVERYDAY = ("untar", "find", "grep", "git_clone", "git_status", "git_commit", "compile", "remove")
COLD = ("find", "grep", "read", "random_read", "remove")
NEEDS = {
    "find": "untar",
    "grep": "untar",
    "remove": "untar",
    "git_status": "git_clone",
    "git_commit": "git_clone",
    "read": "write",
    "random_read": "write",
    "random_write": "write",
}
WITHOUT_MOUNT = {
    "fs put": "write",
    "fs cat": "read",
    "fs cat into a pipe": "read",
    "a bare log": "remove",
}


def put_and_cat(mount: Onefold, work: Work) -> Iterator[tuple[str, Outcome]]:
    """The command's own CPU time counts, in place of the mount's."""
    local, back, path = work.scratch / "big", work.scratch / "back", f"/{BUCKET}/put"
    with local.open("wb") as file:
        file.writelines(map(work.piece, range(work.sizes.mib)))
        os.fsync(file)

    def fs(*words: str | Path) -> None:
        subprocess.run(
            [*mount.fs, *words], env=variables(mount.setup), stdout=subprocess.DEVNULL, check=True
        )

    def cat_into_pipe() -> None:
        line = ["bash", "-o", "pipefail", "-c", '"$@" | dd of=/dev/null bs=1M status=none', "-"]
        subprocess.run([*line, *mount.fs, "cat", path], env=variables(mount.setup), check=True)

    yield "fs put", cost_of(mount, lambda: fs("put", local, path), with_caller=True)
    yield "fs cat", cost_of(mount, lambda: fs("cat", path), with_caller=True)
    yield "fs cat into a pipe", cost_of(mount, cat_into_pipe, with_caller=True)
    fs("get", path, back)
    expect("what was put is right", filecmp.cmp(local, back, shallow=False), True)
    for it in (local, back):
        it.unlink()


def attempt(mount: Mount, work: Work, step: str, patience: int) -> Outcome:
    # No signal ends a call that a mount has taken and does not answer. The check has a patience too.
    watchdog = threading.Timer(2 * patience + 5, mount.process.kill)
    watchdog.start()
    try:
        result = measure(work, step, mount.watched(), patience)
    finally:
        watchdog.cancel()
    if result.problem:
        print(f"  {step}: {result.problem}", flush=True)
        mount.renew()
    if result.ran_to_its_end:
        return Cost(result.seconds, result.cpu_seconds["system"], bool(result.problem))
    return f"over {patience} s" if result.seconds > patience - 1 else "failed"


def turn(name: str, steps: list[str], options: argparse.Namespace) -> dict[str, Outcome]:
    """On new servers, so that what one system does in the background never slows the next."""
    found: dict[str, Outcome] = {}
    with tempfile.TemporaryDirectory(dir=options.data_dir) as folder, ExitStack() as stack:
        setup = Setup(options.program, folder, options.base_port, yields_to_clients=False)
        mount = SYSTEMS[name](stack, setup)
        work = Work(mount.at / "work", Path(folder), Sizes().scaled(options.scale))
        work.folder.mkdir()
        for step in steps:
            if step in NEEDS and not isinstance(found[NEEDS[step]], Cost):
                found[step] = "not run"
                continue
            if step == "remove" and isinstance(mount, Onefold):
                appends = partial(append_in_turn, work.scratch, len(list(work.folder.rglob("*"))))
                found["a bare log"] = cost_of(mount, appends, with_caller=True)
            if step in COLD:
                mount.renew()
            found[step] = attempt(mount, work, step, options.patience)
            is_compared = step == ("read" if "read" in steps else "write") and name == "onefold"
            if is_compared and isinstance(mount, Onefold):
                found.update(put_and_cat(mount, work))
    if set(EVERYDAY) <= set(steps):
        costs = [it for it in map(found.get, EVERYDAY) if isinstance(it, Cost)]
        found["everyday"] = combined(costs, sum) if len(costs) == len(EVERYDAY) else "incomplete"
    return found


def report(medians: dict[str, dict[str, Outcome]]) -> None:
    steps = [it for it in next(iter(medians.values())) if it not in WITHOUT_MOUNT]
    table(
        ["medians", *(it for name in medians for it in (f"{name}, s", "CPU s"))],
        [[step, *(it for of in medians.values() for it in cells(of[step]))] for step in steps],
    )
    peers: list[str] = [name for name in ("moosefs", "cephfs", "cephfs-synced") if name in medians]
    for base_name in peers or ["onefold"]:
        others = {name: it for name, it in medians.items() if name != base_name}
        if others and (base := medians.get(base_name)):
            table(
                [f"times {base_name}", *(it for name in others for it in (name, "CPU"))],
                [
                    [step, *(it for of in others.values() for it in ratio(of[step], base[step]))]
                    for step in steps
                ],
            )
    if set(own := medians.get("onefold", {})) & set(WITHOUT_MOUNT):
        table(
            ["without a mount", "s", "CPU s", "the mount, times that", "CPU"],
            [
                [verb, *cells(own[verb]), *ratio(own.get(step, "not run"), own[verb])]
                for verb, step in WITHOUT_MOUNT.items()
                if verb in own
            ],
        )


def main() -> int:
    parser = parser_for(__doc__, rounds=3)
    parser.add_argument("--systems", type=names_of(SYSTEMS), default=list(SYSTEMS))
    parser.add_argument(
        "--only",
        type=names_of([*Work.STEPS, "everyday"]),
        default=Work.STEPS,
        help="and the steps that these need",
    )
    parser.add_argument("--patience", type=int, default=180, help="seconds for each step")
    options = parser.parse_args()
    wanted = {*options.only, *map(NEEDS.get, options.only)}
    if "everyday" in wanted:
        wanted.update(EVERYDAY)
    steps = [it for it in Work.STEPS if it in wanted]
    set_up_network()
    signal.signal(signal.SIGALRM, too_long)

    found: dict[str, dict[str, list[Outcome]]] = defaultdict(lambda: defaultdict(list))
    for number in range(1, options.rounds + 1):
        for name in options.systems:
            is_there = shutil.which(PROGRAMS.get(name, options.program))
            print(f"round {number}: {name}{'' if is_there else ' is not installed'}", flush=True)
            if is_there:
                for step, outcome in turn(name, steps, options).items():
                    found[name][step].append(outcome)
    if not found:
        return 1
    medians = {name: {step: median(it) for step, it in of.items()} for name, of in found.items()}
    report(medians)
    own = [
        cost
        for name in ("onefold", "exclusive", "encrypted")
        for cost in medians.get(name, {}).values()
    ]
    return int(any(isinstance(it, str) or it.failed_its_check for it in own))


if __name__ == "__main__":
    sys.exit(main())
