"""Clients of etcd's API and of S3 that go on while nodes are replaced."""

import http.client
import json
import os
import subprocess
import threading
import time
from dataclasses import dataclass, field

from cluster import PATIENCE_SECONDS, Node

# As in the standard mode of AWS's SDKs.
ATTEMPTS_MAX = 3
PAUSE_SECONDS = 0.05
# Longer requests are named.
SLOW_SECONDS = 2
# One that lies in the namespace, and one in chunks.
SIZES = (1000, 300_000)


@dataclass
class Tally:
    done: int = 0
    failed: list[str] = field(default_factory=list)
    gap_seconds: float = 0

    def __str__(self) -> str:
        return f"{self.done} done, {len(self.failed)} failed, slowest {self.gap_seconds:.2f} s"


class Load:
    """Runs from its making to `end`."""

    def __init__(self, etcd_client: str, nodes: list[Node]) -> None:
        self.nodes, self.s3, self.repeated, self.is_over = nodes, Tally(), 0, threading.Event()
        command = [etcd_client, *(node.address("etcd-listen") for node in nodes)]
        self.etcd = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.ask(0, "PUT", "/load")
        self.thread = threading.Thread(target=self.store, daemon=True)
        self.thread.start()

    def ask(self, turn: int, method: str, path: str, body: bytes = b"") -> bytes | None:
        """One request, each attempt at another node, as behind a load balancer."""
        began, problem = time.monotonic(), ""
        for attempt in range(ATTEMPTS_MAX):
            node = self.nodes[(turn + attempt) % len(self.nodes)]
            try:
                answer = node.s3(method, path, body=body, attempts=1)
            except (OSError, http.client.HTTPException) as error:
                problem = repr(error)
                self.repeated += not isinstance(error, ConnectionRefusedError)
                continue
            finally:
                if (seconds := time.monotonic() - began) > SLOW_SECONDS:
                    print(f"{time.strftime('%T')} {method} at node {node.number}: {seconds:.1f} s")
            if answer.status == 200:
                self.s3.done += 1
                self.s3.gap_seconds = max(self.s3.gap_seconds, time.monotonic() - began)
                return answer.body
            problem = f"{answer.status} {answer.body!r:.300}"
            if answer.status < 500:
                break
            self.repeated += 1
        self.s3.failed.append(f"{time.strftime('%T')} {method} {path}: {problem}")
        return None

    def store(self) -> None:
        turn = 0
        while not self.is_over.wait(PAUSE_SECONDS):
            turn += 1
            path, body = f"/load/{turn % 5}", os.urandom(SIZES[turn % len(SIZES)])
            is_stored = self.ask(turn, "PUT", path, body) is not None
            if is_stored and self.ask(turn + 1, "GET", path) not in (body, None):
                self.s3.failed.append(f"{path} is not what was written")

    def end(self) -> tuple[Tally, Tally]:
        self.is_over.set()
        said, _ = self.etcd.communicate(timeout=PATIENCE_SECONDS)
        self.thread.join()
        return Tally(**json.loads(said)), self.s3
