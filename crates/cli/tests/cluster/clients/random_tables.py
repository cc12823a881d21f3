"""Random tables through every pair of formats, with DuckDB as the judge: random_tables.py SEED….

It works in the current folder, with the `onefold` on the PATH.
"""

import itertools
import os
import random
import struct
import subprocess
import sys
import uuid
from collections.abc import Callable
from datetime import date
from pathlib import Path

import duckdb
import pyarrow as pa

FORMATS = ["csv", "tsv", "jsonl", "parquet"]
PIECES = [*"\\\t\n\r\",;|' #\x01é😀", "\r\n", r"\N", r"C:\temp\new", "null", "007", "1e5", "{}"]
FLOATS = ["nan", "inf", "-inf", "-0.0", "0", "3e-7", "2", "1e16", "0.1"]
PYTHON_JOBS = {
    "map": "def map(row): yield row",
    "map_batches": "def map_batches(table): return table",
}
draw = random.Random()
db = duckdb.connect(config={"autoinstall_known_extensions": False})


def integer(least: int, most: int) -> int:
    return draw.choice([least, most, draw.randint(least, most) >> draw.randrange(64)])


def floating(code: str) -> object:
    (any_bits,) = struct.unpack(code, draw.randbytes(struct.calcsize(code)))
    return draw.choice([draw.choice(FLOATS), any_bits, round(draw.uniform(-99, 99), 2)])


def decimal(digits: int) -> str:
    return f"{integer(1 - 10**digits, 10**digits - 1)}.{draw.randrange(100)}"


def day() -> date:
    return date.fromordinal(draw.randint(1, date.max.toordinal()))


def time() -> str:
    return f"{draw.randrange(24):02}:59:{draw.randrange(60):02}.{integer(0, 999_999):06}"


# Each of our types, with DuckDB's name for it and a maker of values.
TYPES: dict[str, tuple[str, Callable[[], object]]] = {
    "string": ("varchar", lambda: "".join(draw.choices(PIECES, k=draw.randrange(5)))),
    "boolean": ("boolean", lambda: draw.random() < 0.5),
    "tinyint": ("tinyint", lambda: integer(-128, 127)),
    "uint32": ("uinteger", lambda: integer(0, 2**32 - 1)),
    "bigint": ("bigint", lambda: integer(-(2**63), 2**63 - 1)),
    "uint64": ("ubigint", lambda: integer(0, 2**64 - 1)),
    "float": ("float", lambda: floating("f")),
    "double": ("double", lambda: floating("d")),
    "decimal(9,2)": ("decimal(9,2)", lambda: decimal(7)),
    "decimal(38,2)": ("decimal(38,2)", lambda: decimal(36)),
    "date": ("date", day),
    "time": ("time", time),
    "timestamp": ("timestamptz", lambda: f"{day()} {time()}Z"),
    "timestamp_ntz": ("timestamp", lambda: f"{day()} {time()}"),
    "uuid": ("uuid", lambda: uuid.UUID(int=draw.getrandbits(128))),
}


def make_table(columns: dict[str, str], rows: int) -> None:
    """Makes the table `t`, and the file `in.FORMAT` in each format."""
    texts = {}
    for name, kind in columns.items():
        distinct = draw.choice([3, 300, 5 * rows])
        values = [None, *(str(TYPES[kind][1]()) for _ in range(distinct))]
        weights = [draw.choice([0.01, 0.3]) * distinct] + [1] * distinct
        texts[name] = pa.array(draw.choices(values, weights, k=rows), pa.string())
    db.register("texts", pa.table(texts))
    casts = ", ".join(f"{name}::{TYPES[kind][0]} as {name}" for name, kind in columns.items())
    db.sql(f"create or replace table t as select {casts} from texts")
    db.sql("copy t to 'in.csv'")
    db.sql("copy t to 'in.tsv' (delimiter '\t')")
    db.sql("copy t to 'in.parquet' (row_group_size 2048)")
    # As numbers, DuckDB would write NaN, which is no JSON, and round wide decimals.
    db.sql("copy (select columns(*)::varchar from t) to 'in.jsonl'")


