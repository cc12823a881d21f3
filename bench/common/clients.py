"""Clients of the etcd and S3 APIs that cost little, since they share the machine with the nodes.

Each is one connection that keeps some requests in flight. `drive` serves all of them in one thread.
"""

import hashlib
import hmac
import http.client
import os
import selectors
import socket
import struct
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import cache

# The access key of `onefold dev`.
ACCESS_KEY, SECRET_KEY = "onefold", "onefold-secret"
SILENCE_SECONDS_MAX = 120
# A load ends when so many requests have failed.
FAILURES_MAX = 10_000
VALUE_BYTES = 256
KEYS = 100_000


@dataclass
class Tally:
    begun: int = 0
    done: int = 0
    failed: int = 0
    # The answer to the last request for an object that failed.
    problem: bytes = b""


class Client(ABC):
    def __init__(self, address: str) -> None:
        self.address = address
        self.connect()

    def connect(self) -> None:
        host, port = self.address.split(":")
        self.socket: socket.socket = socket.create_connection(
            (host, int(port)), SILENCE_SECONDS_MAX
        )
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.setblocking(False)
        self.unsent: deque[memoryview] = deque()

    def close(self) -> None:
        self.socket.close()

    @abstractmethod
    def begin(self, tally: Tally) -> None:
        """Queues as many requests as may be in flight."""

    @abstractmethod
    def receive(self, data: memoryview, tally: Tally) -> None:
        """Counts the requests whose answers end in these bytes."""

    def recover(self, tally: Tally) -> None:
        """Goes on after the node has hung up, if that is to be expected."""
        raise SystemExit(f"the node at {self.address} has hung up")

    def flush(self) -> None:
        while self.unsent:
            try:
                sent = self.socket.sendmsg(self.unsent)
            except BlockingIOError:
                return
            except ConnectionError:
                # The next read finds out, after an answer that may have come before.
                self.unsent.clear()
                return
            while self.unsent and len(self.unsent[0]) <= sent:
                sent -= len(self.unsent.popleft())
            if sent:
                self.unsent[0] = self.unsent[0][sent:]


@contextmanager
def closed_after(clients: Sequence[Client]) -> Iterator[Sequence[Client]]:
    with ExitStack() as stack:
        for client in clients:
            stack.enter_context(closing(client))
        yield clients


def drive(
    clients: Sequence[Client], seconds: float = 0, count: int = 0, buffer_bytes: int = 1 << 20
) -> Tally:
    """Each client makes a request, and goes on until the time is over and so many have begun."""
    tally, until = Tally(), time.monotonic() + seconds
    buffer = memoryview(bytearray(buffer_bytes))

    def events(client: Client) -> int:
        client.flush()
        return selectors.EVENT_READ | (selectors.EVENT_WRITE if client.unsent else 0)

    with selectors.DefaultSelector() as selector:
        for client in clients:
            client.begin(tally)
            selector.register(client.socket, events(client), client)
        while tally.done + tally.failed < tally.begun:
            ready = selector.select(SILENCE_SECONDS_MAX)
            if not ready:
                raise SystemExit(f"no node has answered for {SILENCE_SECONDS_MAX} s")
            is_early = time.monotonic() < until
            for key, happened in ready:
                client = key.data
                if happened & selectors.EVENT_READ:
                    try:
                        length = client.socket.recv_into(buffer)
                    except ConnectionError:
                        length = 0
                    if length:
                        client.receive(buffer[:length], tally)
                    else:
                        selector.unregister(client.socket)
                        client.recover(tally)
                        selector.register(client.socket, selectors.EVENT_READ, client)
                    if (is_early or tally.begun < count) and tally.failed < FAILURES_MAX:
                        client.begin(tally)
                selector.modify(client.socket, events(client), client)
    return tally


# Kinds of frames and their flags (RFC 9113, section 6).
DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
END_STREAM = ACK = 1
END_HEADERS = 4
FRAME_HEAD = struct.Struct(">BHBBI")


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return FRAME_HEAD.pack(0, len(payload), kind, flags, stream) + payload


