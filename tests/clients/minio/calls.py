"""The calls of MinIO's SDK for Python: calls.py HOST:PORT."""

import sys
from datetime import UTC, datetime, timedelta
from io import BytesIO
from pathlib import Path

import urllib3
from minio import Minio, S3Error
from minio.commonconfig import ComposeSource, CopySource, Filter, Tags
from minio.datatypes import PostPolicy
from minio.deleteobjects import DeleteObject
from minio.lifecycleconfig import Expiration, LifecycleConfig, Rule
from minio.objectlockconfig import ObjectLockConfig
from minio.retention import Retention
from minio.sse import SseS3
from minio.sseconfig import Rule as SseRule
from minio.sseconfig import SSEConfig
from minio.versioningconfig import VersioningConfig

s3 = Minio(sys.argv[1], access_key="onefold", secret_key="onefold-secret", secure=False)
B, KEY, LARGE = "shelf", "a b/ü+1", bytes(range(256)) * 24_000
tomorrow = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)


def fails(code, call, *arguments, **named):
    try:
        call(*arguments, **named)
    except S3Error as error:
        assert error.code == code, error
    else:
        raise AssertionError(f"no {code}")


assert not s3.bucket_exists(B)
s3.make_bucket(B, object_lock=True)
assert [it.name for it in s3.list_buckets()] == [B]
s3.set_bucket_versioning(B, VersioningConfig("Enabled"))
assert s3.get_bucket_versioning(B).status == "Enabled"
tags = Tags()
tags["team"] = "a b"
expiry = Rule("Enabled", Filter(prefix="old/"), "old", expiration=Expiration(days=7))
for name, value in [
    ("tags", tags),
    ("lifecycle", LifecycleConfig([expiry])),
    ("encryption", SSEConfig(SseRule.new_sse_s3_rule())),
]:
    getattr(s3, f"set_bucket_{name}")(B, value)
    assert getattr(s3, f"get_bucket_{name}")(B), name
    getattr(s3, f"delete_bucket_{name}")(B)
    assert getattr(s3, f"get_bucket_{name}")(B) is None, name
s3.set_bucket_policy(B, Path("policy.json").read_text())
assert "GetObject" in s3.get_bucket_policy(B)
s3.delete_bucket_policy(B)
fails("NoSuchBucketPolicy", s3.get_bucket_policy, B)
assert s3.get_bucket_replication(B) is None
assert not s3.get_bucket_notification(B).queue_config_list
s3.delete_bucket_notification(B)
s3.set_object_lock_config(B, ObjectLockConfig("GOVERNANCE", 1, "Days"))
assert s3.get_object_lock_config(B).duration == 1
s3.delete_object_lock_config(B)

first = s3.put_object(B, KEY, BytesIO(b"hello"), 5, metadata={"shelf": "7"}, tags=tags, sse=SseS3())
assert s3.stat_object(B, KEY).metadata["x-amz-meta-shelf"] == "7"
assert s3.get_object(B, KEY, 1, 3).data == b"ell"
fails("InvalidRange", s3.get_object, B, KEY, 9)
s3.put_object(B, "large", BytesIO(LARGE), -1, part_size=5 << 20)
s3.compose_object(B, "joined", [ComposeSource(B, "large"), ComposeSource(B, KEY)])
s3.copy_object(B, "copy", CopySource(B, "joined"))
s3.fget_object(B, "copy", "fetched")
assert Path("fetched").read_bytes() == LARGE + b"hello"
s3.fput_object(B, "copy", "policy.json")
for options in [{}, {"use_api_v1": True}, {"include_user_meta": True, "fetch_owner": True}]:
    names = [it.object_name for it in s3.list_objects(B, recursive=True, **options)]
    assert names == [KEY, "copy", "joined", "large"], names
s3.delete_object_tags(B, KEY)
assert not s3.get_object_tags(B, KEY)
s3.set_object_tags(B, KEY, tags)
assert s3.get_object_tags(B, KEY) == tags

assert not s3.is_object_legal_hold_enabled(B, KEY)
s3.enable_object_legal_hold(B, KEY)
assert s3.is_object_legal_hold_enabled(B, KEY)
s3.disable_object_legal_hold(B, KEY)
assert s3.get_object_retention(B, KEY) is None
s3.set_object_retention(B, KEY, Retention("GOVERNANCE", tomorrow))
assert s3.get_object_retention(B, KEY).retain_until_date == tomorrow
s3.remove_object(B, KEY)
for call in s3.get_object, s3.stat_object:
    fails("NoSuchKey", call, B, KEY)
assert s3.get_object(B, KEY, version_id=first.version_id).data == b"hello"
assert len(list(s3.remove_objects(B, [DeleteObject(KEY, first.version_id)]))) == 1

assert urllib3.request("PUT", s3.presigned_put_object(B, "link"), body=b"x").status == 200
assert urllib3.request("GET", s3.presigned_get_object(B, "link")).data == b"x"
policy = PostPolicy(B, tomorrow)
policy.add_equals_condition("key", "form")
fields = {**s3.presigned_post_policy(policy), "key": "form", "file": ("form", b"x")}
assert urllib3.request("POST", f"http://{sys.argv[1]}/{B}", fields=fields).status == 204

fails("BucketNotEmpty", s3.remove_bucket, B)
versions = s3.list_objects(B, recursive=True, include_version=True)
versions = [DeleteObject(it.object_name, it.version_id) for it in versions]
assert not list(s3.remove_objects(B, versions, bypass_governance_mode=True))
s3.remove_bucket(B)
