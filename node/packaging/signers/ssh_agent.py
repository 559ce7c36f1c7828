#!/usr/bin/env python3
"""A signer for `time-cli --signer`, with the Ed25519 keys in the ssh-agent of SSH_AUTH_SOCK.

An agent signs for every server to which it is forwarded. Keep a key that holds money in an agent of its own.
"""

from __future__ import annotations

import os
import socket
import struct
import sys

# Messages of the agent protocol (draft-miller-ssh-agent).
SIGN_REQUEST = b"\x0d"
SIGN_RESPONSE = b"\x0e"
KIND = b"ssh-ed25519"


def string(data: bytes) -> bytes:
    """Returns bytes with their length in front, as SSH sends them."""
    return struct.pack(">I", len(data)) + data


def sign(key: bytes, digest: bytes) -> bytes | None:
    """Returns the agent's signature, or None if it lacks the key or its user has declined."""
    with socket.socket(socket.AF_UNIX) as agent:
        agent.connect(os.environ["SSH_AUTH_SOCK"])
        flags = bytes(4)
        agent.sendall(string(SIGN_REQUEST + string(string(KIND) + string(key)) + string(digest) + flags))
        with agent.makefile("rb") as reader:
            answer = reader.read(int.from_bytes(reader.read(4), "big"))
    return answer[-64:] if answer.startswith(SIGN_RESPONSE) else None


def main() -> None:
    keys = os.environ.get("TIMECOIN_SIGNER_KEYS", "").split()
    if not keys:
        sys.exit("usage: time-cli --signer ssh_agent.py COMMAND")
    if not os.environ.get("SSH_AUTH_SOCK"):
        sys.exit("SSH_AUTH_SOCK is not set; start ssh-agent")
    digest = sys.stdin.buffer.read()
    for key in keys:
        try:
            signature = sign(bytes.fromhex(key), digest)
        except OSError as error:
            sys.exit(f"the ssh-agent of SSH_AUTH_SOCK does not answer: {error}")
        if signature:
            sys.stdout.buffer.write(signature)
            return
    sys.exit("the ssh-agent has declined, is locked, or lacks the key; add it with ssh-add")


if __name__ == "__main__":
    main()
