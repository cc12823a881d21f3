"""A strict little OpenID provider on loopback, whose tokens OpenSSL signs."""

import base64
import hashlib
import json
import secrets
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote_plus, urlencode, urlsplit

CLIENT = "onefold"
SECRET = "the client's s3cret+"


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments, given=None):
    return subprocess.run(
        ["openssl", *arguments], input=given, capture_output=True, check=True
    ).stdout


class Provider(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.issuer = f"http://127.0.0.1:{self.server_port}"
        self.is_down = False
        # Statuses of a proxy, with which the next requests for tokens fail.
        self.failures = []
        # What the UserInfo endpoint says, if it answers.
        self.user_info = None
        # By code: what the client has asked for, and the claims of who has signed in.
        self.grants = {}
        self.rotate()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def rotate(self):
        key_id = secrets.token_hex(4)
        openssl("genrsa", "-out", f"{key_id}.key", "2048")
        modulus = (
            openssl("rsa", "-in", f"{key_id}.key", "-noout", "-modulus")
            .decode()
            .strip()
            .split("=")[1]
        )
        self.key = {"kty": "RSA", "kid": key_id, "n": encode(bytes.fromhex(modulus)), "e": "AQAB"}

    def token(self, **claims):
        now = int(time.time())
        claims = {"iss": self.issuer, "aud": CLIENT, "iat": now, "exp": now + 600, **claims}
        signed = ".".join(
            encode(json.dumps(part).encode())
            for part in ({"alg": "RS256", "kid": self.key["kid"]}, claims)
        )
        return f"{signed}.{encode(openssl('dgst', '-sha256', '-sign', self.key['kid'] + '.key', given=signed.encode()))}"

    def authorize(self, url, claims):
        """A person signs in at the page of the code flow. Gives the query with which the browser goes back."""
        asked = dict(parse_qsl(urlsplit(url).query))
        assert url.startswith(f"{self.issuer}/authorize?") and asked["client_id"] == CLIENT, url
        assert asked["response_type"] == "code" and "openid" in asked["scope"].split(), url
        code = secrets.token_hex()
        self.grants[code] = (asked, {"nonce": asked["nonce"], **claims})
        return urlencode({"code": code, "state": asked["state"], "iss": self.issuer})

    def confirm(self, url, claims):
        """The same at the page of the device flow. With the claims `False` the person declines."""
        code = url.rsplit("=", 1)[1]
        self.grants[code] = (self.grants[code][0], claims)

    def redeem(self, form):
        code = form.get("code") or form["device_code"]
        asked, claims = self.grants.get(code, ({}, False))
        challenge = encode(hashlib.sha256(form["code_verifier"].encode()).digest())
        if asked.get("code_challenge") != challenge or asked.get("redirect_uri") != form.get(
            "redirect_uri"
        ):
            return 400, {"error": "invalid_grant"}
        if claims is None:
            return 400, {"error": "authorization_pending"}
        del self.grants[code]
        if claims is False:
            return 400, {"error": "access_denied"}
        return 200, {
            "access_token": "access",
            "token_type": "Bearer",
            "id_token": self.token(**claims),
        }


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def answer(self, status, document):
        body = json.dumps(document).encode()
        self.send_response(503 if self.server.is_down else status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        issuer = self.server.issuer
        endpoints = {
            "issuer": issuer,
            "jwks_uri": f"{issuer}/keys",
            "authorization_endpoint": f"{issuer}/authorize",
            "token_endpoint": f"{issuer}/token",
            "device_authorization_endpoint": f"{issuer}/device",
            "userinfo_endpoint": f"{issuer}/userinfo",
            # It holds this client to the first.
            "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
        }
        pages = {
            "/.well-known/openid-configuration": endpoints,
            "/keys": {"keys": [self.server.key]},
        }
        if self.server.user_info and self.headers["authorization"] == "Bearer access":
            pages["/userinfo"] = self.server.user_info
        self.answer(200 if self.path in pages else 404, pages.get(self.path))

    def do_POST(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers["content-length"])).decode()))
        shown = base64.b64decode(
            self.headers.get("authorization", "").removeprefix("Basic ")
        ).decode()
        if [unquote_plus(part) for part in shown.split(":")] != [CLIENT, SECRET]:
            return self.answer(401, {"error": "invalid_client"})
        if self.path == "/token" and self.server.failures:
            return self.answer(self.server.failures.pop(), "busy")
        if self.path == "/token":
            return self.answer(*self.server.redeem(form))
        code = secrets.token_hex()
        self.server.grants[code] = (form, None)
        page = f"{self.server.issuer}/activate"
        prompt = {
            "user_code": "ABCD-EFGH",
            "verification_uri": page,
            "verification_url": page,
            "verification_uri_complete": f"{page}?code={code}",
        }
        return self.answer(200, {"device_code": code, "expires_in": 600, "interval": 1, **prompt})
