"""Server-side encryption through boto3's transfer manager: boto3_encrypted.py AUTHORITY ADDRESS ADDRESS."""

import io
import os
import sys

import boto3

one, other = (
    boto3.client("s3", endpoint_url=f"https://{at}", verify=sys.argv[1]) for at in sys.argv[2:]
)
body, key = os.urandom((17 << 20) + 5), os.urandom(32)
own = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": key}
managed = {"ServerSideEncryption": "AES256"}

one.upload_fileobj(io.BytesIO(body), "data", "own", own)
one.copy(
    {"Bucket": "data", "Key": "own"},
    "data",
    "managed",
    managed | {f"CopySource{n}": v for n, v in own.items()},
)
for name, arguments in [("own", own), ("managed", {})]:
    read = io.BytesIO()
    other.download_fileobj("data", name, read, arguments)
    assert read.getvalue() == body, name
    assert other.get_object(Bucket="data", Key=name, **arguments)["Body"].read() == body, name
assert other.head_object(Bucket="data", Key="managed")["ServerSideEncryption"] == "AES256"
