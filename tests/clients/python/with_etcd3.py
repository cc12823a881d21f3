"""The whole surface of the package `etcd3`. Run: with_etcd3.py ONEFOLD DATA_DIR"""

import hashlib
import io
import sys
import threading

import cluster as harness
import etcd3
import grpc
from cluster import raises, until
from etcd3 import etcdrpc

REFUSED = (etcd3.exceptions.Etcd3Exception, grpc.RpcError)


def connect(cluster, index=0, **options):
    return etcd3.client(**cluster.address(index), timeout=harness.PATIENCE, **options)


def test_keys(cluster):
    client = connect(cluster)
    client.delete_prefix("key/")
    first = client.put("key/a", "1").header.revision
    assert client.put("key/a", "2", prev_kv=True).prev_kv.value == b"1"
    value, meta = client.get("key/a")
    assert (value, meta.version, meta.create_revision) == (b"2", 2, first)
    assert client.get("key/none") == (None, None)
    assert client.get("key/a", serializable=True)[1].key == b"key/a"
    assert client.put_if_not_exists("key/b", "0") and not client.put_if_not_exists("key/b", "1")
    assert client.replace("key/b", "0", "1") and not client.replace("key/b", "0", "2")
    client.put("key/c", "0")
    found = [(meta.key, value) for value, meta in client.get_prefix("key/")]
    assert found == [(b"key/a", b"2"), (b"key/b", b"1"), (b"key/c", b"0")]
    by_value = client.get_prefix("key/", sort_order="descend", sort_target="value")
    assert [meta.key for _, meta in by_value] == [b"key/a", b"key/b", b"key/c"]
    assert [value for value, _ in client.get_prefix("key/", keys_only=True)] == [b""] * 3
    assert [meta.key for _, meta in client.get_range("key/b", "key/c")] == [b"key/b"]
    assert client.get_response("key/a").count == 1
    assert b"key/a" in [meta.key for _, meta in client.get_all()]
    assert client.delete("key/a", prev_kv=True, return_response=True).prev_kvs[0].value == b"2"
    assert not client.delete("key/a")
    assert client.delete_prefix("key/").deleted == 2
    assert raises(grpc.RpcError, lambda: client.put("key/large", "x" * 1_600_000), "too large")


def test_transactions(cluster):
    client = connect(cluster)
    client.put("txn/a", "1")
    tx = client.transactions
    compare = [tx.value("txn/a") == "1", tx.version("txn/a") > 0, tx.create("txn/none") == 0,
               tx.mod("txn/a") != 0]
    ok, answers = client.transaction(
        compare, success=[tx.put("txn/a", "2"), tx.get("txn/a"), tx.delete("txn/b"),
                          tx.txn([tx.version("txn/a") > 0], [tx.put("txn/c", "nested")], [])],
        failure=[])
    assert ok and answers[1][0][0] == b"2" and answers[3].response_txn.succeeded
    ok, answers = client.transaction([tx.value("txn/a") == "1"], [tx.put("txn/a", "3")],
                                     [tx.get("txn/a")])
    assert not ok and answers[0][0][0] == b"2"


def test_watches(cluster):
    client = connect(cluster)
    first = client.put("watch/a", "1").header.revision
    client.put("watch/b", "2")
    client.delete("watch/a")
    events, cancel = client.watch_prefix("watch/", start_revision=first, prev_kv=True)
    seen = [next(events) for _ in range(3)]
    kinds = [type(event) for event in seen]
    assert kinds == [etcd3.events.PutEvent, etcd3.events.PutEvent, etcd3.events.DeleteEvent]
    assert seen[2].prev_value == b"1"
    cancel()
    events, cancel = client.watch_prefix_response("watch/", start_revision=first)
    assert next(events).events[0].key == b"watch/a"
    cancel()

    got, arrived = [], threading.Event()

    def callback(answer):
        got.extend(answer.events)
        arrived.set()
    number = client.add_watch_callback("watch/live", callback)
    client.put("watch/live", "x")
    assert arrived.wait(harness.PATIENCE) and got[0].value == b"x"
    client.cancel_watch(number)

    threading.Timer(0.2, lambda: client.put("watch/once", "1")).start()
    assert client.watch_once("watch/once", timeout=harness.PATIENCE).value == b"1"
    timed_out = etcd3.exceptions.WatchTimedOut
    assert raises(timed_out, lambda: client.watch_once("watch/never", timeout=0.2))
    client.compact(first + 1)
    client.get("watch/a")
    events, _ = client.watch("watch/a", start_revision=first)
    assert raises(etcd3.exceptions.RevisionCompactedError, lambda: next(events))


