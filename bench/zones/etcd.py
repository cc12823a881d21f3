"""A cluster of etcd on the sites of a network, as the peer of `sites.py`."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from network import Network
from nodes import wait_until
from sites import ETCD_PORT, PEER_PORT, Failed, Node


def start(member: Node, members: list[Node]) -> subprocess.Popen[bytes]:
    peers = ",".join(f"{other.site}=http://{other.host}:{PEER_PORT}" for other in members)
    peer = f"http://{member.host}:{PEER_PORT}"
    client = f"http://{member.host}:{ETCD_PORT}"
    flags = [f"--name={member.site}", f"--data-dir={member.log.with_suffix('')}"]
    flags += [f"--initial-cluster={peers}"]
    flags += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
    flags += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
    member.network.enter(member.site)
    with member.log.open("wb") as log:
        return subprocess.Popen([member.program, *flags], stdout=log, stderr=log)


def is_led_by(first: Node, members: list[Node]) -> bool:
    """Whether the first member leads. If another one does, it is asked to hand over."""
    try:
        statuses = [member.etcd("maintenance/status") for member in members]
        ids = [status["header"]["member_id"] for status in statuses]
        wanted = ids[members.index(first)]
        leaders = {status.get("leader") for status in statuses}
        if leaders == {wanted}:
            return True
        for member, own in zip(members, ids, strict=True):
            if own in leaders:
                member.etcd("maintenance/transfer-leadership", targetID=wanted)
    except Failed:
        pass
    return False


@contextmanager
def running(network: Network, program: Path, folder: Path, sites: str) -> Iterator[list[Node]]:
    """A member at each of the sites, of which the first one leads."""
    members = [
        Node(network, program, site, network.address(site, 1), folder / f"etcd-{site}.log")
        for site in sites
    ]
    processes = []
    try:
        for member in members:
            processes.append(start(member, members))
        wait_until(f"etcd is led from site {sites[0]}", lambda: is_led_by(members[0], members))
        yield members
    finally:
        for process in processes:
            process.kill()
            process.wait()
