# Three instances with volumes, and two more to scale out. See docs/control-plane/deployment.md.
name: sharded

x-instance: &instance
  image: ${IMAGE:-sharded:1}
  pull_policy: never
  read_only: true
  restart: unless-stopped
  # With these, Docker does not ask the machine's name servers for the name of an instance that is stopped.
  dns_opt: ["ndots:1"]
  dns_search: .
  healthcheck:
    test: [CMD, sharded, ready]
    interval: 5s
    start_period: 5m
  # Docker's 10 s could end the handover of a vote or of partitions.
  stop_grace_period: 60s

x-settings: &settings
  QUORATE_SEEDS: a:7400,b:7400,c:7400
  QUORATE_SECRET: ${SECRET:?write it into .env}
  # Only for the first start.
  QUORATE_MAY_FOUND: ${MAY_FOUND:-false}
  QUORATE_SERVE_METRICS: 0.0.0.0:7480

services:
  a:
    <<: *instance
    environment: {<<: *settings, QUORATE_NAME: a, QUORATE_ADDRESS: "a:7400"}
    ports: ["${PUBLISH_ON:-127.0.0.1}:8001:8000"]
    volumes: ["data-a:/data"]
  b:
    <<: *instance
    environment: {<<: *settings, QUORATE_NAME: b, QUORATE_ADDRESS: "b:7400"}
    ports: ["${PUBLISH_ON:-127.0.0.1}:8002:8000"]
    volumes: ["data-b:/data"]
  c:
    <<: *instance
    environment: {<<: *settings, QUORATE_NAME: c, QUORATE_ADDRESS: "c:7400"}
    ports: ["${PUBLISH_ON:-127.0.0.1}:8003:8000"]
    volumes: ["data-c:/data"]
  d:
    <<: *instance
    profiles: [more]
    environment: {<<: *settings, QUORATE_NAME: d, QUORATE_ADDRESS: "d:7400"}
    ports: ["${PUBLISH_ON:-127.0.0.1}:8004:8000"]
    volumes: ["data-d:/data"]
  e:
    <<: *instance
    profiles: [more]
    environment: {<<: *settings, QUORATE_NAME: e, QUORATE_ADDRESS: "e:7400"}
    ports: ["${PUBLISH_ON:-127.0.0.1}:8005:8000"]
    volumes: ["data-e:/data"]

volumes: {data-a: {}, data-b: {}, data-c: {}, data-d: {}, data-e: {}}
