"""Sites that are far apart, on one machine: each is a network namespace, and a process delays the packets between them."""

import ctypes
import fcntl
import multiprocessing
import os
import selectors
import struct
import subprocess
import time
from collections import deque
from collections.abc import Iterable, Mapping

CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
# A tunnel of IP packets, without a header of the kernel's before each.
TUNNEL_FLAGS = 0x0001 | 0x1000
PACKET_BYTES_MAX = 60_000
HOSTS_OF_SITE = 8

LIBC = ctypes.CDLL(None, use_errno=True)


def must(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), "network namespaces need root")


class Network:
    """Site number S has the hosts 10.80.S.1 and so on. Nothing leads out of these sites."""

    def __init__(self, sites: str, delays_ms: Mapping[str, float]) -> None:
        self.sites = sites
        self.delays_ms = delays_ms
        self.namespaces: list[int] = []
        self.tunnels: list[int] = []
        self.is_cut = multiprocessing.RawArray(ctypes.c_bool, len(sites) ** 2)
        for site in sites:
            self.add_site(site)
        self.carrier = multiprocessing.get_context("fork").Process(target=self.carry, daemon=True)
        self.carrier.start()

    def add_site(self, site: str) -> None:
        must(LIBC.unshare(CLONE_NEWNET))
        self.namespaces.append(os.open("/proc/thread-self/ns/net", os.O_RDONLY))
        tunnel = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(tunnel, TUNSETIFF, struct.pack("16sH", b"wan", TUNNEL_FLAGS))
        self.tunnels.append(tunnel)
        commands = ["link set lo up", f"link set wan up mtu {PACKET_BYTES_MAX} txqueuelen 10000"]
        for host in range(1, HOSTS_OF_SITE + 1):
            commands.append(f"address add {self.address(site, host)}/16 dev wan")
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)

    def address(self, site: str, host: int) -> str:
        return f"10.80.{self.sites.index(site)}.{host}"

    def enter(self, site: str) -> None:
        """The sockets and processes that this thread makes from now on are at that site."""
        must(LIBC.setns(self.namespaces[self.sites.index(site)], CLONE_NEWNET))

    def one_way_seconds(self, source: str, target: str) -> float:
        return self.delays_ms["".join(sorted(source + target))] / 1000

    def cut_only(self, links: Iterable[str]) -> None:
        """Drops the packets between these pairs of sites, and no others."""
        pairs = [set(link) for link in links]
        for row, source in enumerate(self.sites):
            for column, target in enumerate(self.sites):
                self.is_cut[row * len(self.sites) + column] = {source, target} in pairs

    def carry(self) -> None:
        # The delay of a link is fixed, so its packets are due in the order of their arrival.
        links: dict[tuple[int, int], deque[tuple[float, bytes]]] = {}
        selector = selectors.SelectSelector()
        for number, tunnel in enumerate(self.tunnels):
            selector.register(tunnel, selectors.EVENT_READ, number)
        while True:
            next_due = min((queue[0][0] for queue in links.values() if queue), default=None)
            wait = None if next_due is None else max(0.0, next_due - time.monotonic())
            for ready, _ in selector.select(wait):
                packet = os.read(ready.fd, PACKET_BYTES_MAX)
                target = self.site_of(packet)
                if target is None or self.is_cut[ready.data * len(self.sites) + target]:
                    continue
                delay = self.one_way_seconds(self.sites[ready.data], self.sites[target])
                queue = links.setdefault((ready.data, target), deque())
                queue.append((time.monotonic() + delay, packet))
            for (_, target), queue in links.items():
                while queue and queue[0][0] <= time.monotonic():
                    os.write(self.tunnels[target], queue.popleft()[1])

    def site_of(self, packet: bytes) -> int | None:
        """The number of the site to which an IPv4 packet is addressed."""
        is_for_a_site = packet[0] >> 4 == 4 and packet[16:18] == bytes([10, 80])
        return packet[18] if is_for_a_site and packet[18] < len(self.sites) else None
