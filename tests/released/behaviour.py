"""Holds a build's exit codes, routes, counters of jobs and JSON of failures against the releases'.

The lists are in `interface/VERSION`; `--record VERSION` writes them from a release's own program.
"""

import argparse
import json
import shlex
import tarfile
import tempfile
from pathlib import Path

from cluster import Node, eventually, running, same
from lists import Facts, check, fields, record, released

MODULE = Path(__file__).parents[2] / "crates/cli/tests/cluster/modules/counter.wat"
JOB = "--input /data/in/0 --reducers 1"
FAILING_JOB = f"mr run {JOB} --output /data/failed --mapper false -D mapreduce.map.maxattempts=1"
STREAMING = "hadoop jar streaming.jar -input /data/in/0"

# In this order, against a healthy cluster.
COMMANDS = (
    "--version",
    "--help",
    "no-such-verb",
    "kv put",
    "kv get a --no-such-flag",
    "kv get a --output xml",
    "kv put a 1",
    "kv get a",
    "kv get absent",
    "kv del absent",
    "kv get a --keyspace absent",
    "kv lease timetolive 1234",
    "kv lease revoke 1234",
    "kv keyspace show absent",
    "kv health",
    "kv lock name -- true",
    "kv lock name -- sh -c 'exit 7'",
    "kv lock name -- sh -c 'kill $$'",
    "kv lock name -- no-such-program",
    "fs ls /data",
    "fs ls /absent",
    "fs cat /data/absent",
    "fs stat /data/absent",
    "fs rm /data/absent",
    "fs watch /data --no-wait",
    "fs watch /absent --no-wait",
    "fs export /data",
    "s3 kms rotate absent",
    "s3 webhook remove absent",
    "s3 account usage",
    "provider remove absent",
    "service restart absent",
    "rebalance resume",
    "node revive",
    "service status counter",
    "service status absent",
    "status",
    "node remove 99",
    "mr status job-999",
    "mr cancel job-999",
    f"mr run {JOB} --output /data/done --mapper cat",
    f"mr run {JOB} --output /data/done --mapper sort",
    FAILING_JOB,
    f"mr run {JOB} --output /data/never --mapper cat -D stream.map.input=typedbytes",
    f"mr run {JOB} --output /data/never --mapper cat --no-such-flag",
    "hadoop version",
    "hadoop no-such-verb",
    "hadoop fs -ls /data",
    "hadoop fs -cat /data/absent",
    "hadoop fs -no-such-verb",
    "hadoop fs -test -e /data/in",
    "hadoop fs -test -e /data/absent",
    f"{STREAMING} -output /data/streamed",
    f"{STREAMING} -output /data/streamed -mapper sort",
    f"{STREAMING} -output /data/failed -mapper false -D mapreduce.map.maxattempts=1",
    f"{STREAMING} -output /data/never -no-such-flag",
)
# When one node of three is down, and when the one that is asked is.
COMMANDS_WHEN_DEGRADED = ("status", "doctor", "doctor --fail-on note", "kv get a")
COMMANDS_WITHOUT_ANSWER = ("doctor",)

REPORTS = "echo reporter:counter:mine,runs,1 >&2; echo reporter:counter:malformed >&2"
BINARY_MATCH = "echo 'grep: (standard input): binary file matches' >&2"
# Flags of `mr run`, by what the job shows.
JOBS = {
    "word count": ["wordcount", "--input=/data/odd/latin1"],
    "commands": ["--input=/data/in", "--mapper=sleep 0.01; cat", "--reducer=sleep 0.01; uniq"],
    "doubtful commands": ["--input=/data/in/0", f"--mapper={REPORTS}; {BINARY_MATCH}; false; cat"],
    "doubtful input": ["--input=/data/odd", "--input=/data/odd/zeros", "--mapper=wc -c"],
    "ignored exit code": [
        "--input=/data/in/0",
        "--mapper=false",
        "-Dstream.non.zero.exit.is.failure=false",
    ],
    "bad record": ["--input=/data/in/0", "--mapper=! grep bad", "--skip-bad-records=1"],
    "own output": ["--input=/data/jobs", "--mapper=true", "--reducers=0", "--overwrite"],
}
# Their values depend on timing, placement or compression, so only their names are held.
VARYING = (
    "local_shuffle_bytes",
    "map_milliseconds",
    "map_output_stored_bytes",
    "reduce_milliseconds",
    "shuffled_bytes",
    "spilled_records",
)
# A run may lack these. `counter-names.txt` holds them, and those that no job here has.
BY_CHANCE = ("data_local_maps", "shuffle_milliseconds")


