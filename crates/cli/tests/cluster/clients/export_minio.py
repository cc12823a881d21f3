"""Exports to a real MinIO under writes and faults, and compares both stores with boto3.

Arguments: an address for MinIO, the URL of the cluster's S3 port, and the folder of `onefold dev`.
Both stores take the access key of the environment.
"""

import io
import json
import os
import random
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from email.header import decode_header, make_header
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config

ADDRESS, SOURCE, DATA_DIR = sys.argv[1:]
CONFIG = Config(retries={"max_attempts": 12}, region_name="us-east-1")
there = boto3.client("s3", endpoint_url=f"http://{ADDRESS}", config=CONFIG)
here = boto3.client("s3", endpoint_url=SOURCE, config=CONFIG)
FIELDS = "ContentType ContentEncoding CacheControl ContentDisposition ServerSideEncryption".split()
SIZES = {"a b+c%20&<": 1, "a-b": 4096, "a/b": 4097, "a0": 0, "folder/": 0, "grüße/名前?#": 70_000}
LOG = Path("export.log")


@contextmanager
def minio() -> Iterator[None]:
    variables = os.environ | {
        "MINIO_ROOT_USER": os.environ["AWS_ACCESS_KEY_ID"],
        "MINIO_ROOT_PASSWORD": os.environ["AWS_SECRET_ACCESS_KEY"],
        "MINIO_KMS_SECRET_KEY": "test:" + "A" * 43 + "=",
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
    }
    command = ["minio", "server", "--quiet", "--address", ADDRESS, "minio"]
    with subprocess.Popen(command, env=variables) as server:
        try:
            there.list_buckets()
            yield
        finally:
            server.kill()


def onefold(words: str, stdin: bytes = b"") -> bool:
    command = ["onefold", *words.split()]
    return subprocess.run(command, input=stdin, capture_output=True, check=False).returncode == 0


def until(what: str, holds: Callable[[], bool]) -> None:
    give_up = time.monotonic() + 300
    while not holds():
        assert time.monotonic() < give_up, f"waited for {what}: {LOG.read_text()}"
        time.sleep(0.3)


def insist(words: str) -> None:
    until(words, lambda: onefold(words))


def start(bucket: str, *flags: str) -> subprocess.Popen[bytes]:
    command = ["onefold", "fs", "export", f"/{bucket}", f"s3://{bucket}", "--output=json", *flags]
    command.append(f"--s3-endpoint=http://{ADDRESS}")
    with LOG.open("w") as log:
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log)


def end(process: subprocess.Popen[bytes], code: int = 0) -> Any:
    report, _ = process.communicate()
    assert process.returncode == code, report.decode() + LOG.read_text()
    return json.loads(report)


def contents(s3: Any, bucket: str) -> dict[str, Any]:
    found = {}
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket):
        for listed in page.get("Contents", []):
            which = {"Bucket": bucket, "Key": listed["Key"]}
            got = s3.get_object(**which)
            entry = {field: got.get(field) for field in FIELDS}
            entry["etag"] = got["Metadata"].pop("onefold-etag", got["ETag"]).strip('"').split()[0]
            for name, value in got["Metadata"].items():
                entry[name] = str(make_header(decode_header(value)))
            entry["bytes"] = hash(got["Body"].read())
            entry["tags"] = sorted(map(str, s3.get_object_tagging(**which)["TagSet"]))
            found[listed["Key"]] = entry
    return found


def compare(bucket: str) -> None:
    ours = contents(here, bucket)
    theirs = contents(there, bucket)
    assert ours
    for key in ours | theirs:
        assert ours.get(key) == theirs.get(key), (key, ours.get(key), theirs.get(key))


