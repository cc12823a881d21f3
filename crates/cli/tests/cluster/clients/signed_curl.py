"""Signs a request for S3, and has curl send it: signed_curl.py ACCESS_KEY SECRET METHOD URL [CURL'S ARGUMENTS].

Debian's curl sorts a header wrongly whose name begins another one, as those of SSE-KMS do, so it cannot sign them.
"""

import hashlib
import hmac
import os
import sys
import time
from urllib.parse import urlsplit

access_key, secret, method, url, *arguments = sys.argv[1:]
target = urlsplit(url)
now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
added = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
given = dict(value.split(":", 1) for flag, value in zip(arguments, arguments[1:]) if flag == "-H")
signed = sorted({"host": target.netloc, **given, **added}.items())
names = ";".join(name for name, _ in signed)
lines = [method, target.path, target.query, *map(":".join, signed), "", names, "UNSIGNED-PAYLOAD"]
scope = f"{now[:8]}/us-east-1/s3/aws4_request"
digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()
signature = f"AWS4{secret}".encode()
for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{digest}"]:
    signature = hmac.digest(signature, part.encode(), "sha256")
added["authorization"] = (
    f"AWS4-HMAC-SHA256 Credential={access_key}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
)
headers = [f"-H{name}:{value}" for name, value in added.items()]
os.execv(
    "/usr/bin/curl", ["curl", "-sS", "--fail-with-body", "-X", method, url, *headers, *arguments]
)
