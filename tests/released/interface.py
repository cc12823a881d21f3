"""Holds a build's JSON output and metrics against what the releases had.

Runs every command that prints JSON on a small cluster, and reads every page of metrics. The lists
are in `interface/VERSION`; `--record VERSION` writes them from a release's own program.
"""

import argparse
import json
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import ENVIRONMENT, PATIENCE_SECONDS, Node, eventually, running, same
from lists import Facts, check, fields, missing, record

MODULE = Path(__file__).parents[2] / "crates/cli/tests/cluster/modules/counter.wat"


def documents(text: str) -> Iterator[Any]:
    while text := text.lstrip():
        value, end = json.JSONDecoder().raw_decode(text)
        yield value
        text = text[end:]


class Survey:
    """Collects what a program prints."""

    def __init__(self, program: str, node: Node) -> None:
        self.program, self.node = program, node
        self.json: Facts = {}
        self.metrics: Facts = {}

    def run(self, label: str, *more: object, given: bytes = b"", at: Node | None = None) -> Any:
        """Runs the command `label` with further arguments, and returns its last document."""
        words = [*label.split(), *map(str, more), "--output=json"]
        done = (at or self.node).run(self.program, *words, given=given)
        # These two end with 1 when they have findings.
        is_verdict = label in ("status", "doctor") and done.stdout
        same((label, more, done.stderr), 0 if is_verdict else done.returncode, 0)
        return self.note(label, done.stdout)

    def note(self, label: str, output: bytes) -> Any:
        values = list(documents(output.decode()))
        same((label, "prints JSON"), bool(values), True)
        self.json.setdefault(label, set()).update(it for value in values for it in fields(value))
        return values[-1]

    def do(self, *arguments: object) -> bytes:
        return self.node.must(self.program, *map(str, arguments))

    def scrape(self, nodes: list[Node]) -> Facts:
        """Notes each metric with its type and the names of its labels."""
        for node in nodes:
            for port in ("http-listen", "etcd-listen"):
                page = node.request(node.address(port), "GET", "/metrics", login=node.admin_login())
                text = page.body.decode()
                types = dict(re.findall(r"^# TYPE (\w+) (\w+)$", text, re.MULTILINE))
                for name, labels in re.findall(r"^(\w+)(\{.*\})? ", text, re.MULTILINE):
                    family = name if name in types else name.rpartition("_")[0]
                    facts = self.metrics.setdefault(name, set())
                    facts.add(f"={types.get(family)}")
                    facts.update(re.findall(r'[{,](\w+)="', labels))
        return self.metrics


def survey_keys(it: Survey, folder: Path) -> None:
    lease = it.run("kv lease grant", 600)["lease"]
    it.run("kv put", "a", 1, f"--lease={lease}")
    it.run("kv put --prev-kv", "a", 2, f"--lease={lease}")
    it.run("kv get", "a")
    it.run("kv get --count-only", "a")
    it.run("kv lease timetolive", lease)
    it.run("kv lease list")
    it.run("kv txn", given=b'value("a") = "2"\n\nput b 1\nput c 1\nget a\ndel none\n\n\n')
    it.run("kv del", "b")
    it.run("kv del --prev-kv", "c")
    it.run("kv history")
    it.run("kv compact", 2)
    it.run("kv status")
    it.run("kv health")
    it.do("kv", "user", "add", "ada", "--no-password")
    it.do("kv", "role", "add", "readers")
    it.do("kv", "role", "grant", "readers", "read", "a")
    it.do("kv", "user", "grant", "ada", "readers")
    it.run("kv user list")
    it.run("kv role list")
    it.run("kv role list readers")
    it.run("kv auth status")
    it.run("kv keyspace create", "team", "--quota=1G")
    it.run("kv keyspace set", "team", "--quota=2G")
    it.run("kv keyspace show", "team")
    it.run("kv keyspace list")
    it.do("kv", "snapshot", "save", folder / "etcd.db")
    it.run("kv snapshot status", folder / "etcd.db")
    it.run("kv import-etcd", folder / "etcd.db", "--keyspace=team")
    it.run("kv keyspace delete", "team", "--force")


