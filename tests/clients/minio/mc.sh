#!/usr/bin/env bash
# The commands of MinIO's `mc` that use the S3 API: mc.sh HOST:PORT.
set -eux
export MC_CONFIG_DIR=$PWD/mc-config

mc alias set s "http://$1" onefold onefold-secret
mc alias set v2 "http://$1" onefold onefold-secret --api S3v2
timeout 60 mc ready s
mc ping --count 1 s
mc mb --with-lock s/shelf
mc mb --ignore-existing s/shelf
mc version info s/shelf | grep enabled

mkdir -p 'tree/a b'
echo hello >'tree/a b/ü+1'
head -c 17000000 /dev/urandom >tree/large
for alias in s v2; do
  mc mirror tree $alias/shelf/$alias
  mc cp --recursive $alias/shelf/$alias/ back-$alias/
  diff -r tree back-$alias
  [ -z "$(mc diff tree $alias/shelf/$alias)" ]
  curl -sf "$(mc share download --json "$alias/shelf/s/a b/ü+1" | jq -r .share)" | grep hello
done
echo piped | mc pipe --part-size 5MiB s/shelf/piped
mc cp s/shelf/piped s/shelf/note
mc head s/shelf/note | grep piped
mc cp --attr shelf=7 --storage-class REDUCED_REDUNDANCY --checksum CRC32C policy.json s/shelf/labelled
mc stat s/shelf/labelled | grep -i 'meta-shelf'
mc put policy.json s/shelf/put
mc get s/shelf/put got
mc stat s/shelf
mc du s/shelf
mc tree s/shelf | grep 'a b'
mc find s/shelf --name large | grep large
mc ls --incomplete s/shelf
for target in s/shelf s/shelf/note; do
  mc tag set $target team=a
  mc tag list $target | grep team
  mc tag remove $target
done
for access in public upload download; do
  mc anonymous set $access s/shelf
  mc anonymous get s/shelf | grep $access
done
curl -sf "http://$1/shelf/note" | grep piped
mc anonymous set none s/shelf
mc anonymous set download s/shelf/s/
mc ilm rule add --expire-days 7 --noncurrent-expire-days 1 s/shelf
mc ilm rule add --prefix old/ --tags a=b --expire-days 1 s/shelf
mc ilm rule export s/shelf | mc ilm rule import s/shelf
mc ilm rule rm --all --force s/shelf
mc encrypt set sse-s3 s/shelf
mc encrypt info s/shelf | grep -i sse-s3
mc encrypt clear s/shelf
mc legalhold set s/shelf/note
mc legalhold info s/shelf/note | grep ON
mc legalhold clear s/shelf/note
mc retention set governance 1d s/shelf/note
mc retention info s/shelf/note | grep GOVERNANCE
mc retention clear s/shelf/note
mc retention set --default governance 1d s/shelf
mc retention clear --default s/shelf
mc rm s/shelf/note
mc ls --versions s/shelf/note | grep DEL
mc undo s/shelf/note
mc cat s/shelf/note | grep piped
timeout 120 mc watch s/shelf --suffix .seen >watched &
until grep 'ObjectCreated:Put.*a b.seen' watched; do
  kill -0 $!
  mc cp policy.json 's/shelf/a b.seen'
done
kill $!
mc rb --force s/shelf
