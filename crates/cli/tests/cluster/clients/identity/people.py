"""People who sign in at a provider: in the console, with `onefold login`, and at STS."""

import json
import subprocess
import time
from pathlib import Path

from provider import CLIENT, SECRET, Provider
from support import (
    Console,
    audit_text,
    audited,
    device_login,
    fails,
    make_buckets,
    onefold,
    read,
    refused,
    until,
    web_identity,
)

ANN = {"sub": "1", "preferred_username": "ann", "groups": ["/staff", "analysts"]}
ADA = {"sub": "2", "preferred_username": "ada", "groups": ["staff", "platform"]}


def configure(flags=""):
    onefold(
        f"provider add corp {provider.issuer} --client-id {CLIENT} --client-secret-file secret --replace "
        f"--role platform=admin --allow-group staff {flags}"
    )


def log_in(claims, login, flags=None):
    return device_login("corp", login, lambda url: provider.confirm(url, claims), flags)


def sign_in(claims, change=lambda query: query):
    """Begins at one node, and finishes at another. Gives the browser, and the status and text of the last answer."""
    browser = Console()
    status, begun = browser.ask(
        1, "providers", {"provider": "corp", "redirect_url": "https://localhost/"}
    )
    assert status == 200, begun
    query = change(provider.authorize(begun["url"], claims))
    status, answer = browser.ask(
        2, "session", {"provider": {"ticket": begun["ticket"], "query": query}}
    )
    browser.proof = answer["proof"] if status == 200 else ""
    return browser, status, answer


def groups_and_roles_come_from_the_claim():
    code, said = log_in(ANN, "ann")
    assert code == 0 and "logged in as ann" in said, said
    assert onefold("--login ann fs cat /logs/a") == "content"
    fails("--login ann fs cat /closed/a", "ann may not")
    assert "analysts" in onefold("--login ann user list") and "ann" in onefold("group list")
    audited("changes", "login.sign_in", '"user":"ann"')
    fails("group leave analysts ann", "identity provider")
    fails("user set-role ann admin", "provider corp")
    fails("user add ann", "--provider corp")

    assert Console().ask(3, "providers") == (200, ["corp"])
    browser, status, answer = sign_in(ADA)
    assert status == 200, answer
    me = browser.ask(2, "session")[1]
    assert (me["name"], me["role"]) == ("ada", "admin") and me["ends_s"] <= time.time() + 8 * 3600
    assert log_in(ADA, "ada")[0] == 0
    schedule = "backup schedule set $PWD/backups --every 24h 2>&1"
    assert "expires, and so does this schedule" in onefold(f"--login ada {schedule}")
    assert "so does this schedule" not in onefold(schedule)
    onefold("backup schedule remove")
    # A later sign-in changes the rights of earlier ones, and an earlier token does not change them back.
    earlier = provider.token(**ADA, iat=int(time.time()) - 5)
    sign_in({**ADA, "preferred_username": "renamed", "groups": ["staff"]})
    refused(lambda: read(web_identity(earlier), "closed"), "AccessDenied")
    me = browser.ask(2, "session")[1]
    assert (me["name"], me["role"]) == ("ada", "member")


def wrong_sign_ins_are_refused_with_their_cause():
    for claims, cause in [
        ({**ANN, "groups": ["analysts"]}, "no group that may sign in"),
        ({**ANN, "sub": "3"}, "belongs to another user"),
        ({**ANN, "sub": "3", "preferred_username": "local"}, "name local belongs to another user"),
        ({**ADA, "sub": "3", "preferred_username": "root"}, "no user can be named"),
        ({**ANN, "sub": "3", "preferred_username": None}, "lacks the claim preferred_username"),
        ({**ANN, "nonce": "replayed"}, "another nonce"),
        ({**ANN, "aud": "another-client"}, "another audience"),
        ({**ANN, "exp": 1}, "has expired"),
    ]:
        _, status, answer = sign_in(claims)
        assert status == 403 and cause in answer, (cause, answer)
        audited("refusals", "console.sign_in", cause)
    for change in (
        lambda query: query.replace("state=", "state=x"),
        lambda query: query.replace("iss=", "iss=x"),
    ):
        assert "another sign-in" in sign_in(ANN, change)[2]
    assert "invalid_grant" in sign_in(ANN, lambda query: query.replace("code=", "code=x"))[2]
    code, said = log_in(False, "declined")
    assert code == 1 and "access_denied" in said and not Path("declined").exists(), said
    audited("refusals", "login.poll", "access_denied")
    fails("login --provider other --login ann", "people sign in at corp")
    fails("login --provider corp --login new --endpoint $PEER1", "--ca-file")
    assert SECRET not in audit_text() + onefold("provider list --output json")


def all_access_ends_with_the_sign_in():
    browser, _, _ = sign_in(ANN)
    temporary = web_identity(provider.token(**ANN))
    made = json.loads(onefold("--login ann s3 key create --output json"))
    permanent = {"AccessKeyId": made["access_key"], "SecretAccessKey": made["secret_key"]}
    assert read(temporary, "logs") == read(permanent, "logs") == b"content"
    assert "when the sign-in at corp expires" in onefold(
        "--login ann user can ann discover cluster"
    )
    with open("watched", "w") as output:
        watch = subprocess.Popen(
            ["onefold", "--login", "ann", "kv", "watch", "colour"], stdout=output, stderr=output
        )
    try:
        until(
            lambda: onefold("kv put colour blue") and "blue" in Path("watched").read_text(),
            "the watch begins",
        )
        time.sleep(1)
        configure("--session-lifetime 1s")
        until(lambda: browser.ask(2, "session")[0] == 401, "the session ends")
        # The watch has lost its connection, and asks for a new one.
        audited("refusals", '"action":"login"', "sign-in at corp has expired")
        onefold("kv put colour green")
        assert watch.wait(120) == 1
        assert "run `onefold login` again" in Path("watched").read_text()
    finally:
        watch.kill()
    for key in temporary, permanent:
        refused(lambda key=key: read(key, "logs"), "AccessDenied", "sign-in at corp has expired")
    fails("--login ann fs cat /logs/a", "")
    fails("user can ann read bucket/logs/a", "sign-in at corp has expired")
    assert "green" not in Path("watched").read_text()

    # The former login says where the cluster is.
    configure()
    code, said = log_in(ANN, "ann", flags="")
    assert code == 0 and read(permanent, "logs") == b"content", said


def an_outage_locks_nobody_out_who_is_in():
    provider.is_down = True
    code, said = log_in(ANN, "later")
    assert code == 1 and "the identity provider corp cannot be used" in said, said
    assert onefold("--login ann fs cat /logs/a") == "content"
    assert (
        Console().ask(1, "session", {"link": onefold("console").strip().split("#link=")[1]})[0]
        == 200
    )
    onefold("provider remove corp")
    fails("user can ann read bucket/logs/a", "provider corp was removed")


provider = Provider()
Path("secret").write_text(SECRET + "\n")
make_buckets("logs", "closed")
onefold("user add local")
onefold("group add analysts")
onefold("group grant analysts read:bucket/logs read:keyspace/default")
configure()
groups_and_roles_come_from_the_claim()
wrong_sign_ins_are_refused_with_their_cause()
all_access_ends_with_the_sign_in()
an_outage_locks_nobody_out_who_is_in()