class Putter(Client):
    """Puts keys over gRPC. An answer with a message is a success; an error has only headers."""

    def __init__(self, address: str, keyspace: str, in_flight: int) -> None:
        super().__init__(address)
        self.in_flight, self.next_stream, self.window = in_flight, 1, 65_535
        self.is_answered: dict[int, bool] = {}
        self.unread = b""
        fields = {
            b":path": b"/etcdserverpb.KV/Put",
            b":authority": address.encode(),
            b"content-type": b"application/grpc",
            b"te": b"trailers",
        } | ({} if keyspace == "default" else {b"onefold-keyspace": keyspace.encode()})
        # RFC 7541: POST and http by their static indexes. The first request adds the other fields
        # to the dynamic table, whose newest entry has the index 62, and later ones refer to them.
        added = (b"\x40%c%s%c%s" % (len(k), k, len(v), v) for k, v in fields.items())
        self.first_head = b"\x83\x86" + b"".join(added)
        self.head = b"\x83\x86" + bytes(range(0x80 + 61 + len(fields), 0x80 + 61, -1))
        self.value = b"\x12\x80\x02" + os.urandom(VALUE_BYTES)
        preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, b"")
        room = frame(WINDOW_UPDATE, 0, 0, (1 << 30).to_bytes(4, "big"))
        self.unsent.append(memoryview(preface + room))

    def begin(self, tally: Tally) -> None:
        frames = []
        while len(self.is_answered) < self.in_flight:
            message = b"\x0a\x08%08d" % (tally.begun % KEYS) + self.value
            body = b"\0" + len(message).to_bytes(4, "big") + message
            if len(body) > self.window:
                break
            stream, head = self.next_stream, self.head if self.next_stream > 1 else self.first_head
            frames.append(frame(HEADERS, END_HEADERS, stream, head))
            frames.append(frame(DATA, END_STREAM, stream, body))
            self.is_answered[stream] = False
            self.next_stream += 2
            self.window -= len(body)
            tally.begun += 1
        if frames:
            self.unsent.append(memoryview(b"".join(frames)))

    def receive(self, data: memoryview, tally: Tally) -> None:
        unread, at = self.unread + data, 0
        while at + FRAME_HEAD.size <= len(unread):
            _, length, kind, flags, stream = FRAME_HEAD.unpack_from(unread, at)
            start = at + FRAME_HEAD.size
            if start + length > len(unread):
                break
            at = start + length
            if kind == WINDOW_UPDATE and not stream:
                self.window += int.from_bytes(unread[start:at], "big")
            elif kind in (SETTINGS, PING) and not flags & ACK:
                echo = unread[start:at] if kind == PING else b""
                self.unsent.append(memoryview(frame(kind, ACK, 0, echo)))
            elif stream not in self.is_answered:
                continue
            elif kind == DATA:
                self.is_answered[stream] = True
            elif kind == RST_STREAM or (kind == HEADERS and flags & END_STREAM):
                is_done = self.is_answered.pop(stream)
                tally.done += is_done
                tally.failed += not is_done
        self.unread = unread[at:]


@cache
def signing_key(scope: str) -> bytes:
    key = b"AWS4" + SECRET_KEY.encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return key


def signed_headers(
    address: str, method: str, target: str, access_key: str = ACCESS_KEY
) -> dict[str, str]:
    """Signature version 4, without the payload, as clients sign over TLS. A query has to be sorted."""
    now, payload = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), "UNSIGNED-PAYLOAD"
    scope = f"{now[:8]}/us-east-1/s3/aws4_request"
    path, _, query = target.partition("?")
    headers = {"host": address, "x-amz-content-sha256": payload, "x-amz-date": now}
    lines, names = [f"{k}:{v}" for k, v in headers.items()], ";".join(headers)
    canonical = "\n".join([method, path, query, *lines, "", names, payload])
    digest = hashlib.sha256(canonical.encode()).hexdigest()
    text = "\n".join(["AWS4-HMAC-SHA256", now, scope, digest])
    signature = hmac.digest(signing_key(scope), text.encode(), "sha256").hex()
    parts = f"Credential={access_key}/{scope}, SignedHeaders={names}, Signature={signature}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {parts}"}


class BlockingS3:
    """One request at a time, for clients that time each one or look at its answer."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.connection = http.client.HTTPConnection(address, timeout=SILENCE_SECONDS_MAX)

    def request(self, method: str, target: str, body: bytes = b"") -> bytes:
        """The body of the answer. A request that fails ends the program."""
        self.connection.request(method, target, body, signed_headers(self.address, method, target))
        response = self.connection.getresponse()
        answer = response.read()
        if response.status >= 300:
            raise SystemExit(f"{method} {target}: status {response.status}, {answer[:400]!r}")
        return answer


class ObjectClient(Client):
    """Puts or gets one object after the other, and notes the paths at which that worked."""

    def __init__(
        self, address: str, method: str, next_path: Callable[[], str], content: bytes
    ) -> None:
        super().__init__(address)
        self.method, self.next_path, self.content = method, next_path, content
        self.paths_done: list[str] = []
        self.path, self.head, self.bytes_left, self.is_good = "", b"", 0, False

    def begin(self, tally: Tally) -> None:
        if self.path:
            return
        self.path = self.next_path()
        body = self.content if self.method == "PUT" else b""
        headers = signed_headers(self.address, self.method, self.path)
        headers["content-length"] = str(len(body))
        lines = [f"{self.method} {self.path} HTTP/1.1", *(f"{k}: {v}" for k, v in headers.items())]
        self.unsent += [memoryview("\r\n".join([*lines, "", ""]).encode()), memoryview(body)]
        tally.begun += 1

    def receive(self, data: memoryview, tally: Tally) -> None:
        if self.bytes_left:
            self.bytes_left -= len(data)
        else:
            head, end, body = (self.head + data).partition(b"\r\n\r\n")
            if not end:
                self.head = head
                return
            length = int(head.lower().partition(b"content-length:")[2].split(b"\r")[0] or 0)
            is_whole = self.method == "PUT" or length == len(self.content)
            self.is_good = head.startswith(b"HTTP/1.1 200") and is_whole
            if not self.is_good:
                tally.problem = body[:400] or head
            self.head, self.bytes_left = b"", length - len(body)
        if not self.bytes_left:
            tally.done += self.is_good
            tally.failed += not self.is_good
            if self.is_good:
                self.paths_done.append(self.path)
            self.path = ""
