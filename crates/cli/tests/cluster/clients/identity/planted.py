"""Gives a marked secret to all that takes one, provokes errors, and looks for the marks. It runs at a single node."""

import os
import tarfile
from pathlib import Path

from provider import CLIENT, Provider
from support import (
    ROLE,
    Console,
    audit_text,
    client,
    error_of,
    https,
    make_buckets,
    onefold,
    run,
    until,
    web_identity,
)

MARK = "planted"
NOBODY = os.environ["HTTP9"]
shown = {}


def ask(command):
    done = run(command)
    shown[command] = done.stdout + done.stderr


def ask_s3(name, call):
    error = error_of(call)
    assert error, name
    shown[name] = str(error)


def planted_file(name):
    Path(name).write_text(f"{MARK}-{name}")
    return name


make_buckets("logs")
key = {"AccessKeyId": "app", "SecretAccessKey": f"{MARK}-key"}
onefold(f"s3 key create --access-key app --secret-key {MARK}-key")
s3 = client("s3", 1, key)
temporary = client("sts", 1, key).assume_role(RoleArn=ROLE, RoleSessionName="test")["Credentials"]
client("s3", 1, temporary).get_object(Bucket="logs", Key="a")
for name, wrong in [
    ("a wrong secret", {**key, "SecretAccessKey": f"{MARK}-wrong"}),
    ("a stray token", {**key, "SessionToken": f"{MARK}-token"}),
]:
    ask_s3(name, lambda wrong=wrong: client("s3", 1, wrong).get_object(Bucket="logs", Key="a"))
own_key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": MARK.ljust(32, "-")}
ask_s3("a key for a plain object", lambda: s3.get_object(Bucket="logs", Key="a", **own_key))
ask(f"s3 key create --access-key app --secret-key '{MARK} with a space'")

provider = Provider()
onefold(
    f"provider add corp {provider.issuer} --client-id {CLIENT} --client-secret-file {planted_file('client')}"
)
ask("login --provider corp --login ann --endpoint $PEER1 --ca-file n1/tls/ca.pem")
ask(
    f"provider add k8s http://{NOBODY} --audience a --jwks-url http://{NOBODY}/ --jwks-token-file {planted_file('jwks')}"
)
foreign = provider.token(sub="1", aud="other")
ask_s3("a token for another audience", lambda: web_identity(foreign))

onefold(
    f"s3 webhook add hook 'http://{NOBODY}/{MARK}-path?key={MARK}' --token-file {planted_file('hook')}"
)
rule = {"QueueArn": "arn:aws:sqs:::hook", "Events": ["s3:ObjectCreated:*"]}
s3.put_bucket_notification_configuration(
    Bucket="logs", NotificationConfiguration={"QueueConfigurations": [rule]}
)
s3.put_object(Bucket="logs", Key="b", Body=b"")
s3.delete_objects(Bucket="logs", Delete={"Objects": [{"Key": "b"}]})
until(lambda: "refused" in onefold("s3 webhook status"), "the webhook fails")

ask("s3 kms create ledger --vault-key ledger")
ask(f"kv user add carl <{planted_file('password')}")
ask(f"login --login late --token onefold1_{MARK}")
os.environ.update(AWS_ACCESS_KEY_ID="nobody", AWS_SECRET_ACCESS_KEY=f"{MARK}-aws")
ask(
    "backup schedule set s3://saved --every 1h --s3-endpoint https://$S31 --ca-bundle n1/tls/ca.pem"
)
ask("fs import s3://logs /copy --s3-endpoint https://$S31 --ca-bundle n1/tls/ca.pem")

listings = [
    "s3 key list",
    "provider list",
    "s3 webhook list",
    "s3 webhook status",
    "s3 kms list",
    "user list",
]
for command in [*listings, "backup schedule show", "status --workers", "doctor"]:
    ask(command)
    ask(f"{command} --output json")
    assert "Usage:" not in shown[command], shown[command]
# Administrators alone can list the webhooks, and are shown the URLs that they gave.
for command in ["s3 webhook list", "s3 webhook list --output json"]:
    shown[command] = shown[command].replace(f"/{MARK}-path?key={MARK}", "")
ask("doctor --bundle bundle.tar.gz")
with tarfile.open("bundle.tar.gz") as bundle:
    for member in filter(tarfile.TarInfo.isfile, bundle):
        shown[member.name] = bundle.extractfile(member).read().decode(errors="replace")
for page in ["metrics", "status", "health"]:
    shown[page] = https(f"https://{os.environ['HTTP1']}/{page}")[1]
shown["console"] = str(Console().ask(1, "providers"))
until(
    lambda: '"deleted":[{"key":"b"}]' in Path("access.jsonl").read_text(), "the deletion is logged"
)
shown["audit log"] = audit_text()
for name in ["access.jsonl", "n1.log"]:
    shown[name] = Path(name).read_text(errors="replace")

secrets = [MARK, temporary["SecretAccessKey"], temporary["SessionToken"], foreign]
leaks = [
    (place, line)
    for place, text in shown.items()
    for line in text.splitlines()
    if any(secret in line for secret in secrets)
]
assert not leaks, leaks[:10]
