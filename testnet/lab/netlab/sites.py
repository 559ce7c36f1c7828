"""Machines with a public address, and the private networks behind them."""

import json
from dataclasses import dataclass
from typing import Self

from netlab.shell import ip, nft, run, sysctl


def _namespace(name: str) -> str:
    ip(f"netns add {name}")
    sysctl("net.ipv6.conf.default.accept_dad=0", "net.ipv4.ip_forward=1", ns=name)
    ip("link set lo up", ns=name)
    return name


@dataclass(frozen=True)
class InnerHost:
    """A machine in the private network of a site."""

    ns: str
    ip: str


class Site:
    """A machine with the addresses 198.18.N.2 and 2001:db8:N::2.

    Both ranges are reserved for tests, and the product must treat them as public.
    """

    def __init__(self, number: int, *, v4: bool, v6: bool) -> None:
        self.number = number
        self.ns = _namespace(f"site{number}")
        self.ip = f"198.18.{number}.2"
        self.ip6 = f"2001:db8:{number}::2"
        self.router_ip6 = f"2001:db8:{number}::1"
        self.lan = f"10.0.{number}"
        """The first three bytes of the private network."""
        self._inner_hosts = 0
        ip(
            f"link add {self.ns} up type veth peer name eth0 netns {self.ns}",
            f"addr add 198.18.{number}.1/24 dev {self.ns}",
            f"addr add {self.router_ip6}/64 dev {self.ns}",
        )
        ip("link set eth0 gso_max_segs 1 up", ns=self.ns)  # so that faults hit packets of real size
        if v4:
            self.move(2)
        if v6:
            ip(f"addr add {self.ip6}/64 dev eth0", f"route add ::/0 via {self.router_ip6}", ns=self.ns)

    @property
    def lan_ip(self) -> str:
        """This machine's address in its private network."""
        return f"{self.lan}.1"

    def move(self, host: int) -> None:
        """Replaces the public IPv4 address by 198.18.N.`host`."""
        self.ip = f"198.18.{self.number}.{host}"
        run("ip", "-n", self.ns, "-4", "addr", "flush", "dev", "eth0")
        ip(f"addr add {self.ip}/24 dev eth0", f"route add default via 198.18.{self.number}.1", ns=self.ns)
        ip(f"neigh flush dev {self.ns}")  # or the router would still deliver packets for the old address

    def add_addresses(self, hosts: range) -> None:
        """Adds the public address 198.18.N.H for each H in `hosts`."""
        ip(*(f"addr add 198.18.{self.number}.{host}/24 dev eth0" for host in hosts), ns=self.ns)

    def bridge(self, name: str, address: str) -> None:
        """Adds a bridge with a local address, as Docker does."""
        ip(f"link add {name} up type bridge", f"addr add {address} dev {name}", ns=self.ns)

    def inner_host(self) -> InnerHost:
        """Adds a machine to the private network behind this one."""
        if not self._inner_hosts:
            self.bridge("lan", f"{self.lan_ip}/24")
        self._inner_hosts += 1
        place = self._inner_hosts
        host = InnerHost(_namespace(f"{self.ns}-{place}"), f"{self.lan}.{place + 1}")
        ip(f"link add lan{place} up master lan type veth peer name eth0 netns {host.ns}", ns=self.ns)
        ip(
            "link set eth0 gso_max_segs 1 up",
            f"addr add {host.ip}/24 dev eth0",
            f"route add default via {self.lan_ip}",
            ns=host.ns,
        )
        return host

    def nat(self, *, one_to_one: bool = False) -> Self:
        """Makes this machine a home router, or a cloud's gateway that forwards everything to its first host."""
        inward = f'iifname "eth0" dnat to {self.lan}.2;' if one_to_one else ""
        rules = f"""table ip nat {{
            chain outward {{ type nat hook postrouting priority 100; oifname "eth0" masquerade; }}
            chain inward {{ type nat hook prerouting priority -100; {inward} }}
            chain closed {{ type filter hook input priority 0; iifname "eth0" drop; }}
            chain known {{ type filter hook forward priority 0; ct state invalid drop; }}
        }}"""
        nft(rules, ns=self.ns)
        return self

    def limit(self, up: str, down: str) -> None:
        """Limits the line to rates in the notation of `tc`, such as "256kbit"."""
        for device, rate, ns in (("eth0", up, self.ns), (self.ns, down, None)):
            run(*f"tc qdisc replace dev {device} root tbf rate {rate} burst 8kb latency 200ms".split(), ns=ns)

    def traffic(self) -> int:
        """Returns the bytes that the line has carried in both directions, with headers."""
        counts = json.loads(run("ip", "-j", "-s", "link", "show", self.ns))[0]["stats64"]
        return int(counts["rx"]["bytes"] + counts["tx"]["bytes"])

    def tcp_connections(self, other: "Site") -> int:
        """Returns the number of established TCP connections between this machine and another."""
        return len(run("ss", "-Htn", "state", "established", "dst", other.ip, ns=self.ns).splitlines())
