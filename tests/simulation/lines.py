"""Measures which share of a node's lines runs under the hypervisor."""

import itertools
import os
import re
import subprocess
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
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


@dataclass(frozen=True)
class Coverage:
    """How many lines each crate has, and how many of them have run."""

    lines: Counter[str]
    covered: Counter[str]

    def is_enough(self) -> bool:
        return 100 * self.covered.total() >= PERCENT_MIN * self.lines.total()


def check(program: Program, explorer: Path, tests: Path, runs_all: bool) -> bool:
    """The share only grows, so the runs end once it is enough, unless all are asked for."""
    variables = program.reset_counters("coverage")
    began = time.monotonic()
    has_passed = True
    for runs in rounds([SEEDS, *simulated_tests()]):
        for run in runs:
            if isinstance(run, int):
                failure = run_seed(program, explorer, variables, run)
            else:
                failure = run_test(program, tests, variables, run)
            print(f"{time.monotonic() - began:5.0f} s  {run}: {failure or 'ok'}", flush=True)
            has_passed &= not failure
        coverage = measure(program)
        if coverage.is_enough() and not runs_all:
            break
    report(coverage)
    return coverage.is_enough() and has_passed


def simulated_tests() -> Iterator[list[str]]:
    """The names of the tests that are marked `#[simulated]`, file by file."""
    for path in sorted(TESTS.rglob("*.rs")):
        module = [part for part in path.relative_to(TESTS).with_suffix("").parts if part != "mod"]
        names = re.findall(SIMULATED_TEST, path.read_text())
        yield ["::".join([*module, name]) for name in names]


def rounds(lists: list[Sequence[int | str]]) -> Iterator[list[int | str]]:
    """A round takes one of each list, so that it has some of every subject."""
    for runs in itertools.zip_longest(*lists):
        yield [run for run in runs if run is not None]


def run_seed(program: Program, explorer: Path, variables: dict[str, str], seed: int) -> str | None:
    """Returns the violation of a seed that fails, with the command that replays it."""
    explored = program.explore(explorer, variables, f"--seed={seed}")
    return explored.violation and f"{explored.violation}\n{explored.replay}"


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


def measure(program: Program) -> Coverage:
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
    if not lines:
        raise SystemExit(f"The counters of {program.path} name no crate of a node.")
    return Coverage(lines, covered)


def report(coverage: Coverage) -> None:
    lines = coverage.lines
    rows = [(crate, coverage.covered[crate], lines[crate]) for crate in sorted(lines)]
    total = ("total", coverage.covered.total(), lines.total())
    print(f"\n{'crate':26}{'run':>8}{'lines':>8}")
    for name, run, count in [*rows, total]:
        print(f"{name:26}{run:8}{count:8}{100 * run / count:7.1f} %")
    if not coverage.is_enough():
        print(f"Less than {PERCENT_MIN} % of the lines have run.")
