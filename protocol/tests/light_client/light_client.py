#!/usr/bin/env python3
"""Follows a TimeCoin network from its genesis hash, and checks receipts. It trusts nothing that the node says.

Written from protocol/SPEC.md and node/docs/RPC.md alone, in plain Python: what it cannot do with them is missing there.

    light_client.py http://127.0.0.1:24101 GENESIS_HASH [TXID ...]
"""

import hashlib
import json
import sys
import urllib.request

# BLAKE3 (H-1) ---------------------------------------------------------------------------------------------------------

IV = [0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A, 0x510E527F, 0x9B05688C, 0x1F83D9AB, 0x5BE0CD19]
PERMUTATION = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8]
CHUNK_START, CHUNK_END, PARENT, ROOT, KEY_CONTEXT, KEY_MATERIAL = 1, 2, 4, 8, 32, 64
MASK = 0xFFFFFFFF


def compress(chaining, block, counter, length, flags):
    words = [int.from_bytes(block[at : at + 4], "little") for at in range(0, 64, 4)]
    v = chaining + IV[:4] + [counter & MASK, counter >> 32, length, flags]

    def mix(a, b, c, d, x, y):
        v[a] = (v[a] + v[b] + x) & MASK
        v[d] = ((v[d] ^ v[a]) >> 16 | (v[d] ^ v[a]) << 16) & MASK
        v[c] = (v[c] + v[d]) & MASK
        v[b] = ((v[b] ^ v[c]) >> 12 | (v[b] ^ v[c]) << 20) & MASK
        v[a] = (v[a] + v[b] + y) & MASK
        v[d] = ((v[d] ^ v[a]) >> 8 | (v[d] ^ v[a]) << 24) & MASK
        v[c] = (v[c] + v[d]) & MASK
        v[b] = ((v[b] ^ v[c]) >> 7 | (v[b] ^ v[c]) << 25) & MASK

    for _ in range(7):
        for n, (a, b, c, d) in enumerate([(0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15)]):
            mix(a, b, c, d, words[2 * n], words[2 * n + 1])
        for n, (a, b, c, d) in enumerate([(0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14)]):
            mix(a, b, c, d, words[8 + 2 * n], words[9 + 2 * n])
        words = [words[n] for n in PERMUTATION]
    return [v[n] ^ v[n + 8] for n in range(8)]