def put_input(program: str, node: Node, folder: Path) -> None:
    files = {f"in/{number}": f"some words {number}\nbad words\n".encode() for number in range(6)}
    files |= {"odd/latin1": b"caf\xe9 a a\n", "odd/zeros": b"\x01\0\x02\n", "odd/_hidden": b"row\n"}
    files |= {"jobs/row": b"row\n", "jobs/own/part-m-00000": b"old\n", "jobs/own/_SUCCESS": b""}
    for name, content in files.items():
        path = folder / "up" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
    node.must(program, "fs", "mkdir", "/data")
    node.must(program, "fs", "sync", str(folder / "up"), "/data")


def exit_code(program: str, node: Node, command: str) -> set[str]:
    return {f"exit={node.run(program, *shlex.split(command)).returncode}"}


def printed_fields(program: str, node: Node, command: str) -> set[str]:
    done = node.run(program, *shlex.split(command), "--output=json")
    # Which findings or counters there are varies, and so does what is null in them.
    return {field for field in fields(json.loads(done.stdout)) if not field.endswith("?")}


def survey_counters(program: str, node: Node, folder: Path) -> Facts:
    with tarfile.open(folder / "words.tar", "w") as archive:
        archive.add(folder / "up" / "in", "in")
    sent_along = f"--archives={folder / 'words.tar'}"
    jobs = {**JOBS, "archive": ["--input=/data/in/0", "--mapper=cat", "--reducers=0", sent_along]}
    found: Facts = {"any job": set()}
    for label, flags in jobs.items():
        output = "/data/jobs/own" if label == "own output" else "/data/" + label.replace(" ", "-")
        printed = node.must(program, "mr", "run", *flags, f"--output={output}", "--output=json")
        facts = found.setdefault(label, set())
        for group, counters in json.loads(printed)["counters"].items():
            for name, value in counters.items():
                if name in VARYING:
                    found["any job"].add(f"{group}.{name}")
                elif name not in BY_CHANCE:
                    facts.add(f"{group}.{name}={value}")
    return found


def survey_route(node: Node, route: str) -> set[str]:
    """Asks with a body that no call accepts, so that nothing changes or waits."""
    kind, method, path = route.split()
    address = node.address("http-listen" if kind == "http" else "etcd-listen")
    head = {"content-type": "application/grpc" if kind == "grpc" else "application/json"}
    answer = node.request(address, method, path, head, b"!" if method == "POST" else b"")
    content_type = answer.headers.get("content-type", "none").partition(";")[0]
    facts = {f"status={answer.status}", f"type={content_type}"}
    if kind == "grpc":
        # An unknown method has 12 here. A stream that has begun has its status at its end.
        facts.add(f"grpc-status={answer.headers.get('grpc-status', 'later')}")
    if method == "GET" and answer.status == 200 and answer.body.startswith(b"{"):
        facts.update(fields(json.loads(answer.body)))
    return facts


def survey(program: str, folder: Path, base_port: int) -> dict[str, Facts]:
    nodes = [Node(number, folder, base_port) for number in range(1, 4)]
    first, _, last = nodes
    with running(nodes):
        for node in nodes:
            node.start(program, nodes, "--job-sandbox=off")
        for node in nodes:
            node.wait_until_ready()
        put_input(program, first, folder)
        deploy = ("service", "deploy", str(MODULE), "--name=counter", f"--port={base_port + 40}")
        first.must(program, *deploy)
        first.wait_until_healthy(program)
        routes = {route: survey_route(first, route) for _, route, _ in released("routes.txt")}
        codes = {command: exit_code(program, first, command) for command in COMMANDS}
        counters = survey_counters(program, first, folder)
        failures = {FAILING_JOB: printed_fields(program, first, FAILING_JOB)}
        last.stop(in_order=True)
        is_noticed = eventually(lambda: first.run(program, "status").returncode != 0)
        same("`status` fails when a node is down", is_noticed, True)
        for command in COMMANDS_WHEN_DEGRADED:
            codes[f"{command} (a node is down)"] = exit_code(program, first, command)
        failures["doctor (a node is down)"] = printed_fields(program, first, "doctor")
        for command in COMMANDS_WITHOUT_ANSWER:
            codes[f"{command} (no node answers)"] = exit_code(program, last, command)
    return {
        "counters.txt": counters,
        "exit-codes.txt": codes,
        "json-of-failures.txt": failures,
        "routes.txt": routes,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--base-port", type=int, default=24800)
    parser.add_argument("--record", metavar="VERSION")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="onefold-behaviour-") as folder:
        lists = survey(given.program, Path(folder), given.base_port)
    if given.record:
        record(given.record, lists)
    check(lists)
    sizes = ", ".join(f"{len(facts)} lines of {name}" for name, facts in lists.items())
    print(f"{sizes} are as they were released")


if __name__ == "__main__":
    main()
