"""A real kube-apiserver on three members of each store: writes while the leader is killed.

Each turn has a new cluster. Nodes' leases are renewed and pods of 20 KB are changed all the while; what is
timed is the creation of config maps, a quarter into which the member that leads gets SIGKILL.
"""

import argparse
import contextlib
import http.client
import json
import os
import secrets
import socket
import ssl
import statistics
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import certificates
from certificates import Certificates

MEMBERS = 3
WRITERS = 16
PATIENCE_SECONDS = 120
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
PODS = "/api/v1/namespaces/default/pods"
MAPS = "/api/v1/namespaces/default/configmaps"
# A kubelet renews its lease so often.
RENEWAL_SECONDS = 10
# The file from which Onefold derives its authority.
AUTHORITY_KEY = "authority.key"

Process = subprocess.Popen[bytes]


def free_addresses(count: int) -> list[str]:
    with contextlib.ExitStack() as stack:
        sockets = [
            stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)
        ]
        return [f"127.0.0.1:{it.getsockname()[1]}" for it in sockets]


@contextlib.contextmanager
def running(command: list[str], log: Path) -> Iterator[Process]:
    with (
        log.open("wb") as output,
        subprocess.Popen(command, stdout=output, stderr=output) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


@dataclass(frozen=True)
class Store:
    """Three members, with everything as by default but the addresses and TLS."""

    program: str
    is_etcd: bool
    folder: Path
    # What clients show and trust, if there is TLS. The members of etcd use the same.
    tls: Certificates | None
    addresses: list[str] = field(default_factory=lambda: free_addresses(4 * MEMBERS))

    def clients(self) -> list[str]:
        return self.addresses[MEMBERS : 2 * MEMBERS]

    def other_addresses(self, at: int) -> list[str]:
        return self.addresses[2 * MEMBERS + at :: MEMBERS]

    def command(self, at: int) -> list[str]:
        flags = self.etcd_flags(at) if self.is_etcd else self.onefold_flags(at)
        # A node would put its login into the user's own settings.
        variables = [f"XDG_{kind}_HOME={self.folder}" for kind in ("CONFIG", "CACHE")]
        return ["env", *variables, self.program, *flags, f"--data-dir={self.folder}/{at}"]

    def onefold_flags(self, at: int) -> list[str]:
        peers = self.addresses[:MEMBERS]
        s3, probes = self.other_addresses(at)
        flags = ["start", f"--listen={peers[at]}", f"--join={','.join(peers)}"]
        flags += [f"--etcd-listen={self.clients()[at]}", f"--s3-listen={s3}"]
        flags += [f"--http-listen={probes}", "--no-initial-s3-key"]
        if self.tls:
            flags += ["--tls", f"--authority-key-file={self.folder / AUTHORITY_KEY}"]
        return flags

    def etcd_flags(self, at: int) -> list[str]:
        peers = [url(peer, self.tls) for peer in self.addresses[:MEMBERS]]
        client = url(self.clients()[at], self.tls)
        cluster = ",".join(f"m{number}={peer}" for number, peer in enumerate(peers))
        flags = [f"--name=m{at}", f"--initial-cluster={cluster}"]
        flags += [f"--listen-peer-urls={peers[at]}", f"--initial-advertise-peer-urls={peers[at]}"]
        flags += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
        if self.tls:
            for prefix in ("--", "--peer-"):
                flags.append(f"{prefix}client-cert-auth")
                flags.append(f"{prefix}trusted-ca-file={self.tls.authority}")
                flags.append(f"{prefix}cert-file={self.tls.certificate}")
                flags.append(f"{prefix}key-file={self.tls.key}")
            # On a port that has TLS and also HTTP, gRPC would run on Go's slower HTTP server.
            flags.append(f"--listen-client-http-urls={self.http_url(at)}")
        return flags

    def http_url(self, at: int) -> str:
        is_apart = self.is_etcd and self.tls
        return url(self.other_addresses(at)[0] if is_apart else self.clients()[at], self.tls)

    def leads(self, at: int) -> bool:
        https = urllib.request.HTTPSHandler(context=self.tls.client_context() if self.tls else None)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
        with opener.open(f"{self.http_url(at)}/v3/maintenance/status", b"{}", timeout=5) as answer:
            status = json.load(answer)
        return bool(status.get("leader") == status["header"]["member_id"])


def url(address: str, tls: Certificates | None) -> str:
    return f"{'https' if tls else 'http'}://{address}"


def create_rsa_key(file: Path) -> None:
    subprocess.run(["openssl", "genrsa", "-out", file], check=True, capture_output=True)


def prepare_tls(is_etcd: bool, folder: Path) -> Certificates:
    if is_etcd:
        return certificates.create(folder)
    create_rsa_key(folder / AUTHORITY_KEY)
    return certificates.of_onefold(folder / "0")


def eventually(what: str, look: Callable[[], bool]) -> None:
    until = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < until:
        with contextlib.suppress(OSError, http.client.HTTPException):
            if look():
                return
        time.sleep(0.2)
    raise SystemExit(f"no {what} within {PATIENCE_SECONDS} s")


def cpu_seconds(process: Process) -> float:
    fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Api(threading.local):
    """The API server, with a connection for each thread."""

    def __init__(self, address: str, authority: Path) -> None:
        context = ssl.create_default_context(cafile=authority)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        self.connection = http.client.HTTPSConnection(
            address, timeout=PATIENCE_SECONDS, context=context
        )

    def call(self, method: str, path: str, body: Any = None) -> int:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": "Bearer token", "Content-Type": kind}
        self.connection.request(method, path, body and json.dumps(body).encode(), headers)
        with self.connection.getresponse() as answer:
            answer.read()
            return answer.status


@dataclass
class Writes:
    """The seconds that each took until it was done, and the attempts that failed."""

    api: Api
    seconds: list[float] = field(default_factory=list)
    failures: list[int] = field(default_factory=list)

    def write(self, method: str, path: str, body: Any) -> None:
        began = time.monotonic()
        # 409: an attempt that seemed to fail has made it.
        while (status := self.api.call(method, path, body)) not in (200, 201, 409):
            self.failures.append(status)
            if time.monotonic() - began > PATIENCE_SECONDS:
                raise SystemExit(f"{method} {path} is answered with {status}")
            time.sleep(0.05)
        self.seconds.append(time.monotonic() - began)

    def create(self, path: str, count: int, make: Callable[[int], Any]) -> None:
        with ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(lambda number: self.write("POST", path, make(number)), range(count)))

    def change(self, path: str, numbers: range, pause: float, end: threading.Event) -> None:
        """Changes one object after the other, no faster than one a pause."""
        due = time.monotonic()
        while True:
            for number in numbers:
                due = max(due + pause, time.monotonic())
                if end.wait(due - time.monotonic()):
                    return
                self.write("PATCH", f"{path}/n{number}", {"metadata": {"labels": {"at": str(due)}}})


