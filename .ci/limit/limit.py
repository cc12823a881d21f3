"""Runs `cargo test` with a time limit for each test, which Rust's test harness lacks.

The harness names a test that has run for a minute, and names it again when it ends. If that
takes too long, the command is killed with all its processes.
"""

import argparse
import os
import re
import select
import signal
import subprocess
import sys
import time

SLOW = re.compile(rb"test (.+) has been running for over (\d+) seconds")
ENDED = re.compile(rb"test (.+?)(?: - should panic)? \.\.\. ")


class Deadlines:
    """When each slow test passes its limit, by the monotonic clock."""

    def __init__(self, limit_seconds: float) -> None:
        self.limit_seconds = limit_seconds
        self.by_test: dict[bytes, float] = {}

    def read(self, line: bytes) -> None:
        if slow := SLOW.search(line):
            self.by_test[slow[1]] = time.monotonic() + self.limit_seconds - int(slow[2])
        elif ended := ENDED.search(line):
            self.by_test.pop(ended[1], None)

    def overdue(self) -> list[str]:
        now = time.monotonic()
        return [test.decode() for test, deadline in self.by_test.items() if deadline <= now]


def follow(command: subprocess.Popen[bytes], deadlines: Deadlines) -> list[str]:
    """Passes the output on until the command ends, or until it answers the overdue tests."""
    assert command.stdout
    output = command.stdout.fileno()
    unfinished_line = b""
    while not deadlines.overdue():
        if not select.select([output], [], [], 1)[0]:
            # A process that a test has left behind may keep the pipe open.
            if command.poll() is not None:
                return []
            continue
        piece = os.read(output, 1 << 16)
        if not piece:
            return []
        sys.stdout.buffer.write(piece)
        sys.stdout.buffer.flush()
        *lines, unfinished_line = (unfinished_line + piece).split(b"\n")
        for line in lines:
            deadlines.read(line)
    return deadlines.overdue()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float)
    parser.add_argument("command", nargs=argparse.REMAINDER)
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    command = subprocess.Popen(
        given.command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, process_group=0
    )
    try:
        if overdue := follow(command, Deadlines(given.seconds)):
            sys.exit(f"FAILED: still running after {given.seconds:g} s: {', '.join(overdue)}")
        sys.exit(command.wait())
    finally:
        if command.poll() is None:
            os.killpg(command.pid, signal.SIGKILL)


if __name__ == "__main__":
    main()
