"""Tables in jobs, compared with what engines write and read: tables.py local | spark | kills DATA_DIR.

It works in the current folder, with the `onefold` on the PATH.
"""

import json
import random
import shlex
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import duckdb
import polars
import pyarrow as pa
import pyarrow.parquet as pq

CAT = "--mapper cat --reducers 0"
READ = "--input-format parquet"
WRITE = "--output-format parquet --output-columns"

# Each output type, with keys that need escapes.
TYPED = r"""
    select ['a/b', 'x=1:%20', 'é +', e'tab\t', '\N', null][i % 6 + 1] as k, i::int as i, i << 33 as l,
        i % 2 = 0 as b, (i / 3)::float as f, nullif(i, 5) / 7 as d, (i / 4 - 1)::decimal(9, 2) as m,
        (-i * 1e9)::decimal(30, 3) as w, date '1969-12-30' + i::int as dt, '\x00\xff'::blob as x,
        timestamptz '1969-12-31 23:59:59.5Z' + to_seconds(i) as t, e'a\n' || i || '\t' as s
    from range(ROWS) r(i)"""
NAMES = "k,i,l,b,f,d,m,w,dt,x,t,s"
TYPES = "k,i:int,l:bigint,b:boolean,f:float,d:double,m:decimal(9,2),w:decimal(30,3),dt:date,x:binary,t:timestamp,s"
COPY = f"--columns {NAMES} {WRITE} {TYPES}"


def onefold(line: str, code: int = 0) -> str:
    ran = subprocess.run(
        ["onefold", *shlex.split(line)], capture_output=True, text=True, check=False
    )
    assert ran.returncode == code, (line, ran.stderr)
    return ran.stderr if code else ran.stdout


def job(flags: str) -> None:
    onefold(f"mr run --local {flags} --output out --overwrite")


def rows(path: str, flags: str = "") -> list[Any]:
    job(f"{CAT} {READ} -i {path} {flags}")
    parts = Path("out").glob("part-*")
    return [
        json.loads(line, parse_float=str) for it in parts for line in it.read_bytes().splitlines()
    ]


def assert_same(expected: str, found: str) -> None:
    for one, other in [(expected, found), (found, expected)]:
        odd = duckdb.sql(f"({one}) except all ({other})")
        assert len(odd) == 0, odd


def typed(count: int) -> None:
    duckdb.sql(f"create or replace table typed as {TYPED.replace('ROWS', str(count))}")
    duckdb.sql("copy typed to 'typed.parquet' (row_group_size 2048)")


def nested_columns() -> None:
    draw = random.Random(1)

    def value(kind: Any) -> Any:
        count = draw.randrange(-1, 4)
        if count < 0:
            return None
        if pa.types.is_map(kind):
            return {f"k{key}": value(kind.item_type) for key in range(count)}
        if pa.types.is_list(kind):
            return [value(kind.value_type) for _ in range(count)]
        if pa.types.is_struct(kind):
            return {field.name: value(field.type) for field in kind}
        return 'é"\t\n\\{' * count if kind == pa.string() else draw.randrange(-99, 99)

    inner = pa.struct({"s": pa.string(), "l": pa.list_(pa.list_(pa.int8()))})
    kinds = {"o": inner, "l": pa.list_(inner), "m": pa.map_(pa.string(), inner)}
    expected = [{"id": i} | {name: value(it) for name, it in kinds.items()} for i in range(2500)]
    table = pa.Table.from_pylist(expected, pa.schema({"id": pa.int64()} | kinds))
    small = {"row_group_size": 700, "data_page_size": 100, "write_batch_size": 30}
    for codec in ["none", "snappy", "gzip", "zstd", "lz4", "brotli"]:
        pq.write_table(table, f"nested-{codec}", compression=codec, **small)
    pq.write_table(table, "nested-v2", data_page_version="2.0", use_dictionary=False, **small)
    pq.write_table(table, "nested-v2-brotli", data_page_version="2.0", compression="brotli")
    deltas = {"o.s": "DELTA_BYTE_ARRAY", "l.list.element.s": "DELTA_BYTE_ARRAY"}
    packed = {"use_dictionary": False, "column_encoding": deltas, "compression": "gzip"}
    for version in ["1.0", "2.0"]:
        pq.write_table(table, f"nested-delta-{version}", data_page_version=version, **packed)
    for version in ["v1", "v2"]:
        duckdb.sql(
            f"copy (from read_parquet('nested-none')) to 'nested-duckdb-{version}' (format parquet, parquet_version {version})"
        )
    for file in Path().glob("nested-*"):
        assert sorted(rows(file.name, "--maps 3"), key=lambda it: it["id"]) == expected, file
    job(f"sort {READ} -i nested-none -k id -r --output-format parquet")
    assert pq.read_table("out").to_pylist() == table.to_pylist()[::-1]
    polars.DataFrame(table.drop_columns("m")).write_parquet("polars", data_page_size=500)
    assert rows("polars") == [{name: it[name] for name in ["id", "o", "l"]} for it in expected]
    job(f"{CAT} {READ} -i polars --columns 1,o.s {WRITE} id:bigint,s")
    assert_same("select id, o.s from read_parquet('polars')", "from 'out/*.parquet'")
    pq.write_table(table.slice(0, 0), "empty")
    assert rows("empty") == []