def named(number: int, **more: Any) -> dict[str, Any]:
    return {"metadata": {"name": f"n{number}"}, **more}


def pod(number: int) -> dict[str, Any]:
    container = {"name": "c", "image": "none", "args": [secrets.token_urlsafe(15_000)]}
    return named(number, spec={"containers": [container]})


def start_api(
    stack: contextlib.ExitStack,
    program: str,
    clients: list[str],
    folder: Path,
    tls: Certificates | None = None,
) -> Api:
    (address,), key = free_addresses(1), folder / "accounts.key"
    create_rsa_key(key)
    (folder / "tokens").write_text("token,tester,1,system:masters\n")
    flags = {
        "etcd-servers": ",".join(url(client, tls) for client in clients),
        "cert-dir": folder,
        "bind-address": "127.0.0.1",
        "advertise-address": "127.0.0.1",
        "secure-port": address.split(":")[1],
        "endpoint-reconciler-type": "none",
        "token-auth-file": folder / "tokens",
        "disable-admission-plugins": "ServiceAccount",
        "service-account-issuer": "bench",
        "service-account-key-file": key,
        "service-account-signing-key-file": key,
    }
    if tls:
        flags["etcd-cafile"] = tls.authority
        flags["etcd-certfile"] = tls.certificate
        flags["etcd-keyfile"] = tls.key
    stack.enter_context(
        running([program, *(f"--{k}={v}" for k, v in flags.items())], folder / "api.log")
    )
    authority = folder / "apiserver.crt"
    paths = ("/readyz", "/api/v1/namespaces/default", "/api/v1/namespaces/kube-node-lease")
    eventually(
        "API server", lambda: all(Api(address, authority).call("GET", it) == 200 for it in paths)
    )
    return Api(address, authority)


