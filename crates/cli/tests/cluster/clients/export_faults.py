"""Exports to a scripted store that throttles, damages bytes, lists backwards and fills up.

Argument: the URL of the cluster's own S3 port.
"""

import hashlib
import json
import subprocess
import sys
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

objects: dict[str, tuple[bytes, dict[str, str]]] = {}
faults: set[str] = set()
# What happens while a key is uploaded the next time.
during: dict[str, Callable[[], None]] = {}
listings: list[str] = []
aborted: list[str] = []


def happens_once(fault: str) -> bool:
    happens = fault in faults
    faults.discard(fault)
    return happens


class Store(BaseHTTPRequestHandler):
    @property
    def key(self) -> str:
        return unquote(urlsplit(self.path).path).removeprefix("/copy/")

    def answer(self, status: int, body: bytes = b"", headers: dict[str, str] | None = None) -> None:
        self.send_response_only(status)
        for name, value in {**(headers or {}), "content-length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)

    def refuse(self, status: int, code: str) -> None:
        self.answer(status, f"<Error><Code>{code}</Code></Error>".encode())

    def do_GET(self) -> None:
        if self.key in objects:
            self.answer(200, *objects[self.key])
        elif self.key:
            self.refuse(404, "NoSuchKey")
        else:
            listings.append(parse_qs(urlsplit(self.path).query).get("prefix", [""])[0])
            contents = "".join(
                f"<Contents><Key>{key}</Key><Size>{len(body)}</Size><ETag>{headers['etag']}</ETag>"
                "<LastModified>2020-02-02T02:02:02Z</LastModified></Contents>"
                for key, (body, headers) in sorted(objects.items(), reverse="backwards" in faults)
            )
            self.answer(200, f"<L><IsTruncated>false</IsTruncated>{contents}</L>".encode())

    do_HEAD = do_GET

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        during.pop(self.key, lambda: None)()
        if happens_once("throttled"):
            self.refuse(503, "SlowDown")
        elif happens_once("full"):
            self.refuse(507, "StorageFull")
        elif self.key == "forbidden":
            self.refuse(403, "AccessDenied")
        elif not happens_once("hangs up"):
            body = body[::-1] if self.key == "damaged" else body
            kept = ("x-amz-meta-",) if "forgetful" in faults else ("x-amz-meta-", "content-type")
            headers = {name: value for name, value in self.headers.items() if name.startswith(kept)}
            headers["etag"] = "opaque" if "opaque" in faults else hashlib.md5(body).hexdigest()
            if "uploadId" not in self.path:
                objects[self.key] = (body, headers)
            self.answer(200, b"", headers)

    def do_POST(self) -> None:
        if self.rfile.read(int(self.headers["content-length"])):
            self.refuse(200, "InternalError")
        else:
            self.answer(200, b"<R><UploadId>1</UploadId></R>")

    def do_DELETE(self) -> None:
        if "uploadId" in self.path:
            aborted.append(self.key)
        else:
            del objects[self.key]
        self.answer(204)


def shell(commands: str) -> None:
    put = "put() { for key; do echo $key | onefold fs put - /data/$key; done; }"
    subprocess.run(["bash", "-ec", f"{put}; {commands}"], check=True)


def start(arguments: str, endpoint: str = "") -> subprocess.Popen[str]:
    endpoint = endpoint or f"http://127.0.0.1:{server.server_port}"
    command = f"onefold fs export --output=json --parallel=4 --s3-endpoint={endpoint} {arguments}"
    return subprocess.Popen(
        command.split(), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )


def end(process: subprocess.Popen[str], code: int) -> Any:
    report, said = process.communicate()
    assert process.returncode == code, report + said
    return json.loads(report) if report else said


def run(code: int, flags: str = "") -> Any:
    return end(start(f"/data s3://copy {flags}"), code)


def failures_are_retried_or_reported() -> None:
    shell("put a in/b in/c damaged forbidden large; onefold fs truncate /data/large --size 17M")
    faults.update({"throttled", "hangs up"})
    report = run(1)
    assert [found["key"] for found in report["failures"]] == ["damaged", "forbidden", "large"]
    assert sorted(objects) == ["a", "in/b", "in/c"] and set(aborted) == {"large"}
    shell("onefold fs rm /data/damaged /data/forbidden /data/large")
    objects["a"] = (b"x\n", objects["a"][1])
    assert run(0, "--verify=content")["copied"] == 1 and objects["a"][0] == b"a\n"


def an_unusual_store_gets_nothing_twice() -> None:
    objects.clear()
    faults.update({"opaque", "backwards"})
    assert run(0)["copied"] == 3
    report = run(0, "--force-delete")
    assert (report["read_bytes"], report["removed"]) == (0, 0), report
    objects.clear()
    faults.add("forgetful")
    assert "does not keep the header content-type" in str(run(0)["warnings"])
    faults.clear()


def deletions_travel_only_on_request() -> None:
    shell("onefold fs rm /data/in/c")
    assert run(0)["surplus"] == 1 and "in/c" in objects
    assert run(0, "--delete")["removed"] == 1
    objects.update({f"foreign/{number}": objects["a"] for number in range(10)})
    assert run(1, "--delete")["is_removal_stopped"] and ".onefold-export-stopped" in objects
    # So few would stop no export by themselves.
    del objects["foreign/0"]
    assert run(1, "--delete")["surplus"] == 9
    assert run(0, "--force-delete")["removed"] == 9 and len(objects) == 2


def wrong_places_and_missing_rights_are_refused() -> None:
    assert "no such folder" in end(start("/data/typo s3://copy --delete"), 1)
    assert "no bucket" in end(start("/typo s3://copy --delete"), 1)
    assert "here first" in end(start("s3://copy /data"), 2)
    for places in ["/data s3://data/again", "/data/in s3://data --force-delete"]:
        assert "this very bucket" in end(start(places, sys.argv[1]), 1)
    assert "ann" in run(1, "--login=ann")
    shell("onefold user grant ann read:bucket/data")
    end(start("/data/in s3://copy/hers --login=ann"), 0)
    assert objects.pop("hers/b")[0] == b"in/b\n"


def following_outlasts_a_full_target_and_a_gap(process: subprocess.Popen[str]) -> None:
    def wait_for(words: str) -> None:
        assert process.stderr and any(words in line for line in process.stderr), words

    wait_for("following")
    listings.clear()
    faults.add("full")
    shell("onefold fs mv /data/a /data/moved")
    wait_for("waits and tries again")
    wait_for("exported")
    assert sorted(objects) == ["in/b", "moved"] and not listings

    during["last"] = lambda: shell("onefold fs rm -r /data; onefold fs mkdir /data; put anew")
    shell("put last")
    wait_for("has a gap")
    wait_for("following")
    assert sorted(objects) == ["anew"]
    process.terminate()
    end(process, 0)


server = ThreadingHTTPServer(("127.0.0.1", 0), Store)
threading.Thread(target=server.serve_forever, daemon=True).start()
shell("onefold fs mkdir /data")
failures_are_retried_or_reported()
an_unusual_store_gets_nothing_twice()
deletions_travel_only_on_request()
wrong_places_and_missing_rights_are_refused()
follower = start("/data s3://copy --follow --delete --interval=50ms")
# So that a line which never comes fails the test.
watchdog = threading.Timer(300, follower.kill)
watchdog.start()
try:
    following_outlasts_a_full_target_and_a_gap(follower)
finally:
    watchdog.cancel()
    follower.kill()
