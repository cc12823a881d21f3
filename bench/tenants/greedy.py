"""The loads of the greedy account. Each runs in a process of its own, phase after phase."""

import argparse
import itertools
import multiprocessing
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from multiprocessing.connection import Connection
from pathlib import Path

from clients import BlockingS3, ObjectClient, Tally, closed_after, drive, signed_headers
from nodes import Cluster, Node, wait_until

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
SERVICE_MODULE = Path(__file__).parents[2] / "crates/cli/tests/cluster/modules/counter.wat"
# Below the first node's etcd port, where `onefold dev` has no port.
SERVICE_PORT_DISTANCE = 100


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
    "mount-listers": "listers in a mount",
    "mount-writers": "writers of 4 KiB in a mount",
    "service": "clients of a service",
}
# The bucket of each load that has a mount.
MOUNTED = {"mount-listers": LISTED_BUCKET, "mount-writers": WRITTEN_BUCKET}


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


def service_port(cluster: Cluster) -> int:
    return int(cluster.nodes[0].etcd.split(":")[1]) - SERVICE_PORT_DISTANCE


def deploy_service(cluster: Cluster) -> None:
    flags = ["--name=counter", f"--port={service_port(cluster)}"]
    cluster.run("service", "deploy", str(SERVICE_MODULE), *flags)
    wait_until(
        "it has a backup", lambda: "protected" in cluster.run("service", "status", "counter")
    )


def prepare(cluster: Cluster, loads: list[Load]) -> None:
    """Creates the service, the buckets, one page of keys to list, and the records to sort."""
    if any(load.kind == "service" for load in loads):
        deploy_service(cluster)
    address = cluster.nodes[0].s3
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


class ServiceClient(Insistent):
    """Takes an answer of any length."""

    def __init__(self, address: str) -> None:
        super().__init__(address, "PUT", lambda: "/", b"")


def mount_point(cluster: Cluster) -> Path:
    return cluster.folder / "mount"


@contextmanager
def mounted(cluster: Cluster, node: Node, bucket: str) -> Iterator[None]:
    folder = mount_point(cluster)
    folder.mkdir(exist_ok=True)
    command = [cluster.program, f"--endpoint={node.peer}", "fs", "mount", bucket, str(folder)]
    with subprocess.Popen(command, env=cluster.variables, stdout=subprocess.DEVNULL) as mount:
        try:
            wait_until("it is mounted", lambda: mount.poll() is not None or folder.is_mount())
            if mount.poll() is not None:
                raise SystemExit("the loads in a mount need FUSE, and root or fusermount3")
            yield
        finally:
            mount.terminate()


def threads(count: int, step: Callable[[int], object]) -> Runner:
    """Each thread repeats the step with its own number."""

    def repeat(number: int, until: float) -> int:
        done = 0
        while time.monotonic() < until:
            step(number)
            done += 1
        return done

    def run(seconds: float) -> Phase:
        began = time.monotonic()
        with ThreadPoolExecutor(count) as pool:
            done = sum(pool.map(repeat, range(count), [began + seconds] * count))
        return Phase(done / (time.monotonic() - began), 0)

    return run


def mount_writers(folder: Path, count: int) -> Runner:
    """The kernel creates one file at a time in a directory, so each writer has its own."""
    folders = [folder / f"{os.getpid()}-{number}" for number in range(count)]
    for own in folders:
        own.mkdir()
    content = os.urandom(4 << 10)
    names = itertools.count()
    return threads(count, lambda number: (folders[number] / str(next(names))).write_bytes(content))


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
    if load.kind == "mount-listers":
        return threads(load.size, lambda _: os.listdir(mount_point(cluster)))
    if load.kind == "mount-writers":
        return mount_writers(mount_point(cluster), load.size)
    if load.kind == "service":
        port = f"127.0.0.1:{service_port(cluster)}"
        return closed_loop([ServiceClient(port) for _ in range(load.size)])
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

    def next_phase() -> Phase:
        try:
            phase: Phase = near.recv()
        except EOFError:
            raise SystemExit(f"the load has ended early: {load}") from None
        return phase

    with ExitStack() as stack:
        if load.kind in MOUNTED:
            stack.enter_context(mounted(cluster, node, MOUNTED[load.kind]))
        process.start()
        stack.callback(process.join)
        stack.callback(process.terminate)
        far.close()
        if yields and process.pid:
            os.sched_setscheduler(process.pid, os.SCHED_IDLE, os.sched_param(0))
        yield next_phase
