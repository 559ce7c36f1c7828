"""A customer who pays a thousand times a second, which no wallet does with a memo for each payment.

Its secret scalar and its nonce are 1, so that signing needs no curve. The encoding is that of node/docs/RPC.md.
"""

import hashlib
import struct
from functools import cache

PUBLIC_KEY = b"\x58" + b"\x66" * 31
"""The base point of Ed25519."""
GROUP_ORDER = 2**252 + 27742317777372353535851937790883648493
FEE_UNITS = 200_000
PAID_UNITS = 10_000_000

IV = (0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A, 0x510E527F, 0x9B05688C, 0x1F83D9AB, 0x5BE0CD19)
MIXES = [
    (at, 4 + (at + turn) % 4, 8 + (at + 2 * turn) % 4, 12 + (at + 3 * turn) % 4) for turn in (0, 1) for at in range(4)
]
PERMUTATION = (2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8)
CHUNK_START, CHUNK_END, ROOT, KEY_CONTEXT, KEY_MATERIAL = 1, 2, 8, 32, 64

Coin = tuple[bytes, int, int]
"""A txid, an index and units."""


def blake3(key: tuple[int, ...], mode: int, message: bytes) -> tuple[int, ...]:
    """Hashes a message of 1 to 1,024 bytes."""
    for start in range(0, len(message), 64):
        block = message[start : start + 64]
        flags = mode | CHUNK_START * (start == 0) | (CHUNK_END | ROOT) * (start + 64 >= len(message))
        v = [*key, *IV[:4], 0, 0, len(block), flags]
        words = list(struct.unpack("<16I", block.ljust(64, b"\0")))
        for _ in range(7):
            for step, (i, j, k, m) in enumerate(MIXES):
                a, b, c, d = v[i], v[j], v[k], v[m]
                for word, first, second in ((words[2 * step], 16, 12), (words[2 * step + 1], 8, 7)):
                    a = (a + b + word) & 0xFFFFFFFF
                    d = (d ^ a) * 0x100000001 >> first & 0xFFFFFFFF
                    c = (c + d) & 0xFFFFFFFF
                    b = (b ^ c) * 0x100000001 >> second & 0xFFFFFFFF
                v[i], v[j], v[k], v[m] = a, b, c, d
            words = [words[at] for at in PERMUTATION]
        key = tuple(v[at] ^ v[at + 8] for at in range(8))
    return key


@cache
def domain_key(domain: str) -> tuple[int, ...]:
    return blake3(IV, KEY_CONTEXT, f"timecoin 1 {domain}".encode())


def digest(domain: str, message: bytes) -> bytes:
    return struct.pack("<8I", *blake3(domain_key(domain), KEY_MATERIAL, message))


def varint(number: int) -> bytes:
    if number < 251:
        return bytes([number])
    tag, size = (0xFB, 2) if number < 1 << 16 else (0xFC, 4) if number < 1 << 32 else (0xFD, 8)
    return bytes([tag]) + number.to_bytes(size, "little")


def owner(address: str) -> bytes:
    bits = "".join(f"{'qpzry9x8gf2tvdw0s3jn54khce6mua7l'.index(digit):05b}" for digit in address.rpartition("1")[2])
    return int(bits[8:168], 2).to_bytes(20)


OWNER = digest("address", PUBLIC_KEY)[:20]


def pay(genesis: str, coin: Coin, address: str, memo: str, parts: int = 1) -> tuple[str, list[Coin]]:
    """Returns a signed payment in hexadecimal, and the coins of its change, of which there are `parts`."""
    txid, index, units = coin
    change = (units - PAID_UNITS - FEE_UNITS) // parts
    outputs = (varint(change) + b"\0" + OWNER) * parts + varint(PAID_UNITS) + b"\0" + owner(address)
    body = b"\1" + txid + varint(index) + varint(units) + varint(parts + 1) + outputs
    body += varint(len(memo)) + memo.encode() + b"\1" + PUBLIC_KEY
    txid = digest("txid", body)
    signed = digest("spend", bytes.fromhex(genesis) + txid)
    challenge = int.from_bytes(hashlib.sha512(2 * PUBLIC_KEY + signed).digest(), "little")
    signature = PUBLIC_KEY + ((1 + challenge) % GROUP_ORDER).to_bytes(32, "little")
    return (body + b"\1" + signature).hex(), [(txid, at, change) for at in range(parts)]
