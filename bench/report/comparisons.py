"""The loads that have a peer, and where their figures stand in the results."""

from dataclasses import dataclass

from results import Row, read

RATE, SECONDS, THROUGHPUT = "per second", "seconds", "MiB/s"
# By the first word of their names in the results. Other names there are variants of Onefold, or limits.
PEERS = {
    "etcd": "etcd",
    "zookeeper": "ZooKeeper",
    "minio": "MinIO",
    "seaweedfs": "SeaweedFS",
    "moosefs": "MooseFS",
    "rclone": "rclone",
    "duckdb": "DuckDB",
    "polars": "Polars",
    "gnu-sort": "GNU sort",
    "spark": "PySpark",
    "redis": "Redis",
}


@dataclass(frozen=True)
class Comparison:
    """Each figure is a median, which its range may follow."""

    load: str
    result: str
    unit: str
    figures: dict[str, str]
    own_name: str = "onefold"

    def own(self) -> str:
        return self.figures[self.own_name]

    def peers(self) -> dict[str, str]:
        named = {name.split()[0]: figure for name, figure in self.figures.items()}
        return {PEERS[name]: figure for name, figure in named.items() if name in PEERS}

    def speed(self, figure: str) -> float:
        if "wrong" in figure or not figure[:1].isdigit():
            raise SystemExit(f"{self.load} in {self.result} has no valid figure: {figure}")
        median = float(figure.split()[0])
        return 1 / median if self.unit == SECONDS else median

    def best_peer(self) -> str:
        peers = self.peers()
        return max(peers, key=lambda name: self.speed(peers[name]))

    def speedup(self) -> float:
        """Below 1 if the best peer is faster."""
        return self.speed(self.own()) / self.speed(self.peers()[self.best_peer()])


def pick(rows: list[Row], system: str, figure: str) -> dict[str, str]:
    return {row[system]: row[figure] for row in rows}


def rate(load: str, result: str, title: str) -> Comparison:
    return Comparison(load, result, RATE, read(result).rates(title))


def failover(load: str, figure: str) -> Comparison:
    (row,) = read("kv-kubernetes").rows("figure", figure)
    return Comparison(load, "kv-kubernetes", SECONDS, row)


def large_objects(load: str, title: str, own_name: str) -> Comparison:
    rows = read("s3-large").rows("load", title)
    return Comparison(load, "s3-large", THROUGHPUT, pick(rows, "system", "MiB/s"), own_name)


def imported(load: str, objects: str) -> Comparison:
    rows = read("import").rows("objects", objects)
    return Comparison(load, "import", SECONDS, pick(rows, "program", "seconds"), "import")


def mount(load: str, step: str) -> Comparison:
    (row,) = read("mount").rows("medians", step)
    figures = {system: row[f"{system}, s"] for system in ("onefold", "moosefs")}
    return Comparison(load, "mount", SECONDS, figures)


def job(load: str, result: str, work: str, own_name: str = "local") -> Comparison:
    rows = read(result).rows("work", work)
    column = next(title for title in rows[0] if title.startswith("seconds"))
    figures = {row["tool"]: row[column].split()[0] for row in rows}
    return Comparison(load, result, SECONDS, figures, own_name)


def ledger(load: str, clients: int, mode: str, peer: str) -> Comparison:
    rates = read("services-ledger").rates(f"{clients} clients")
    return Comparison(load, "services-ledger", RATE, {"onefold": rates[mode], "redis": rates[peer]})


def by_subject() -> dict[str, list[Comparison]]:
    put, get, coded = "put, 4 objects at once", "get, 4 objects at once", "onefold (2+1)"
    return {
        "Key-value store": [
            rate("put, 1 client", "kv-puts", "put, 1 client"),
            rate("put, 256 clients", "kv-puts", "put, 256 clients"),
            rate("linearizable get, 256 clients", "kv-ranges", "linearizable"),
            rate("serializable get, 256 clients", "kv-ranges", "serializable"),
            rate("events to 10,000 watchers", "kv-watch", "10000 watchers"),
            rate("pages of 5 MB, 50 clients", "kv-lists", "lists"),
            failover("Kubernetes' slowest write, leader killed", "slowest config map, s"),
        ],
        "S3": [
            rate("put 4 KiB, 16 clients", "s3-small", "put,"),
            rate("get 4 KiB, 16 clients", "s3-small", "get,"),
            rate("delete, 16 clients", "s3-small", "delete,"),
            rate("keys listed, 1 client", "s3-listing", "keys listed"),
            large_objects("large puts, three copies", put, "onefold"),
            large_objects("large puts, code 2+1", put, coded),
            large_objects("large gets, three copies", get, "onefold"),
            large_objects("large gets, code 2+1", get, coded),
            large_objects("repeated large gets, 2+1, a node dead", "the same again", coded),
        ],
        "Import": [
            imported("2,000 objects of 8 KiB", "2,000 of 8 KiB"),
            imported("4 objects of 64 MiB", "4 of 65,536 KiB"),
        ],
        "Mount": [
            mount("everyday work", "everyday"),
            mount("of that, untar", "untar"),
            mount("of that, rm -r", "remove"),
            mount("SQLite transactions", "sqlite"),
            mount("sequential write", "write"),
            mount("sequential read", "read"),
            mount("random writes", "random_write"),
            mount("random reads", "random_read"),
        ],
        "Jobs": [
            job("word count, 300 MB", "mapreduce-jobs", "words"),
            job("sort, 300 MB", "mapreduce-jobs", "sort"),
            job("the same sort on three nodes", "mapreduce-jobs", "sort", "cluster"),
            job("CSV to Parquet, 200 MB", "mapreduce-tables", "convert"),
            job("sort Parquet, 200 MB", "mapreduce-tables", "sort"),
            job("word count in Python, 30 MB", "mapreduce-python", "words"),
        ],
        "Services": [
            ledger("in memory, 1 client", 1, "pair", "redis-memory"),
            ledger("in memory, 64 clients", 64, "pair", "redis-memory"),
            ledger("durable, 1 client", 1, "durable", "redis"),
            ledger("durable, 64 clients", 64, "durable", "redis"),
        ],
    }