def test_leases(cluster):
    client = connect(cluster)
    lease = client.lease(300)
    client.put("lease/a", "1", lease=lease)
    assert lease.granted_ttl == 300 and 0 < lease.remaining_ttl <= 300
    assert list(lease.keys) == [b"lease/a"]
    assert lease.refresh()[0].TTL == 300
    lease.revoke()
    assert client.get("lease/a") == (None, None)
    wished = client.lease(300, lease_id=77_001)
    assert wished.id == 77_001
    assert raises(REFUSED, lambda: client.lease(300, lease_id=77_001))
    wished.revoke()
    assert raises(REFUSED, wished.revoke, "lease not found")
    client.put("lease/short", "1", lease=client.lease(2))
    until(lambda: client.get("lease/short")[0] is None, "a lease to end")


def test_locks(cluster):
    first, second = connect(cluster, 0), connect(cluster, 1)
    with first.lock("lock", ttl=30) as held:
        assert held.is_acquired() and held.refresh()
        assert not second.lock("lock", ttl=30).acquire(timeout=0.3)
        waiting = second.lock("lock", ttl=30)
        thread = threading.Thread(target=waiting.acquire)
        thread.start()
    thread.join(harness.PATIENCE)
    assert waiting.is_acquired() and waiting.release()


def test_members_and_maintenance(cluster):
    client = connect(cluster)
    members = list(client.members)
    assert len(members) == cluster.size and all(member.client_urls for member in members)
    status = client.status()
    assert status.version and status.db_size > 0 and status.leader.id in [m.id for m in members]
    assert client.hash() != 0
    client.defragment()
    assert not list(client.list_alarms())
    assert not client.disarm_alarm()
    assert raises(grpc.RpcError, lambda: client.remove_member(4711), "member not found")
    assert raises(REFUSED, lambda: client.add_member(members[0].peer_urls))
    file = io.BytesIO()
    client.snapshot(file)
    saved = file.getvalue()
    assert hashlib.sha256(saved[:-32]).digest() == saved[-32:]


def test_users(cluster):
    client = connect(cluster)
    auth = etcdrpc.AuthStub(client.channel)
    for user in ["root", "bob"]:
        auth.UserAdd(etcdrpc.AuthUserAddRequest(name=user, password=f"{user}'s"))
        auth.RoleAdd(etcdrpc.AuthRoleAddRequest(name=user))
        auth.UserGrantRole(etcdrpc.AuthUserGrantRoleRequest(user=user, role=user))
    permission = {"permType": 2, "key": b"user/", "range_end": b"user0"}
    auth.RoleGrantPermission(etcdrpc.AuthRoleGrantPermissionRequest(name="bob", perm=permission))
    auth.AuthEnable(etcdrpc.AuthEnableRequest())
    try:
        assert raises(REFUSED, lambda: client.put("user/a", "1"), "user name is empty")
        assert raises(REFUSED, lambda: connect(cluster, user="bob", password="wrong"))
        bob = connect(cluster, 1, user="bob", password="bob's")
        # The library sends its token twice, and the one way is refused by grpcio without TLS.
        bob.call_credentials = None
        bob.put("user/a", "1")
        assert bob.get("user/a")[0] == b"1"
        assert raises(REFUSED, lambda: bob.put("other", "1"), "permission denied")
    finally:
        root = connect(cluster, 2, user="root", password="root's")
        etcdrpc.AuthStub(root.channel).AuthDisable(etcdrpc.AuthDisableRequest(),
                                                   metadata=root.metadata)
        for user in ["root", "bob"]:
            auth.UserDelete(etcdrpc.AuthUserDeleteRequest(name=user))
            auth.RoleDelete(etcdrpc.AuthRoleDeleteRequest(role=user))


def test_failover(cluster):
    """The library knows one address: its user goes on at the next one when a node is killed."""
    current = 0
    client = connect(cluster, current)
    lease = client.lease(60)
    client.put("failover-lease", "1", lease=lease)

    def put(number):
        nonlocal client, current
        while True:
            try:
                return client.put(f"failover-etcd3/{number:04}", str(number))
            except REFUSED:
                current = (current + 1) % len(cluster.nodes)
                client = connect(cluster, current)
    for number in range(60):
        if number == 20:
            cluster.act("kill", current)
            killed = current
        put(number)
    assert current != killed
    assert len(list(client.get_prefix("failover-etcd3/"))) == 60
    assert client.get("failover-lease")[0] == b"1"
    cluster.act("start", killed)


if __name__ == "__main__":
    harness.run(sys.modules[__name__])
