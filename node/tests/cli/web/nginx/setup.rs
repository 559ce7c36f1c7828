//! A real nginx with `config/nginx.conf`, in front of a `timed` that is a network by itself.

use serde_json::Value;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;
use timecoin_harness::http::{Response, Stream, exchange, request};
use timecoin_harness::socket::Socket;
use timecoin_harness::{
    Node, Port, Process, block_on, command, has_programs, output, remove_bootstrap, run, soon, until,
};
use tokio::net::TcpSocket;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};

const RECIPE: &str =
    concat!(include_str!("../../../../../config/nginx.conf"), include_str!("../../../../../config/nginx-wallet.conf"));
const MANUAL: &str = include_str!("../../../../docs/NGINX.md");
/// The host name in the recipe.
const NAME: &str = "node.example.org";

/// Stands in for the distribution's main file. Without a master process, no worker outlives a kill.
const MAIN: &str = "daemon off; master_process off; pid nginx.pid; events {}
    http {
        access_log access.log;
        client_body_temp_path temp; proxy_temp_path temp;
        fastcgi_temp_path temp; scgi_temp_path temp; uwsgi_temp_path temp;
        include timecoin.conf;
    }";

pub struct Proxied {
    address: SocketAddr,
    tls: Arc<ClientConfig>,
    _nginx: Process,
    _node: Node,
    /// Keeps the system from giving nginx's port to another test.
    _port: Port,
    home: TempDir,
}

impl Proxied {
    /// Starts a node with the manual's settings and `arguments`, and nginx. Returns `None` if nginx is
    /// not installed.
    pub fn start(arguments: &[&str]) -> Option<Self> {
        if !has_programs(&["nginx"]) {
            return None;
        }
        let home = tempfile::tempdir().unwrap();
        let node = start_node(home.path(), arguments);
        let tls = certify(home.path());
        let port = Port::reserve();
        let address = port.address();
        std::fs::write(home.path().join("timecoin.conf"), adapted_recipe(home.path(), address, &node.ready)).unwrap();
        std::fs::write(home.path().join("nginx.conf"), MAIN).unwrap();

        let mut nginx = command("nginx");
        nginx.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(home.path());
        let nginx = Process::start(&mut nginx);
        until("a listening nginx", || TcpStream::connect(address).is_ok());
        Some(Self { address, tls, _nginx: nginx, _node: node, _port: port, home })
    }

    /// Returns the requests that nginx has logged.
    pub fn access_log(&self) -> String {
        std::fs::read_to_string(self.home.path().join("access.log")).unwrap()
    }

    pub fn url(&self, path: &str) -> String {
        format!("https://{}{path}", self.address)
    }

    /// Connects to nginx from 127.0.0.`client`.
    fn connect(&self, client: u8) -> Box<dyn Stream> {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, client], 0).into()).unwrap();
        let stream = block_on(socket.connect(self.address)).unwrap();
        let handshake = TlsConnector::from(Arc::clone(&self.tls)).connect(NAME.try_into().unwrap(), stream);
        Box::new(block_on(soon("TLS", handshake)).unwrap())
    }

    /// Fetches a path with the `Origin` that browsers send for modules.
    pub fn get(&self, path: &str) -> Response {
        block_on(exchange(&mut self.connect(1), &request("GET", path, NAME, &[&format!("Origin: https://{NAME}")], "")))
    }

    /// Sends a request to the host name of the wallet page.
    pub fn at_wallet(&self, method: &str, path: &str, body: &str) -> Response {
        block_on(exchange(&mut self.connect(1), &request(method, path, "wallet.example.org", &[], body)))
    }

    pub fn post(&self, client: u8, headers: &[&str], body: &str) -> Response {
        block_on(exchange(&mut self.connect(client), &request("POST", "/rpc", NAME, headers, body)))
    }

    pub fn socket(&self, client: u8, path: &str, header: &str) -> Socket {
        block_on(Socket::upgrade(self.connect(client), path, NAME, &[header])).unwrap()
    }

    /// Runs `time-cli` over https with the funded accounts, and returns its result.
    pub fn wallet(&self, arguments: &[&str]) -> Value {
        let mut wallet = command(env!("CARGO_BIN_EXE_time-cli"));
        wallet.env_clear().env("SSL_CERT_FILE", "fullchain.pem").current_dir(&self.home);
        wallet.args(["--json", "--rpc", &self.url("/rpc"), "--mnemonic-file", "net/mnemonic.txt"]);
        let ran = output(wallet.args(["--state-dir", "state"]).args(arguments));
        assert!(ran.status.success(), "{ran:?}");
        serde_json::from_slice(&ran.stdout).unwrap()
    }
}

fn start_node(home: &Path, arguments: &[&str]) -> Node {
    run(command(env!("CARGO_BIN_EXE_timed")).args(["init", "--validators=1", "--output=net"]).current_dir(home)).ok();
    remove_bootstrap(&home.join("net/node-1/genesis.toml"));
    let settings = MANUAL.split_once("```toml").unwrap().1.split_once("```").unwrap().0;
    let config = format!("[validator]\nkey_file = \"validator.key\"\n{}", settings.replace(":24104", ":0"));
    std::fs::write(home.join("net/node-1/config.toml"), config).unwrap();
    Node::start(Node::command(&home.join("net/node-1")).args(arguments))
}

/// Writes a certificate and its key, and returns a configuration that trusts it.
fn certify(home: &Path) -> Arc<ClientConfig> {
    let made = rcgen::generate_simple_self_signed([NAME.to_owned(), "127.0.0.1".to_owned()]).unwrap();
    std::fs::write(home.join("fullchain.pem"), made.cert.pem()).unwrap();
    std::fs::write(home.join("privkey.pem"), made.key_pair.serialize_pem()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(crypto::aws_lc_rs::default_provider().into());
    Arc::new(config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots).with_no_client_auth())
}

/// Returns the recipe with this test's addresses and certificate.
fn adapted_recipe(home: &Path, address: SocketAddr, ready: &Value) -> String {
    let url = |name: &str| ready[name].as_str().unwrap().trim_end_matches('/').to_owned();
    let changes = [
        ("listen 443", format!("listen {address}")),
        // Not every machine has IPv6.
        ("listen [::]:443", format!("listen unix:{}/nginx.socket", home.display())),
        ("http://127.0.0.1:24104", url("public_rpc")),
        ("http://127.0.0.1:24103", url("web")),
        ("/etc/letsencrypt/live/node.example.org", home.display().to_string()),
        ("/etc/letsencrypt/live/wallet.example.org", home.display().to_string()),
    ];
    changes.iter().fold(RECIPE.to_owned(), |recipe, (old, new)| {
        assert!(recipe.contains(old), "the recipe no longer has {old}");
        recipe.replace(old, new)
    })
}
