"""Switches on each bug of `planted.patch`, and has the explorer find it in episodes that seeds draw."""

import itertools
import textwrap
import time
from dataclasses import dataclass
from pathlib import Path

from program import Program

# No further seed is begun for a bug after this time.
SEARCH_SECONDS = 1800

# The smallest cluster in which every disaster can happen.
SIZE = "--nodes=3"

# So much of a violation is printed.
SHOWN_CHARACTERS_MAX = 500


@dataclass(frozen=True)
class Bug:
    # Its names in the patch. Where several guards stand against one fault, all have to be off.
    switches: str
    # A seed that has found it. An outdated hint only costs time.
    hint: int


BUGS = {
    # Raft takes two histories for one, and chunk ids are given out twice.
    "forks": Bug("forks-unseen,elections-unguarded,chunk-ids-reused", 1799180282),
    # A chunk without a record is garbage, even one that is newer than the metadata.
    "orphans": Bug("future-chunks-unseen,orphans-deleted-at-once,orphans-not-adopted", 1799180229),
    # Only the master's count of chunks says which files can be read.
    "check": Bug(
        "check-skips-unknown-chunks,check-skips-open-chunks,check-skips-lengths,"
        "scrub-skips-open-chunks,doctor-ignores-check",
        1799180373,
    ),
    # One unreadable block stops a backup.
    "backup": Bug("copy-stops-at-damage", 1799180235),
    # One damaged piece stops a restore.
    "restore": Bug("restore-stops-at-damage", 1799442015),
    # A schedule prunes the last backup before a rollback.
    "retention": Bug("retention-ignores-loss,retention-ignores-shrinking", 1799442034),
    # A standby copies its primary's rollback.
    "standby": Bug("standby-follows-loss", 1799180240),
    # Packing stores other bytes than the files have.
    "shifted": Bug("packing-shifts-bytes", 1799441014),
    # Packing notes its progress, and has stored nothing.
    "unpacked": Bug("packing-stores-nothing", 1799441014),
}


def check(program: Program, explorer: Path, names: list[str], seconds: int | None) -> bool:
    variables = program.reset_counters("planted")
    seconds = SEARCH_SECONDS if seconds is None else seconds
    failed = [
        name for name in names or BUGS if not find(program, explorer, variables, name, seconds)
    ]
    if failed:
        print(f"FAILED: {' '.join(failed)}")
    return not failed


def find(
    program: Program, explorer: Path, variables: dict[str, str], name: str, seconds: int
) -> bool:
    bug = BUGS[name]
    planted = variables | {"ONEFOLD_PLANTED": bug.switches}
    give_up = time.monotonic() + seconds
    seeds = itertools.chain([bug.hint], itertools.count(time.time_ns() // 1000))
    for tried, seed in enumerate(seeds, start=1):
        run = program.explore(explorer, planted, SIZE, f"--seed={seed}")
        if run.violation is not None or time.monotonic() > give_up:
            break
    if run.violation is None:
        print(f"{name}: NOT FOUND by {tried} seeds", flush=True)
        return False

    drawn = f"--drawn={len(run.episodes)}"
    control = program.explore(explorer, variables, SIZE, f"--seed={seed}", drawn)
    # The draws depend on the nodes' files, which the bug may have changed.
    if control.violation is None and control.episodes != run.episodes:
        named = f"--episode={','.join(run.episodes)}"
        control = program.explore(explorer, variables, SIZE, f"--seed={seed}", named, "--drawn=0")
    if control.violation is not None:
        print(f"{name}: seed {seed} is VIOLATED WITHOUT THE BUG\n{control.violation}")
        print(f"To replay it: {control.replay}", flush=True)
        return False
    origin = "its hint" if tried == 1 else f"number {tried}, and its new hint"
    print(f"{name}: found by seed {seed} ({origin}), in {', '.join(run.episodes)}")
    print(textwrap.indent(run.violation[:SHOWN_CHARACTERS_MAX], "    "), flush=True)
    return True
