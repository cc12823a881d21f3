"""Imports from a real MinIO under writes, and compares both stores with boto3.

Arguments: an address for MinIO, and the URL of the cluster's S3 port. Both take the access key of the environment.
"""

import json
import os
import random
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any

import boto3
import import_minio_users
from botocore.config import Config
from botocore.exceptions import ClientError

ADDRESS, TARGET = sys.argv[1:]
CONFIG = Config(retries={"max_attempts": 12}, region_name="us-east-1")
there = boto3.client("s3", endpoint_url=f"http://{ADDRESS}", config=CONFIG)
here = boto3.client("s3", endpoint_url=TARGET, config=CONFIG)
LATER = datetime.now(UTC).replace(microsecond=0) + timedelta(days=3)
FIELDS = """ETag LastModified ContentType ContentEncoding CacheControl Metadata ServerSideEncryption
    ObjectLockMode ObjectLockLegalHoldStatus ChecksumCRC32""".split()
NAMES = ["a b+c%20&<", "a-b", "a/b", "a0", "folder/", "grüße/名前?#", " edge "]


def start(bucket: str, *flags: str) -> subprocess.Popen[str]:
    command = ["onefold", "fs", "import", f"s3://{bucket}", f"/{bucket}", "--output=json", *flags]
    command.append(f"--s3-endpoint=http://{ADDRESS}")
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def end(process: subprocess.Popen[str], code: int = 0) -> Any:
    report, said = process.communicate()
    assert process.returncode == code, report + said
    return json.loads(report)


def contents(s3: Any, bucket: str) -> list[dict[str, Any]]:
    found = []
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket):
        for it in page.get("Versions", []) + page.get("DeleteMarkers", []):
            entry = {"key": it["Key"], "time": it["LastModified"], "latest": it["IsLatest"]}
            entry["null"] = it["VersionId"] == "null"
            if "Size" in it:
                entry["id"] = it["VersionId"]
                which = {"Bucket": bucket, "Key": it["Key"], "VersionId": it["VersionId"]}
                got = s3.get_object(**which)
                entry |= {field: got.get(field) for field in FIELDS}
                entry["until"] = str(got.get("ObjectLockRetainUntilDate"))[:19]
                entry["bytes"] = hash(got["Body"].read())
                entry["tags"] = sorted(map(str, s3.get_object_tagging(**which)["TagSet"]))
            found.append(entry)
    return sorted(found, key=lambda it: (it["key"], "bytes" in it))


def compare(bucket: str) -> None:
    for theirs, ours in zip(contents(there, bucket), contents(here, bucket), strict=True):
        assert theirs == ours, (theirs, ours)


def fill(bucket: str) -> None:
    for key, size in zip(NAMES, [1, 4096, 4097, 70_000, 0, 5_000_000, 0], strict=True):
        there.put_object(
            Bucket=bucket,
            Key=key,
            Body=os.urandom(size),
            Metadata={"of": "x y"},
            ContentType="a/b",
            ContentEncoding="gzip",
            CacheControl="no-cache",
            Tagging="a=1&b=2",
        )
    there.put_object(Bucket=bucket, Key="sealed", Body=b"x" * 9999, ServerSideEncryption="AES256")


def upload_in_parts(bucket: str, key: str, **more: str) -> None:
    which = {"Bucket": bucket, "Key": key}
    which["UploadId"] = there.create_multipart_upload(**which, **more)["UploadId"]
    parts = [
        {
            "PartNumber": at,
            "ETag": there.upload_part(**which, PartNumber=at, Body=os.urandom(size))["ETag"],
        }
        for at, size in enumerate([5 << 20, (5 << 20) + 7, 99], 1)
    ]
    there.complete_multipart_upload(**which, MultipartUpload={"Parts": parts})


def write(bucket: str, stop: threading.Event) -> None:
    draw = random.Random(1)
    while not stop.wait(0.02):
        which = {"Bucket": bucket, "Key": f"hot/{draw.randrange(8)}"}
        versions = there.list_object_versions(Bucket=bucket, Prefix=which["Key"])
        versions = versions.get("Versions", []) + versions.get("DeleteMarkers", [])
        if len(versions) > 3:
            there.delete_object(**which, VersionId=draw.choice(versions)["VersionId"])
        elif draw.random() < 0.3:
            there.delete_object(**which)
        else:
            there.put_object(**which, Body=draw.randbytes(draw.randrange(9000)))


def follow_under_writes(bucket: str) -> None:
    stop = threading.Event()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write, bucket, stop)
        process = start(bucket, "--follow", "--interval=1s", "--verify=content")
        assert process.stderr
        passes = (line for line in process.stderr if " among " in line)
        for _ in range(2):
            next(passes, None)
        stop.set()
    process.terminate()
    writer.result()
    end(process)
    compare(bucket)


def set_versioning(status: str) -> None:
    there.put_bucket_versioning(Bucket="plain", VersioningConfiguration={"Status": status})


