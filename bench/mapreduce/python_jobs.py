"""Times jobs in Python in turns with one plain process, PySpark, mrjob and pyarrow, and compares the results."""

import argparse
import json
import os
import random
import shlex
import sys
import sysconfig
import tempfile
from functools import partial
from importlib import import_module
from pathlib import Path
from statistics import median

import inputs
from jobs import Work, measure

COLUMNS = 30
GROUP_ROWS = 125_000
FILE_GROUPS = 8
FILES = 4
DISTINCT_ORDERS = 200_000
CUSTOMERS = 50_000

SOURCES = {
    "words_job": """
def map(line):
    for word in line.split():
        yield word, 1
def reduce(word, counts):
    yield word, sum(counts)
combine = reduce
""",
    "words_spark": """
import operator, os, time, pyspark
settings = pyspark.SparkConf().set("spark.ui.enabled", "false").set("spark.local.dir", os.getcwd())
lines = pyspark.SparkContext("local[*]", "words", conf=settings).textFile("in")
began = time.monotonic()
counts = lines.flatMap(str.split).map(lambda word: (word, 1)).reduceByKey(operator.add)
counts.map(lambda pair: "%s\\t%d" % pair).saveAsTextFile("out")
print(time.monotonic() - began)
""",
    "words_mrjob": """
from mrjob.job import MRJob
from mrjob.protocol import TextProtocol
class Words(MRJob):
    OUTPUT_PROTOCOL = TextProtocol
    def mapper(self, _, line):
        for word in line.split():
            yield word, 1
    def combiner(self, word, counts):
        yield word, sum(counts)
    def reducer(self, word, counts):
        yield word, str(sum(counts))
if __name__ == "__main__":
    Words.run()
""",
    "orders_job": """
def map(row):
    if row["state"] != "cancelled":
        yield (row["country"], row["day"]), (int(row["items"]), int(row["cents"]))
def reduce(key, orders):
    orders = list(orders)
    yield *key, sum(items for items, _ in orders), max(cents for _, cents in orders)
""",
    "visits_job": """
def map(order):
    yield order["customer"], (order["day"], order["country"])
def reduce(customer, visits):
    visits = sorted(visits)
    yield customer, len(visits), visits[0][0], visits[-1][1]
""",
    "plain": """
import collections, csv, glob, json, runpy, sys
def run(path, form):
    job = runpy.run_path(path)
    read = {"text": iter, "csv": csv.DictReader, "jsonl": lambda file: map(json.loads, file)}[form]
    mapper, reducer, groups = job["map"], job["reduce"], collections.defaultdict(list)
    for name in glob.glob("in/*"):
        for record in read(open(name)):
            for key, value in mapper(record):
                groups[key].append(value)
    for key in sorted(groups):
        for result in reducer(key, iter(groups[key])):
            sys.stdout.write("\\t".join(map(str, result)) + "\\n")
run(*sys.argv[1:])
""",
    "sums_job": """
def map_batches(table):
    import pyarrow.compute
    for name in table.column_names:
        yield name, pyarrow.compute.sum(table[name]).as_py()
def reduce(name, sums):
    yield name, sum(sums)
""",
    "sums_pyarrow": """
import collections, glob, pyarrow.compute, pyarrow.parquet
sums = collections.Counter()
for path in glob.glob("in/*"):
    file = pyarrow.parquet.ParquetFile(path)
    for group in range(file.num_row_groups):
        table = file.read_row_group(group, use_threads=False)
        for name in table.column_names:
            sums[name] += pyarrow.compute.sum(table[name]).as_py()
for name, total in sums.items():
    print(name, total, sep="\\t")
""",
}


