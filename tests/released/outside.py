"""All that the cluster of level 4 calls: webhooks, an identity provider, Vault, and a web host."""

import hashlib
import json
import os
import threading
import time
from base64 import urlsafe_b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any

from cluster import b64

# The cluster has stored this address, so only one such test can run on a machine at a time.
HOST = "127.0.79.2"
PORT = 27990
URL = f"http://{HOST}:{PORT}"
ISSUER = f"{URL}/corp"
# The provider's RSA key, which is no secret.
P = 2**1024 - 105
Q = 2**1024 - 179
SHA256_DIGEST_INFO = bytes.fromhex("3031300d060960864801650304020105000420")

# The claims of whoever signs in next.
person: dict[str, object] = {}
# Receiver, authorization and record of each event that has come.
events: list[tuple[str, str, Any]] = []


def url64(data: bytes) -> str:
    return urlsafe_b64encode(data).decode().rstrip("=")


def id_token(**claims: object) -> str:
    now = int(time.time())
    header = {"alg": "RS256", "kid": "one"}
    claims |= {"iss": ISSUER, "iat": now, "exp": now + 600}
    text = ".".join(url64(json.dumps(part).encode()) for part in (header, claims))
    digest = SHA256_DIGEST_INFO + hashlib.sha256(text.encode()).digest()
    padded = int.from_bytes(b"\0\1" + (b"\0" + digest).rjust(254, b"\xff"), "big")
    signature = pow(padded, pow(65537, -1, (P - 1) * (Q - 1)), P * Q)
    return f"{text}.{url64(signature.to_bytes(256, 'big'))}"


def received(receiver: str) -> list[list[object]]:
    """The events of a receiver in their order, without repetitions."""
    rows = {}
    for name, token, record in list(events):
        if name == receiver:
            file = record["s3"]["object"]
            kind = record["eventName"]
            rule = record["s3"].get("configurationId")
            rows[file.get("sequencer"), kind] = [token, rule, kind, file["key"], file.get("size")]
    return list(rows.values())


def provider(path: str, body: bytes, authorization: str) -> object:
    if path == ".well-known/openid-configuration":
        names = ("authorization", "token", "device_authorization")
        endpoints = {f"{name}_endpoint": f"{ISSUER}/{name}" for name in names}
        return {"issuer": ISSUER, "jwks_uri": f"{ISSUER}/keys", **endpoints}
    if path == "keys":
        key = {"kty": "RSA", "kid": "one", "alg": "RS256", "use": "sig", "e": "AQAB"}
        return {"keys": [{**key, "n": url64((P * Q).to_bytes(256, "big"))}]}
    has_password = authorization == "Basic " + b64(b"store:throw-away-client")
    if not has_password and b"client_secret=throw-away-client" not in body:
        return None
    if path == "token":
        token = id_token(aud="store", **person)
        return {"token_type": "Bearer", "access_token": "unused", "id_token": token}
    prompt = {"device_code": "code", "user_code": "CODE", "verification_uri": f"{ISSUER}/device"}
    return {**prompt, "expires_in": 60, "interval": 1}


def vault(path: str, body: bytes) -> object:
    if path == "auth/token/lookup-self":
        return {"ttl": 0, "renewable": False}
    if path == "transit/datakey/wrapped/outer":
        return {"ciphertext": "vault:v1:" + b64(os.urandom(32))}
    secret = json.loads(body)["ciphertext"].rpartition(":")[2]
    if path == "transit/rewrap/outer":
        return {"ciphertext": f"vault:v2:{secret}"}
    if path == "transit/decrypt/outer":
        return {"plaintext": b64(hashlib.sha256(secret.encode()).digest())}
    return None


def answer(target: str, body: bytes, authorization: str) -> object:
    service, _, path = target[1:].partition("/")
    if service == "events":
        events.extend((path, authorization, record) for record in json.loads(body)["Records"])
        return {}
    if service == "corp":
        return provider(path, body, authorization)
    if service == "v1":
        return {"data": vault(path, body)}
    return authorization if service == "header" else None


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        value = answer(self.path, body, self.headers.get("authorization", ""))
        data = json.dumps(value).encode()
        self.send_response(503 if value is None else 200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_POST = do_GET

    def log_message(self, format: str, *arguments: object) -> None:
        """Requests would bury the test's own output."""


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 64


@contextmanager
def serving() -> Iterator[None]:
    with Server((HOST, PORT), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
