"""What was taken away stays away, whatever is created under its name; and people with any names get in."""

import json
import shlex
import time
from pathlib import Path

from provider import CLIENT, SECRET, Provider
from support import (
    client,
    device_login,
    error_of,
    fails,
    make_buckets,
    onefold,
    read,
    refused,
    until,
    web_identity,
)


def configure(flags=""):
    onefold(
        f"provider add corp {provider.issuer} --client-id {CLIENT} --client-secret-file secret --replace {flags}"
    )


def token_of(name, groups=("staff",)):
    return provider.token(sub=f"of {name}", preferred_username=name, groups=groups)


def works(key, bucket="logs"):
    return error_of(lambda: read(key, bucket)) is None


def create_key(flags):
    key = json.loads(onefold(f"s3 key {flags} --output json"))
    return {"AccessKeyId": key["access_key"], "SecretAccessKey": key["secret_key"]}


def listed(access_key):
    keys = json.loads(onefold("s3 key list --output json"))
    return next((key for key in keys if key["access_key"] == access_key), None)


def old_tokens_end_with_their_person():
    for command in ["user remove bob", "user revoke-login bob --all"]:
        kept = token_of("bob")
        renamed = provider.token(sub="of bob", preferred_username="robert", groups=["staff"])
        key = web_identity(kept)
        onefold(command)
        for token in [kept, renamed]:
            refused(lambda token=token: web_identity(token, node=3), "AccessDenied", "revoked")
        assert works(web_identity(token_of("bob"))) and not works(key), command


def narrowing_a_provider_ends_its_sign_ins():
    configure("--role staff=admin")
    key = web_identity(token_of("ada"))
    assert works(key, "closed")
    configure()
    assert not works(key, "closed")
    assert works(web_identity(token_of("ada"))) and not works(key)


def an_older_token_brings_no_role_back():
    configure("--role chiefs=admin")
    tokens = []
    for group in ["staff", "chiefs", "staff"]:
        tokens.append(token_of("max", [group]))
        time.sleep(1)
    first, kept, last = tokens
    for token in [first, last, kept]:
        assert not works(web_identity(token), "closed")
    configure()


def a_longer_lifetime_revives_no_sign_in():
    configure("--session-lifetime 5s")
    web_identity(token_of("lee"))
    key = create_key("create --user lee")
    until(lambda: not works(key), "the sign-in expires")
    configure()
    assert not works(key)
    web_identity(token_of("lee"))
    until(lambda: works(key), "the next sign-in counts")


def an_unbound_token_signs_nobody_in():
    onefold("user add builder")
    onefold("provider bind corp 'of ci' builder")
    kept = token_of("ci")
    onefold("provider unbind corp 'of ci'")
    refused(lambda: web_identity(kept), "AccessDenied", "revoked")


def keys_of_a_subject_do_not_return_with_its_binding():
    onefold("user add loader")
    onefold("group add staff loader")
    add = f"provider add k8s {provider.issuer} --audience pods"
    onefold(add)
    onefold("provider bind k8s 'etl:*' loader")
    other_audience = [f"{add}-only --replace", f"{add} --replace"]
    for commands in [["provider unbind k8s 'etl:*'"], ["provider remove k8s", add], other_audience]:
        kept = provider.token(aud="pods", sub="etl:a")
        key = web_identity(kept)
        for command in [*commands, "provider bind k8s 'etl:*' loader"]:
            onefold(command)
        assert not works(key), commands
        refused(lambda kept=kept: web_identity(kept), "AccessDenied", "revoked")
        assert works(web_identity(provider.token(aud="pods", sub="etl:a")))
    onefold("provider remove k8s")


def a_key_keeps_its_limits_and_its_temporary_keys_stay_ended():
    same = "create --access-key app --secret-key app-secret"
    key = create_key(f"{same} --bucket logs --name 'nightly report'")
    sts = client("sts", 1, key)
    temporary = sts.assume_role(RoleArn="arn:aws:iam::onefold:role/any", RoleSessionName="test")[
        "Credentials"
    ]
    assert works(temporary)
    renewed = create_key("create --access-key app")
    assert works(renewed) and not works(renewed, "closed") and not works(key)
    assert works(create_key(same)) and not works(temporary)
    assert not works(create_key(f"{same} --read-only"), "closed")
    assert listed("app")["name"] == "nightly report"
    until(lambda: listed("app")["last_used_s"], "another node tells of the key's use")


def a_successor_has_the_rights_of_its_key():
    key = create_key("create --access-key old")
    denial = {
        "Effect": "Deny",
        "Principal": {"AWS": "arn:aws:iam::onefold:user/old"},
        "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::closed/*",
    }
    client("s3", 1, key).put_bucket_policy(
        Bucket="closed", Policy=json.dumps({"Statement": denial})
    )
    second = create_key("rotate old")
    assert works(key) and works(second) and not works(second, "closed")
    fails("s3 key rotate old", "rotated already")
    fails("s3 key create --access-key old", "ends with its overlap")
    third = create_key(f"rotate {second['AccessKeyId']} --overlap 0s")
    assert works(third) and not works(third, "closed") and not works(second)
    until(lambda: not listed(second["AccessKeyId"]), "the expired key is removed")


def any_name_stays_text():
    homes = {
        "Effect": "Allow",
        "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::closed/${aws:username}",
    }
    Path("homes.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": homes}))
    for name, group in [
        ("o'näme+1@example.com", "/eng/data"),
        ("*", "Data Science"),
        ("a", "数据"),
    ]:
        quoted = shlex.quote(group.lstrip("/"))
        onefold(f"group add {quoted}")
        onefold(f"group grant {quoted} read:bucket/logs")
        onefold(f"group policy {quoted} homes.json")
        key = web_identity(token_of(name, [group]))
        assert works(key) and works(key, "closed") == (name == "a"), name
    refused(lambda: web_identity(token_of("line\nend")), "AccessDenied", "control character")
    refused(lambda: web_identity(token_of("app")), "AccessDenied", "belongs to an access key")


def a_login_outlasts_a_busy_provider_and_asks_for_missing_claims():
    def confirm(url):
        provider.failures = [502, 429, 502, 502]
        provider.confirm(url, {"sub": "9"})

    provider.user_info = {"sub": "9", "preferred_username": "Zoë Müller", "groups": ["staff"]}
    code, said = device_login("corp", "zoe", confirm)
    assert code == 0 and "logged in as Zoë Müller" in said, said
    assert onefold("--login zoe fs cat /logs/a") == "content"
    provider.user_info["sub"] = "10"
    code, said = device_login("corp", "other", lambda url: provider.confirm(url, {"sub": "9"}))
    assert code != 0 and "another subject" in said, said


provider = Provider()
Path("secret").write_text(SECRET)
make_buckets("logs", "closed")
onefold("group add staff")
onefold("group grant staff read:bucket/logs")
configure()
old_tokens_end_with_their_person()
narrowing_a_provider_ends_its_sign_ins()
an_older_token_brings_no_role_back()
a_longer_lifetime_revives_no_sign_in()
an_unbound_token_signs_nobody_in()
keys_of_a_subject_do_not_return_with_its_binding()
a_key_keeps_its_limits_and_its_temporary_keys_stay_ended()
a_successor_has_the_rights_of_its_key()
any_name_stays_text()
a_login_outlasts_a_busy_provider_and_asks_for_missing_claims()
