# Adds the single node to an existing Docker network, such as that of a cluster. This file is used if
# TIMECOIN_NETWORK is set.

services:
  my-node:
    networks: [default, joined]

networks:
  joined:
    external: true
    name: ${TIMECOIN_NETWORK}
