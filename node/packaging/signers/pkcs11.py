#!/usr/bin/env python3
"""A signer for `time-cli --signer`, with an Ed25519 key in a PKCS#11 token. It needs OpenSC's pkcs11-tool.

PKCS11_MODULE   the token's library
PKCS11_ID       the key's id, in hexadecimal
PKCS11_PIN      the PIN; without it, the terminal is asked once for each command
PKCS11_TOKEN    the label of the token that this PIN is for, if several hold a wanted key

A card locks after about three wrong PINs. So the token is found by its public key, which needs no login.
"""

from __future__ import annotations

import base64
import getpass
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

# The wallet kills a signer after 60 s, which would leave the terminal without echo, and pkcs11-tool running.
TIMEOUT_S = 55
# The flags of a token whose last PIN was wrong, as pkcs11-tool prints them.
LOW_COUNT_FLAGS = ("user PIN count low", "final user PIN try", "user PIN locked")
KEY_BYTES = 32


class Token(NamedTuple):
    slot: str
    label: str
    key: str
    is_count_low: bool


def required(name: str) -> str:
    return os.environ.get(name, "").strip() or sys.exit(f"{name} is not set")


def tool(*words: str, digest: bytes = b"", pin: str = "") -> subprocess.CompletedProcess[bytes]:
    command = ["pkcs11-tool", "--module", required("PKCS11_MODULE"), *words]
    try:
        # Other users of the machine can read a command line, but not an environment.
        return subprocess.run(command, input=digest, capture_output=True, env={**os.environ, "PKCS11_PIN": pin})
    except FileNotFoundError:
        sys.exit("pkcs11-tool is missing; install OpenSC")


def output_of(ran: subprocess.CompletedProcess[bytes]) -> bytes:
    if ran.returncode != 0:
        sys.exit(ran.stderr.decode(errors="replace").strip())
    return ran.stdout


def public_key(slot: str) -> str:
    """Returns the key PKCS11_ID of a token in hexadecimal, or nothing. OpenSC writes it as PEM or as DER."""
    found = tool("--slot", slot, "--read-object", "--type", "pubkey", "--id", required("PKCS11_ID")).stdout
    if pem := re.search(rb"-----BEGIN PUBLIC KEY-----(.*?)-----END", found, re.DOTALL):
        found = base64.b64decode(pem[1])
    return found[-KEY_BYTES:].hex()


def tokens_with(keys: list[str]) -> list[Token]:
    """Returns the tokens that hold one of the keys, in the order of the keys."""
    listing = output_of(tool("--list-token-slots")).decode(errors="replace")
    tokens = []
    for slot, facts in re.findall(r"^Slot \d+ \((0x[0-9a-f]+)\).*\n((?: .*\n)*)", listing, re.MULTILINE):
        if label := re.search(r"token label *: (.*)", facts):
            is_count_low = any(flag in facts for flag in LOW_COUNT_FLAGS)
            tokens.append(Token(slot, label[1].strip(), public_key(slot), is_count_low))
    named = os.environ.get("PKCS11_TOKEN")
    return [token for key in keys for token in tokens if token.key == key and (not named or token.label == named)]


def typed_pin(token: Token) -> str:
    try:
        # Without a terminal, getpass would take the digest for the PIN, and use up one of the token's few tries.
        Path("/dev/tty").open().close()
    except OSError:
        sys.exit("the token needs a PIN, and there is no terminal; set PKCS11_PIN")
    caution = " (the last one was wrong)" if token.is_count_low else ""
    return getpass.getpass(f"PIN of the token {token.label!r}{caution}: ") or sys.exit("no PIN was typed")


def stored_pin(tokens: list[Token]) -> str:
    """Returns PKCS11_PIN, unless it may cost the first token a try. A script would repeat that until the card locks."""
    pin, token = os.environ.get("PKCS11_PIN", ""), tokens[0]
    if pin and len(tokens) > 1:
        choices = " or ".join(f"`PKCS11_TOKEN={shlex.quote(token.label)}`" for token in tokens)
        sys.exit(f"several tokens hold a wanted key; say which one PKCS11_PIN is for, with {choices}")
    if pin and token.is_count_low:
        module = shlex.quote(required("PKCS11_MODULE"))
        sys.exit(
            f"the last PIN for the token {token.label!r} was wrong, and a further one may lock it, so PKCS11_PIN was "
            f"not tried. Correct it, and type it once into `pkcs11-tool --module {module} --slot {token.slot} --login "
            "--list-objects`"
        )
    return pin


def main() -> None:
    keys = os.environ.get("TIMECOIN_SIGNER_KEYS", "").split()
    if not keys:
        sys.exit("usage: time-cli --signer pkcs11.py COMMAND")
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"\nno PIN or no answer of the token within {TIMEOUT_S} s"))
    signal.alarm(TIMEOUT_S)
    digest = sys.stdin.buffer.read()
    key_id = required("PKCS11_ID")
    tokens = tokens_with(keys)
    if not tokens:
        sys.exit(f"no token has a wanted key with the id {key_id}; check PKCS11_ID and PKCS11_TOKEN")
    token = tokens[0]

    # The wallet hands back the PIN that this token has accepted for the last signature.
    session = os.environ.get("TIMECOIN_SIGNER_SESSION")
    owner = f"{token.slot}:{token.key}:"
    if session and session.startswith(owner) and not token.is_count_low:
        pin = os.fsdecode(bytes.fromhex(session.removeprefix(owner)))
    else:
        pin = stored_pin(tokens) or typed_pin(token)
    words = ["--slot", token.slot, "--id", key_id, "--login", "--pin", "env:PKCS11_PIN"]
    sys.stdout.buffer.write(output_of(tool(*words, "--sign", "--mechanism", "EDDSA", digest=digest, pin=pin)))
    if session is not None:
        sys.stdout.buffer.write(f"session:{owner}{os.fsencode(pin).hex()}".encode())


if __name__ == "__main__":
    main()
