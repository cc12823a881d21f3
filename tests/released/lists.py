"""The lists in `interface/VERSION`: a line for each subject, with the facts that stay true of it."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

LISTS = Path(__file__).parent / "interface"
TYPES = {bool: "boolean", int: "number", float: "number", str: "string"}
# Objects whose keys are data, by the field that holds them.
MAPS = ("faults", "operations", "task")
# Fields that had a value when a release was recorded, and by chance have none in some runs.
SOMETIMES_EMPTY = {
    "doctor": {".findings[].node?"},
    "kv keyspace create": {".leader?", ".usage?"},
    "kv keyspace set": {".leader?", ".usage?"},
    "kv keyspace show": {".leader?", ".usage?"},
    "service deploy": {".program?", ".running?"},
    "torture": {".hit?"},
}

# For each command, metric or route, what is known about it: its fields, labels or status.
Facts = dict[str, set[str]]


def fields(value: Any, path: str = "") -> Iterator[str]:
    """`.a[].b=number` for each scalar; a path that ends in `?` has null or nothing below it."""
    if value is None or value == [] or value == {}:
        yield f"{path}?"
    elif isinstance(value, list):
        for element in value:
            yield from fields(element, f"{path}[]")
    elif isinstance(value, dict):
        for key, inner in value.items():
            is_data = key.isdigit() or path.rpartition(".")[2] in MAPS
            yield from fields(inner, f"{path}.{'*' if is_data else key.replace(' ', '_')}")
    else:
        yield f"{path}={TYPES[type(value)]}"


def is_within(field: str, empty: str) -> bool:
    """Whether a field is what a run with a value would show in the place of an empty one."""
    below = re.escape(empty[:-1]) + r"[.\[=]"
    return empty.endswith("?") and bool(re.match(below, field))


def is_kept(promised: str, seen: set[str], may_be_empty: set[str]) -> bool:
    """Whether a field is there, or this run had no value where a release too could have none."""
    if promised in seen or any(is_within(field, promised) for field in seen):
        return True
    holders = [empty for empty in seen & may_be_empty if is_within(promised, empty)]
    return any(not any(is_within(field, holder) for field in seen) for holder in holders)


def released(name: str) -> Iterator[tuple[str, str, list[str]]]:
    """Release, subject and facts of each line in the lists of this name."""
    paths = sorted(LISTS.glob(f"*/{name}"))
    if not paths:
        raise SystemExit(f"no release has a list {name}")
    for path in paths:
        for line in path.read_text().splitlines():
            subject, _, promised = line.partition(": ")
            yield path.parent.name, subject, promised.split()


def missing(seen: Facts, name: str) -> list[str]:
    """What any release's list of this name has, and the survey has not."""
    lines = list(released(name))
    empties = {subject: set(SOMETIMES_EMPTY.get(subject, ())) for _, subject, _ in lines}
    for _, subject, promised in lines:
        empties[subject].update(fact for fact in promised if fact.endswith("?"))
    found = []
    for release, subject, promised in lines:
        facts = seen.get(subject, set())
        lost = [fact for fact in promised if not is_kept(fact, facts, empties[subject])]
        if lost:
            values = sorted(fact for fact in facts if "=" in fact and fact not in promised)
            instead = f" (it has {' '.join(values):.300})" if values else ""
            found.append(f"{subject} of {release} has lost {' '.join(lost)}{instead}")
    return found


def record(version: str, lists: dict[str, Facts]) -> None:
    (LISTS / version).mkdir(exist_ok=True)
    for name, facts in lists.items():
        lines = [f"{subject}: {' '.join(sorted(facts[subject]))}\n" for subject in sorted(facts)]
        (LISTS / version / name).write_text("".join(lines))


def check(lists: dict[str, Facts]) -> None:
    """Ends the program if anything is lost, or if a list would pass without any output."""
    lost = []
    for name, facts in lists.items():
        lost += missing(facts, name)
        nothing = {subject: set(fields({})) for subject in facts}
        noticed = {line.partition(" has lost ")[0] for line in missing(nothing, name)}
        for release, subject, promised in released(name):
            if promised != ["?"] and f"{subject} of {release}" not in noticed:
                lost.append(f"{subject} of {release} would pass with an empty output")
    if lost:
        raise SystemExit("\n".join(lost))