def logical_types() -> None:
    texts = {
        "ubigint": 2**64 - 1,
        "uinteger": 2**32 - 1,
        "decimal(4, 3)": "-0.050",
        "decimal(38, 1)": "-" + "9" * 37 + ".9",
        "float": "0.1",
        "double": "-Infinity",
        "date": "0001-01-01",
        "time": "23:59:59.000001",
        "timestamp": "9999-12-31T23:59:59",
        "timestamp_ns": "1969-12-31T23:59:59.999999999",
        "timestamptz": "2026-03-01T12:00:00Z",
        "uuid": "f0112233-4455-6677-8899-aabbccddeeff",
        "enum('a')": "a",
    }
    columns = ", ".join(f"'{text}'::{kind} as \"{kind}\"" for kind, text in texts.items())
    duckdb.sql(f"copy (select {columns}, interval '1 month 2 days 3 ms' as i) to 'logical.parquet'")
    assert rows("logical.parquet") == [texts | {"i": "P1M2DT0.003S"}]
    job(f"sort {READ} -i logical.parquet --output-format parquet")
    assert_same("from 'logical.parquet'", "from 'out/*.parquet'")
    assert duckdb.sql("from 'logical.parquet'").types == duckdb.sql("from 'out/*.parquet'").types
    rare = {
        "t": pa.array([1], pa.timestamp("ns")),
        "h": pa.array([1.5]).cast(pa.float16()),
        "n": [None],
    }
    pq.write_table(pa.table(rare), "rare", use_deprecated_int96_timestamps=True)
    assert rows("rare") == [{"t": "1970-01-01T00:00:00.000000001Z", "h": "1.5", "n": None}]
    job(f"convert {READ} -i rare --column-types t:timestamp_ntz_ns --output-format parquet")
    assert pq.read_table("out").cast(pa.table(rare).schema) == pa.table(rare)


def written_tables() -> None:
    typed(100)
    for flags in ["--compress gzip", "--compress zstd", "--compress lz4", "--partition-by b,k"]:
        job(f"--mapper cat --reducers 7 {READ} -i typed.parquet {COPY} {flags}")
        assert_same("from typed", f"select {NAMES} from 'out/**/*.parquet'")
        assert len(polars.read_parquet("out")) == 100
    duckdb.sql("copy typed to 'folders' (format parquet, partition_by (k, b))")
    job(f"sort {READ} -i folders {COPY}")
    assert_same("from typed", "from 'out/*.parquet'")


