"""Reaches loopback services of a lab host without giving that host another address."""

import contextlib
import ctypes
import socket
import threading
from pathlib import Path

from netlab.errors import need


def forward(ns: str, port: int) -> int:
    """Returns a loopback port of the router that leads to the loopback port `port` in `ns`."""
    listener = socket.create_server(("127.0.0.1", 0))
    threading.Thread(target=_serve, args=(listener, ns, port), daemon=True).start()
    return int(listener.getsockname()[1])


def _serve(listener: socket.socket, ns: str, port: int) -> None:
    # Only this thread moves. The listener stays in the namespace in which it was made.
    with Path("/run/netns", ns).open() as handle:
        need(ctypes.CDLL(None).setns(handle.fileno(), 0) == 0, "setns")
    while True:
        near, _ = listener.accept()
        try:
            far = socket.create_connection(("127.0.0.1", port))
        except OSError:
            near.close()
            continue
        for ends in ((near, far), (far, near)):
            threading.Thread(target=_copy, args=ends, daemon=True).start()


def _copy(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65536):
            sink.sendall(data)
    # Also after a reset, so that the client of a killed node does not wait for its timeout.
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_WR)
