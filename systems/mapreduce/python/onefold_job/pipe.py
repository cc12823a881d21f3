"""Frames between a task and its node: `docs/formats/python.md`."""

from __future__ import annotations

import contextlib
import fcntl
import io
import json
import os
import select
import struct
import sys
import threading

# From the node.
TASK = b"T"
FILE = b"F"
LINES = b"L"
RECORDS = b"R"
COLUMNS = b"C"
GROUPS = b"G"
SIDE_INPUT = b"I"
# To the node.
PAIRS = b"P"
PLACED_PAIRS = b"Q"
OUTPUT = b"O"
READ = b"A"
NEXT_FILE = b"N"
SCHEMA = b"S"
NUMBERS = b"M"
BEGIN_FILE = b"B"
WRITE = b"W"
NO_ROWS = b"Y"
SKIPPED = b"K"
ALIVE = b"H"
FAILED = b"E"
DONE = b"Z"

HEADER = struct.Struct("<cI")
LENGTH = struct.Struct("<I")
FRAME_BYTES = 256 << 10
PIPE_BYTES = 1 << 20
F_SETPIPE_SZ = 1031  # Python has the name from 3.10 on.


def take_standard_streams() -> tuple[io.BufferedReader, io.BufferedWriter]:
    """From now on, what the job, its libraries and its subprocesses print goes to the log."""
    source = open(os.dup(0), "rb")
    target = open(os.dup(1), "wb")
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    os.dup2(2, 1)
    sys.stdout = sys.stderr
    return source, target


def split(payload: bytes) -> list[bytes]:
    """The items of a frame, each of which follows its length."""
    items = []
    end = 0
    while end < len(payload):
        start = end + LENGTH.size
        end = start + LENGTH.unpack_from(payload, end)[0]
        items.append(payload[start:end])
    return items


class Pipe:
    """Any thread may send."""

    def __init__(self) -> None:
        self.source, self._target = take_standard_streams()
        self._lock = threading.Lock()
        # Only an aid to speed, which the system may refuse.
        with contextlib.suppress(OSError):
            fcntl.fcntl(self.source, F_SETPIPE_SZ, PIPE_BYTES)

    def receive(self) -> tuple[bytes, bytes] | None:
        header = self.source.read(HEADER.size)
        if not header:
            return None
        kind, length = HEADER.unpack(header)
        return kind, self.source.read(length)

    def send(self, kind: bytes, payload: bytes | bytearray = b"") -> None:
        with self._lock:
            self._target.write(HEADER.pack(kind, len(payload)))
            self._target.write(payload)
            self._target.flush()

    def is_gone(self) -> bool:
        """Whether nobody reads any more what is sent."""
        watched = select.poll()
        watched.register(self._target, select.POLLERR)
        return bool(watched.poll(0))

    def send_json(self, kind: bytes, value: object) -> None:
        self.send(kind, json.dumps(value).encode())


class Frames:
    """Gathers small pieces into frames of one kind. No piece is cut."""

    def __init__(self, pipe: Pipe, kind: bytes) -> None:
        self._pipe = pipe
        self._kind = kind
        self._buffer = bytearray()

    def write(self, piece: bytes) -> None:
        self._buffer += piece
        if len(self._buffer) >= FRAME_BYTES:
            self.flush()

    def write_pair(self, key: bytes, value: bytes) -> None:
        self.write(LENGTH.pack(len(key)) + key + LENGTH.pack(len(value)) + value)

    def flush(self) -> None:
        if self._buffer:
            self._pipe.send(self._kind, self._buffer)
            self._buffer.clear()
