"""A second import of MinIO's users ends what has ended there, and brings back nothing that has ended here."""

import json
import zipfile

from support import error_of, make_buckets, onefold, read

SECRET = "a-long-secret"
EVERYTHING = {"Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::*"]}
NAMES = ["removed", "narrowed", "leaver", "member", "disbanded", "disabled", "deleted", "stays"]


def run_import(users, flags=""):
    records = {
        "policies": {"all": {"Version": "2012-10-17", "Statement": [EVERYTHING]}},
        "users": users,
        "groups": {
            "ops": {"status": "enabled", "members": ["leaver", "member"]},
            "old": {"status": "enabled", "members": ["disbanded"]},
        },
        "svcaccts": {
            "leaked": {
                "parent": "removed",
                "secretKey": SECRET,
                "status": "on",
                "expiration": "1970-01-01T00:00:00Z",
            }
        },
        "user_mappings": {
            name: {"policy": "all"}
            for name in users
            if name not in ["leaver", "member", "disbanded"]
        },
        "group_mappings": {"ops": {"policy": "all"}, "old": {"policy": "all"}},
    }
    with zipfile.ZipFile("iam.zip", "w") as archive:
        for kind, content in records.items():
            archive.writestr(f"iam-assets/{kind}.json", json.dumps(content))
    return onefold(f"user import iam.zip {flags}")


def works(access_key, secret=SECRET):
    key = {"AccessKeyId": access_key, "SecretAccessKey": secret}
    return error_of(lambda: read(key, "logs")) is None


make_buckets("logs")
users = {name: {"secretKey": SECRET, "status": "enabled"} for name in NAMES}
run_import(users)
assert all(works(name) for name in [*NAMES, "leaked"])

onefold("user remove removed")
onefold("user policy narrowed --none")
onefold("group leave ops leaver")
onefold("group remove old")
successor = json.loads(onefold("s3 key rotate disabled --output json"))
onefold("s3 key rotate stays")
del users["deleted"]
users["disabled"]["status"] = "disabled"
for name in ["removed", "member"]:
    users[name]["secretKey"] = "another-secret"

said = run_import(users)
assert [name for name in NAMES if works(name)] == ["deleted", "stays"], said
assert works("member", "another-secret") and not works("removed", "another-secret")
assert not works(successor["access_key"], successor["secret_key"])
assert '"deleted" works here, and MinIO lacks it' in said, said
assert said.count("MinIO lacks it") == 1 and '"stays" was rotated here' in said, said

said = run_import(users, "--readmit removed --readmit ops")
assert works("removed", "another-secret") and works("leaver")
assert not works("leaked") and '"leaked" was revoked here' in said, said