def write_doubles(folder: Path, size: int) -> None:
    """Whole numbers, so that their sums do not depend on the order of adding."""
    compute = import_module("pyarrow.compute")
    columns = {}
    for number in range(COLUMNS):
        drawn = compute.random(GROUP_ROWS, initializer=number)
        columns[f"c{number}"] = compute.floor(compute.multiply(drawn, 1e8))
    group = import_module("pyarrow").table(columns)
    folder.mkdir()
    while size > 0:
        path = folder / f"{size}.parquet"
        with import_module("pyarrow.parquet").ParquetWriter(path, group.schema) as writer:
            for _ in range(min(FILE_GROUPS, size // group.nbytes + 1)):
                writer.write_table(group)
        size -= path.stat().st_size


def write_orders(folder: Path, size: int, form: str) -> None:
    """The same orders again and again, in new sequences."""
    draw = random.Random(1)
    lines = []
    for _ in range(DISTINCT_ORDERS):
        order = {
            "customer": draw.randrange(CUSTOMERS),
            "country": draw.choice(["DE", "FR", "IT", "JP", "UK", "US"]),
            "day": f"2026-{draw.randint(1, 12):02}-{draw.randint(1, 28):02}",
            "state": draw.choice(["paid", "paid", "shipped", "cancelled"]),
            "items": draw.randint(1, 9),
            "cents": draw.randrange(100_000),
        }
        lines.append(",".join(map(str, order.values())) if form == "csv" else json.dumps(order))
    folder.mkdir()
    for number in range(FILES):
        with open(folder / f"{number}.{form}", "w") as file:
            if form == "csv":
                file.write(",".join(order) + "\n")
            while file.tell() < size // FILES:
                file.write("\n".join(draw.choices(lines, k=10_000)) + "\n")


def with_system_python(script: Path) -> str:
    """The command for a script of mrjob, which needs Python 3.11 or older."""
    packages = f"PYTHONPATH={sysconfig.get_path('purelib')}"
    return shlex.join(["env", packages, "/usr/bin/python3", str(script)])


def works(sources: Path, size: int) -> dict[str, Work]:
    def python(name: str) -> str:
        return shlex.join([sys.executable, str(sources / f"{name}.py")])

    def plain(job: str, form: str) -> str:
        return f"mkdir out; {python('plain')} {shlex.quote(str(sources / job))}.py {form} >out/part"

    def of_orders(job: str, form: str) -> Work:
        arguments = [str(sources / f"{job}.py"), f"--input-format={form}"]
        write = partial(write_orders, size=size, form=form)
        return Work(write, arguments, {"plain": plain(job, form)})

    mrjob = "--no-conf -r local --no-bootstrap-mrjob --local-tmp-dir $PWD --output-dir $PWD/out in"
    return {
        "words": Work(
            partial(inputs.write, content=inputs.text, size=size, file_bytes=size // 4 + 1),
            [str(sources / "words_job.py")],
            {
                "plain": plain("words_job", "text"),
                "spark": f"SPARK_LOCAL_IP=127.0.0.1 {python('words_spark')} >seconds",
                "mrjob": f"{with_system_python(sources / 'words_mrjob.py')} {mrjob}",
            },
        ),
        "orders": of_orders("orders_job", "csv"),
        "visits": of_orders("visits_job", "jsonl"),
        "sums": Work(
            partial(write_doubles, size=size),
            [str(sources / "sums_job.py"), "--reducers=1"],
            {"pyarrow": f"mkdir out; {python('sums_pyarrow')} >out/part"},
        ),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--works", nargs="+", choices=works(Path(), 0))
    parser.add_argument("--without", nargs="+", default=[], help="tools, such as mrjob or cluster")
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--data-dir", default=tempfile.gettempdir())
    given = parser.parse_args()
    # All tools get this interpreter and its packages.
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    print("| work | tool | seconds | ÷ the first's | CPU seconds | ÷ the first's | peak, MiB |")
    print("| --- " * 7 + "|")
    with tempfile.TemporaryDirectory() as sources:
        for name, source in SOURCES.items():
            Path(sources, f"{name}.py").write_text(source)
        known = works(Path(sources), given.megabytes * inputs.MEGABYTE)
        for work in given.works or known:
            first = None
            for tool, turns in measure(known[work], given).items():
                seconds = median(turn.seconds for turn in turns)
                cpu = median(turn.cpu_seconds for turn in turns)
                first = first or (seconds, cpu)
                peak = max(turn.peak_mib for turn in turns)
                # Nobody waits for Spark's JVM, so what it uses is not counted.
                used = "| |" if tool == "spark" else f"{cpu:.1f} | {cpu / first[1]:.2f} | {peak}"
                took = f"{seconds:.2f} | {seconds / first[0]:.2f}"
                print(f"| {work} | {tool} | {took} | {used} |", flush=True)


if __name__ == "__main__":
    main()
