"""Three nodes on loopback, and their clients with nothing but Python's own library."""

import hashlib
import hmac
import http.client
import json
import os
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple, Optional
from urllib.parse import quote

PATIENCE_SECONDS = 120
PORTS = ("listen", "etcd-listen", "s3-listen", "http-listen")
ENVIRONMENT = {k: v for k, v in os.environ.items() if not k.startswith("ONEFOLD_")}


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


@dataclass
class Node:
    number: int
    folder: Path
    base_port: int
    process: Optional["subprocess.Popen[bytes]"] = None

    def address(self, port: str) -> str:
        return f"127.0.0.1:{self.base_port + 10 * (self.number - 1) + PORTS.index(port)}"

    def start(self, program: str, nodes: list["Node"]) -> None:
        command = [program, "start", f"--data-dir={self.folder}/data/node{self.number}"]
        command += [f"--{port}={self.address(port)}" for port in PORTS]
        command += ["--join=" + ",".join(node.address("listen") for node in nodes)]
        command += [f"--keyspace-port-offset={self.number - 1}"]
        with self.log().open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=ENVIRONMENT)

    def log(self) -> Path:
        return self.folder / f"{self.number}.log"

    def wait_until_ready(self) -> None:
        until = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < until and self.process and self.process.poll() is None:
            try:
                if self.request("http-listen", "GET", "/readyz", {}, b"").status == 200:
                    return
            except OSError:
                pass
            time.sleep(0.1)
        raise SystemExit(f"node {self.number} is not ready:\n{self.log().read_text()[-2000:]}")

    def stop(self, in_order: bool) -> None:
        if self.process:
            (self.process.terminate if in_order else self.process.kill)()
            self.process.wait(PATIENCE_SECONDS)

    def run(self, program: str, *arguments: str) -> "subprocess.CompletedProcess[bytes]":
        command = [program, "--endpoint", self.address("listen"), *arguments]
        env = {**ENVIRONMENT, "XDG_CACHE_HOME": str(self.folder)}
        return subprocess.run(
            command, capture_output=True, env=env, timeout=PATIENCE_SECONDS, check=False
        )

    def request(
        self,
        port: str,
        method: str,
        path: str,
        head: dict[str, str],
        body: bytes,
        attempts: int = 60,
    ) -> Answer:
        """Asks again while the node says that it is not available, as clients do."""
        for left in reversed(range(attempts)):
            connection = http.client.HTTPConnection(self.address(port), timeout=PATIENCE_SECONDS)
            connection.request(method, path, body, head)
            got = connection.getresponse()
            answer = Answer(got.status, {k.lower(): v for k, v in got.getheaders()}, got.read())
            connection.close()
            if answer.status != 503 or not left:
                break
            time.sleep(0.5)
        return answer

    def etcd(self, call: str, keyspace: str = "default", **fields: object) -> Any:
        head = {"content-type": "application/json"}
        if keyspace != "default":
            head["onefold-keyspace"] = keyspace
        body = json.dumps(fields).encode()
        return json.loads(self.request("etcd-listen", "POST", f"/v3/{call}", head, body).body)

    def s3(
        self,
        method: str,
        path: str,
        query: str = "",
        body: bytes = b"",
        access: str = "onefold",
        secret: str = "onefold-secret",
        attempts: int = 60,
    ) -> Answer:
        """A request with Signature Version 4."""
        now, path = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), quote(path)
        query = "&".join(sorted(it if "=" in it else it + "=" for it in query.split("&") if it))
        head = {
            "host": self.address("s3-listen"),
            "x-amz-content-sha256": sha256(body),
            "x-amz-date": now,
        }
        names, lines = ";".join(head), [f"{name}:{value}" for name, value in head.items()]
        canonical = "\n".join([method, path, query, *lines, "", names, sha256(body)])
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        signed = "\n".join(["AWS4-HMAC-SHA256", now, scope, sha256(canonical.encode())])
        key = f"AWS4{secret}".encode()
        for part in [*scope.split("/"), signed]:
            key = hmac.digest(key, part.encode(), "sha256")
        head["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={access}/{scope}, "
            f"SignedHeaders={names}, Signature={key.hex()}"
        )
        return self.request(
            "s3-listen", method, f"{path}?{query}" if query else path, head, body, attempts
        )
