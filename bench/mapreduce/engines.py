"""engines.py ENGINE words|sort INPUT OUTPUT: one job in DuckDB, Polars or Spark.

Prints the seconds that it took once the engine had started.
"""

import os
import sys
import time
from collections.abc import Callable
from importlib import import_module

Job = Callable[[], object]


def duckdb(work: str, source: str, target: str) -> Job:
    connection = import_module("duckdb").connect(config={"temp_directory": f"{target}/_spill"})
    connection.execute("set enable_progress_bar = false")
    lines = (
        "read_csv($1, columns = {line: varchar}, header = false, quote = '', auto_detect = false)"
    )
    words = f"select unnest(string_split(line, ' ')) as word from {lines}"
    query = {
        "words": f"select word, count(*) from ({words}) group by word",
        "sort": f"select line from {lines} order by line",
    }[work]
    os.mkdir(target)
    copy = f"copy ({query}) to $2 (format csv, header false, delimiter '\t', quote '')"
    return lambda: connection.execute(copy, [f"{source}/*", f"{target}/part"])


def polars(work: str, source: str, target: str) -> Job:
    pl = import_module("polars")
    lines = pl.scan_csv(f"{source}/*", has_header=False, quote_char=None, schema={"it": pl.String})
    words = lines.select(pl.col("it").str.split(" ")).explode("it")
    frame = words.group_by("it").len() if work == "words" else lines.sort("it")
    os.mkdir(target)
    return lambda: frame.sink_csv(f"{target}/part", include_header=False, separator="\t")


def spark(work: str, source: str, target: str) -> Job:
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    settings = {
        "spark.driver.memory": "4g",
        "spark.ui.enabled": "false",
        "spark.local.dir": os.getcwd(),
    }
    builder = import_module("pyspark.sql").SparkSession.builder.master("local[*]")
    lines = builder.config(map=settings).getOrCreate().read.text(source)
    if work == "sort":
        return lambda: lines.sort("value").write.text(target)
    words = lines.selectExpr("explode(split(value, ' ')) as word")
    return lambda: words.groupBy("word").count().write.csv(target, sep="\t")


if __name__ == "__main__":
    job = {"duckdb": duckdb, "polars": polars, "spark": spark}[sys.argv[1]](*sys.argv[2:])
    began = time.monotonic()
    job()
    print(time.monotonic() - began)
