"""Times everything that users call, on a new network and on a large one, on loopback and far away. Linux only.

It exits with 1 if a call fails, or has no case in cases.toml. testnet/BENCHMARKS.md has the method and the results.
"""
