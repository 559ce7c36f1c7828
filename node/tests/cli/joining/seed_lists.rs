//! `/dnsaddr` names whose records list dead seeds, and seeds of an earlier network (N-18, N-44).
#![cfg(target_os = "linux")]

use libp2p::PeerId;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use timecoin_harness::{NetworkDirectory, Node, Port, can_mount, command, run, text};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UdpSocket};
use tokio::runtime::Runtime;

const NAME: &str = "/dnsaddr/seeds.test";
/// Length of the header of a DNS message, in bytes.
const HEADER_BYTES: usize = 12;
/// Types of records.
const A: u8 = 1;
const TXT: u8 = 16;

/// A DNS server that answers every question for a list with the same TXT records, and one for `tcp.test` only over
/// TCP. All other names are silent.
struct Dns {
    seeds: Arc<Mutex<Vec<String>>>,
    /// A script that runs its arguments with this server as the system's.
    script: String,
    _runtime: Runtime,
    _home: tempfile::TempDir,
}

impl Dns {
    fn start() -> Self {
        let (runtime, home) = (Runtime::new().unwrap(), tempfile::tempdir().unwrap());
        // `resolv.conf` cannot name a port, so each server has a loopback address of its own.
        let ip = Ipv4Addr::new(127, rand::random_range(1..255), rand::random(), rand::random_range(1..255));
        let (udp, tcp) = (runtime.block_on(UdpSocket::bind((ip, 53))), runtime.block_on(TcpListener::bind((ip, 53))));
        let seeds = Arc::<Mutex<Vec<String>>>::default();
        runtime.spawn(send_to_tcp(udp.unwrap()));
        runtime.spawn(serve(tcp.unwrap(), Arc::clone(&seeds)));
        let file = home.path().join("resolv.conf");
        std::fs::write(&file, format!("nameserver {ip}\n")).unwrap();
        let script = format!("mount --bind {} /etc/resolv.conf; exec \"$0\" \"$@\"", text(&file));
        Self { seeds, script, _runtime: runtime, _home: home }
    }

    fn list(&self, seeds: Vec<String>) {
        *self.seeds.lock().unwrap() = seeds;
    }

    fn wrapper(&self) -> [&str; 5] {
        ["unshare", "--mount", "sh", "-ec", &self.script]
    }
}

/// Returns a response with the question of `query`, and records that last a second: the seeds, or 127.0.0.1.
pub(super) fn response(query: &[u8], flags: u16, seeds: &[String]) -> Vec<u8> {
    let name_bytes = query[HEADER_BYTES..].iter().position(|byte| *byte == 0).unwrap() + 1;
    let kind = query[HEADER_BYTES + name_bytes + 1];
    let text = |text: String| [&[text.len() as u8], text.as_bytes()].concat();
    let records = match kind {
        TXT => seeds.iter().map(|seed| text(format!("dnsaddr={seed}"))).collect(),
        A => vec![Ipv4Addr::LOCALHOST.octets().to_vec()],
        _ => Vec::new(),
    };
    let counts = [flags, 1, records.len() as u16, 0, 0].map(u16::to_be_bytes);
    let mut message = [&query[..2], counts.as_flattened(), &query[HEADER_BYTES..][..name_bytes + 4]].concat();
    for record in records {
        message.extend([0xc0, HEADER_BYTES as u8, 0, kind, 0, 1, 0, 0, 0, 1, 0, record.len() as u8]);
        message.extend(record);
    }
    message
}

/// Marks each answer as truncated, as a server does with a long list.
async fn send_to_tcp(socket: UdpSocket) {
    let mut query = [0; 1_500];
    while let Ok((_, client)) = socket.recv_from(&mut query).await {
        if query[HEADER_BYTES + 1..].starts_with(b"_dnsaddr") {
            socket.send_to(&response(&query, 0x8780, &[]), client).await.unwrap();
        }
    }
}

