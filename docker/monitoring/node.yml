# A node that must be running. The Compose files mount this file once for each, as NAME.yml, and
# prometheus.yml replaces the target with that name.
- targets: [NAME]