def every_kind_of_object() -> None:
    bucket = {"Bucket": "kinds"}
    here.create_bucket(**bucket)
    for key, size in SIZES.items():
        here.put_object(
            **bucket,
            Key=key,
            Body=os.urandom(size),
            Metadata={"of": "x  y", "city": "=?UTF-8?B?S8O2bG4=?="},
            ContentType="a/b",
            ContentEncoding="gzip",
            ContentDisposition='attachment; filename="a b"',
            CacheControl="no-cache",
            Tagging="b=2&a=1%20%2B",
        )
    sealed = {"ServerSideEncryption": "AES256"}
    here.put_object(**bucket, Key="sealed", Body=b"x" * 9999, **sealed)
    here.upload_fileobj(io.BytesIO(os.urandom(9 << 20)), "kinds", "parts", {"Tagging": "a=1"})
    here.upload_fileobj(io.BytesIO(os.urandom(9 << 20)), "kinds", "sealed parts", sealed)
    assert onefold("fs put - /kinds/large", os.urandom(17 << 20))
    assert onefold("fs append /kinds/log", b"a record")
    report = end(start("kinds", "--verify=content", "--bytes-per-second=50M"))
    assert (report["copied"], report["updated"]) == (11, 0), report
    compare("kinds")
    assert there.head_object(**bucket, Key="parts")["Metadata"] == {}

    here.delete_object_tagging(**bucket, Key="a/b")
    here.put_object_tagging(
        **bucket, Key="large", Tagging={"TagSet": [{"Key": "a b", "Value": ""}]}
    )
    report = end(start("kinds"))
    assert (report["read_bytes"], report["updated"]) == (0, 2), report
    here.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
    here.copy_object(**bucket, Key="a-b", CopySource="kinds/a-b", MetadataDirective="REPLACE")
    here.delete_object(**bucket, Key="a0")
    assert "only the latest" in str(end(start("kinds", "--delete"))["warnings"])
    compare("kinds")

    here.put_object(**bucket, Key="hers", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    here.put_object(**bucket, Key="x//y")
    here.put_object(**bucket, Key="x/../y")
    here.put_object(**bucket, Key="/sealed")
    here.put_object(**bucket, Key="log/below")
    report = end(start("kinds"), 1)
    failed = [found["key"] for found in report["failures"]]
    assert failed == ["/sealed", "hers", "x/../y", "x//y"], report
    assert there.head_object(**bucket, Key="sealed")["ContentLength"] == 9999
    assert "does not list" in str(report["warnings"])
    assert "Uploads" not in there.list_multipart_uploads(**bucket)


def write(stop: threading.Event) -> int:
    draw = random.Random(1)
    done = 0
    while not stop.wait(0.05):
        folder, other = (f"/busy/{number}" for number in draw.sample(range(5), 2))
        file = f"{folder}/f{draw.randrange(4)}"
        choices = [f"put - {file}"] * 4 + [f"append {file}", f"rm {file}", f"rm -r {folder}"]
        choices += [f"mv {folder}/ {other}/", f"mv {file} {other}/g", f"undelete {file}"]
        done += onefold(f"fs {draw.choice(choices)}", draw.randbytes(draw.randrange(1, 9000)))
    return done


def catch_up() -> None:
    # Changes of one page are exported in any order, so only the second key shows that all are done.
    for key in [os.urandom(4).hex() for _ in range(2)]:
        here.put_object(Bucket="busy", Key=key)
        waiting = {"Delay": 1, "MaxAttempts": 300}
        there.get_waiter("object_exists").wait(Bucket="busy", Key=key, WaiterConfig=waiting)


def other_groups() -> list[str]:
    """Three that the bucket is not in. It cannot return to one that it has just left."""
    listed = subprocess.check_output(["onefold", "fs", "groups", "--buckets", "--output=json"])
    own = {place["group"] for place in json.loads(listed) if place["bucket"] == "busy"}
    return sorted({f"files/{number}" for number in range(1, 5)} - own)[:3]


def faults_under_writes() -> None:
    stop = threading.Event()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write, stop)
        try:
            until("the outage", lambda: "waits and tries again" in LOG.read_text())
            with minio():
                insist("fs mv /busy/wide/ /busy/renamed/")
                for node, group in enumerate(other_groups(), 1):
                    insist(f"dev node kill {node} --data-dir={DATA_DIR}")
                    insist(f"fs groups --move /busy --to {group}")
                    insist(f"dev node start {node} --data-dir={DATA_DIR}")
                    insist("status")
                insist("fs mv /busy/renamed/ /other/wide/")
        finally:
            stop.set()
    assert writer.result() > 0


def main() -> None:
    with minio():
        every_kind_of_object()
        assert onefold("fs mkdir /busy /other")
        for number in range(300):
            here.put_object(Bucket="busy", Key=f"wide/{number}", Body=str(number))
        process = start("busy", "--follow", "--delete", "--interval=100ms")
        until("the first copy", lambda: "following" in LOG.read_text())
    try:
        faults_under_writes()
        with minio():
            catch_up()
            until("retries", lambda: LOG.read_text().endswith("not exported: 0\n"))
            # Before the last comparison, which would mend what the journal had missed.
            compare("busy")
            assert LOG.read_text().count("following") == 1, LOG.read_text()
            process.terminate()
            end(process)
    finally:
        process.kill()


main()
