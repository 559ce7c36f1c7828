"""A TCP proxy that delays and counts, and a client of JSON-RPC."""

import asyncio
import contextlib
import json
import socket
import threading
from collections.abc import Callable
from functools import partial
from typing import Any
from urllib.parse import urlsplit


class Link:
    """The way from all callers to the node. A new connection costs one more delay, as TCP's handshake does."""

    def __init__(self) -> None:
        self.round_trip_seconds = 0.0
        self.bytes = 0
        self.trips = 0
        """The longest chain of requests of which each was sent after the answer to the one before."""
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def to(self, url: str) -> str:
        """Returns a URL that leads to the same server over this link."""
        start = asyncio.start_server(partial(self.serve, urlsplit(url).port), "127.0.0.1", 0)
        server = asyncio.run_coroutine_threadsafe(start, self.loop).result()
        return f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"

    async def serve(self, port: int | None, requests: asyncio.StreamReader, caller: asyncio.StreamWriter) -> None:
        trip = 0

        def ask(data: bytes) -> None:
            nonlocal trip
            trip = self.trips + 1
            node.write(data)

        def answer(data: bytes) -> None:
            self.trips = max(self.trips, trip)
            caller.write(data)

        with contextlib.closing(caller), contextlib.suppress(OSError):
            await asyncio.sleep(self.round_trip_seconds)
            answers, node = await asyncio.open_connection("127.0.0.1", port)
            await asyncio.gather(self.carry(requests, ask, node), self.carry(answers, answer, caller))

    async def carry(
        self, source: asyncio.StreamReader, send: Callable[[bytes], None], end: asyncio.StreamWriter
    ) -> None:
        def deliver(data: bytes) -> None:
            if not end.is_closing():
                send(data)

        with contextlib.closing(end), contextlib.suppress(OSError):
            while data := await source.read(1 << 20):
                self.bytes += len(data)
                self.loop.call_later(self.round_trip_seconds / 2, deliver, data)
            await asyncio.sleep(self.round_trip_seconds)


class Rpc:
    """A WebSocket to a node, since only that offers all methods."""

    def __init__(self, url: str, timeout_seconds: float = 60) -> None:
        with socket.create_connection(("127.0.0.1", urlsplit(url).port), timeout_seconds) as connection:
            self.stream = connection.makefile("rwb")
        upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: "
        self.stream.write(f"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n{upgrade}{'A' * 22}==\r\n\r\n".encode())
        self.stream.flush()
        while self.stream.readline().strip():
            pass

    def call(self, method: str, *params: Any) -> Any:
        text = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
        size = len(text)
        length = (
            bytes([size])
            if size < 126
            else b"\x7e" + size.to_bytes(2)
            if size < 1 << 16
            else b"\x7f" + size.to_bytes(8)
        )
        # A mask of zeros leaves the text as it is.
        self.stream.write(bytes([0x81, 0x80 | length[0]]) + length[1:] + bytes(4) + text)
        self.stream.flush()
        while True:
            kind, size = self.stream.read(2)
            payload = self.stream.read(
                size if size < 126 else int.from_bytes(self.stream.read(2 if size == 126 else 8))
            )
            reply = json.loads(payload) if kind == 0x81 else {}
            if "error" in reply:
                raise OSError(reply["error"]["message"])
            if "result" in reply:
                return reply["result"]
