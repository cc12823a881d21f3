"""SSE-KMS through boto3, under the key `ledger`: boto3_kms.py ADDRESS ADDRESS."""

import base64
import io
import os
import sys
import urllib.request

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

config = Config(signature_version="s3v4", region_name="us-east-1")
one, other = (
    boto3.client("s3", endpoint_url=f"https://{at}", config=config) for at in sys.argv[1:]
)
body = os.urandom((17 << 20) + 5)
arn = "arn:aws:kms:us-east-1:111122223333:key/ledger"
context = base64.b64encode(b'{"team": "a"}').decode()
named = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": arn, "SSEKMSEncryptionContext": context}

one.create_bucket(Bucket="boto")
put = one.put_object(Bucket="boto", Key="whole", Body=body, **named)
assert {name: put[name] for name in named} == named, put
one.upload_fileobj(io.BytesIO(body), "boto", "parts", named)
one.copy({"Bucket": "boto", "Key": "parts"}, "boto", "copied", named)
one.copy_object(
    CopySource="boto/parts", Bucket="boto", Key="managed", ServerSideEncryption="AES256"
)

by_default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "ledger"}
rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": by_default, "BucketKeyEnabled": True}]}
one.put_bucket_encryption(Bucket="boto", ServerSideEncryptionConfiguration=rules)
assert other.get_bucket_encryption(Bucket="boto")["ServerSideEncryptionConfiguration"] == rules
other.upload_fileobj(io.BytesIO(body), "boto", "default")

for name, key in [
    ("whole", arn),
    ("parts", arn),
    ("copied", arn),
    ("managed", None),
    ("default", "ledger"),
]:
    read = io.BytesIO()
    other.download_fileobj("boto", name, read)
    assert read.getvalue() == body, name
    assert other.head_object(Bucket="boto", Key=name).get("SSEKMSKeyId") == key, name
link = other.generate_presigned_url("get_object", {"Bucket": "boto", "Key": "parts"})
assert urllib.request.urlopen(link).read() == body

try:
    one.put_object(Bucket="boto", Key="none", ServerSideEncryption="aws:kms", SSEKMSKeyId="absent")
    sys.exit("an absent key was taken")
except ClientError as error:
    assert error.response["Error"]["Code"] == "KMS.NotFoundException", error
