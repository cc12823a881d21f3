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

MEMBERS = 3
WRITERS = 16
PATIENCE_SECONDS = 120
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
PODS = "/api/v1/namespaces/default/pods"
MAPS = "/api/v1/namespaces/default/configmaps"
# A kubelet renews its lease so often.
RENEWAL_SECONDS = 10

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


def member_command(
    program: str, is_etcd: bool, at: int, addresses: list[str], data: Path
) -> list[str]:
    """Everything as by default but the addresses."""
    peers, (client, s3, probes) = addresses[:MEMBERS], addresses[MEMBERS + at :: MEMBERS]
    if not is_etcd:
        flags = f"start --listen {peers[at]} --join {','.join(peers)} --etcd-listen {client}"
        flags += f" --s3-listen {s3} --http-listen {probes} --no-initial-s3-key"
    else:
        cluster = ",".join(f"m{number}=http://{peer}" for number, peer in enumerate(peers))
        flags = f"--name m{at} --initial-cluster {cluster} --listen-peer-urls http://{peers[at]}"
        flags += f" --initial-advertise-peer-urls http://{peers[at]}"
        flags += f" --listen-client-urls http://{client} --advertise-client-urls http://{client}"
    return [program, *flags.split(), "--data-dir", str(data)]


def eventually(what: str, look: Callable[[], bool]) -> None:
    until = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < until:
        with contextlib.suppress(OSError, http.client.HTTPException):
            if look():
                return
        time.sleep(0.2)
    raise SystemExit(f"no {what} within {PATIENCE_SECONDS} s")


def leads(client: str) -> bool:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{client}/v3/maintenance/status", b"{}", timeout=5) as answer:
        status = json.load(answer)
    return bool(status.get("leader") == status["header"]["member_id"])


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


def start_api(stack: contextlib.ExitStack, program: str, clients: list[str], folder: Path) -> Api:
    (address,), key = free_addresses(1), folder / "accounts.key"
    subprocess.run(["openssl", "genrsa", "-out", key], check=True, capture_output=True)
    (folder / "tokens").write_text("token,tester,1,system:masters\n")
    flags = {
        "etcd-servers": ",".join(f"http://{client}" for client in clients),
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
        addresses = free_addresses(4 * MEMBERS)
        clients = addresses[MEMBERS : 2 * MEMBERS]
        commands = [
            member_command(program, is_etcd, at, addresses, folder / str(at))
            for at in range(MEMBERS)
        ]
        members = [
            stack.enter_context(running(it, folder / f"{at}.log")) for at, it in enumerate(commands)
        ]
        eventually("leader", lambda: any([leads(client) for client in clients]))
        api = start_api(stack, options.apiserver, clients, folder)
        filling, beside, maps = Writes(api), Writes(api), Writes(api)
        before = sum(map(cpu_seconds, members))
        filling.create(
            LEASES, options.nodes, lambda number: named(number, spec={"holderIdentity": "n"})
        )
        filling.create(PODS, options.pods, pod)
        cpu = sum(map(cpu_seconds, members)) - before
        leader = next(member for member, client in zip(members, clients) if leads(client))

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
    options = parser.parse_args()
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