def survey_files(it: Survey, folder: Path) -> None:
    (folder / "up").mkdir()
    (folder / "up" / "text").write_text("some words\n" * 1000)
    it.do("fs", "mkdir", "/data")
    it.run("fs sync --dry-run", folder / "up", "/data/in")
    it.run("fs sync", folder / "up", "/data/in")
    it.run("fs append", "/data/log", given=b"a record\n")
    it.run("fs snapshot", "/data/in", "/data/copy")
    it.do("fs", "quota", "/data", "--bytes=1G", "--files=1000")
    it.run("fs quota", "/data")
    it.do("fs", "quota", "/data/in", "--bytes=1G", "--files=1000")
    it.run("fs quota /data/in")
    it.run("fs ls", "/data")
    it.run("fs stat", "/data/in/text")
    it.run("fs stat /data")
    it.run("fs stat /data/in")
    it.run("fs du", "/data")
    cursor = it.run("fs watch", "/data", "--no-wait")["cursor"]
    it.do("fs", "cp", "/data/in/text", "/data/again")
    it.do("fs", "rm", "/data/log")
    it.run("fs watch", "/data", "--no-wait", f"--from={cursor}")
    it.run("fs ls --removed", "/data")
    it.run("fs df")
    it.run("fs scrub")
    it.run("fs storage")
    it.run("fs storage /data")
    it.run("fs groups")
    it.run("fs groups --buckets")
    it.run("fs mounts")
    it.run("disk list")


def survey_jobs_and_services(it: Survey, port: int) -> None:
    job = ("--input=/data/in", "--mapper=cat; echo note >&2", "--reducer=cat", "--reducers=1")
    number = it.run("mr run", *job, "--output=/data/out")["summary"]["job"]
    it.run("mr status", f"job-{number}")
    it.run("mr list")
    it.run("mr logs", f"job-{number}")
    it.run("service deploy", MODULE, "--name=counter", f"--port={port}")
    it.run("service status", "counter")
    it.run("service list")


def survey_users(it: Survey, folder: Path) -> None:
    token = it.run("user add", "ada")["token"]
    login = folder / "ada.pem"
    words = ("--output=json", "login")
    it.note("login", it.node.run(it.program, *words, login=login, given=token.encode()).stdout)
    it.do("user", "grant", "ada", "read:bucket/data")
    it.do("group", "add", "team", "ada")
    it.run("user list")
    it.run("group list")
    it.run("user can", "ada", "read", "bucket/data")
    it.run("user logins", "ada")
    it.run("s3 key create", "--user=ada")
    it.run("s3 key create --account=partner")
    it.run("s3 key list")
    it.run("s3 account list")
    it.run("s3 object-ownership")
    it.run("console")
    it.run("group remove", "team")
    it.run("user remove", "ada")


def survey_gateway(survey: Survey) -> None:
    survey.run(
        "s3 account limit",
        "partner",
        "--requests-per-second=100",
        "--bytes-per-second=1M",
        "--bytes=1G",
        "--objects=1000",
    )
    survey.run("s3 account usage")
    for verb in ("create", "rotate", "enable", "disable"):
        survey.run(f"s3 kms {verb}", "ledger")
    survey.run("s3 kms list")
    survey.run("s3 kms remove", "ledger")
    survey.run("s3 webhook add", "thumbs", f"https://{survey.node.address('http-listen')}/nowhere")
    survey.run("s3 webhook list")
    survey.run("s3 webhook status")
    survey.run("s3 webhook remove", "thumbs")


def survey_backups(it: Survey, folder: Path) -> None:
    target = folder / "backups"
    it.run("backup create", target)
    it.run("backup list", target)
    it.run("backup ls", target)
    it.run("backup verify", target)
    it.run("backup restore", target, "--path=/data/in", "--to=back")
    it.run("backup prune", target, "--keep-last=1")
    it.run("backup discard")
    it.run("backup schedule set", folder / "scheduled", "--every=1h", "--keep-last=2")
    it.run("backup schedule show")


