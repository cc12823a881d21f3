"""Writes and watches a key of an encrypted cluster: over_tls.py LOGIN AUTHORITY ADDRESS..."""

import sys

import etcd3

login, authority, *addresses = sys.argv[1:]
for address in addresses:
    host, port = address.split(":")
    with etcd3.client(host, port, ca_cert=authority, cert_key=login, cert_cert=login, timeout=60) as client:
        revision = client.put("python", "encrypted").header.revision
        print(client.watch_once("python", timeout=60, start_revision=revision).value.decode())
