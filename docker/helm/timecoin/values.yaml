# The image from docker/Dockerfile, in a registry that the cluster can reach. Required.
image: ""
# The text of the genesis file: `--set-file genesis=genesis.toml`. Required.
genesis: ""

# Names of the validators. Each needs a Secret of its name, with `validator.key` and `node.key`.
validators: []
# The public name and contact of a validator, as in `berlin: {name: Berlin, contact: ops@example.org}`.
operators: {}
# With false, validators start as followers, so that `timed history` can open their vote histories.
voting: true
# Number of nodes without a validator key.
followers: 0
# With true, followers serve wallets on port 24104 of their Service, and are ready by its /readyz.
publicRpc: false
# With true, followers keep all blocks, even if the settings prune.
archive: false

# Settings of all nodes, as in `TIMED_NODE__PRUNE: 5GB`. `$(POD_NAME)` stands for the pod's name.
settings: {}

storage:
  # Empty for the cluster's default. Validators need SSDs.
  className: ""
  # Blocks and ledger of each node.
  data: 20Gi
  # Vote history of each validator.
  history: 1Gi

# No CPU limit: a throttled validator votes too late.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# Further fields of each pod's spec, such as nodeSelector, tolerations and imagePullSecrets.
podSpec: {}
