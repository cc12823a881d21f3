"""Times jobs in turns with other tools, and compares their results. README.md has the method."""

import argparse
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

import inputs
from nodes import Cluster, CpuMeter, Setup, running

HERE = Path(__file__).resolve().parent
LOCAL, CLUSTER = "local", "cluster"
SMALL_FILES, SMALL_FILE_BYTES = 2000, 1000
MAPPER = "import sys\nfor line in sys.stdin: print(max(line.split()), len(line), sep='\\t')"


@dataclass(frozen=True)
class Work:
    """`job` is the arguments of `mr run`. `others` are scripts that read `in/` and write `out/`."""

    write_input: Callable[[Path], None]
    job: list[str]
    others: dict[str, str]
    is_ordered: bool = False


@dataclass(frozen=True)
class Turn:
    seconds: float
    cpu_seconds: float
    peak_mib: int


def works(size: int, module: str, native: str) -> dict[str, Work]:
    def engines(work: str, *names: str) -> dict[str, str]:
        start = shlex.join([sys.executable, str(HERE / "engines.py")])
        return {it: f"{start} {it} {work} in out >seconds" for it in names}

    def for_each_file(command: str) -> str:
        """A loop for each core."""
        loop = shlex.quote(f'for file; do {command} <"$file"; done >out/part-$$')
        share = "$(( ($(ls in | wc -l) - 1) / $(nproc) + 1 ))"
        return f"mkdir out; ls in/* | xargs -P $(nproc) -n {share} sh -c {loop} -"

    text = partial(inputs.write, content=inputs.text, size=size)
    records = partial(inputs.write, content=inputs.records, size=size)
    gnu_sort = "mkdir out; LC_ALL=C sort -S 2G -T . -o out/part in/*"
    python = shlex.join(["/usr/bin/python3", "-Ic", MAPPER])
    return {
        "words": Work(text, ["wordcount"], engines("words", "duckdb", "polars", "spark")),
        "sort": Work(
            records,
            ["sort", f"--record-bytes={inputs.RECORD_BYTES}"],
            engines("sort", "duckdb", "spark") | {"gnu-sort": gnu_sort},
            is_ordered=True,
        ),
        "wasm": Work(
            partial(text, file_bytes=50 * inputs.MEGABYTE),
            [module, "--reducers=1", "--no-split"],
            {"native": f"mkdir out; {shlex.quote(native)} in/* >out/part"},
        ),
        "python": Work(
            text,
            ["--mapper", python, "--reducers=0"],
            {"shell": for_each_file(f"(cat | {python})")},
        ),
        "small": Work(
            partial(records, size=SMALL_FILES * SMALL_FILE_BYTES, file_bytes=SMALL_FILE_BYTES),
            ["--mapper", "cut -c1-10", "--reducers=0"],
            {"sh-c": for_each_file("sh -c 'cut -c1-10'"), "shell": for_each_file("cut -c1-10")},
        ),
    }


def run_script(folder: Path, script: str) -> Turn:
    """A script may leave the time that counts in the file `seconds`. Syncing its result is added."""
    began, own = time.monotonic(), folder / "seconds"
    command = ["/usr/bin/time", "--output=used", "--format=%U %S %M", "sh", "-ec", script]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{script}: {done.stderr[-2000:]}")
    if own.exists():
        began = time.monotonic() - float(own.read_text().split()[-1])
        own.unlink()
    for part in folder.glob("out/part*"):
        with part.open("rb") as file:
            os.fsync(file.fileno())
    user, system, peak_kib = (folder / "used").read_text().split()
    return Turn(time.monotonic() - began, float(user) + float(system), int(peak_kib) >> 10)


def run_on_cluster(cluster: Cluster, folder: Path, job: list[str]) -> Turn:
    def children_seconds() -> float:
        stats = [Path(f"/proc/{it.pid}/stat").read_text().split() for it in cluster.nodes]
        return sum(int(it[15]) + int(it[16]) for it in stats) / os.sysconf("SC_CLK_TCK")

    meter, before = CpuMeter(cluster.nodes), children_seconds()
    cluster.run("mr", "run", *job, "--input=/bench/in/", "--output=/bench/out", "--overwrite")
    seconds, cpu_seconds = meter.seconds(), sum(meter.used().values()) + children_seconds() - before
    peak_mib = max(it.status("VmHWM") for it in cluster.nodes) >> 10
    cluster.run("fs", "get", "-r", "/bench/out", str(folder / "out"))
    return Turn(seconds, cpu_seconds, peak_mib)


def checksum(output: Path, is_ordered: bool) -> int:
    total = 0
    for part in sorted(output.glob("part*")):
        with part.open("rb") as file:
            while is_ordered and (block := file.read(1 << 20)):
                total = zlib.crc32(block, total)
            total += sum(map(zlib.crc32, file))
    return total


def measure(work: Work, given: argparse.Namespace) -> dict[str, list[Turn]]:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=given.data_dir)))
        work.write_input(folder / "in")
        local = [given.program, "mr", "run", "--local", *work.job, "--input=in", "--output=out"]
        scripts = {LOCAL: f"TMPDIR=$PWD {shlex.join(local)}"} | work.others
        tools = {
            k: partial(run_script, folder, v) for k, v in scripts.items() if k not in given.without
        }
        if CLUSTER not in given.without:
            cluster = stack.enter_context(
                running(Setup(given.program, str(folder), 18000, False), 3)
            )
            cluster.run("fs", "mkdir", "/bench")
            cluster.run("fs", "put", "-r", str(folder / "in"), "/bench/in")
            tools[CLUSTER] = partial(run_on_cluster, cluster, folder, work.job)
        turns: dict[str, list[Turn]] = {name: [] for name in tools}
        checksums = set()
        for name in list(tools) * given.rounds:
            os.sync()
            turns[name].append(tools[name]())
            checksums.add(checksum(folder / "out", work.is_ordered))
            if len(checksums) > 1 or 0 in checksums:
                raise SystemExit(f"the result of {name} is empty, or differs from those before")
            shutil.rmtree(folder / "out")
        return turns


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--works", nargs="+", choices=works(0, "", ""))
    parser.add_argument("--without", nargs="+", default=[], help="tools, such as spark or cluster")
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--module", default="", help="word count as WebAssembly")
    parser.add_argument("--native", default="", help="the same as a program")
    parser.add_argument("--data-dir", default=tempfile.gettempdir())
    given = parser.parse_args()
    known = works(given.megabytes * inputs.MEGABYTE, given.module, given.native)
    print(
        "| work | tool | seconds | ÷ the first's | CPU seconds | peak, MiB |\n" + "| --- " * 6 + "|"
    )
    for work in given.works or known:
        measured = measure(known[work], given)
        first = next(iter(measured.values()))
        for tool, turns in measured.items():
            ratios = [it.seconds / ours.seconds for it, ours in zip(turns, first, strict=True)]
            cells = [work, tool, f"{median(it.seconds for it in turns):.2f}"]
            cells.append(f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")
            used = [
                f"{median(it.cpu_seconds for it in turns):.1f}",
                str(max(it.peak_mib for it in turns)),
            ]
            # Nobody waits for Spark's JVM, so what it uses is not counted.
            cells += ["", ""] if tool == "spark" else used
            print(f"| {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
