//! Addresses and ports of the servers of a development network.

use crate::cli::own_address;
use clap::Args;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;
use timecoin_core::config::{NodeConfig, PublicRpcConfig, RpcConfig, WebConfig, host_name, web_origin};
use timecoin_core::node::Node;
use timecoin_core::rpc::bounds::PUBLIC_POINTS_PER_SECOND;

/// Ports of RPC, metrics and pages; 0 lets the system choose.
pub type Ports = [u16; 3];

/// The ports at which `time-cli` and `timed healthcheck` look for a node.
const DEFAULT_PORTS: Ports = [24_101, 24_102, 24_103];
/// The port of the public endpoint. Browsers keep one wallet for each port.
const PUBLIC_PORT: u16 = 24_104;
/// File with the ports of the last run.
const PORTS_FILE: &str = "ports.json";

/// Flags for the servers.
#[derive(Clone, Debug, Args)]
pub struct Servers {
    /// Address of RPC, metrics and pages; 0.0.0.0 in a container, or for a phone in this network. Other machines
    /// get only the public RPC methods.
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    host: IpAddr,
    /// Port of node 1's JSON-RPC; 0 lets the system choose [default: as last time or 24101, if
    /// free].
    #[arg(long, value_name = "PORT")]
    rpc_port: Option<u16>,
    /// Port of node 1's metrics and health [default: as last time or 24102, if free].
    #[arg(long, value_name = "PORT")]
    metrics_port: Option<u16>,
    /// Port of node 1's block explorer [default: as last time or 24103, if free].
    #[arg(long, value_name = "PORT")]
    web_port: Option<u16>,
    /// Port of node 1's public endpoint, with the wallet page [default: 24104 if free, and any with
    /// --web-port 0].
    #[arg(long, value_name = "PORT")]
    public_port: Option<u16>,
    /// Let web pages of this origin read and send payments, e.g. http://localhost:5173; may be
    /// repeated.
    #[arg(long, value_name = "ORIGIN", value_parser = |text: &str| web_origin(text.trim_end_matches('/')))]
    allow_origin: Vec<String>,
    /// Answer requests for this host name, e.g. the name of the container; may be repeated.
    #[arg(long, value_name = "NAME", value_parser = host_name)]
    allow_host: Vec<String>,
}

impl Servers {
    /// Returns the ports for node `index` (from 0): as given by flags, else `preferred` where free.
    pub fn ports(&self, index: usize, preferred: Ports) -> Ports {
        let flags = [self.rpc_port, self.metrics_port, self.web_port];
        let mut ports = preferred;
        for (port, flag) in ports.iter_mut().zip(flags) {
            if index == 0
                && let Some(flag) = flag
            {
                *port = flag;
            } else if !self.is_free(*port) {
                *port = 0;
            }
        }
        ports
    }

    /// Returns the public endpoint of node 1: as given by its flag, else on the usual port if that is free
    /// and `is_preferred`.
    pub fn public(&self, is_preferred: bool) -> PublicRpcConfig {
        let is_usual = is_preferred && self.web_port != Some(0) && self.is_free(PUBLIC_PORT);
        let listen = SocketAddr::new(self.host, self.public_port.unwrap_or(if is_usual { PUBLIC_PORT } else { 0 }));
        PublicRpcConfig { listen, proxies: Vec::new(), points_per_second: PUBLIC_POINTS_PER_SECOND }
    }

    fn is_free(&self, port: u16) -> bool {
        let flags = [self.rpc_port, self.metrics_port, self.web_port, self.public_port];
        !flags.contains(&Some(port)) && TcpListener::bind((self.host, port)).is_ok()
    }

    /// Gives `config` servers on `ports`.
    pub fn apply(&self, config: &mut NodeConfig, ports: Ports) {
        let [rpc, metrics, web] = ports.map(|port| SocketAddr::new(self.host, port));
        // The money is worthless: no cookie, so that a plain curl command works.
        config.rpc = Some(RpcConfig {
            may_be_open: true,
            allowed_hosts: self.allow_host.clone(),
            allowed_origins: self.allow_origin.clone(),
            origins_may_send: true,
            ..RpcConfig::new(rpc)
        });
        config.metrics = Some(metrics);
        config.web = Some(WebConfig { listen: web, allowed_hosts: self.allow_host.clone() });
    }
}

/// Returns the URL of the wallet page on a public endpoint, as other machines reach it if they can.
pub fn wallet_page(listen: SocketAddr) -> String {
    // Connecting a UDP socket sends nothing, and shows the address of the default route.
    let outward = || {
        let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
        socket.connect("192.0.2.1:9").ok()?;
        Some(SocketAddr::new(socket.local_addr().ok()?.ip(), listen.port()))
    };
    let address = listen.ip().is_unspecified().then(outward).flatten().unwrap_or_else(|| own_address(listen));
    format!("http://{address}/wallet/")
}

/// Returns the ports of each node in the last run, or the default ports for node 1.
pub fn preferred_ports(home: &Path) -> Vec<Ports> {
    let saved = std::fs::read(home.join(PORTS_FILE)).unwrap_or_default();
    serde_json::from_slice(&saved).unwrap_or_else(|_| vec![DEFAULT_PORTS])
}

/// Saves the ports of `nodes` for the next run.
pub fn save_ports(home: &Path, nodes: &[Node]) {
    let port = |address: Option<SocketAddr>| address.map_or(0, |address| address.port());
    let ports: Vec<Ports> = nodes.iter().map(|node| [node.rpc, node.metrics, node.web].map(port)).collect();
    if let Err(error) = std::fs::write(home.join(PORTS_FILE), serde_json::json!(ports).to_string()) {
        tracing::error!(%error, "cannot save the ports for the next run");
    }
}
