"""Starts a build on the six nodes and the standby of level 4, restores a backup, and reads all back."""

import argparse
import json
import os
from typing import Any

import outside
from cluster import Node, becomes, running, same, unpacked
from level4_data import (
    HERE,
    WANTED,
    read_keys,
    read_mounts,
    read_objects,
    read_packed,
    read_records,
    use_limits_and_named_keys,
)
from level4_work import output_of, read_jobs, read_people, read_services
from mounted_trees import mounted
from stored import KEEP_ALL, Site, place

# Generations 1 to 3 are the backups, and the standby has the third. The last is only in the cluster.
BACKED_UP = 3
LAST = 4
NODES = 6
# All groups and chunks survive the loss of two nodes.
AWAY = (1, 4)


def start(program: str, some: list[Node], nodes: list[Node], *more: str) -> None:
    for node in some:
        flags = [f"--rack=r{node.number}", "--tls-name=*.example.test", "--no-initial-s3-key"]
        flags += [f"--vault-address={outside.URL}"]
        flags += [f"--vault-token-file={node.folder}/data/keys/vault-token"]
        node.start(program, nodes, *flags, *KEEP_ALL, *more)
    for node in some:
        node.wait_until_ready()


def backup(site: Site, verb: str, *flags: str) -> None:
    data = site.any().folder / "data"
    site.must("backup", verb, f"{data}/backups", f"--key-file={data}/keys/backup.key", *flags)


def changes(site: Site, bucket: str, cursor: str) -> list[Any]:
    flags = (f"--from={cursor}", "--no-wait", "--output=json")
    lines = site.any().run(site.program, "fs", "watch", bucket, *flags).stdout.splitlines()
    return [row for row in map(json.loads, lines) if row["kind"] != "end"]


def read_data(site: Site) -> None:
    read_keys(site)
    read_objects(site)
    read_records(site)


def read_events_and_journal(site: Site) -> None:
    for name, waiting in WANTED["events"].items():
        becomes(f"the events that waited for {name}", lambda: outside.received(name), waiting)
    site.s3("PUT", "/events/in/new.jpg")
    for name in WANTED["events"]:
        becomes("a new event", lambda: "new.jpg" in str(outside.received(name)[-1]), True)
    wanted = []
    for row in WANTED["changes"]:
        names = [f"{number:03}" for number in range(row["files"])] if "files" in row else [""]
        wanted += [(row["kind"], row["cause"], row["key"] + name, row["size"]) for name in names]
    for reader in WANTED["cursors"]:
        rows = changes(site, "/journal", reader["cursor"])
        found = [(row["kind"], row["cause"], row["key"], row.get("size")) for row in rows]
        same(reader, found, wanted[reader["place"] :])


def read_interrupted_work(site: Site) -> None:
    def last_of_open_file() -> list[str]:
        rows = changes(site, "/builds", WANTED["builds"])
        return [row["kind"] for row in rows if row["key"] == "open"][-1:]

    def phase() -> object:
        return site.listed("mr", "status", WANTED["unfinished"])["summary"]["phase"]

    becomes("the file that a killed mount had open", last_of_open_file, ["created"])
    becomes("a write to its bucket", lambda: site.s3("PUT", "/builds/other").status, 200)
    becomes("the job that was between its steps", phase, "Succeeded")
    for partition, rows in WANTED["late"].items():
        same(partition, output_of(site, f"/lake/late/{partition}"), rows)


def check_standby(primary: Site, node: Node) -> None:
    (node.folder / "data" / "standby").rename(node.data_dir())
    with running([node]):
        start(primary.program, [node], [])
        site = Site(primary.program, [node], BACKED_UP)
        read_data(site)
        refused = node.s3("PUT", "/small/refused", "", b"", "example-main", "throw-away-main", 1)
        same("a write at the standby", refused.status, 503)
        primary.s3("PUT", "/lake/followed")
        addresses = ",".join(other.address("listen") for other in primary.nodes)
        login = primary.log_in("link", "--role=admin")
        site.must("standby", "follow", f"--from={addresses}", f"--from-login={login}")
        becomes("the standby catches up", lambda: site.s3("HEAD", "/lake/followed").status, 200)
        site.generation = LAST
        read_keys(site)
        read_objects(site)


def check_nodes(program: str, nodes: list[Node], standby: Node, with_mounts: bool) -> None:
    with running(nodes):
        start(program, nodes, nodes)
        site = Site(program, nodes, LAST)
        site.wait_until_addresses_are_noted()
        # Before any read, which would have a damaged replica repaired.
        site.scrub()
        read_data(site)
        check_standby(site, standby)
        for read in (read_people, read_jobs, read_events_and_journal, read_interrupted_work):
            read(site)
        read_services(site)
        site.compare_layout(4, WANTED)
        site.must("fs", "unavailable")
        backup(site, "create")
        backup(site, "restore", "--path=/small", "--to=small-now")
        read_packed(site, "/small-now", LAST)
        backup(site, "restore", "--path=/small", "--to=small-2", f"--backup={WANTED['backups'][1]}")
        read_packed(site, "/small-2", 2)
        away = [node for node in nodes if node.number in AWAY]
        for node in away:
            node.stop(in_order=False)
        read_objects(Site(program, [node for node in nodes if node not in away], LAST))
        start(program, away, nodes)
        use_limits_and_named_keys(site)
        if with_mounts:
            read_mounts(site)
            with mounted(site, "/builds", "--exclusive") as folder:
                (folder / "next").write_bytes(b"next")
                same("its names", sorted(os.listdir(folder)), ["next", "open", "other", "out"])
                same("an exclusive mount", site.s3("GET", "/builds/next").body, b"next")


def check_backup(program: str, node: Node, with_services: bool, with_mounts: bool) -> None:
    with running([node]):
        start(program, [node], [], "--tls")
        site = Site(program, [node], BACKED_UP)
        backup(site, "verify")
        backup(site, "restore", f"--backup={WANTED['backups'][-1]}")
        for read in (read_data, read_people, read_jobs, use_limits_and_named_keys):
            read(site)
        rows = changes(site, "/journal", WANTED["cursors"][0]["cursor"])
        same("a cursor of the former cluster", [row["kind"] for row in rows], ["gap"])
        site.must("s3", "webhook", "add", "thumbs", f"{outside.URL}/events/restored")
        site.s3("PUT", "/events/in/new.jpg")
        wanted = [["onefold:Gap", ""], ["ObjectCreated:Put", "in/new.jpg"]]
        becomes("events", lambda: [row[2:4] for row in outside.received("restored")], wanted)
        if with_mounts:
            read_mounts(site)
        if with_services:
            read_services(site)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--base-port", type=int, default=24700)
    parser.add_argument("--mount", action="store_true", help="also read mounts; needs root")
    parser.add_argument("--only-backup", action="store_true", help="one node, and no services")
    given = parser.parse_args()
    with unpacked(HERE / "data.tar.xz") as folder, outside.serving():
        *nodes, standby, new = [place(n, folder, given.base_port) for n in range(1, NODES + 3)]
        check_backup(given.program, new, not given.only_backup, given.mount)
        if not given.only_backup:
            check_nodes(given.program, nodes, standby, given.mount)
    print("everything is as it was released")


if __name__ == "__main__":
    main()
