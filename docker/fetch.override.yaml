# Lets the single node fetch its genesis file at the first start. `docker/compose node` uses this file if
# TIMED_NETWORK__BOOTSTRAP is set and TIMECOIN_GENESIS is not, and turns TIMECOIN_GENESIS_HASH into a flag.

services:
  my-node:
    command: run --fetch-genesis ${HASH_FLAG}
    environment:
      TIMED_NODE__GENESIS: /keys/genesis.toml