async fn serve(listener: TcpListener, seeds: Arc<Mutex<Vec<String>>>) {
    while let Ok((mut stream, _)) = listener.accept().await {
        let seeds = Arc::clone(&seeds);
        tokio::spawn(async move {
            while let Ok(length) = stream.read_u16().await {
                let mut query = vec![0; length.into()];
                stream.read_exact(&mut query).await?;
                if !["_dnsaddr", "tcp"].iter().any(|start| query[HEADER_BYTES + 1..].starts_with(start.as_bytes())) {
                    continue;
                }
                let message = response(&query, 0x8580, &seeds.lock().unwrap());
                stream.write_u16(message.len() as u16).await?;
                stream.write_all(&message).await?;
            }
            std::io::Result::Ok(())
        });
    }
}

pub(super) fn seed() -> (Node, NetworkDirectory) {
    let network = NetworkDirectory::new(1);
    (Node::start(&mut network.timed("node-1")), network)
}

/// Regression test: it had no peer until its restart, and blamed DNS.
#[test]
fn a_node_joins_once_the_record_of_a_stale_seed_is_corrected_n_18() {
    if !can_mount() {
        return;
    }
    let (dns, (old, _old_network), (new, network)) = (Dns::start(), seed(), seed());
    dns.list(vec![old.address().to_owned()]);
    let node = Node::start(network.wrapped(&dns.wrapper(), "follower").args(["--bootstrap", NAME]));
    node.await_health("the node there belongs to the network");
    dns.list(vec![new.address().to_owned()]);
    node.await_ready();
    assert!(!network.log("follower").contains("DNS"));
}

/// Regression test: `init` asked one seed of the name, by chance, and tried eight records at most.
#[test]
fn one_current_seed_among_dead_and_stale_ones_is_enough_n_44() {
    if !can_mount() {
        return;
    }
    let (dns, (old, _old_network), (new, network)) = (Dns::start(), seed(), seed());
    let closed = Port::reserve();
    let dead = (0..10).map(|_| format!("{}/p2p/{}", closed.listen(), PeerId::random()));
    dns.list(dead.chain([old.address(), new.address()].map(str::to_owned)).collect());
    let hash = new.ready["genesis_hash"].as_str().unwrap();
    for directory in ["a", "b", "c", "d"] {
        let [unshare, arguments @ ..] = dns.wrapper();
        let mut init = command(unshare);
        init.args(arguments).args([env!("CARGO_BIN_EXE_timed"), "init", "--bootstrap", NAME, "--genesis-hash", hash]);
        let ran = run(init.arg("--dir").arg(network.path(directory))).ok();
        assert!(ran.out.contains(hash) && ran.err.contains("is left out"), "{}{}", ran.out, ran.err);
    }
    Node::start(network.wrapped(&dns.wrapper(), "follower").args(["--bootstrap", NAME])).await_ready();
}

/// Regression test: the lookup of the whole list timed out, and the message blamed only `resolv.conf`.
#[test]
fn a_silent_name_in_a_list_is_named_and_hides_no_other_seed_n_18() {
    if !can_mount() {
        return;
    }
    let (dns, (working, network)) = (Dns::start(), seed());
    let silent = format!("/dns4/retired.test/tcp/1/p2p/{}", PeerId::random());
    dns.list(vec![silent.clone()]);
    let node = Node::start(network.wrapped(&dns.wrapper(), "follower").args(["--bootstrap", NAME]));
    node.await_health("the DNS lookup of retired.test failed: no server answers for this name");
    dns.list(vec![silent.clone(), working.address().to_owned(), silent, NAME.to_owned()]);
    node.await_ready();
}

/// Regression test: the node never asked the system, which has further sources and settings.
#[test]
fn a_name_that_only_the_system_finds_is_used_and_silent_ones_hold_up_no_stop_n_18() {
    if !can_mount() {
        return;
    }
    let (dns, (working, network)) = (Dns::start(), seed());
    let silent = (0..20).map(|number| format!("/dns4/retired-{number}.test/tcp/1/p2p/{}", PeerId::random()));
    dns.list(silent.chain([working.address().replace("/ip4/127.0.0.1", "/dns4/tcp.test")]).collect());
    // With this option the C library asks over TCP, where it waits for ever.
    let mut timed = network.wrapped(&dns.wrapper(), "follower");
    let node = Node::start(timed.env("RES_OPTIONS", "use-vc").args(["--bootstrap", NAME]));
    node.await_ready();
    node.stop("-TERM");
}
