"""Converts and sorts a table in turns with DuckDB, and compares the results. README.md has the method."""

import argparse
import os
import shlex
import shutil
import sys
import tempfile
from importlib import import_module
from pathlib import Path
from statistics import median

from inputs import MEGABYTE
from jobs import Turn, run_script

# Each column's type, which both tools know by this name, and its value in row i.
COLUMNS = {
    "id": ("bigint", "i"),
    "day": ("date", "date '2020-01-01' + (hash(i, 1) % 2000)::int"),
    "city": ("varchar", "'City ' || hash(hash(i, 2)) % 500"),
    "quantity": ("int", "nullif(hash(hash(i, 3)) % 50, 0)"),
    "price": ("decimal(9,2)", "hash(hash(i, 4)) % 1000000 / 100"),
    "score": ("double", "hash(hash(i, 5)) % 1000000000 / 1e6"),
    "note": ("varchar", "if(i % 10 = 0, 'late, ', '') || hex(hash(hash(i, 6)))"),
}
TYPES = {name: kind for name, (kind, _) in COLUMNS.items()}
NESTED_COLUMNS = {
    "id": ("bigint", "i"),
    "numbers": ("bigint[]", "[i % 7, i % 11, i % 1000][1 : 1 + i % 3]"),
    "place": (
        "struct(city varchar, score double, tags varchar[])",
        "('City ' || i % 500, hash(i) % 1000000 / 1e3, ['t' || i % 20, 'u' || hash(i) % 5000])",
    ),
    "counts": ("map(varchar, bigint)", "map {'all': i % 100, 'k' || i % 9: i}"),
}
# The input's format, about the bytes of a row in it, our job, and DuckDB's query.
WORKS = {
    "convert": (
        "csv",
        66,
        ["convert", "--column-types=" + ",".join(map(":".join, TYPES.items()))],
        f"from read_csv('in', columns = {TYPES}, header = true, quote = '\"', auto_detect = false)",
    ),
    "sort": ("parquet", 37, ["sort", "--key=score"], "from read_parquet('in') order by score"),
    "nested": ("parquet", 21, ["convert"], "from read_parquet('in')"),
}
# Leaves the time and the CPU time of the engine's start, which do not count.
DUCKDB = """import duckdb, pathlib, sys, time
connection = duckdb.connect(config={"temp_directory": "spill"})
connection.execute("set enable_progress_bar = false")
pathlib.Path("start").write_text(str(time.process_time()))
began = time.monotonic()
connection.execute(f"copy ({sys.argv[1]}) to 'out/part.parquet'")
pathlib.Path("seconds").write_text(str(time.monotonic() - began))"""


def query(text: str) -> tuple[object, ...]:
    with import_module("duckdb").connect() as connection:
        connection.execute("set enable_progress_bar = false")
        return tuple(connection.execute(text).fetchone())


def checksum(output: Path, is_sorted: bool) -> tuple[object, ...]:
    parts = f"read_parquet({sorted(map(str, output.glob('part*')))})"
    falls = f"select score < lag(score) over () as falls from {parts}"
    if is_sorted and query(f"select bool_or(falls) from ({falls})") != (False,):
        raise SystemExit("a result is not sorted")
    return query(f"select count(*), sum(hash(whole)) from {parts} whole")


def run(folder: Path, script: str) -> Turn:
    start = folder / "start"
    start.write_text("0")
    os.sync()
    turn = run_script(folder, script)
    return Turn(turn.seconds, turn.cpu_seconds - float(start.read_text()), turn.peak_mib)


def measure(work: str, folder: Path, given: argparse.Namespace) -> None:
    form, row_bytes, job, theirs = WORKS[work]
    columns = NESTED_COLUMNS if work == "nested" else COLUMNS
    values = ", ".join(f"({value})::{kind} as {name}" for name, (kind, value) in columns.items())
    rows = given.megabytes * MEGABYTE // row_bytes
    query(f"copy (select {values} from range({rows}) r(i)) to '{folder}/in' (format {form})")
    formats = [f"--input-format={form}", "--output-format=parquet"]
    ours = [os.path.abspath(given.program), "mr", "run", "--local", *job, *formats, "in", "out"]
    scripts = {
        "local": f"TMPDIR=$PWD {shlex.join(ours)}",
        "duckdb": f"mkdir out; {shlex.join([sys.executable, '-c', DUCKDB, theirs])}",
    }
    turns: dict[str, list[Turn]] = {tool: [] for tool in scripts}
    written = {}
    checksums = set()
    for tool in list(scripts) * given.rounds:
        turns[tool].append(run(folder, scripts[tool]))
        checksums.add(checksum(folder / "out", work == "sort"))
        if len(checksums) > 1:
            raise SystemExit(f"the result of {tool} differs from those before")
        written[tool] = sum(part.stat().st_size for part in folder.glob("out/part*"))
        shutil.rmtree(folder / "out")
    read = (folder / "in").stat().st_size
    for tool, own in turns.items():
        cells = [work, tool, f"{read / MEGABYTE:.1f}", f"{written[tool] / MEGABYTE:.1f}"]
        for measured in ["seconds", "cpu_seconds", "peak_mib"]:
            value = median(getattr(turn, measured) for turn in own)
            base = median(getattr(turn, measured) for turn in turns["duckdb"])
            cells.append(f"{round(value, 2)} ({value / base:.2f})")
        print(f"| {' | '.join(cells)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--works", nargs="+", choices=WORKS, default=list(WORKS))
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--data-dir", default=tempfile.gettempdir())
    given = parser.parse_args()
    print("| work | tool | in, MB | out, MB | seconds (÷ DuckDB's) | CPU seconds | peak, MiB |")
    print("| --- " * 7 + "|")
    for work in given.works:
        with tempfile.TemporaryDirectory(dir=given.data_dir) as folder:
            measure(work, Path(folder), given)


if __name__ == "__main__":
    main()
