# The services of the single node. Run them through node.yaml, which gives them a project of their own.

services:
  my-node:
    extends: {file: settings.yaml, service: node}
    image: ${TIMECOIN_IMAGE:-timecoin}
    pull_policy: ${TIMECOIN_PULL:-if_not_present}
    build:
      context: ..
      dockerfile: docker/Dockerfile
      args: [TIMECOIN_COMMIT]
    # Variables instead of flags, so that every command in the container finds the files.
    environment:
      TIMED_NODE__GENESIS: /genesis.toml
      TIMED_NODE__KEY_FILE: /keys/node.key
      # Bootstrap peers besides those in the genesis file, separated by commas.
      TIMED_NETWORK__BOOTSTRAP:
      # The public address of this node, for example /ip4/192.0.2.1/tcp/24100.
      TIMED_NETWORK__EXTERNAL:
      # For a validator: /keys/validator.key.
      TIMED_VALIDATOR__KEY_FILE:
      # The validator's name, and a way to reach its operator. Both are public.
      TIMED_VALIDATOR__NAME:
      TIMED_VALIDATOR__CONTACT:
    ports:
      # Other nodes. 0.0.0.0 lets them connect from outside.
      - ${TIMECOIN_PEER_ADDRESS:-127.0.0.1}:${TIMECOIN_PEER_PORT:-24100}:24100/tcp
      - ${TIMECOIN_PEER_ADDRESS:-127.0.0.1}:${TIMECOIN_PEER_PORT:-24100}:24100/udp
      # JSON-RPC, with the password in /data/rpc.cookie.
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_RPC_PORT:-24101}:24101
      # The block explorer, without a password.
      - ${TIMECOIN_ADDRESS:-127.0.0.1}:${TIMECOIN_WEB_PORT:-24103}:24103
    secrets:
      - {source: genesis, target: /genesis.toml}
    volumes:
      # Back up the keys in it, but never the vote history (*.history).
      - keys:/keys
      # Blocks and ledger: fetched again if deleted.
      - data:/data
      # Notes that expose a restored vote history. Never back them up or restore them.
      - notes:/var/cache/timecoin
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # No CPU limit: a throttled validator votes too late.
    mem_limit: 2g
    pids_limit: 256
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "3"}

  prometheus:
    extends: {file: monitoring/services.yaml, service: prometheus}
    # The nodes whose absence raises an alert.
    volumes:
      - ./monitoring/node.yml:/etc/prometheus/nodes/my-node.yml:ro,z
  alertmanager:
    extends: {file: monitoring/services.yaml, service: alertmanager}
    volumes: ["alertmanager:/alertmanager"]
  grafana:
    extends: {file: monitoring/services.yaml, service: grafana}

# The genesis file is public. Mounted as a volume, a missing file would become a directory.
secrets:
  genesis:
    file: ${TIMECOIN_GENESIS:?it must be the path of the network's genesis file. To fetch that, leave it unset, put TIMED_NETWORK__BOOTSTRAP into docker/.env, and use docker/node.yaml or docker/compose. The cluster starts from the repository's root}

volumes:
  keys:
  data:
  notes:
  prometheus:
  # Silences.
  alertmanager:
