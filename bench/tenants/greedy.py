"""The loads of the greedy account. Each runs in a process of its own, phase after phase."""

import argparse
import itertools
import multiprocessing
import os
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from multiprocessing.connection import Connection

from clients import BlockingS3, ObjectClient, Tally, closed_after, drive, signed_headers
from nodes import Cluster, Node

WRITTEN_BUCKET = "/greedy"
LISTED_BUCKET = "/listed"
LISTED_KEYS = 1000
SLOW_UPLOAD_BYTES = 8_000_000
SLOW_BYTES_PER_SECOND = 8000
CONNECT_SECONDS_MAX = 2
SORTED_BUCKET = "/sorted"
MEGABYTE = 10**6
SORTED_FILE_MEGABYTES = 16
RECORD_BYTES = 100


@dataclass(frozen=True)
class Phase:
    # Requests that succeeded, or megabytes that were sorted; `None` for a load whose requests outlast the phase.
    per_second: float | None
    failed: int


# Runs for so many seconds.
Runner = Callable[[float], Phase]


@dataclass(frozen=True)
class Load:
    kind: str
    # Clients, or the megabytes to sort.
    size: int

    def __str__(self) -> str:
        return f"{self.size:,} {KINDS[self.kind]}"


KINDS = {
    "listers": "listers",
    "writers": "writers of 4 KiB",
    "slow": "slow uploads",
    "large": "writers of 8 MiB",
    "sort": "MB sorted again and again",
}


def parse_load(text: str) -> Load:
    kind, _, size = text.partition("=")
    if kind not in KINDS or not size.isdecimal() or not int(size):
        kinds = ", ".join(KINDS)
        raise argparse.ArgumentTypeError(f"write KIND=SIZE with one of {kinds}, not {text!r}")
    return Load(kind, int(size))


def new_keys(bucket: str) -> Callable[[], str]:
    numbers = itertools.count()
    return lambda: f"{bucket}/{os.getpid()}-{next(numbers):08}"


def sort_input(megabytes: int) -> str:
    return f"{SORTED_BUCKET}/in-{megabytes}/"


def prepare(address: str, loads: list[Load]) -> None:
    """Creates the buckets, one page of keys to list, and the records to sort."""
    store = BlockingS3(address)
    for bucket in (WRITTEN_BUCKET, LISTED_BUCKET, SORTED_BUCKET):
        store.request("PUT", bucket)
    for megabytes in (load.size for load in loads if load.kind == "sort"):
        for start in range(0, megabytes, SORTED_FILE_MEGABYTES):
            records = os.urandom(min(SORTED_FILE_MEGABYTES, megabytes - start) * MEGABYTE)
            store.request("PUT", f"{sort_input(megabytes)}{start}", records)
    keys = new_keys(LISTED_BUCKET)
    with closed_after([ObjectClient(address, "PUT", keys, b"") for _ in range(16)]) as clients:
        tally = drive(clients, count=LISTED_KEYS)
    if tally.failed:
        raise SystemExit(f"the keys to list cannot be put: {tally.problem!r}")


class Insistent(ObjectClient):
    """Connects again when the node hangs up, as that does when it refuses an upload unread."""

    def recover(self, tally: Tally) -> None:
        tally.failed += bool(self.path)
        self.path = ""
        self.head = b""
        self.bytes_left = 0
        self.close()
        self.connect()


def closed_loop(clients: list[Insistent]) -> Runner:
    def run(seconds: float) -> Phase:
        began = time.monotonic()
        done = failed = 0
        # `drive` gives up after many failures, and a greedy account does not.
        while (left := began + seconds - time.monotonic()) > 0:
            tally = drive(clients, left)
            done += tally.done
            failed += tally.failed
        return Phase(done / (time.monotonic() - began), failed)

    return run


