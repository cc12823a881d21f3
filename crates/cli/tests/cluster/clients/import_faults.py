"""Imports from a scripted store that throttles, pages emptily, breaks off, damages bytes and goes away."""

import hashlib
import json
import os
import signal
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

# Not in the order of keys.
OBJECTS = {key: os.urandom(200_000) for key in ["cut", "good", "damaged", "archived", "x/../y"]}
DOCUMENTS = {
    "cors": "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod>"
    "<AllowedOrigin>https://app.example</AllowedOrigin></CORSRule></CORSConfiguration>",
    "lifecycle": "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter></Filter>"
    "<Expiration><Days>36000</Days></Expiration><Transition><Days>1</Days>"
    "<StorageClass>GLACIER</StorageClass></Transition></Rule></LifecycleConfiguration>",
    "policy": '{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",'
    '"Resource": "arn:aws:s3:::old/*"}}',
}
faults = {"throttled", "cut", "damaged", "archived"}
ENCRYPTED = {"sse-s3": "AES256", "sse-kms": "aws:kms"}
# Keys whose next reading is damaged.
garbled: set[str] = set()


def etag(key: str) -> str:
    return hashlib.md5(b"opaque" if key == "sse-kms" else OBJECTS[key]).hexdigest()


def listing(is_first: bool) -> str:
    if is_first:
        return "<IsTruncated>true</IsTruncated><NextContinuationToken>a</NextContinuationToken>"
    return "<IsTruncated>false</IsTruncated>" + "".join(
        f"<Contents><Key>{key}</Key><Size>200000</Size><ETag>{etag(key)}</ETag>"
        "<LastModified>2020-02-02T02:02:02Z</LastModified></Contents>"
        for key in OBJECTS
        if "unlisted" not in faults
    )


class Store(BaseHTTPRequestHandler):
    def answer(self, status: int, body: bytes, sent: int | None = None, **headers: str) -> None:
        self.send_response_only(status)
        for name, value in (headers | {"content_length": str(len(body))}).items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(body[:sent] if self.command == "GET" else b"")

    def refuse(self, status: int, code: str) -> None:
        self.answer(status, f"<Error><Code>{code}</Code></Error>".encode(), retry_after="1")

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        key, query = url.path.removeprefix("/old/"), parse_qs(url.query, keep_blank_values=True)
        if "gone" in faults or (key and "going" in faults):
            faults.add("gone")
            self.refuse(404, "NoSuchBucket")
        elif "throttled" in faults:
            faults.remove("throttled")
            self.refuse(503, "SlowDown")
        elif "emptying" in faults and "continuation-token" in query:
            faults.remove("emptying")
            OBJECTS.popitem()
            page = listing(False)
            OBJECTS.clear()
            self.answer(200, f"<L>{page}</L>".encode())
        elif "list-type" in query:
            self.answer(200, f"<L>{listing('continuation-token' not in query)}</L>".encode())
        elif query:
            document = DOCUMENTS.get(next(iter(query)), "")
            self.answer(200 if document else 501, document.encode())
        elif key == "archived" and key in faults:
            self.refuse(403, "InvalidObjectState")
        elif key not in OBJECTS:
            self.refuse(404, "NoSuchKey")
        else:
            start = int(self.headers.get("range", "bytes=0-")[6:].split("-")[0])
            body = OBJECTS[key][::-1] if key == "damaged" and key in faults else OBJECTS[key]
            if key in garbled:
                garbled.remove(key)
                body = body[::-1]
            sent = 90_000 if key == "cut" else None
            self.answer(
                206,
                body[start:],
                sent,
                etag=etag(key),
                content_range=f"bytes {start}-199999/200000",
                **({"x_amz_server_side_encryption": ENCRYPTED[key]} if key in ENCRYPTED else {}),
            )

    do_HEAD = do_GET


def run(code: int, source: str = "s3://old", target: str = "/new", how: str = "--delete") -> str:
    endpoint = f"--s3-endpoint=http://127.0.0.1:{server.server_port}"
    command = ["onefold", "fs", "import", source, target, how, "--output=json", endpoint]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == code, done
    return done.stdout or done.stderr


def serve() -> ThreadingHTTPServer:
    started = ThreadingHTTPServer(("127.0.0.1", 0), Store)
    threading.Thread(target=started.serve_forever, daemon=True).start()
    return started


server = serve()
report = json.loads(run(1))
assert {it["key"] for it in report["failures"]} == {"damaged", "archived", "x/../y"}, report
assert report["copied"] == 2 and "transitions" in str(report["warnings"]), report
del OBJECTS["x/../y"]
faults = set()
assert json.loads(run(0))["read_bytes"] == 400_000
subprocess.run("onefold fs mkdir /used; echo | onefold fs put - /used/a", shell=True, check=True)
assert run(1, target="/used").count("would also apply to the other files") == len(DOCUMENTS)
policy = DOCUMENTS.pop("policy")
assert "the source has none" in run(1)
DOCUMENTS["policy"] = policy
faults = {"unlisted"}
assert "contradicts its answers for 4 keys" in run(1)
assert "no such folder" in run(1, "s3://old/typo")
faults = {"unlisted", "going"}
assert "NoSuchBucket" in run(1)

# Another store with a bucket of that name.
faults, server, imported = set(), serve(), OBJECTS.copy()
OBJECTS["good"] = OBJECTS.pop("damaged")
assert [it["key"] for it in json.loads(run(1))["failures"]] == ["good"]
for key, content in imported.items():
    assert subprocess.check_output(["onefold", "fs", "cat", f"/new/{key}"]) == content, key

# Damage on the way is found under encryption too, also where the ETag is no MD5.
OBJECTS.clear()
OBJECTS.update({key: os.urandom(200_000) for key in [*ENCRYPTED, *"abcdefghij"]})
garbled.update(ENCRYPTED)
run(0, target="/last")
for key in ENCRYPTED:
    assert subprocess.check_output(["onefold", "fs", "cat", f"/last/{key}"]) == OBJECTS[key], key

# The source loses its volume just before the end of a listing.
faults, saved = {"emptying"}, OBJECTS.copy()
report = json.loads(run(1, target="/last"))
assert (report["removed"], report["surplus"]) == (0, 12), report
OBJECTS.update(saved)

# The source loses its volume while it is followed.
endpoint = f"--s3-endpoint=http://127.0.0.1:{server.server_port}"
command = ["onefold", "fs", "import", "s3://old", "/last", "--follow", "--interval=1s", endpoint]
with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as following:
    next(line for line in following.stderr if "following;" in line)
    OBJECTS.clear()
    next(line for line in following.stderr if "lacks 12 of the versions" in line)
    following.send_signal(signal.SIGTERM)
    assert "--force-delete" in following.stderr.read()
assert following.returncode == 1
assert json.loads(run(1, target="/last"))["surplus"] == 12
# A source that gets new objects is no longer empty, and has still lost the others.
OBJECTS["after-the-loss"] = next(iter(saved.values()))
assert json.loads(run(1, target="/last"))["surplus"] == 12
assert json.loads(run(0, target="/last", how="--force-delete"))["removed"] == 12
