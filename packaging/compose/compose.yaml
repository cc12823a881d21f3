# Three nodes on one machine, without TLS, for development and tests. docs/compose.md has the steps.
# Every container on this file's network can administer the cluster.
name: onefold

x-node: &node
  image: ${ONEFOLD_IMAGE:-onefold}
  # The image is built from the clone. A registry's image of that name would be somebody else's.
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 30s
  ulimits:
    nofile: 49152
  healthcheck:
    test: [CMD, onefold, fs, ls, /]
    interval: 5s
    timeout: 15s
    retries: 12
  environment:
    ONEFOLD_LISTEN: 0.0.0.0:7000
    ONEFOLD_JOIN: node1:7000,node2:7000,node3:7000
    ONEFOLD_ALLOW_PLAINTEXT: "true"
    # The nodes share a machine, so none may size its caches from all of its memory.
    ONEFOLD_MEMORY: 1G
    ONEFOLD_S3_BUCKET: uploads
    ONEFOLD_S3_KEY: app:${S3_SECRET:?set it to a secret for the access key app}

services:
  node1:
    <<: *node
    command: [start, --advertise, "node1:7000"]
    volumes: ["node1:/var/lib/onefold"]
    ports: ["127.0.0.1:9000:9000", "127.0.0.1:2379:2379", "127.0.0.1:8080:8080"]
  node2:
    <<: *node
    command: [start, --advertise, "node2:7000"]
    volumes: ["node2:/var/lib/onefold"]
    ports: ["127.0.0.1:9010:9000", "127.0.0.1:2389:2379", "127.0.0.1:8090:8080"]
  node3:
    <<: *node
    command: [start, --advertise, "node3:7000"]
    volumes: ["node3:/var/lib/onefold"]
    ports: ["127.0.0.1:9020:9000", "127.0.0.1:2399:2379", "127.0.0.1:8100:8080"]

volumes:
  node1:
  node2:
  node3:
