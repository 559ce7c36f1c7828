"""The four kinds of callers, and the calls that the product offers to each."""

import contextlib
import gzip
import json
import os
import re
import select
import signal
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import IO
from urllib.parse import urljoin

from .link import Rpc
from .network import STRACE

NODE_SOURCE = Path(__file__).resolve().parents[3] / "node"
SYNCS = "caller.syncs"

Caller = Callable[[str], object]
"""Runs one line of a case. It raises `TimeoutError` at its limit, and another `OSError` if the call fails."""


def commands(*words: str) -> Iterator[str]:
    """Yields the subcommands of a program, from its help."""
    text = subprocess.check_output([*words, "-h"], text=True)
    names = re.findall(r"^  (\S+)", text.partition("\nCommands:\n")[2].partition("\n\n")[0], re.MULTILINE)
    if len(words) > 1 and "<COMMAND>" not in text:
        yield " ".join(words[1:])
    for name in names:
        if name != "help":
            yield from commands(*words, name)


def methods(package: Path) -> Iterator[str]:
    """Yields the functions of the JavaScript package, and the methods of its interfaces."""
    text = (package / "index.d.ts").read_text()
    yield from re.findall(r"^export function (\w+)", text, re.MULTILINE)
    for interface, body in re.findall(r"^export interface (\w+)(.*?)^}", text, re.MULTILINE | re.DOTALL):
        yield from (f"{interface}.{name}" for name in re.findall(r"^  (\w+)\(", body, re.MULTILINE))


def pages() -> Iterator[str]:
    """Yields the paths of the node's pages. Only its source lists them."""
    for file in ("core/src/web/pages/mod.rs", "core/src/metrics/mod.rs"):
        yield from re.findall(r'\.route\("(\S+)", get\(', (NODE_SOURCE / file).read_text())
    yield from (f"/wallet/{file.name}" for file in (NODE_SOURCE / "client/js/wallet").glob("*.html"))


@contextlib.contextmanager
def started(command: list[str]) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a program whose syncs are counted, and finally stops it with its children."""
    pipe = subprocess.PIPE
    with (
        Path("caller.log").open("w") as log,
        subprocess.Popen([*STRACE, SYNCS, *command], stdin=pipe, stdout=pipe, stderr=log, process_group=0) as child,
    ):
        try:
            yield child
        finally:
            if child.poll() is None:
                os.killpg(child.pid, signal.SIGTERM)


def read_line(output: IO[bytes] | None, limit_seconds: float) -> bytes:
    assert output
    if not select.select([output], [], [], limit_seconds)[0]:
        raise TimeoutError
    if line := output.readline():
        return line
    raise OSError(Path("caller.log").read_text()[-300:])


def shell(stack: contextlib.ExitStack, limit_seconds: float) -> Caller:
    def call(line: str) -> None:
        child = stack.enter_context(started(["sh", "-c", f"exec {line[:-1]}" if line.endswith("&") else line]))
        if line.endswith("&"):
            read_line(child.stdout, limit_seconds)
            return
        try:
            child.communicate(timeout=limit_seconds)
        except subprocess.TimeoutExpired:
            raise TimeoutError from None
        if child.returncode:
            raise OSError(Path("caller.log").read_text()[-300:])

    return call


def javascript(stack: contextlib.ExitStack, limit_seconds: float, package: Path) -> Caller:
    script = Path(__file__).with_name("evaluate.mjs")
    child = stack.enter_context(started(["node", str(script), str(package / "src/node.js")]))
    read_line(child.stdout, limit_seconds)

    def call(line: str) -> None:
        assert child.stdin
        child.stdin.write(f"{line}\n".encode())
        child.stdin.flush()
        if error := read_line(child.stdout, limit_seconds).strip():
            raise OSError(error.decode())

    return call


def rpc(stack: contextlib.ExitStack, limit_seconds: float) -> Caller:
    connection = Rpc(os.environ["RPC"], limit_seconds)
    stack.enter_context(connection.stream)
    last = None

    def call(line: str) -> None:
        nonlocal last
        method, _, params = line.partition(" ")
        last = connection.call(method, *json.loads(f"[{params.replace('$LAST', json.dumps(last))}]"))

    return call


def page(limit_seconds: float) -> Caller:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    opener.addheaders = [("Accept-Encoding", "gzip")]

    def fetch(url: str) -> bytes:
        with opener.open(url, timeout=limit_seconds) as answer:
            body: bytes = answer.read()
        return gzip.decompress(body) if answer.headers["Content-Encoding"] else body

    def call(url: str) -> None:
        links = re.findall(r'<(?:link|script) [^>]*(?:href|src)="([^"]+)', fetch(url).decode())
        with ThreadPoolExecutor(6) as pool:
            list(pool.map(fetch, (urljoin(url, link) for link in links)))

    return call
