"""Measures which share of a node's lines runs under the hypervisor."""

import itertools
import os
import re
import subprocess
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from program import ROOT, Program

PERCENT_MIN = 65

# These run users' code, which takes no virtual time.
ENGINES = {
    "cores/mapreduce",
    "cores/pair",
    "systems/mapreduce",
    "systems/sandbox",
    "systems/services",
}

# All other test code is not compiled into the program.
FUZZ_TARGET = re.compile(r"/fuzz(\.rs$|/)")

SEEDS = range(1, 11)
SIMULATED_TEST = r"#\[simulated\]\n(?:#.*\n)*(?:async )?fn (\w+)"
TESTS = ROOT / "crates/cli/tests/cluster"


def check(program: Program, explorer: Path, tests: Path, seconds: int | None) -> bool:
    variables = program.reset_counters("coverage")
    began = time.monotonic()
    has_passed = True
    for run in interleave([SEEDS, *simulated_tests()]):
        if seconds is not None and time.monotonic() - began > seconds:
            break
        if isinstance(run, int):
            explored = program.explore(explorer, variables, f"--seed={run}")
            failure = explored.violation and f"{explored.violation}\n{explored.replay}"
        else:
            failure = run_test(program, tests, variables, run)
        print(f"{time.monotonic() - began:5.0f} s  {run}: {failure or 'ok'}", flush=True)
        has_passed &= not failure
    return report(program) and has_passed


def simulated_tests() -> Iterator[list[str]]:
    """The names of the tests that are marked `#[simulated]`, file by file."""
    for path in sorted(TESTS.rglob("*.rs")):
        module = [part for part in path.relative_to(TESTS).with_suffix("").parts if part != "mod"]
        names = re.findall(SIMULATED_TEST, path.read_text())
        yield ["::".join([*module, name]) for name in names]


def interleave(lists: list[Sequence[int | str]]) -> Iterator[int | str]:
    """Takes one of each in turn, so that a run with a time limit has some of every subject."""
    for turn in itertools.zip_longest(*lists):
        yield from (run for run in turn if run is not None)


def run_test(program: Program, tests: Path, variables: dict[str, str], name: str) -> str | None:
    """Returns the output of a test that fails."""
    # Where the hypervisor cannot run, a test that is not strict would use the real clock.
    own = {"ONEFOLD_TEST_PROGRAM": str(program.path), "ONEFOLD_TEST_STRICT": "1"}
    ended = subprocess.run(
        [tests, "--include-ignored", "--exact", name],
        cwd=program.source / "crates/cli",
        env=os.environ | variables | own,
        capture_output=True,
        text=True,
    )
    return None if "test result: ok. 1 passed" in ended.stdout else ended.stdout + ended.stderr


def counted_crates(program: Program) -> list[str]:
    """The folders of the crates that make a node."""
    command = "cargo tree --locked --package onefold-node --edges normal --prefix none"
    tree = subprocess.check_output(command.split(), cwd=program.source, text=True)
    folders = re.findall(rf"\({re.escape(str(program.source))}/(.*?)\)", tree)
    return sorted(set(folders) - ENGINES)


def export(program: Program) -> str:
    """The count of each line, in the format of lcov. It is kept for tools that show the lines."""
    libraries = subprocess.check_output(["rustc", "--print", "target-libdir"], text=True)
    tools = Path(libraries.strip()).parent / "bin"
    folder = program.folder / "coverage"
    merged = folder / "merged.profdata"
    raw = folder.glob("*.profraw")
    subprocess.run([tools / "llvm-profdata", "merge", "--sparse", "-o", merged, *raw], check=True)
    flags = ["--format=lcov", "--skip-functions", f"--instr-profile={merged}"]
    lcov = subprocess.check_output([tools / "llvm-cov", "export", *flags, program.path], text=True)
    (folder / "lcov.info").write_text(lcov)
    return lcov


def report(program: Program) -> bool:
    crates = counted_crates(program)
    lines: Counter[str] = Counter()
    covered: Counter[str] = Counter()
    for record in export(program).split("SF:")[1:]:
        path = record.partition("\n")[0]
        crate = path.removeprefix(f"{program.source}/").partition("/src/")[0]
        if crate in crates and not FUZZ_TARGET.search(path):
            counts = re.findall(r"^DA:\d+,(\d+)", record, re.MULTILINE)
            lines[crate] += len(counts)
            covered[crate] += len(counts) - counts.count("0")

    rows = [(crate, covered[crate], lines[crate]) for crate in sorted(lines)]
    total = ("total", sum(covered.values()), sum(lines.values()))
    print(f"\n{'crate':26}{'run':>8}{'lines':>8}")
    for name, run, count in [*rows, total]:
        print(f"{name:26}{run:8}{count:8}{100 * run / count:7.1f} %")
    is_enough = 100 * total[1] >= PERCENT_MIN * total[2]
    if not is_enough:
        print(f"Less than {PERCENT_MIN} % of the lines have run.")
    return is_enough
