#!/bin/sh
# Writes certificates for a peer into the current folder: the authority's as ca.pem, and one for
# servers and clients on 127.0.0.1 as cert.pem, with key.pem.
set -eu
new='openssl req -x509 -config /dev/null -days 2 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256'
$new -subj /CN=authority -keyout ca.key -out ca.pem \
  -addext basicConstraints=critical,CA:true -addext keyUsage=critical,keyCertSign
$new -subj /CN=bench -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca.key \
  -addext subjectAltName=IP:127.0.0.1 -addext extendedKeyUsage=serverAuth,clientAuth
