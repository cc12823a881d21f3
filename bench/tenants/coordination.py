"""What no load may disturb: a lease that is kept alive, and the leaders of all groups."""

import http.client
import json
import multiprocessing
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from multiprocessing.connection import Connection
from typing import Any

from clients import SILENCE_SECONDS_MAX
from nodes import Node

LEASE_SECONDS = 2
# As etcd's clients do it.
RENEWAL_SECONDS = LEASE_SECONDS / 3


@dataclass
class Losses:
    leases: int = 0
    # By how much the Raft terms of a node's replicas have risen, at the node where that is most.
    terms: int = 0


def call(node: Node, path: str, **request: object) -> Any:
    """An answer of the etcd API as JSON; an empty one if the node gives none."""
    with closing(http.client.HTTPConnection(node.etcd, timeout=SILENCE_SECONDS_MAX)) as connection:
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(request).encode())
            return json.loads(connection.getresponse().readline())
        except OSError, ValueError, http.client.HTTPException:
            return {}


def grant(node: Node) -> str:
    while "ID" not in (answer := call(node, "lease/grant", TTL=LEASE_SECONDS)):
        time.sleep(RENEWAL_SECONDS)
    return str(answer["ID"])


def keep_lease(node: Node, parent: Connection) -> None:
    """Tells when it has a lease and, when it is asked, how many it has lost."""
    lease = grant(node)
    lost = 0
    parent.send(lost)
    is_last = False
    while not is_last:
        is_last = parent.poll(RENEWAL_SECONDS)
        renewed = call(node, "lease/keepalive", ID=lease).get("result")
        # A renewal that fails is no loss yet. One that finds no lease has no time to live.
        if renewed is not None and int(renewed.get("TTL", 0)) <= 0:
            lost += 1
            lease = grant(node)
        elif renewed is None and is_last:
            lost += 1
    parent.send(lost)


def receive(keeper: Connection) -> int:
    if not keeper.poll(SILENCE_SECONDS_MAX):
        raise SystemExit(f"no lease was granted or renewed for {SILENCE_SECONDS_MAX} s")
    return int(keeper.recv())


def terms(nodes: list[Node]) -> list[float]:
    return [node.metric("onefold_raft_term") for node in nodes]


@contextmanager
def counting_losses(lease_at: Node, holders: list[Node]) -> Iterator[Losses]:
    """The figures are there afterwards. The lease has a process of its own, so that no client delays it."""
    losses = Losses()
    before = terms(holders)
    near, far = multiprocessing.Pipe()
    keeper = multiprocessing.Process(target=keep_lease, args=(lease_at, far))
    keeper.start()
    far.close()
    try:
        receive(near)
        yield losses
        near.send(None)
        losses.leases = receive(near)
    finally:
        keeper.terminate()
        keeper.join()
    losses.terms = round(max(now - then for now, then in zip(terms(holders), before, strict=True)))