def read(folder: str, form: str, columns: dict[str, str]) -> str:
    files = sorted(str(path) for path in Path(folder).glob("part-*"))
    types = {name: TYPES[kind][0] for name, kind in columns.items()}
    if form == "parquet":
        return f"read_parquet({files})"
    if form == "jsonl":
        # DuckDB's parser would take a wide decimal for a double, so numbers get quotes.
        lines = f"read_csv({files}, columns = {{line: varchar}}, delim = e'\\x02', quote = '', auto_detect = false)"
        quoted = r"""regexp_replace(line, '("c\d+":)([-\d][^,}]*)', '\1"\2"', 'g')"""
        casts = ", ".join(f"(o ->> '{name}')::{kind} as {name}" for name, kind in types.items())
        return f"(select {casts} from (select {quoted} as o from {lines}))"
    delimiter = "," if form == "csv" else "\t"
    dialect = f"delim = '{delimiter}', quote = '\"', escape = '\"', allow_quoted_nulls = false"
    return f"read_csv({files}, columns = {types}, header = true, auto_detect = false, {dialect})"


def as_text(query: str) -> list[str]:
    """Text tells -0.0 from 0.0, and finds NaN equal to itself."""
    return [repr(row) for row in db.sql(f"select columns(*)::varchar from ({query})").fetchall()]


def copy(
    job: str, source: str, forms: tuple[str, str], target: str, columns: dict[str, str]
) -> None:
    types = ",".join(f"{name}:{kind}" for name, kind in columns.items())
    flags = [job] if forms[0] == "parquet" else [job, "--column-types", types]
    order = ""
    if job == "cat":
        flags = ["--mapper=cat", "--columns", ",".join(columns), "--output-columns", types]
        flags.append(f"--reducers={draw.choice([0, 2])}")
    if job in PYTHON_JOBS:
        Path("job.py").write_text(PYTHON_JOBS[job])
        flags[0] = "job.py"
        if job == "map" or forms[1] != "parquet":
            flags += ["--output-columns", types]
    if job == "sort":
        keys = [(name, draw.choice(["asc", "desc"])) for name in draw.choices(list(columns), k=2)]
        flags += ["--reducers=3", "-s", *(f"--key={name}:{way}" for name, way in keys)]
        order = ", ".join(f"{name} {way} nulls last" for name, way in keys)
    flags += [
        f"--input-format={forms[0]}",
        f"--output-format={forms[1]}",
        f"--maps={draw.choice([1, 7])}",
    ]
    command = ["onefold", "mr", "run", "--local", *flags, source, target, "--overwrite"]
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, (command, ran.stderr)
    result = read(target, forms[1], columns)
    # Without a table in between, DuckDB would give the text of CSV back unparsed.
    db.sql(f"create or replace table found as from {result}")
    found = as_text("from found")
    expected = as_text("from t")
    assert sorted(found) == sorted(expected), (command, sorted({*found} ^ {*expected})[:2])
    assert db.sql(f"from {result}").types == db.sql("from t").types, command
    if order and source.startswith("in."):
        ranks = db.sql(f"select rowid from t order by {order}, rowid").fetchall()
        assert found == [expected[rank] for (rank,) in ranks], command
    if forms[1] == "parquet":
        check_statistics(result, columns)


def check_statistics(result: str, columns: dict[str, str]) -> None:
    """With wrong bounds, a filter would skip the row group of an extreme value."""
    for name, extreme in itertools.product(columns, ["min", "max"]):
        ((value,),) = db.sql(f"select {extreme}({name})::varchar from t").fetchall()
        condition = f"{name} = $1::{TYPES[columns[name]][0]}"
        counts = [
            db.execute(f"select count(*) from {table} where {condition}", [value]).fetchall()
            for table in ["t", result]
        ]
        assert counts[0] == counts[1], (name, value, counts)


def check(seed: int) -> None:
    """Seeds take turns: all types, one column, and several pages of a few columns."""
    draw.seed(seed)
    others, rows = [(len(TYPES), 300), (0, 100), (3, 18_000)][seed % 3]
    kinds = ["string", *draw.sample(list(TYPES), others)]
    draw.shuffle(kinds)
    columns = {f"c{place}": kind for place, kind in enumerate(kinds)}
    make_table(columns, rows)
    jobs = ["convert", "sort", "cat", *PYTHON_JOBS]
    for first, second in itertools.product(FORMATS, FORMATS):
        for job in draw.sample(jobs, len(jobs) if rows < 1000 else 1):
            copy(job, f"in.{first}", (first, second), "one", columns)
        copy(draw.choice(jobs), "one", (second, first), "two", columns)


# Jobs get the Python that has pyarrow.
os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
for argument in sys.argv[1:]:
    print("seed", argument, flush=True)
    check(int(argument))
