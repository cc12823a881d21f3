"""The loads of the greedy account. Each runs in a process of its own, in two phases."""

import itertools
import multiprocessing
import os
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from multiprocessing.connection import Connection

from clients import BlockingS3, ObjectClient, closed_after, drive, signed_headers

WRITTEN_BUCKET = "/greedy"
LISTED_BUCKET = "/listed"
LISTED_KEYS = 1000
SLOW_UPLOAD_BYTES = 8_000_000
SLOW_BYTES_PER_SECOND = 8000


@dataclass(frozen=True)
class Phase:
    # Requests that succeeded; `None` for a load whose requests outlast the phase.
    per_second: float | None
    failed: int


# Runs for so many seconds.
Runner = Callable[[float], Phase]


@dataclass(frozen=True)
class Load:
    kind: str
    clients: int

    def __str__(self) -> str:
        return f"{self.clients:,} {KINDS[self.kind]}"


KINDS = {
    "listers": "listers",
    "writers": "writers of 4 KiB",
    "slow": "slow uploads",
    "large": "writers of 8 MiB",
}


def new_keys(bucket: str) -> Callable[[], str]:
    numbers = itertools.count()
    return lambda: f"{bucket}/{os.getpid()}-{next(numbers):08}"


def prepare(address: str) -> None:
    """Creates the buckets, and one page of keys to list."""
    store = BlockingS3(address)
    for bucket in (WRITTEN_BUCKET, LISTED_BUCKET):
        store.request("PUT", bucket)
    keys = new_keys(LISTED_BUCKET)
    with closed_after([ObjectClient(address, "PUT", keys, b"") for _ in range(16)]) as clients:
        tally = drive(clients, count=LISTED_KEYS)
    if tally.failed:
        raise SystemExit(f"the keys to list cannot be put: {tally.problem!r}")


def closed_loop(clients: list[ObjectClient]) -> Runner:
    def run(seconds: float) -> Phase:
        began = time.monotonic()
        tally = drive(clients, seconds)
        return Phase(tally.done / (time.monotonic() - began), tally.failed)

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
        upload = socket.create_connection((host, int(port)))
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
            upload = self.sockets[step % count] or self.begin()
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


def runner_of(load: Load, address: str) -> Runner:
    if load.kind == "slow":
        return SlowUploads(address, load.clients).run
    if load.kind == "listers":
        path = f"{LISTED_BUCKET}?list-type=2"
        page = BlockingS3(address).request("GET", path)
        listers = [ObjectClient(address, "GET", lambda: path, page) for _ in range(load.clients)]
        return closed_loop(listers)
    content = os.urandom(8 << 20 if load.kind == "large" else 4 << 10)
    keys = new_keys(WRITTEN_BUCKET)
    return closed_loop([ObjectClient(address, "PUT", keys, content) for _ in range(load.clients)])


def run_phases(load: Load, address: str, seconds: float, parent: Connection) -> None:
    run = runner_of(load, address)
    for _ in range(2):
        parent.send(run(seconds))


@contextmanager
def running_load(load: Load, address: str, seconds: float) -> Iterator[Callable[[], Phase]]:
    """Starts the load. The function waits for the end of its next phase; the second follows at once."""
    near, far = multiprocessing.Pipe()
    process = multiprocessing.Process(target=run_phases, args=(load, address, seconds, far))
    process.start()
    far.close()

    def next_phase() -> Phase:
        try:
            phase: Phase = near.recv()
        except EOFError:
            raise SystemExit(f"the {load} have ended early") from None
        return phase

    try:
        yield next_phase
    finally:
        process.terminate()
        process.join()
