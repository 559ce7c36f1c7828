"""Runs TimeCoin on a small internet made of network namespaces.

`cli` checks the input (`preflight`) and has `runner` start one process per scenario in new network, mount and process
namespaces. There `inside` checks the `seal`, builds a `lab` of an `internet`, `sites` and `node`s, and hands it to one
of the `scenarios`. The namespaces have no link to the machine's network, so no packet can leave, and all processes and
files vanish with them.
"""
