//! Faults of a node's machine. Each affects only a container or a file of the test.

use crate::containers::cluster::Cluster;
use crate::containers::engine::run;
use std::net::UdpSocket;
use std::path::PathBuf;
use std::process::Command;
use timecoin_harness::{Process, output};

/// A small file system of its own for the data of node 4. Unmounted when this is dropped.
pub struct Disk {
    pub path: PathBuf,
}

impl Disk {
    /// Mounts 3 GB from a sparse file. Call it before the nodes start.
    pub fn mount(cluster: &Cluster) -> Self {
        let (image, path) = (cluster.path("disk.img"), cluster.volume("cluster-data").join("node-4"));
        std::fs::create_dir(&path).unwrap();
        run(Command::new("mkfs.ext4").args(["-q", "-E", "root_owner=10001:10001"]).arg(&image).arg("3G"));
        run(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(&path));
        Self { path }
    }

    /// Lets all writes hang.
    pub fn freeze(&self) {
        run(Command::new("fsfreeze").arg("--freeze").arg(&self.path));
    }

    pub fn thaw(&self) {
        output(Command::new("fsfreeze").arg("--unfreeze").arg(&self.path));
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.thaw();
        output(Command::new("umount").arg("--lazy").arg(&self.path));
    }
}

/// An upload that fills the queue of a node's uplink. It ends when this is dropped.
pub struct Upload {
    _senders: Vec<Process>,
    _sink: UdpSocket,
}

impl Upload {
    /// Delays the packets that a node sends by about two seconds. Its metrics pass, and so do bare
    /// acknowledgements (below 80 bytes), so that it still receives all blocks in time.
    ///
    /// An acknowledgement that travels with data is delayed, so the peer soon retransmits. The answer
    /// to that has a SACK option and 64 bytes. If it were delayed too, the peer would send nothing
    /// for two seconds, and the node would fall behind instead of signing late.
    pub fn start(cluster: &Cluster, service: &str) -> Self {
        // Each blocking sender keeps about 100 kB in the queue, which is too long to drop any.
        const UPLINK: &str = "
            tc qdisc add dev eth0 root handle 1: htb default 1
            tc class add dev eth0 parent 1: classid 1:1 htb rate 1500kbit
            tc qdisc add dev eth0 parent 1:1 pfifo limit 10000
            tc filter add dev eth0 parent 1: protocol ip u32 match ip sport 24102 0xffff flowid 1:0
            tc filter add dev eth0 parent 1: protocol ip u32 match u16 0 0xffc0 at 2 flowid 1:0
            tc filter add dev eth0 parent 1: protocol ip u32 match u16 64 0xfff0 at 2 flowid 1:0";
        run(cluster.in_network(service).args(["sh", "-ec", UPLINK]));
        let sink = UdpSocket::bind((cluster.gateway(), 0)).unwrap();
        let to = sink.local_addr().unwrap();
        let send = format!("exec dd if=/dev/zero bs=1400 > /dev/udp/{}/{}", to.ip(), to.port());
        let senders = (0..4).map(|_| Process::start(cluster.in_network(service).args(["bash", "-c", &send])));
        Self { _senders: senders.collect(), _sink: sink }
    }
}

/// Drops all packets from and to the peer port, in the network of a node's container.
pub fn close_firewall(cluster: &Cluster, service: &str) {
    for protocol in ["tcp", "udp"] {
        for side in ["--sport", "--dport"] {
            cluster.iptables(service, &["--append", "INPUT", "--protocol", protocol, side, "24100", "--jump", "DROP"]);
        }
    }
}

pub fn open_firewall(cluster: &Cluster, service: &str) {
    cluster.iptables(service, &["--flush", "INPUT"]);
}