def survey_standby(it: Survey, standby: Node) -> None:
    primary = (f"--from={it.node.address('listen')}", f"--from-login={it.node.admin_login()}")
    it.run("standby follow", *primary, "--lag-max=1h", at=standby)
    it.run("standby status", at=standby)
    it.run("standby status")


def survey_states(it: Survey, standby: Node) -> bool:
    """Asks for what background tasks fill in, and says whether all of that has been seen."""
    it.run("standby status", at=standby)
    it.run("service status", "counter")
    labels = ("standby status", "service list", "status")
    for label in labels:
        it.run(label)
    subjects = tuple(f"{label} of " for label in (*labels, "service status"))
    return not any(line.startswith(subjects) for line in missing(it.json, "json.txt"))


def survey_cluster(it: Survey, unused_address: str) -> None:
    for label in (
        "status",
        "doctor",
        "node list",
        "upgrade status",
        "node revive",
        "rebalance pause",
        "rebalance resume",
    ):
        it.run(label)
    it.run("bench kv", "--seconds=1", "--clients=1", "put")
    it.run("node add", unused_address)
    it.run("node remove", 4)


def survey_local_clusters(it: Survey, folder: Path, base_port: int) -> None:
    def command(verb: str, *flags: str) -> list[str]:
        place = [f"--data-dir={folder / verb}", f"--base-port={base_port}"]
        return [it.program, verb, "--output=json", *place, *flags]

    with subprocess.Popen(
        command("dev", "--nodes=1"), stdout=subprocess.PIPE, env=ENVIRONMENT
    ) as dev:
        is_ready = eventually((folder / "dev" / "dev.json").exists)
        dev.terminate()
        same("`dev` is ready", is_ready, True)
        it.note("dev", dev.communicate(timeout=PATIENCE_SECONDS)[0])
    torture = command("torture", "--nodes=3", "--seconds=5", "--seed=1", "--faults=kill")
    # As a variable, which a release without that flag ignores.
    env = {**ENVIRONMENT, "ONEFOLD_TORTURE_WORKLOADS": "kv"}
    done = subprocess.run(torture, stdout=subprocess.PIPE, env=env, check=False)
    it.note("torture", done.stdout)


def survey(program: str, folder: Path, base_port: int) -> Survey:
    *nodes, standby, unused = [Node(number, folder, base_port, True) for number in range(1, 6)]
    it = Survey(program, nodes[0])
    with running([*nodes, standby]):
        standby.start(program, [], "--tls")
        it.node.start(program, [], "--tls", "--job-sandbox=off")
        it.node.wait_until_ready()
        for node in nodes[1:]:
            token = it.run("node invite")["token"]
            node.start(program, [], f"--token={token}", "--job-sandbox=off")
        for node in [*nodes, standby]:
            node.wait_until_ready()
        it.node.wait_until_healthy(program)
        survey_keys(it, folder)
        survey_files(it, folder)
        survey_jobs_and_services(it, base_port + 40)
        survey_users(it, folder)
        survey_gateway(it)
        survey_backups(it, folder)
        survey_standby(it, standby)
        for path in ("/health", "/readyz"):
            it.node.request(
                it.node.address("etcd-listen"), "GET", path, login=it.node.admin_login()
            )
        it.node.etcd("kv/range", key="YQ==")
        it.scrape([*nodes, standby])
        survey_cluster(it, unused.address("http-listen"))
        # Some metrics appear with the first round of a background task.
        eventually(lambda: not missing(it.scrape([*nodes, standby]), "metrics.txt"))
        eventually(lambda: survey_states(it, standby))
        it.run("standby promote", "--force", at=standby)
        it.run("backup schedule remove")
        it.run("service remove", "counter")
    survey_local_clusters(it, folder, base_port)
    return it


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--base-port", type=int, default=24700)
    parser.add_argument("--record", metavar="VERSION")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="onefold-interface-") as folder:
        it = survey(given.program, Path(folder), given.base_port)
    lists = {"json.txt": it.json, "metrics.txt": it.metrics}
    if given.record:
        record(given.record, lists)
    check(lists)
    print(f"{len(it.json)} commands and {len(it.metrics)} metrics are as they were released")


if __name__ == "__main__":
    main()
