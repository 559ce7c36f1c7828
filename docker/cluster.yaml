# A development network in containers, created at the first start. Its money is worthless.
#
#   docker compose up -d --wait                                    in the repository's root
#   docker compose --profile monitoring up -d --scale traffic=1    dashboards at http://127.0.0.1:3000
#
# `timed init --compose --validators 7 > docker/seven.yaml` writes this file for another size; run
# it with `docker compose -p timecoin-seven -f docker/seven.yaml up -d`. README.md lists the variables.

x-program: &program
  image: ${TIMECOIN_IMAGE:-timecoin}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # No CPU limit: a throttled validator votes too late.
  mem_limit: 1g
  pids_limit: 256
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}
  volumes:
    - cluster-keys:/keys
    - cluster-data:/data
    - cluster-notes:/var/cache/timecoin

# The faucet and the traffic use this endpoint. Its port is not published.
x-public: &public
  TIMED_RPC__PUBLIC_LISTEN: ${TIMED_RPC__PUBLIC_LISTEN-0.0.0.0:24104}

x-node: &node
  <<: *program
  extends: {file: settings.yaml, service: node}
  # Only `init` builds the image.
  pull_policy: ${TIMECOIN_PULL:-never}
  restart: unless-stopped
  depends_on:
    init: {condition: service_completed_successfully}
  # Each check starts a process, so the cluster runs at most two a second.
  healthcheck: {interval: 3s}

services:
  # Changes nothing if the network exists.
  init:
    <<: *program
    pull_policy: ${TIMECOIN_PULL:-if_not_present}
    build:
      context: ..
      dockerfile: docker/Dockerfile
      args: [TIMECOIN_COMMIT]
    command: init --output /keys/cluster --separate-hosts --validators 4

  node-1:
    <<: *node
    command: run --config /keys/cluster/node-1/config.toml
    environment:
      <<: *public
      TIMED_VALIDATOR__NAME: node-1
      TIMED_NODE__DATA_DIR: /data/node-1
      TIME_CLI_COOKIE: /data/node-1/rpc.cookie
    ports:
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_RPC_PORT_1:-24121}:24101
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_WEB_PORT_1:-24123}:24103

  node-2:
    <<: *node
    command: run --config /keys/cluster/node-2/config.toml
    environment:
      <<: *public
      TIMED_VALIDATOR__NAME: node-2
      TIMED_NODE__DATA_DIR: /data/node-2
      TIME_CLI_COOKIE: /data/node-2/rpc.cookie
    ports:
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_RPC_PORT_2:-24131}:24101
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_WEB_PORT_2:-24133}:24103

  node-3:
    <<: *node
    command: run --config /keys/cluster/node-3/config.toml
    environment:
      <<: *public
      TIMED_VALIDATOR__NAME: node-3
      TIMED_NODE__DATA_DIR: /data/node-3
      TIME_CLI_COOKIE: /data/node-3/rpc.cookie
    ports:
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_RPC_PORT_3:-24141}:24101
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_WEB_PORT_3:-24143}:24103

  node-4:
    <<: *node
    command: run --config /keys/cluster/node-4/config.toml
    environment:
      <<: *public
      TIMED_VALIDATOR__NAME: node-4
      TIMED_NODE__DATA_DIR: /data/node-4
      TIME_CLI_COOKIE: /data/node-4/rpc.cookie
    ports:
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_RPC_PORT_4:-24151}:24101
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_WEB_PORT_4:-24153}:24103

  # The blocks of a follower are stored in its container and removed with it.
  follower:
    <<: *node
    scale: ${TIMECOIN_FOLLOWERS:-0}
    read_only: false
    environment: {TIMED_NODE__GENESIS: /keys/cluster/genesis.toml}
    ports: ["${TIMECOIN_ADDRESS:-127.0.0.1}::24101", "${TIMECOIN_ADDRESS:-127.0.0.1}::24103"]
    volumes: ["cluster-keys:/keys:ro"]

  # Started by `up -d faucet`.
  faucet:
    <<: *program
    profiles: [faucet]
    pull_policy: ${TIMECOIN_PULL:-never}
    restart: unless-stopped
    depends_on:
      node-1: {condition: service_healthy}
    command: faucet --mnemonic-file /keys/cluster/mnemonic.txt --rpc http://node-1:24104 --listen 0.0.0.0:24180 --hours 1
    tmpfs: ["/tmp:uid=10001"]
    healthcheck: {test: [CMD, timed, healthcheck, --url, "http://127.0.0.1:24180/"]}
    ports: ["${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_FAUCET_PORT:-24180}:24180"]

  # About two payments a second, so that the dashboards show something. With a profile, `down` would leave it.
  traffic:
    <<: *program
    scale: ${TIMECOIN_TRAFFIC:-0}
    pull_policy: ${TIMECOIN_PULL:-never}
    restart: unless-stopped
    depends_on:
      init: {condition: service_completed_successfully}
    command: traffic --mnemonic-file /keys/cluster/mnemonic.txt --rpc http://node-1:24104
    volumes: ["cluster-keys:/keys:ro"]
    tmpfs: ["/tmp:uid=10001"]
    # It has no health of its own, and `--wait` of Compose 2 refuses a disabled check.
    healthcheck: {test: [CMD, timed, healthcheck, --url, "http://node-1:24102/readyz"]}

  prometheus:
    extends: {file: monitoring/services.yaml, service: prometheus}
    # The nodes whose absence raises an alert.
    volumes:
      - ./monitoring/node.yml:/etc/prometheus/nodes/node-1.yml:ro,z
      - ./monitoring/node.yml:/etc/prometheus/nodes/node-2.yml:ro,z
      - ./monitoring/node.yml:/etc/prometheus/nodes/node-3.yml:ro,z
      - ./monitoring/node.yml:/etc/prometheus/nodes/node-4.yml:ro,z
  alertmanager:
    extends: {file: monitoring/services.yaml, service: alertmanager}
    volumes: ["alertmanager:/alertmanager"]
  grafana:
    extends: {file: monitoring/services.yaml, service: grafana}

volumes:
  # Keys, configuration and vote histories of all nodes.
  cluster-keys:
  # Blocks and ledgers.
  cluster-data:
  # Notes that expose a restored vote history. Never back them up or restore them.
  cluster-notes:
  prometheus:
  # Silences.
  alertmanager:
