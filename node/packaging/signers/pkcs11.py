#!/usr/bin/env python3
"""A signer for `time-cli --signer`, with an Ed25519 key in a PKCS#11 token. It needs OpenSC's pkcs11-tool.

PKCS11_MODULE   the token's library
PKCS11_ID       the key's id, in hexadecimal
PKCS11_TOKEN    the token's label, if there are several
PKCS11_PIN      the PIN; without it, the terminal is asked for each signature
"""

import getpass
import os
import signal
import subprocess
import sys
from pathlib import Path

# The wallet kills a signer after 60 s, which would leave the terminal without echo, and pkcs11-tool running.
TIMEOUT_S = 55


def required(name: str) -> str:
    return os.environ.get(name, "").strip() or sys.exit(f"{name} is not set")


def pin() -> str:
    if given := os.environ.get("PKCS11_PIN"):
        return given
    try:
        # Without a terminal, getpass would take the digest for the PIN, and use up one of the token's few tries.
        Path("/dev/tty").open().close()
    except OSError:
        sys.exit("the token needs a PIN, and there is no terminal; set PKCS11_PIN")
    return getpass.getpass("PIN of the token: ") or sys.exit("no PIN was typed")


def main() -> None:
    if "TIMECOIN_SIGNER_KEYS" not in os.environ:
        sys.exit("usage: time-cli --signer pkcs11.py COMMAND")
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"\nno PIN or no answer of the token within {TIMEOUT_S} s"))
    signal.alarm(TIMEOUT_S)
    digest = sys.stdin.buffer.read()
    command = ["pkcs11-tool", "--module", required("PKCS11_MODULE"), "--id", required("PKCS11_ID")]
    if token := os.environ.get("PKCS11_TOKEN"):
        command += ["--token-label", token]
    # Other users of the machine can read a command line, but not an environment.
    command += ["--login", "--pin", "env:PKCS11_PIN", "--sign", "--mechanism", "EDDSA"]
    try:
        ran = subprocess.run(command, input=digest, capture_output=True, env={**os.environ, "PKCS11_PIN": pin()})
    except FileNotFoundError:
        sys.exit("pkcs11-tool is missing; install OpenSC")
    if ran.returncode != 0:
        sys.exit(ran.stderr.decode(errors="replace").strip())
    sys.stdout.buffer.write(ran.stdout)


if __name__ == "__main__":
    main()
