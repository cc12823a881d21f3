"""The loads that have a peer, and where their figures stand in the results."""

from dataclasses import dataclass, replace

from results import Row, read

RATE, SECONDS, THROUGHPUT = "per second", "seconds", "MiB/s"
CPU_PER_OPERATION = "µs an operation"
CPU_PER_GIB = "s a GiB"
ROUND_TRIPS = "round trips"
LARGE_PUT = "put, 4 objects at once"
LARGE_GET = "get, 4 objects at once"
CODED = "onefold (2+1)"
# The variants of Onefold and the peers that store as much, with the words for both.
EQUALS = [("three copies", "onefold", "seaweedfs"), ("code 2+1", CODED, "minio")]
# By the first word of their names in the results. Other names there are variants of Onefold, or limits.
PEERS = {
    "etcd": "etcd",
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
        return median if self.unit in (RATE, THROUGHPUT) else 1 / median

    def best_peer(self) -> str:
        peers = self.peers()
        return max(peers, key=lambda name: self.speed(peers[name]))

    def speedup(self) -> float:
        """Below 1 if the best peer is faster."""
        return self.speed(self.own()) / self.speed(self.peers()[self.best_peer()])

    def between(self, words: str, own_name: str, peer: str) -> Comparison:
        """Only one variant of Onefold and one peer."""
        for name in (own_name, peer):
            if name not in self.figures:
                raise read(self.result).lacks(f"a figure of {name} for {self.load!r}")
        figures = {name: self.figures[name] for name in (own_name, peer)}
        return replace(self, load=f"{self.load}, {words}", figures=figures, own_name=own_name)

    def among_equals(self) -> list[Comparison]:
        """One for each durability whose peer was measured."""
        measured = [(words, own, peer) for words, own, peer in EQUALS if peer in self.figures]
        return [self.between(*equals) for equals in measured]


def pick(rows: list[Row], system: str, figure: str) -> dict[str, str]:
    return {row[system]: row[figure] for row in rows}


def rate(load: str, result: str, title: str) -> Comparison:
    return Comparison(load, result, RATE, read(result).rates(title))


def failover(load: str, figure: str) -> Comparison:
    (row,) = read("kv-kubernetes").rows("figure", figure)
    return Comparison(load, "kv-kubernetes", SECONDS, row)


def large_objects(load: str, title: str, own_name: str = "onefold") -> Comparison:
    rows = read("s3-large").rows("load", title)
    return Comparison(load, "s3-large", THROUGHPUT, pick(rows, "system", "MiB/s"), own_name)


def cpu_time(load: str, result: str, title: str) -> Comparison:
    return Comparison(load, result, CPU_PER_OPERATION, read(result).cpu_times(title))


def large_cpu_time(load: str, title: str) -> Comparison:
    rows = read("s3-large").rows("load", title)
    return Comparison(load, "s3-large", CPU_PER_GIB, pick(rows, "system", "server CPU, s a GiB"))


def objects() -> list[Comparison]:
    listing = rate("keys listed, 1 client", "s3-listing", "keys listed")
    loads = [
        rate("put 4 KiB", "s3-small", "put,"),
        rate("get 4 KiB", "s3-small", "get,"),
        rate("delete", "s3-small", "delete,"),
        rate("put 128 KiB", "s3-medium", "put,"),
        rate("get 128 KiB", "s3-medium", "get,"),
        large_objects("large puts", LARGE_PUT),
        large_objects("large gets", LARGE_GET),
    ]
    degraded = [
        large_objects("large gets, a node dead", f"{LARGE_GET}, a node dead"),
        large_objects("the same from the cache", "the same again"),
    ]
    return [
        *(comparison for load in loads for comparison in load.among_equals()),
        *(load.between("code 2+1", CODED, "minio") for load in degraded),
        listing,
    ]


def cpu_times() -> list[Comparison]:
    packed = cpu_time("put 4 KiB and pack it", "s3-packed", "put,")
    loads = [
        cpu_time("put 128 KiB", "s3-medium", "put,"),
        cpu_time("get 128 KiB", "s3-medium", "get,"),
        large_cpu_time("put 64 MiB", LARGE_PUT),
        large_cpu_time("get 64 MiB", LARGE_GET),
    ]
    return [
        cpu_time("put of 256 bytes, 256 clients", "kv-puts", "put, 256 clients"),
        packed.between("three copies", "onefold (packed)", "seaweedfs"),
        *(comparison for load in loads for comparison in load.among_equals()),
    ]


def imports() -> list[Comparison]:
    result = read("import")
    found = []
    for objects in dict.fromkeys(row["objects"] for row in result.table("objects")):
        count, _, size = objects.partition(" of ")
        kib = int(size.split()[0].replace(",", ""))
        load = f"{count} objects of {f'{kib >> 10} MiB' if kib % 1024 == 0 else size}"
        figures = pick(result.rows("objects", objects), "program", "seconds")
        found.append(Comparison(load, "import", SECONDS, figures, "import"))
    return found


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


def across_sites(load: str, request: str, site: str) -> Comparison:
    rows = read("zones-requests").rows("request", request)
    return Comparison(load, "zones-requests", ROUND_TRIPS, pick(rows, "system", site))


def by_subject() -> dict[str, list[Comparison]]:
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
        "Sites": [
            across_sites("put at the leader's site", "etcd put", "A"),
            across_sites("put at the far site", "etcd put", "C"),
            across_sites("linearizable get at the far site", "etcd get", "C"),
            across_sites("keep-alive at the far site", "keep-alive of a lease", "C"),
        ],
        "S3": objects(),
        "Import": imports(),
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
