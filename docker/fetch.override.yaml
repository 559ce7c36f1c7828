# Lets the single node fetch its genesis file if it has none. node.env sets the variables, or else `docker/compose node`.
#
# Keep this name: existing containers mount the file in place of a genesis file, and would not restart without it.

services:
  my-node:
    command: run --fetch-genesis ${HASH_FLAG}
    environment:
      TIMED_NODE__GENESIS: ${GENESIS_DIRECTORY}/genesis.toml
