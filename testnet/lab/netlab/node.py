"""One `timed` process, and what its operator can ask it."""

import contextlib
import http.client
import json
import re
import signal
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Self

from netlab.errors import LabError
from netlab.forward import forward
from netlab.internet import DNS
from netlab.shell import WORK, Process, log_file, run, spawn
from netlab.sites import Site

GENESIS = WORK / "genesis.toml"
TCP = "tcp/24100"
QUIC = "udp/24100/quic-v1"
LISTEN_ON_BOTH_IPS = tuple(f"--listen={ip}/{port}" for ip in ("/ip4/0.0.0.0", "/ip6/::") for port in (TCP, QUIC))

JsonObject = dict[str, Any]


class RpcError(OSError):
    """An error answer. As an `OSError`, it lets `wait` try again."""


class Node:
    """A node as `timed init` makes it, with an /etc of its own."""

    def __init__(self, name: str, site: Site, *, inner: bool, bin_dir: Path, log_level: str) -> None:
        self.name = name
        self.site = site
        self.bin_dir = bin_dir
        inner_host = site.inner_host() if inner else None
        self.ns = inner_host.ns if inner_host else site.ns
        self.private_ip = inner_host.ip if inner_host else None
        self.host = site.ip
        """Host that a validator declares for the genesis file."""
        self.flags: Sequence[str] = ()
        """Further arguments of `timed`."""
        self.transport = TCP
        """Transport of the node's address and bootstrap peers. With QUIC, it listens on no other."""
        self.dir = WORK / name
        made = json.loads(run(bin_dir / "timed", "init", "--dir", self.dir, "--json"))
        self.config: str = made["config"]
        self.id: str = made["peer_id"]
        self.log_file = log_file(name)
        self.resolv = self.dir / "etc/resolv.conf"
        self.resolv.parent.mkdir()
        self.resolv.write_text(f"nameserver {DNS}\n")
        self.rpc_port = forward(self.ns, 24101)
        self._health_port = forward(self.ns, 24102)
        self._log_level = log_level
        self._process: Process | None = None

    def address(self, host: str | None = None, transport: str | None = None) -> str:
        """Returns the node's multiaddr at its site's public IPv4 address, or at a `host` such as "/dns4/seed.test"."""
        return f"{host or '/ip4/' + self.site.ip}/{transport or self.transport}/p2p/{self.id}"

    def declare(self, timed: Path, payout: str) -> Path:
        """Declares the node a founder, and returns the file."""
        file = self.dir / "declaration.toml"
        declared = ["--network", "lab", "--payout", payout, "--host", self.host]
        run(timed, "genesis", "join", "--config", self.config, *declared, "--output", file)
        return file

    def start(self, through: Sequence[str] | None = None) -> Self:
        """Hands the node the genesis file and starts it. `through` replaces the file's bootstrap addresses."""
        genesis = GENESIS.read_text().replace(TCP, self.transport)
        if through is not None:
            genesis = re.sub(r"(?ms)^bootstrap = \[.*?\]", "bootstrap = " + json.dumps(list(through)), genesis)
        (self.dir / "genesis.toml").write_text(genesis)
        return self.resume()

    def resume(self) -> Self:
        """Starts the node with the files that it has."""
        own_etc = ["sh", "-c", 'mount --bind "$0" /etc && exec "$@"', self.resolv.parent]
        options = ["--config", self.config, "--set=rpc.cookie_file=", "--log-level", self._log_level, *self.flags]
        if self.transport == QUIC:
            options.append(f"--listen=/ip4/0.0.0.0/{QUIC}")
        self._process = spawn(self.name, "ip", "netns", "exec", self.ns, *own_etc, self.bin_dir / "timed", *options)
        return self

    def stop(self) -> Self:
        """Ends the node with SIGTERM."""
        self._started().terminate()
        self._started().wait(30)
        return self

    def kill(self) -> Self:
        """Ends the node with SIGKILL, so that it closes no QUIC connection."""
        self._started().kill()
        self._started().wait(30)
        return self

    def freeze(self) -> None:
        """Halts the node with SIGSTOP, so that it neither writes nor sends anything."""
        self._started().send_signal(signal.SIGSTOP)

    def thaw(self) -> None:
        """Undoes `freeze`."""
        self._started().send_signal(signal.SIGCONT)

    def is_running(self) -> bool:
        return self._started().poll() is None

    def has_failed(self) -> bool:
        """Returns whether the process has ended with an error."""
        return bool(self._started().poll())

    def rpc(self, method: str, *params: object) -> Any:
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        answer = json.loads(_http(self.rpc_port, "/", json.dumps(request)))
        if "error" in answer:
            raise RpcError(answer["error"])
        return answer["result"]

    def height(self) -> int:
        return int(self.rpc("getblockcount"))

    def signing(self) -> str:
        """Returns the state of the validator key: "enabled", "recovering", "disabled" or "no_key"."""
        return str(self.rpc("masternodestatus")["signing"])

    def peers(self) -> list[JsonObject]:
        return list(self.rpc("getpeerinfo"))

    def linked(self, other: "Node") -> bool:
        """Returns whether this node is connected to another."""
        return any(peer["peer_id"] == other.id for peer in self.peers())

    def entry(self, validator: "Node") -> JsonObject:
        """Returns what this node's `masternodelist` says about a validator."""
        entries: list[JsonObject] = self.rpc("masternodelist")
        return next((entry for entry in entries if entry["peer_id"] == validator.id), {"addresses": []})

    def announced_hosts(self, validator: "Node") -> list[str]:
        """Returns the distinct hosts at which this node knows a validator, without its relays."""
        direct = [address for address in self.entry(validator)["addresses"] if "/p2p-circuit" not in address]
        return sorted({address.split("/")[2] for address in direct})

    def participation(self, validator: "Node") -> tuple[int, int]:
        """Returns how many blocks this node saw a validator sign, and out of how many: at most the last 128."""
        counts = self.entry(validator).get("participation") or {"signed": 0, "blocks": 0}
        return counts["signed"], counts["blocks"]

    def has_saved_peers(self) -> bool:
        return (self.dir / "data/peers.json").exists()

    def complaints(self) -> list[str]:
        """Returns the health checks that do not pass."""
        return [line for line in self.health() if not line.startswith("[+]")]

    def health(self) -> list[str]:
        """Returns the line of each health check."""
        return _http(self._health_port, "/healthz?verbose").splitlines()

    def is_ready(self) -> bool:
        return _http(self._health_port, "/readyz").strip() == "ok"

    def metric(self, series: str) -> float:
        """Returns the value of a series, which is named with its labels."""
        samples = (line.rpartition(" ") for line in _http(self._health_port, "/metrics").splitlines())
        return next(float(value) for name, _, value in samples if name == series)

    def is_relayed(self, other: "Node") -> bool:
        """Returns whether this node is connected to another through a relay."""
        return any(peer["peer_id"] == other.id and "/p2p-circuit" in peer["address"] for peer in self.peers())

    def healthcheck(self) -> str:
        """Returns the output of `timed healthcheck`."""
        return run(self.bin_dir / "timed", "healthcheck", "--config", self.config, ns=self.ns, check=False)

    def command(self, *words: str) -> str:
        """Returns the output of a command of `timed` for this node, which must succeed."""
        return run(self.bin_dir / "timed", *words, "--config", self.config, "--set=rpc.cookie_file=", ns=self.ns)

    def log(self) -> str:
        return self.log_file.read_text()

    def warnings(self) -> list[str]:
        """Returns the warnings and errors in the log."""
        return [line for line in self.log().splitlines() if "WARN" in line or "ERROR" in line]

    def _started(self) -> Process:
        if self._process is None:
            raise LabError(f"{self.name} was never started")
        return self._process


def _http(port: int, path: str, body: str | None = None) -> str:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=20)) as connection:
        connection.request("POST" if body else "GET", path, body)
        return connection.getresponse().read().decode()
