"""The backbone router, with its faults and its DNS server."""

import re
import socket

from netlab.errors import need
from netlab.shell import WORK, Process, ip, nft, run, spawn, sysctl
from netlab.sites import Site
from netlab.timing import wait

DNS = "198.18.0.53"
PRIVATE_RANGES = "{ 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 }"


class Internet:
    """The lab's own namespace as a router. Like a hosting provider, it counts and drops packets for private ranges."""

    def __init__(self) -> None:
        self._sites = 0
        self._wire: Process | None = None
        self._dns: Process | None = None
        sysctl(
            "net.ipv4.ip_forward=1",
            "net.ipv6.conf.all.forwarding=1",
            "net.ipv6.conf.default.accept_dad=0",
            "net.ipv4.conf.all.rp_filter=0",
            "net.ipv4.conf.default.rp_filter=0",
        )
        ip("link set lo up", f"addr add {DNS}/32 dev lo", "route add blackhole default")
        nft(f"""table inet lab {{
            set strays {{ type ipv4_addr . ipv4_addr; flags dynamic; }}
            set udp_pairs {{ type ipv4_addr . ipv4_addr; flags dynamic; }}
            chain edge {{ type filter hook prerouting priority 0;
                ip daddr {PRIVATE_RANGES} add @strays {{ ip saddr . ip daddr counter }} drop; }}
            chain watched {{ type filter hook prerouting priority -1; }}
            chain faults {{ type filter hook prerouting priority 1; }}
        }}""")

    def site(self, *, v4: bool = True, v6: bool = False) -> Site:
        """Connects another machine."""
        self._sites += 1
        return Site(self._sites, v4=v4, v6=v6)

    def drop(self, match: str) -> None:
        """Drops the packets that fit an nftables expression."""
        nft(f'add rule inet lab faults iifname "site*" {match} drop')

    def count(self, match: str) -> None:
        """Counts the packets that fit an nftables expression."""
        nft(f'add rule inet lab watched iifname "site*" {match} counter')

    def counted(self) -> int:
        """Returns the sum of all counts."""
        return sum(map(int, re.findall(r"counter packets (\d+)", run("nft", "list chain inet lab watched"))))

    def cut(self, site: Site, match: str = "") -> None:
        """Drops the IPv4 packets from and to a site: all, or those that fit an nftables expression."""
        for side in ("saddr", "daddr"):
            self.drop(f"ip {side} {site.ip} {match}")

    def heal(self) -> None:
        """Undoes every `drop` and `cut`."""
        nft("flush chain inet lab faults")

    def delay(self, one_way_ms: int) -> None:
        """Sends all IPv4 traffic between sites once through a delaying wire. A later call changes the delay."""
        if self._wire:
            self._wire.kill()
            self._wire.wait()
        else:
            self._route_through_wire()
        # Kept, because wirefilter ends when its input closes.
        self._wire = spawn("wire", "wirefilter", "-v", f"{WORK}/wire:tap://wire-out", "-d", one_way_ms)
        need(wait(lambda: "state UP" in run("ip", "link", "show", "wire-out"), 10), "wirefilter")

    def _route_through_wire(self) -> None:
        ip(
            "tuntap add wire-in mode tap",
            "tuntap add wire-out mode tap",
            "link set wire-in up",
            "link set wire-out address 02:00:00:00:00:02 up",
            "addr add 198.18.0.1/30 dev wire-in",
            "addr add 198.18.0.5/32 dev wire-out",
        )
        spawn("wire", "vde_switch", "--hub", "--nostdin", "--tap", "wire-in", "--sock", WORK / "wire")
        need(wait((WORK / "wire/ctl").exists, 10), "vde_switch")
        ip(
            "neigh add 198.18.0.2 lladdr 02:00:00:00:00:02 dev wire-in",
            "route add default via 198.18.0.2 table 100",
            "rule add pref 10 iif wire-out lookup main",
            "rule add pref 11 iif lo lookup main",
            "rule add pref 12 lookup 100",
        )

    def dns(self, *records: str) -> None:
        """Starts or replaces the DNS server. It knows only these dnsmasq records, with a lifetime of 5 s."""
        if self._dns:
            self._dns.terminate()
            self._dns.wait()
        isolated = ["-C", "/dev/null", "--no-resolv", "--no-hosts", "--bind-interfaces", f"--listen-address={DNS}"]
        zone = ["--local=/test/", "--local-ttl=5", *(f"--{record}" for record in records)]
        self._dns = spawn("dns", "dnsmasq", "-d", *isolated, *zone)
        need(wait(_dns_answers, 10), "dnsmasq")

    def strays(self, site: Site) -> dict[str, int]:
        """Returns the number of packets that a site has sent to each private address."""
        listed = run("nft", "list set inet lab strays")
        found = re.findall(re.escape(site.ip) + r" \. (\S+) counter packets (\d+)", listed)
        return {address: int(packets) for address, packets in found}

    def watch_udp(self) -> None:
        """Starts to record the addresses between which UDP packets pass."""
        nft("add rule inet lab edge meta l4proto udp add @udp_pairs { ip saddr . ip daddr }")

    def udp_pairs(self) -> set[tuple[str, str]]:
        """Returns the source and destination of all UDP packets since `watch_udp`."""
        return set(re.findall(r"(\d[\d.]+) \. (\d[\d.]+)", run("nft", "list set inet lab udp_pairs")))


def _dns_answers() -> bool:
    with socket.create_connection((DNS, 53), 1):
        return True
