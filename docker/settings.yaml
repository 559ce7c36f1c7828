# The settings that all nodes take from the shell, or from the file .env in this directory.
# `timed config default` explains them. Paths and listening addresses are fixed in the containers,
# except that of the public endpoint, whose port is not published.

services:
  node:
    # On a slow disk, a node takes up to 25 s to stop. By default, Docker would kill it after 10.
    stop_grace_period: 30s
    environment:
      TIMED_NODE__ARCHIVE:
      TIMED_NODE__PRUNE:
      TIMED_NODE__KEEP_EPOCHS:
      TIMED_NETWORK__RESERVED:
      TIMED_NETWORK__RESERVED_ONLY:
      TIMED_NETWORK__PEERS_MAX:
      TIMED_NETWORK__CHECKPOINTS:
      TIMED_RPC__UNSAFE_METHODS:
      TIMED_RPC__ALLOWED_HOSTS:
      TIMED_RPC__ALLOWED_ORIGINS:
      TIMED_RPC__ORIGINS_MAY_SEND:
      TIMED_RPC__PUBLIC_LISTEN:
      TIMED_RPC__PUBLIC_PROXIES:
      TIMED_RPC__PUBLIC_POINTS_PER_SECOND:
      TIMED_METRICS__WATCH:
      TIMED_WEB__ALLOWED_HOSTS:
      TIMED_CONSENSUS__VOTE_INTERVAL_MS:
      TIMED_CONSENSUS__PROPOSE_TIMEOUT_MS:
      TIMED_CONSENSUS__VOTE_TIMEOUT_MS:
      TIMED_CONSENSUS__RULES_MAX:
      TIMED_MEMPOOL__TRANSACTIONS_MAX:
      TIMED_MEMPOOL__BYTES_MAX:
      TIMED_LOG__LEVEL:
      TIMED_LOG__FORMAT:
