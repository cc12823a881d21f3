"""What thousands of slow downloads cost a node, and its other clients."""

import argparse
import base64
import hmac
import http.client
import multiprocessing
import os
import resource
import socket
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from multiprocessing.connection import Connection
from statistics import median, quantiles
from urllib.parse import quote

from nodes import CpuMeter, Node, Setup, running

OBJECTS = {"/public/film": 64 << 20, "/public/page": 16 << 10}
BYTES_PER_SECOND = 20_000
# A slow line holds little.
RECEIVE_BUFFER_BYTES = 32 << 10
RAMP_SECONDS, SETTLE_SECONDS = 5, 10
PROBES_PER_SECOND = 100


def link(path: str) -> str:
    """Presigned with the key of `onefold dev`, by Signature Version 2."""
    expires = int(time.time()) + 3600
    signature = hmac.digest(b"onefold-secret", f"GET\n\n\n{expires}\n{path}".encode(), "sha1")
    signed = quote(base64.b64encode(signature), safe="")
    return f"{path}?AWSAccessKeyId=onefold&Expires={expires}&Signature={signed}"


def download(address: str, count: int, parent: Connection) -> None:
    """Each socket is read once a second, at its own moment. Answers the rate that one got."""
    host, port = address.split(":")
    request = f"GET {link('/public/film')} HTTP/1.1\r\nHost: {address}\r\n\r\n".encode()
    sockets: list[socket.socket] = []
    buffer, began, received = bytearray(4 * BYTES_PER_SECOND), time.monotonic(), [0]
    # What a socket did not have when it was read is made up for later.
    due = [0] * count
    while not parent.poll():
        second = len(received) - 1
        for place in range(count):
            if (early := began + second + place / count - time.monotonic()) > 0.002:
                time.sleep(early)
            if place % RAMP_SECONDS == second:
                sockets.append(socket.socket())
                sockets[-1].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
                sockets[-1].connect((host, int(port)))
                sockets[-1].sendall(request)
            if place < len(sockets):
                due[place] = min(due[place] + BYTES_PER_SECOND, len(buffer))
                with suppress(BlockingIOError):
                    got = sockets[place].recv_into(buffer, due[place], socket.MSG_DONTWAIT)
                    due[place], received[-1] = due[place] - got, received[-1] + got
        received.append(0)
    parent.send(
        sum(received[SETTLE_SECONDS:]) / count / (time.monotonic() - began - SETTLE_SECONDS)
    )


@contextmanager
def downloading(node: Node, count: int, rates: list[float]) -> Iterator[None]:
    near, far = multiprocessing.Pipe()
    process = multiprocessing.Process(target=download, args=(node.s3, count, far), daemon=True)
    process.start()
    far.close()
    time.sleep(SETTLE_SECONDS)
    yield
    near.send(None)
    rates.append(near.recv())
    process.join()


def probe(node: Node, seconds: int) -> list[float]:
    """Milliseconds of small gets, one after the other."""
    times, path = [], link("/public/page")
    with closing(http.client.HTTPConnection(node.s3)) as connection:
        for _ in range(seconds * PROBES_PER_SECOND):
            began = time.monotonic()
            connection.request("GET", path)
            if len(connection.getresponse().read()) != OBJECTS["/public/page"]:
                raise SystemExit("a small get has failed")
            times.append(1000 * (time.monotonic() - began))
            time.sleep(max(0, began + 1 / PROBES_PER_SECOND - time.monotonic()))
    return times


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--downloads", type=int, default=4000)
    parser.add_argument("--seconds", type=int, default=15)
    parser.add_argument("--data-dir", default=tempfile.gettempdir())
    given = parser.parse_args()
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    with ExitStack() as stack:
        setups = [Setup(given.program, given.data_dir, port, False) for port in (18000, 18100)]
        clusters = [stack.enter_context(running(it, 1)) for it in setups]
        for cluster in clusters:
            cluster.run("fs", "mkdir", "/public")
            for path, size in OBJECTS.items():
                (cluster.folder / "object").write_bytes(os.urandom(size))
                cluster.run("fs", "put", str(cluster.folder / "object"), path)
        node, other = (it.nodes[0] for it in clusters)
        print("| downloads | KB/s each | median, ms | p99, ms | the node's cores | its peak, MiB |")
        print("| --- " * 6 + "|")
        for name, source in {"none": None, "from another process": other, "from it": node}.items():
            rates = [0.0]
            with downloading(source, given.downloads, rates) if source else ExitStack():
                meter = CpuMeter([node])
                times = probe(node, given.seconds)
                cores = meter.used()[node] / meter.seconds()
            cells = [rates[-1] / 1000, median(times), quantiles(times, n=100)[-1], cores]
            shown = " | ".join(f"{it:.2f}" for it in cells)
            print(f"| {name} | {shown} | {node.status('VmHWM') >> 10} |", flush=True)


if __name__ == "__main__":
    main()
