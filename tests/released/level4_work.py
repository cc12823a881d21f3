"""Goes on with the sign-ins, jobs and services of level 4."""

import json
import os
import re
from urllib.parse import urlencode

import outside
from cluster import becomes, same
from level4_data import WANTED, elements
from stored import Site, once_served, subset

SERVICE_PORTS = {"stack": 1100, "counter": 1110, "fresh": 1110, "clerk": 1120}
GRANTED_PATHS = ("/small/cold/100", "/home/ann/notes")
READ_TABLE = (
    "--input-format=parquet --output-format=jsonl --input=/lake/orders --output=/lake/again"
)
LOAD_OTHER_TYPE = (
    "--input-format=csv --output-format=parquet --partition-by=day --input=/lake/first.csv"
    " --output=/lake/orders --column-types=id:string,total:decimal(9,2) --append"
)


def reads_of(site: Site, account: str, audience: str = "pods") -> object:
    """What a service account is answered at `GRANTED_PATHS`, or why it gets no key."""
    node = site.any()
    form = {
        "Action": "AssumeRoleWithWebIdentity",
        "Version": "2011-06-15",
        "RoleArn": "arn:aws:iam::onefold:role/any",
        "RoleSessionName": "check",
        "WebIdentityToken": outside.id_token(sub=f"system:serviceaccount:{account}", aud=audience),
    }
    head = {"content-type": "application/x-www-form-urlencoded"}
    answer = node.request(node.address("s3-listen"), "POST", "/", head, urlencode(form).encode())
    if answer.status != 200:
        return "refused" if answer.status < 500 else answer
    [key] = elements(answer.body, "Credentials")
    access = key["AccessKeyId"]
    secret = key["SecretAccessKey"]
    head = {"x-amz-security-token": key["SessionToken"]}
    return [
        node.s3("GET", path, access=access, secret=secret, headers=head).status
        for path in GRANTED_PATHS
    ]


def sign_in(site: Site, subject: str, nickname: str, team: str) -> str | None:
    """The user that a person of the provider is in the cluster."""
    outside.person.update(sub=subject, nickname=nickname, teams=[team])
    node = site.any()
    flags = ("--provider=corp", f"--ca-file={node.data_dir()}/tls/ca.pem")
    login = node.folder / f"{subject}-{node.number}.pem"
    done = node.run(site.program, "login", *flags, login=login)
    found = re.search(r"logged in as ([^;\s]+)", (done.stdout + done.stderr).decode())
    return found[1] if found else None


def read_people(site: Site) -> None:
    becomes("a subject that is bound by a pattern", lambda: reads_of(site, "etl:any"), [200, 403])
    same("one that is bound by its name", reads_of(site, "etl:special"), [403, 200])
    same("one that is not bound", reads_of(site, "web:any"), "refused")
    same("another audience", reads_of(site, "etl:any", "others"), "refused")
    same("a renamed person", sign_in(site, "subject-1", "renamed", "analysts"), "corp-fay")
    reads = [site.s3("GET", path, key="fay").status for path in (*GRANTED_PATHS, "/books/ledger-1")]
    same("her key, grant and group", reads, [200, 200, 403])
    same("another person of her name", sign_in(site, "subject-2", "fay", "analysts"), None)
    same("one of no allowed group", sign_in(site, "subject-3", "gil", "guests"), None)


def output_of(site: Site, folder: str) -> list[str]:
    return sorted(site.must("fs", "cat", f"{folder}/part-*").decode().splitlines())


def read_jobs(site: Site) -> None:
    owner = site.log_in("ann")
    other = site.log_in("bob")
    for job, wanted in WANTED["jobs"].items():
        status = json.loads(site.must("--output=json", "mr", "status", job, login=owner))
        same(job, subset(status, wanted), wanted)
        same(f"{job} for another user", site.may(other, "mr", "status", job), False)
    same("the output of the Python job", output_of(site, "/lake/top"), WANTED["top"])
    site.must("mr", "run", "convert", *READ_TABLE.split(), login=owner)
    rows = [json.loads(line, parse_float=str) for line in output_of(site, "/lake/again")]
    same("the loaded table", sorted(rows, key=lambda row: row["id"]), WANTED["table"])
    load = site.any().run(
        site.program, "mr", "run", "convert", *LOAD_OTHER_TYPE.split(), login=owner
    )
    same(load, (load.returncode, b"bigint" in load.stderr), (1, True))


def ask(site: Site, service: str, path: str, body: bytes = b"") -> str:
    head = {"host": f"{service}.example.test", "idempotency-key": os.urandom(8).hex()}
    method = "POST" if body else "GET"
    answer = once_served(site.nodes[-1], SERVICE_PORTS[service], path, body, None, head, method)
    return answer.decode().strip()


def read_stack(site: Site) -> None:
    """A C program waits in its innermost call, and each of its calls has numbers in its locals."""
    numbers = [row["number"] for row in WANTED["pushed"] if row["since"] <= site.generation]
    notes = "".join(f"{number}," for number in numbers)

    def read_options_and_files() -> None:
        same("its arguments and variables", ask(site, "stack", "/options"), WANTED["options"])
        same("its scratch files", ask(site, "stack", "/files"), f"{notes}|far|2|5000003")

    same("the innermost call", ask(site, "stack", "/top"), f"{len(numbers)} {numbers[-1]}")
    read_options_and_files()
    same("its open files", ask(site, "stack", "/open"), f"without a name|{len(notes)}")
    for place, number in reversed(list(enumerate(numbers))):
        wanted = f"{place + 1} {number} {number / 2:.1f} {sum(numbers[place:])}"
        same("the locals of a call", ask(site, "stack", "/pop"), wanted)
    site.must("service", "restart", "stack", "--lose-memory")
    read_options_and_files()
    status = site.must("--output=json", "service", "status", "stack")
    same("its secret is hidden", (b"Ahoy" in status, b"throw-away" in status), (True, False))


def read_components(site: Site) -> None:
    notes = "".join(f"{generation + 1};" for generation in range(site.generation))
    same("the counter", ask(site, "counter", "/count"), str(3 * site.generation + 1))
    same("its scratch file", ask(site, "counter", "/notes", b"now"), f"{notes}now")
    fetched = ask(site, "counter", f"/fetch/{outside.HOST}:{outside.PORT}/header")
    same("its secret header", fetched, '"Bearer throw-away-header"')
    same("a fresh instance", [ask(site, "fresh", "/count") for _ in range(2)], ["1", "1"])
    same("its scratch file", ask(site, "fresh", "/notes", b"now"), "kept;now")


def read_services(site: Site) -> None:
    def ordered(number: int) -> list[bytes]:
        key = site.must("kv", "get", f"clerk/{number}", "--print-value-only").strip()
        return [key, *(site.s3("GET", f"/lake/clerk/{number}{last}").body for last in "ab")]

    same("the service that gives orders", ask(site, "clerk", "/"), str(site.generation + 1))
    becomes("its next orders", lambda: ordered(site.generation + 1), [b"ordered"] * 3)
    same("its stored orders", ordered(site.generation), [b"by hand", b"by hand", b"ordered"])
    read_stack(site)
    read_components(site)
    for name, mode, kind in (
        ("stack", "durable", "command"),
        ("counter", "durable", "handler"),
        ("fresh", "pair", "handler"),
    ):
        wanted = {"mode": mode, "kind": kind, "owner": {"user": "ann"}}
        same(name, subset(site.listed("service", "status", name), wanted), wanted)