def blake3(key, data, flags):
    """32 bytes of BLAKE3 with a key of eight words."""

    def tree(first, data, root):
        if len(data) <= 1024:
            chaining = key
            blocks = [data[at : at + 64] for at in range(0, len(data), 64)] or [b""]
            for n, block in enumerate(blocks):
                at_end = CHUNK_END | root if n == len(blocks) - 1 else 0
                at_start = CHUNK_START if n == 0 else 0
                chaining = compress(chaining, block.ljust(64, b"\0"), first, len(block), flags | at_start | at_end)
            return chaining
        left = 1024
        while left * 2 < len(data):
            left *= 2
        children = tree(first, data[:left], 0) + tree(first + left // 1024, data[left:], 0)
        block = b"".join(word.to_bytes(4, "little") for word in children)
        return compress(key, block, 0, 64, flags | PARENT | root)

    return b"".join(word.to_bytes(4, "little") for word in tree(0, data, ROOT))


def hash_in(domain, data):
    context = blake3(IV, f"timecoin 1 {domain}".encode(), KEY_CONTEXT)
    key = [int.from_bytes(context[at : at + 4], "little") for at in range(0, 32, 4)]
    return blake3(key, data, KEY_MATERIAL)


# Ed25519 by ZIP-215 (K-2) ---------------------------------------------------------------------------------------------

P = 2**255 - 19
L = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P) % P
I = pow(2, (P - 1) // 4, P)


def add(p, q):
    a, b = (p[1] - p[0]) * (q[1] - q[0]) % P, (p[1] + p[0]) * (q[1] + q[0]) % P
    c, d = 2 * p[3] * q[3] * D % P, 2 * p[2] * q[2] % P
    e, f, g, h = b - a, d - c, d + c, b + a
    return (e * f % P, g * h % P, f * g % P, e * h % P)


def times(scalar, point):
    result = (0, 1, 1, 0)
    while scalar:
        if scalar & 1:
            result = add(result, point)
        point, scalar = add(point, point), scalar >> 1
    return result


def point(data):
    number = int.from_bytes(data, "little")
    y, sign = (number & (2**255 - 1)) % P, number >> 255
    square = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
    x = pow(square, (P + 3) // 8, P)
    if x * x % P != square:
        x = x * I % P
    if x * x % P != square:
        return None
    x = P - x if x % 2 != sign else x
    return (x % P, y, 1, x * y % P)


BASE = point((4 * pow(5, -1, P) % P).to_bytes(32, "little"))


def is_signed(key, digest, signature):
    a, r, s = point(key), point(signature[:32]), int.from_bytes(signature[32:], "little")
    if a is None or r is None or s >= L:
        return False
    k = int.from_bytes(hashlib.sha512(signature[:32] + key + digest).digest(), "little") % L
    x, y, z, t = add(r, times(k, a))
    x, y, z, _ = times(8, add(times(s, BASE), (-x, y, z, -t)))
    return x == 0 and y == z


# Encodings (W-1) ------------------------------------------------------------------------------------------------------


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, length):
        self.at += length
        assert self.at <= len(self.data), "the encoding is too short"
        return self.data[self.at - length : self.at]

    def number(self):
        first = self.take(1)[0]
        return first if first < 251 else int.from_bytes(self.take({251: 2, 252: 4, 253: 8, 254: 16}[first]), "little")

    def list(self, read):
        return [read() for _ in range(self.number())]

    def option(self, read):
        return read() if self.number() else None

    def end(self, value):
        assert self.at == len(self.data), "bytes are left over"
        return value


def number(value):
    for above, mark, length in [(2**64, 254, 16), (2**32, 253, 8), (2**16, 252, 4), (251, 251, 2)]:
        if value >= above:
            return bytes([mark]) + value.to_bytes(length, "little")
    return bytes([value])


def read_validators(reader):
    return reader.list(lambda: (reader.take(32), reader.number(), reader.take(20)))


def encode_validators(validators):
    return number(len(validators)) + b"".join(key + number(weight) + payout for key, weight, payout in validators)


def read_header(reader):
    start = reader.at
    header = {"parent": reader.take(32), "height": reader.number(), "epoch": reader.number(), "time_ms": reader.number()}
    names = ["proposer", "transactions_root", "utxo_set", "next_validators", "state", "parent_commit", "closing"]
    header |= {name: reader.take(32) for name in names}
    return header | {"hash": hash_in("block", reader.data[start : reader.at])}


def read_commit(reader):
    commit = {"height": reader.number(), "round": reader.number(), "block": reader.take(32)}
    return commit | {"signatures": reader.list(lambda: (reader.number(), reader.take(64)))}


def read_path(reader):
    return reader.number(), reader.number(), reader.list(lambda: reader.take(32))


def read_output(reader):
    amount, lock = reader.number(), reader.number()
    return amount, reader.take(32) if lock else None, reader.take(20), lock


def read_genesis(reader):
    start = reader.at
    genesis = {"name": reader.take(reader.number()).decode(), "network": reader.number(), "time_ms": reader.number()}
    genesis["interval_ms"], _, genesis["unbonding"], genesis["epoch_blocks"] = (reader.number() for _ in range(4))
    genesis["outputs"] = reader.list(lambda: read_output(reader))
    return genesis | {"hash": hash_in("genesis", reader.data[start : reader.at])}


# The chain (V, B-3, T-5) ----------------------------------------------------------------------------------------------


def first_validators(genesis):
    """V-5, for networks with fewer than 1,024 validators of similar weight."""
    validators = {}
    for amount, validator, owner, lock in genesis["outputs"]:
        if lock == 1:
            weight, largest, payout = validators.get(validator, (0, 0, b""))
            validators[validator] = (weight + amount, *((amount, owner) if amount > largest else (largest, payout)))
    return sorted((key, weight, payout) for key, (weight, _, payout) in validators.items())


def is_quorum(weight, validators):
    return weight >= 2 * sum(weight for _, weight, _ in validators) // 3 + 1


class Chain:
    """The trusted set of a light client, which begins with genesis."""

    def __init__(self, genesis):
        self.genesis, self.height, self.time_ms, self.epoch = genesis, 0, genesis["time_ms"], 0
        self.validators = first_validators(genesis)

    def check_commit(self, commit, epoch, validators):
        payload = number(epoch) + number(commit["height"]) + number(commit["round"]) + b"\x01\x01" + commit["block"]
        digest = hash_in("block vote", self.genesis["hash"] + payload)
        indexes = [index for index, _ in commit["signatures"]]
        assert indexes == sorted(set(indexes)), "voters are not sorted"
        assert is_quorum(sum(validators[index][1] for index in indexes), validators), "no quorum has signed the block"
        for index, signature in commit["signatures"]:
            assert is_signed(validators[index][0], digest, signature), f"the signature of validator {index} is wrong"

    def follow(self, header, commit, next_validators):
        assert header["height"] > self.height and header["time_ms"] > self.time_ms and header["epoch"] >= self.epoch
        assert (commit["height"], commit["block"]) == (header["height"], header["hash"]), "the commit is for another block"
        next_validators = next_validators or self.validators
        assert hash_in("validators", encode_validators(next_validators)) == header["next_validators"], "other validators"
        closes, signers = header["closing"] != bytes(32), self.validators
        if header["epoch"] > self.epoch:
            assert not closes, "the header closes a later epoch"
            signers = next_validators
            signed = {signers[index][0] for index, _ in commit["signatures"]}
            # Sets are trusted at any age here, so a quorum has to vouch (T-8).
            weight = sum(weight for key, weight, _ in self.validators if key in signed)
            assert is_quorum(weight, self.validators), "too few of the trusted validators have signed"
        self.check_commit(commit, header["epoch"], signers)
        self.height, self.time_ms, self.validators = header["height"], header["time_ms"], next_validators
        self.epoch = header["epoch"] + closes


def merkle_root(txid, path, leaf="merkle leaf"):
    index, leaves, siblings = path
    assert index < leaves
    hash, siblings = hash_in(leaf, txid), list(siblings)
    while leaves > 1:
        if index ^ 1 < leaves:
            sibling = siblings.pop(0)
            hash = hash_in("merkle node", sibling + hash if index % 2 else hash + sibling)
        index, leaves = index // 2, (leaves + 1) // 2
    assert not siblings
    return hash


# Receipts (T-7, T-8) --------------------------------------------------------------------------------------------------

ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"


def check_receipt(text, genesis_hash):
    """Returns the txid of a payment that is proved to be final, and the height of its block if it is in one."""
    prefix, data = text.lower().split("1", 1)
    bits = "".join(f"{ALPHABET.index(character):05b}" for character in data)
    padding = len(bits) % 8
    assert prefix == "timereceipt" and padding < 5 and bits.endswith("0" * padding)
    data = int(bits[: len(bits) - padding], 2).to_bytes(len(bits) // 8, "big")
    data, checksum = data[:-8], data[-8:]
    assert hash_in("receipt", data)[:8] == checksum, "the receipt is damaged"

    reader = Reader(data)
    assert reader.number() == 1, "the receipt has no description of its network"
    genesis = read_genesis(reader)
    assert genesis["hash"] == genesis_hash, "the receipt is of another network"
    start = reader.at
    reader.list(lambda: (reader.take(32), reader.number(), reader.number()))
    reader.list(lambda: read_output(reader))
    reader.take(reader.number())
    reader.list(lambda: reader.take(32))
    txid = hash_in("txid", data[start : reader.at])
    if in_block := reader.number():
        proof = read_path(reader)
    else:
        proof = reader.list(lambda: (reader.take(32), read_path(reader), reader.take(64)))
    chain, header = Chain(genesis), None
    for _ in range(reader.number()):
        header = read_header(reader)
        chain.follow(header, read_commit(reader), reader.option(lambda: read_validators(reader)))
    reader.end(None)
    if in_block:
        assert merkle_root(txid, proof) == header["transactions_root"], "the payment is not in the block"
        return txid, header["height"]
    weights = {key: weight for key, weight, _ in chain.validators}
    assert is_quorum(sum(weights[voter] for voter, _, _ in proof), chain.validators), "no quorum has voted"
    assert [voter for voter, _, _ in proof] == sorted({voter for voter, _, _ in proof}), "voters are not sorted"
    for voter, path, signature in proof:
        root = merkle_root(b"\x01" + txid, path, "vote leaf")
        assert is_signed(voter, hash_in("finality vote", genesis_hash + number(chain.epoch) + root), signature)
    return txid, None


# JSON-RPC -------------------------------------------------------------------------------------------------------------


def call(url, method, *params):
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
    request = urllib.request.Request(url, body, {"content-type": "application/json"})
    answer = json.load(urllib.request.urlopen(request, timeout=60))
    assert "error" not in answer, answer["error"]
    return answer["result"]


def main(url, genesis_hash, *txids):
    genesis_hash = bytes.fromhex(genesis_hash)
    genesis = read_genesis(Reader(bytes.fromhex(call(url, "getblock", 0, 0))))
    assert genesis["hash"] == genesis_hash, "the node is of another network"
    chain = Chain(genesis)
    tip = call(url, "getblockcount")  # On a busy machine, blocks come faster than they are checked.
    while chain.height < tip and (entries := call(url, "getheaders", chain.height + 1)):
        for entry in entries:
            header, commit = (Reader(bytes.fromhex(entry[name])) for name in ["header", "commit"])
            header, commit = header.end(read_header(header)), commit.end(read_commit(commit))
            named = entry["next_validators"]
            chain.follow(header, commit, read_validators(Reader(bytes.fromhex(named))) if named else None)
    told = call(url, "getvalidators", chain.height + 1)
    assert bytes.fromhex(told["hex"]) == encode_validators(chain.validators), "getvalidators names others"
    print(f"followed {genesis['name']} to block {chain.height}, epoch {chain.epoch}: {len(chain.validators)} validators")
    for txid in txids:
        found, height = check_receipt(call(url, "getreceipt", txid)["receipt"], genesis_hash)
        assert found.hex() == txid, "the receipt is of another payment"
        print(f"{txid} is final" + (f" in block {height}" if height else " by votes"))


if __name__ == "__main__":
    main(*sys.argv[1:])