def a_bucket_that_gets_versions() -> None:
    there.create_bucket(Bucket="plain")
    fill("plain")
    follow_under_writes("plain")
    there.delete_object(Bucket="plain", Key="a0")
    assert end(start("plain"))["surplus"] == 1
    set_versioning("Enabled")
    fill("plain")
    set_versioning("Suspended")
    there.put_object(Bucket="plain", Key="a-b", Body=b"null again")
    there.delete_object(Bucket="plain", Key="a/b")
    end(start("plain", "--delete"))
    compare("plain")


def stored_ids_of_delete_markers() -> None:
    there.create_bucket(Bucket="trash")
    there.put_bucket_versioning(Bucket="trash", VersioningConfiguration={"Status": "Enabled"})
    which = {"Bucket": "trash", "Key": "k"}
    markers = []
    there.put_object(**which, Body=b"old")
    markers.append(there.delete_object(**which)["VersionId"])
    there.put_object(**which, Body=b"new")
    end(start("trash"))
    # This one arrives after the version that it hides.
    markers.append(there.delete_object(**which)["VersionId"])
    assert "delete markers" not in str(end(start("trash"))["warnings"])
    assert end(start("trash"))["updated"] == 0

    def read(s3: Any, version: str) -> str:
        try:
            return str(s3.get_object(**which, VersionId=version))
        except ClientError as error:
            return str(error.response["Error"]["Code"])

    for s3 in there, here:
        assert [read(s3, marker) for marker in markers] == ["MethodNotAllowed"] * 2
        removed = s3.delete_object(**which, VersionId=markers[1])
        assert (removed["DeleteMarker"], removed["VersionId"]) == (True, markers[1])
        assert s3.get_object(**which)["Body"].read() == b"new"
        assert [read(s3, marker) for marker in markers] == ["MethodNotAllowed", "NoSuchVersion"]

    oldest = there.list_object_versions(Bucket="trash")["Versions"][-1]
    there.delete_object(**which, VersionId=oldest["VersionId"])
    assert "delete markers lose" in str(end(start("trash"))["warnings"])


def a_bucket_with_locks_and_settings() -> None:
    bucket = {"Bucket": "locked"}
    there.create_bucket(**bucket, ObjectLockEnabledForBucket=True)
    statement = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": ["s3:GetObject", "s3:GetObjectTagging"],
    }
    policy = {
        "Version": "2012-10-17",
        "Statement": [statement | {"Resource": "arn:aws:s3:::locked/a*"}],
    }
    there.put_bucket_policy(**bucket, Policy=json.dumps(policy))
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "a"}, "Expiration": {"Days": 9}}
    there.put_bucket_lifecycle_configuration(**bucket, LifecycleConfiguration={"Rules": [rule]})
    there.put_bucket_tagging(**bucket, Tagging={"TagSet": [{"Key": "team", "Value": "a"}]})
    fill("locked")
    upload_in_parts("locked", "parts")
    upload_in_parts("locked", "sealed", ServerSideEncryption="AES256")
    there.put_object(
        **bucket, Key="a0", Body=b"1", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=LATER
    )
    follow_under_writes("locked")
    assert here.head_object(**bucket, Key="parts", PartNumber=3)["ContentLength"] == 99
    assert here.get_bucket_lifecycle_configuration(**bucket)["Rules"] == [rule]
    assert here.get_bucket_tagging(**bucket)["TagSet"] == [{"Key": "team", "Value": "a"}]
    assert "locked/a*" in here.get_bucket_policy(**bucket)["Policy"]

    there.delete_object_tagging(**bucket, Key="a/b")
    there.put_object_legal_hold(**bucket, Key="a-b", LegalHold={"Status": "ON"})
    report = end(start("locked"))
    assert (report["read_bytes"], report["updated"]) == (0, 2), report
    for word in ["put-bucket-cors", "user import", "public-read", "multipart", "rewritten"]:
        assert word in str(report["warnings"]), report
    compare("locked")

    there.put_object_legal_hold(**bucket, Key="a-b", LegalHold={"Status": "OFF"})
    here.put_object(**bucket, Key="a/b", Body=b"written here")
    here.put_bucket_policy(
        **bucket, Policy=json.dumps(policy).replace("Allow", "Deny").replace("/a*", "/z*")
    )
    before = contents(here, "locked")
    report = end(start("locked", "--delete"), 1)
    assert {it["key"] for it in report["failures"]} == {None, "a-b", "a/b"}, report
    assert contents(here, "locked") == before
    assert "Deny" in here.get_bucket_policy(**bucket)["Policy"]


def main() -> None:
    variables = os.environ | {
        "MINIO_ROOT_USER": os.environ["AWS_ACCESS_KEY_ID"],
        "MINIO_ROOT_PASSWORD": os.environ["AWS_SECRET_ACCESS_KEY"],
        "MINIO_KMS_SECRET_KEY": "test:" + "A" * 43 + "=",
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
    }
    with subprocess.Popen(
        ["minio", "server", "--quiet", "--address", ADDRESS, "minio"], env=variables
    ) as minio:
        try:
            a_bucket_that_gets_versions()
            stored_ids_of_delete_markers()
            a_bucket_with_locks_and_settings()
            import_minio_users.check(ADDRESS, TARGET)
        finally:
            minio.kill()


main()
