# One node that joins a network and follows it. NODE.md explains how to make it a validator.
#
#   TIMED_NETWORK__BOOTSTRAP=/dns4/seed.example.org/tcp/24100/p2p/12D3Koo… docker compose -f docker/node.yaml up -d --wait
#
# Variables are taken from the shell, or from the file .env in this directory.

name: timecoin-node

include:
  - env_file: node.env
    path:
      - compose.yaml
      - fetch.override.yaml
      # A path cannot be optional, so without TIMECOIN_NETWORK this repeats the one before, which changes nothing.
      - fetch.override.yaml${TIMECOIN_NETWORK:+/../joined.override.yaml}