def sorts(cluster: Cluster, megabytes: int) -> Runner:
    """One job after the other. A phase ends with a job, so that none runs on beside the next load."""
    job = ["sort", f"--record-bytes={RECORD_BYTES}", f"--input={sort_input(megabytes)}"]
    job += [f"--output={SORTED_BUCKET}/out-{megabytes}", "--overwrite"]

    def run(seconds: float) -> Phase:
        began = time.monotonic()
        done = 0
        while time.monotonic() - began < seconds:
            cluster.run("mr", "run", *job)
            done += 1
        return Phase(done * megabytes / (time.monotonic() - began), 0)

    return run


class SlowUploads:
    """Each upload sends its bytes once a second, at its own moment. One that is refused begins again."""

    def __init__(self, address: str, count: int) -> None:
        self.address = address
        self.keys = new_keys(WRITTEN_BUCKET)
        self.sockets: list[socket.socket | None] = [None] * count

    def begin(self) -> socket.socket:
        host, port = self.address.split(":")
        path = self.keys()
        headers = signed_headers(self.address, "PUT", path)
        headers["content-length"] = str(SLOW_UPLOAD_BYTES)
        lines = [f"PUT {path} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items())]
        upload = socket.create_connection((host, int(port)), CONNECT_SECONDS_MAX)
        upload.sendall("\r\n".join([*lines, "", ""]).encode())
        upload.setblocking(False)
        return upload

    def run(self, seconds: float) -> Phase:
        began = time.monotonic()
        count = len(self.sockets)
        failed = 0
        for step in itertools.count():
            if time.monotonic() - began >= seconds:
                break
            early = began + step / count - time.monotonic()
            if early > 0.002:
                time.sleep(early)
            try:
                upload = self.sockets[step % count] or self.begin()
            except OSError:
                failed += 1
                continue
            self.sockets[step % count] = upload
            if not goes_on(upload):
                failed += 1
                upload.close()
                self.sockets[step % count] = None
        return Phase(None, failed)


def goes_on(upload: socket.socket) -> bool:
    """Sends a second's bytes, unless the node has answered or hung up."""
    try:
        upload.recv(1)
        return False
    except BlockingIOError:
        pass
    except OSError:
        return False
    try:
        upload.send(bytes(SLOW_BYTES_PER_SECOND))
    except BlockingIOError:
        pass
    except OSError:
        return False
    return True


def runner_of(load: Load, cluster: Cluster, address: str) -> Runner:
    if load.kind == "sort":
        return sorts(cluster, load.size)
    if load.kind == "slow":
        return SlowUploads(address, load.size).run
    if load.kind == "listers":
        path = f"{LISTED_BUCKET}?list-type=2"
        page = BlockingS3(address).request("GET", path)
        listers = [Insistent(address, "GET", lambda: path, page) for _ in range(load.size)]
        return closed_loop(listers)
    content = os.urandom(8 << 20 if load.kind == "large" else 4 << 10)
    keys = new_keys(WRITTEN_BUCKET)
    return closed_loop([Insistent(address, "PUT", keys, content) for _ in range(load.size)])


def run_phases(
    load: Load, cluster: Cluster, node: Node, phases: list[float], parent: Connection
) -> None:
    run = runner_of(load, cluster, node.s3)
    for seconds in phases:
        parent.send(run(seconds))


@contextmanager
def running_load(
    load: Load, cluster: Cluster, node: Node, phases: list[float], *, yields: bool = False
) -> Iterator[Callable[[], Phase]]:
    """Starts phases of so many seconds, which follow each other at once. The function waits for the next end.

    A load that `yields` takes only idle processors, like a client that has a machine of its own.
    """
    near, far = multiprocessing.Pipe()
    process = multiprocessing.Process(target=run_phases, args=(load, cluster, node, phases, far))
    process.start()
    far.close()
    if yields and process.pid:
        os.sched_setscheduler(process.pid, os.SCHED_IDLE, os.sched_param(0))

    def next_phase() -> Phase:
        try:
            phase: Phase = near.recv()
        except EOFError:
            raise SystemExit(f"the load has ended early: {load}") from None
        return phase

    try:
        yield next_phase
    finally:
        process.terminate()
        process.join()
