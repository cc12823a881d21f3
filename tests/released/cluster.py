"""Nodes on loopback, and their clients with nothing but Python's own library."""

import hashlib
import hmac
import http.client
import json
import os
import ssl
import subprocess
import sys
import tarfile
import tempfile
import time
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple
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


def b64(data: bytes) -> str:
    return b64encode(data).decode()


def same(what: object, got: object, wanted: object) -> None:
    if got != wanted:
        raise SystemExit(f"{what!s:.600}: {got!s:.600} in place of {wanted!s:.600}")


def eventually(holds: Callable[[], bool]) -> bool:
    until = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < until:
        if holds():
            return True
        time.sleep(0.3)
    return False


def becomes(what: object, read: Callable[[], object], wanted: object) -> None:
    if not eventually(lambda: read() == wanted):
        same(what, read(), wanted)


@dataclass
class Node:
    number: int
    folder: Path
    base_port: int
    has_tls: bool = False
    # What is added to the stored ports of keyspaces and services, beside the node's place.
    port_offset: int = 0
    process: subprocess.Popen[bytes] | None = None

    def address(self, port: str) -> str:
        return f"127.0.0.1:{self.base_port + 10 * (self.number - 1) + PORTS.index(port)}"

    def data_dir(self) -> Path:
        return self.folder / "data" / f"node{self.number}"

    def start(self, program: str, nodes: list[Node], *flags: str) -> None:
        command = [program, "start", f"--data-dir={self.data_dir()}", *flags]
        command += [f"--{port}={self.address(port)}" for port in PORTS]
        if nodes:
            command += ["--join=" + ",".join(node.address("listen") for node in nodes)]
        command += [f"--keyspace-port-offset={self.port_offset + self.number - 1}"]
        env = {**ENVIRONMENT, "XDG_CONFIG_HOME": str(self.log().parent)}
        with self.log().open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=env)

    def moved(self, stored_port: int) -> str:
        """Where this node serves a keyspace or a service."""
        return f"127.0.0.1:{stored_port + self.port_offset + self.number - 1}"

    def admin_login(self) -> Path:
        return self.data_dir() / "tls" / "admin.pem"

    def log(self) -> Path:
        return self.folder / f"{self.number}.log"

    def wait_until_ready(self) -> None:
        until = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < until and self.process and self.process.poll() is None:
            try:
                if self.request(self.address("http-listen"), "GET", "/readyz").status == 200:
                    return
            except OSError:
                pass
            time.sleep(0.1)
        raise SystemExit(f"node {self.number} is not ready:\n{self.log().read_text()[-2000:]}")

    def stop(self, in_order: bool) -> None:
        if self.process:
            (self.process.terminate if in_order else self.process.kill)()
            self.process.wait(PATIENCE_SECONDS)

    def run(
        self, program: str, *arguments: str, login: Path | None = None, given: bytes = b""
    ) -> subprocess.CompletedProcess[bytes]:
        command = [program, "--endpoint", self.address("listen")]
        if self.has_tls:
            command += ["--login", str(login or self.admin_login())]
        env = {**ENVIRONMENT, "XDG_CACHE_HOME": str(self.folder), "XDG_CONFIG_HOME": os.devnull}
        return subprocess.run(
            [*command, *arguments],
            input=given,
            capture_output=True,
            env=env,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    def must(self, program: str, *arguments: str, login: Path | None = None) -> bytes:
        done = self.run(program, *arguments, login=login)
        same((program, self.number, arguments, done.stderr, done.stdout), done.returncode, 0)
        return done.stdout

    def wait_until_healthy(self, program: str) -> None:
        eventually(lambda: self.run(program, "status").returncode == 0)
        self.must(program, "status")

    def connect(self, address: str, login: Path | None) -> http.client.HTTPConnection:
        if not self.has_tls:
            return http.client.HTTPConnection(address, timeout=PATIENCE_SECONDS)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.data_dir() / "tls" / "ca.pem")
        if login:
            context.load_cert_chain(login)
        return http.client.HTTPSConnection(address, timeout=PATIENCE_SECONDS, context=context)

    def request(
        self,
        address: str,
        method: str,
        path: str,
        head: dict[str, str] | None = None,
        body: bytes = b"",
        attempts: int = 60,
        login: Path | None = None,
    ) -> Answer:
        """Asks again while the node says that it is not available, as clients do."""
        for left in reversed(range(attempts)):
            connection = self.connect(address, login)
            connection.request(method, path, body, head or {})
            got = connection.getresponse()
            answer = Answer(got.status, {k.lower(): v for k, v in got.getheaders()}, got.read())
            connection.close()
            if answer.status != 503 or not left:
                break
            time.sleep(0.5)
        return answer

    def etcd(
        self, call: str, keyspace: str = "default", login: Path | None = None, **fields: object
    ) -> Any:
        head = {"content-type": "application/json"}
        if keyspace != "default":
            head["onefold-keyspace"] = keyspace
        body = json.dumps(fields).encode()
        address, login = self.address("etcd-listen"), login or self.admin_login()
        answer = self.request(address, "POST", f"/v3/{call}", head, body, login=login)
        return json.loads(answer.body)

    def s3(
        self,
        method: str,
        path: str,
        query: str = "",
        body: bytes = b"",
        access: str = "onefold",
        secret: str = "onefold-secret",
        attempts: int = 60,
        headers: dict[str, str] | None = None,
    ) -> Answer:
        """A request with Signature Version 4."""
        now, path = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), quote(path)
        query = "&".join(sorted(it if "=" in it else it + "=" for it in query.split("&") if it))
        head = {
            "host": self.address("s3-listen"),
            "x-amz-content-sha256": sha256(body),
            "x-amz-date": now,
            **(headers or {}),
        }
        head = dict(sorted(head.items()))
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
        target = f"{path}?{query}" if query else path
        return self.request(self.address("s3-listen"), method, target, head, body, attempts)


@contextmanager
def unpacked(archive: Path) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="onefold-released-") as folder:
        with tarfile.open(archive) as opened:
            # Folders of nodes have links to the outside, which the strictest filter refuses.
            opened.extraction_filter = getattr(tarfile, "tar_filter", None)
            opened.extractall(folder)
        yield Path(folder)


@contextmanager
def running(nodes: list[Node]) -> Iterator[None]:
    """Ends the nodes afterwards, and shows their logs if something went wrong."""
    try:
        yield
    except BaseException:
        for node in nodes:
            if node.process:
                print(f"node {node.number}: {node.log().read_text()[-3000:]}", file=sys.stderr)
        raise
    finally:
        for node in nodes:
            node.stop(in_order=False)