def turn(program: str, is_etcd: bool, options: argparse.Namespace) -> dict[str, float]:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.data_dir)))
        tls = None if options.plain else prepare_tls(is_etcd, folder)
        store = Store(program, is_etcd, folder, tls)
        members = [
            stack.enter_context(running(store.command(at), folder / f"{at}.log"))
            for at in range(MEMBERS)
        ]
        eventually("leader", lambda: any([store.leads(at) for at in range(MEMBERS)]))
        api = start_api(stack, options.apiserver, store.clients(), folder, tls)
        filling, beside, maps = Writes(api), Writes(api), Writes(api)
        before = sum(map(cpu_seconds, members))
        filling.create(
            LEASES, options.nodes, lambda number: named(number, spec={"holderIdentity": "n"})
        )
        filling.create(PODS, options.pods, pod)
        cpu = sum(map(cpu_seconds, members)) - before
        leader = next(member for at, member in enumerate(members) if store.leads(at))

        def config_map(number: int) -> dict[str, Any]:
            if number == options.maps // 4:
                leader.kill()
            return named(number, data={"value": secrets.token_urlsafe(750)})

        end, pause = threading.Event(), WRITERS * RENEWAL_SECONDS / options.nodes
        with ThreadPoolExecutor(WRITERS + 1) as pool:
            shares = [range(first, options.nodes, WRITERS) for first in range(WRITERS)]
            changes = [pool.submit(beside.change, LEASES, share, pause, end) for share in shares]
            changes.append(pool.submit(beside.change, PODS, range(options.pods), 1 / 20, end))
            began = time.monotonic()
            try:
                maps.create(MAPS, options.maps, config_map)
            finally:
                took = time.monotonic() - began
                end.set()
            for change in changes:
                change.result()
        return {
            "seconds for all config maps": took,
            "slowest config map, s": max(maps.seconds),
            "slowest lease or pod, s": max(beside.seconds),
            "leases and pods changed beside them, per s": len(beside.seconds) / took,
            "attempts that failed": len(maps.failures) + len(beside.failures),
            "the store's CPU for creating a lease or pod, ms": 1e3 * cpu / len(filling.seconds),
        }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("apiserver", "onefold", "etcd", "data-dir"):
        parser.add_argument(f"--{name}", required=True)
    for name, default in (("nodes", 5000), ("pods", 1000), ("maps", 2000), ("rounds", 5)):
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--plain", action="store_true", help="no TLS at the stores")
    options = parser.parse_args()
    print(certificates.describe(options.plain))
    for program in (options.apiserver, options.etcd):
        print(subprocess.check_output([program, "--version"], text=True).splitlines()[0])
    print(
        f"{options.nodes} leases, {options.pods} pods, {options.maps} config maps by {WRITERS} writers"
    )
    rounds = [
        (turn(options.onefold, False, options), turn(options.etcd, True, options))
        for _ in range(options.rounds)
    ]
    print("\n| figure | onefold | etcd |\n| --- | ---: | ---: |")
    for figure in rounds[0][0]:
        cells = []
        for turns in zip(*rounds):
            values = [it[figure] for it in turns]
            cells.append(f"{statistics.median(values):.2f} ({min(values):.2f}–{max(values):.2f})")
        print(f"| {figure} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