def dictionaries_that_fill_up() -> None:
    """Pages of nulls, then with a dictionary, then plain ones."""
    numbers = [None] * 9000 + [i // 300 for i in range(8000)] + list(range(16_000))
    table = pa.table({"n": numbers, "s": pa.array(numbers).cast(pa.string())})
    pq.write_table(table, "filling")
    job(f"convert {READ} -i filling --output-format parquet")
    assert pq.read_table("out") == table
    assert polars.read_parquet("out/*.parquet").equals(polars.DataFrame(table))


def bad_input() -> None:
    table = pa.table({"a": ["x" * 300], "b": [1]})
    pq.write_table(table, "whole", compression="none", write_page_checksum=True)
    pq.write_table(table.drop_columns("b"), "narrow")
    whole = Path("whole").read_bytes()
    Path("cut").write_bytes(whole[:-9])
    Path("flipped").write_bytes(whole.replace(b"xxx", b"xyx", 1))
    for flags, words in [
        ("-i cut", "cut cannot be read as Parquet: its end is missing"),
        ("-i flipped", "flipped cannot be read as Parquet: Page CRC"),
        ("-i narrow", 'whole has the column "b", and'),
        ("-i narrow --columns b", 'narrow cannot be read as Parquet: it has no column "b"'),
        (f"--columns a {WRITE} a:int", 'column "a" is not a valid int'),
        (f"--columns a {WRITE} a,b", "the output has 2 columns"),
        ("--columns a,b --partition-by a", "is too long"),
        (f"{WRITE} a:number", "is not a column"),
        (f"{WRITE} a,b --partition-by c", "lacks it"),
        ("--output-format parquet", "needs --output-columns"),
    ]:
        error = onefold(f"mr run --local {CAT} {READ} -i whole {flags} --output never", code=1)
        assert words in error and not Path("never").exists(), error


def integers_in_lists_are_not_rounded() -> None:
    pq.write_table(pa.table({"l": [[2**53 + 1]]}), "exact")
    pq.write_table(pa.table({"l": [[0.5]]}), "rounded")
    flags = f"convert {READ} -i exact -i rounded --output-format parquet --output never"
    assert "is not a valid double" in onefold(f"mr run --local {flags}", code=1)


def long_rows_among_short_ones() -> None:
    """The row group is read again in shorter steps, from the middle on."""
    texts = ["a"] * 20_000 + ["x" * 2**20] * 300 + ["b"] * 600_000
    table = pa.table({"n": range(len(texts)), "s": texts})
    small = {"use_dictionary": False, "write_batch_size": 1, "compression": "zstd"}
    pq.write_table(table, "uneven", **small)
    job(f"convert {READ} -i uneven --output-format parquet --compress zstd")
    assert pq.read_table("out") == table


def local() -> None:
    integers_in_lists_are_not_rounded()
    long_rows_among_short_ones()
    nested_columns()
    logical_types()
    written_tables()
    dictionaries_that_fill_up()
    bad_input()


def spark() -> None:
    from pyspark.sql import SparkSession

    session = SparkSession.builder.getOrCreate()
    typed(100)
    nested = session.sql(
        "select array(array(1), array()) l, map(1, array(named_struct('a', 'x'), null)) m"
    )
    for is_legacy, codec in [("false", "snappy"), ("true", "lz4")]:
        session.conf.set("spark.sql.parquet.writeLegacyFormat", is_legacy)
        nested.write.parquet("nested", "overwrite", compression=codec)
        assert rows("nested") == [{"l": [[1], []], "m": {"1": [{"a": "x"}, None]}}]
        job(f"{CAT} {READ} -i typed.parquet {COPY} --partition-by k")
        session.read.parquet("out").write.parquet("again", "overwrite", "k", codec)
        job(f"{CAT} {READ} -i again {COPY}")
        assert_same("from typed", "from 'out/*.parquet'")


def kills(data_dir: str) -> None:
    """Each round of five kills hits every node, in a random order."""
    typed(20_000)
    duckdb.sql("copy (select i % 300 as n, s from typed) to 'lines' (format json)")
    Path("records").write_text("".join(f"{i % 500:04}" for i in range(20_000)))
    onefold("fs mkdir /tables")
    onefold("fs put typed.parquet lines records /tables")
    slow = "--mapper 'sleep 1; cat'"
    jobs = [
        (
            f"{slow} {READ} -i /tables/typed.parquet {COPY} --partition-by k --reducers 0",
            NAMES,
            "from typed",
        ),
        (f"sort {READ} -i /tables/typed.parquet {COPY} -k d:desc -u", NAMES, "from typed"),
        (f"convert {READ} -i /tables/typed.parquet --output-format parquet", NAMES, "from typed"),
        (
            f"{slow} --input-format jsonl -i /tables/lines --columns n,s {WRITE} n:int,s --partition-by n",
            "n, s",
            "select i % 300, s from typed",
        ),
        (
            f"wordcount --record-bytes 4 -i /tables/records {WRITE} w:int,n:int",
            "w, n",
            "select range, 40 from range(500)",
        ),
    ]
    victims: list[int] = []
    for flags, names, expected in jobs:
        with ThreadPoolExecutor() as pool:
            running = pool.submit(
                onefold, f"mr run {flags} --maps 10 --output /tables/out --overwrite"
            )
            for _ in range(5):
                time.sleep(random.uniform(0.3, 2))
                if running.done():
                    break
                victims = victims or random.sample(range(1, 6), 5)
                node = victims.pop()
                print("killing node", node, flush=True)
                for verb in ["kill", "start"]:
                    onefold(f"dev node {verb} {node} --data-dir {shlex.quote(data_dir)}")
            running.result()
        onefold("fs get -r /tables/out out")
        assert [it.name for it in Path("out").glob("_*")] == ["_SUCCESS"]
        assert_same(expected, f"select {names} from 'out/**/*.parquet'")
        shutil.rmtree("out")


duckdb.sql("set autoinstall_known_extensions = false")
{"local": local, "spark": spark, "kills": kills}[sys.argv[1]](*sys.argv[2:])
