"""What this machine takes for a replicated log with no logic: only its messages and its syncs."""

import os
import select
import socket
from multiprocessing import get_context
from pathlib import Path

ENTRY = bytes(128)
FOLLOWERS = 2


def store(log: int) -> None:
    """In place, so that a sync has no metadata to write."""
    os.pwrite(log, ENTRY, 0)
    os.fdatasync(log)


def follow(leader: tuple[str, int], path: Path, count: int) -> None:
    with socket.create_connection(leader) as link, path.open("wb") as log:
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for _ in range(count):
            link.recv(len(ENTRY), socket.MSG_WAITALL)
            store(log.fileno())
            link.send(b".")


def append_in_turn(folder: Path, count: int) -> None:
    """Each entry waits until the leader and one follower have synced the one before."""
    with socket.create_server(("127.0.0.1", 0)) as server, (folder / "leader").open("wb") as log:
        followers, acknowledged = [], {}
        for number in range(FOLLOWERS):
            arguments = (server.getsockname(), folder / f"follower{number}", count)
            followers.append(get_context("fork").Process(target=follow, args=arguments))
            followers[-1].start()
            link, _ = server.accept()
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            acknowledged[link] = 0
        for index in range(count):
            for link in acknowledged:
                link.sendall(ENTRY)
            store(log.fileno())
            while max(acknowledged.values()) <= index:
                for link in select.select(acknowledged, [], [])[0]:
                    if not (answers := link.recv(4096)):
                        raise ConnectionError("a follower of the bare log has ended")
                    acknowledged[link] += len(answers)
        for follower in followers:
            follower.join()
