# SPDX-License-Identifier: Apache-2.0
# Three nodes for development, without TLS or logins: their ports are published on loopback only.
#     docker compose -f deploy/compose.yaml up --wait
name: mailroom

x-node: &node
  build: { context: .., dockerfile: deploy/Containerfile }
  restart: unless-stopped
  stop_grace_period: 120s
  environment:
    MAILROOMD_NODE: $${HOSTNAME}
    MAILROOMD_CLUSTER_INITIAL: n1=n1:7410,n2=n2:7410,n3=n3:7410
    MAILROOMD_SHARDS: "2"
    MAILROOMD_INSECURE: "true"
  healthcheck:
    test: [CMD, mailroom, --timeout, 5s, mailbox, list]
    interval: 10s
    start_period: 60s

services:
  n1:
    <<: *node
    hostname: n1
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:7480:7480", "127.0.0.1:5672:5672"]
    volumes: ["n1:/var/lib/mailroom"]
  n2:
    <<: *node
    hostname: n2
    ports: ["127.0.0.1:7500:7400", "127.0.0.1:7580:7480", "127.0.0.1:5673:5672"]
    volumes: ["n2:/var/lib/mailroom"]
  n3:
    <<: *node
    hostname: n3
    ports: ["127.0.0.1:7600:7400", "127.0.0.1:7680:7480", "127.0.0.1:5674:5672"]
    volumes: ["n3:/var/lib/mailroom"]

volumes: { n1: {}, n2: {}, n3: {} }
