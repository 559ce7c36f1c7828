//! A real nginx with `config/nginx.conf`, in front of a `timed` that is a network by itself.

use crate::process_support::skipping::skip;
use crate::process_support::{PATIENCE, Process, output};
use crate::wire::{Reply, exchange};
use serde_json::Value;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use timecoin_node::config::GenesisFile;
use tokio::net::TcpSocket;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, crypto};

const RECIPE: &str = include_str!("../../../../config/nginx.conf");
const MANUAL: &str = include_str!("../../../OPERATIONS.md");
/// The host name in the recipe.
pub const NAME: &str = "node.example.org";
pub const HOST: &str = "Host: node.example.org";

/// Stands in for the distribution's main file. Without a master process, no worker outlives a kill.
const MAIN: &str = "daemon off; master_process off; pid nginx.pid; events {}
    http {
        access_log off;
        client_body_temp_path temp; proxy_temp_path temp;
        fastcgi_temp_path temp; scgi_temp_path temp; uwsgi_temp_path temp;
        include timecoin.conf;
    }";

pub type Tls = StreamOwned<ClientConnection, TcpStream>;

pub struct Proxied {
    address: SocketAddr,
    tls: Arc<ClientConfig>,
    _nginx: Process,
    _node: Process,
    /// Keeps the system from giving nginx's port to another test.
    _port: TcpSocket,
    home: TempDir,
}

impl Proxied {
    /// Starts a node with the manual's settings and `arguments`, and nginx. Returns `None` if nginx is
    /// not installed.
    pub fn start(arguments: &[&str]) -> Option<Self> {
        // Debian's is not on the path of ordinary users.
        let runs = |program: &&str| Command::new(program).arg("-v").output().is_ok();
        let Some(program) = ["nginx", "/usr/sbin/nginx"].into_iter().find(runs) else {
            skip("nginx is not installed");
            return None;
        };
        let home = tempfile::tempdir().unwrap();
        let (node, ready) = start_node(home.path(), arguments);
        let tls = certify(home.path());
        let port = TcpSocket::new_v4().unwrap();
        port.set_reuseaddr(true).unwrap();
        port.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let address = port.local_addr().unwrap();
        std::fs::write(home.path().join("timecoin.conf"), adapted_recipe(home.path(), address, &ready)).unwrap();
        std::fs::write(home.path().join("nginx.conf"), MAIN).unwrap();

        let mut nginx = Command::new(program);
        nginx.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(home.path());
        let nginx = Process::start(&mut nginx);
        let deadline = Instant::now() + PATIENCE;
        while TcpStream::connect(address).is_err() {
            assert!(Instant::now() < deadline, "nginx does not listen");
            std::thread::sleep(Duration::from_millis(10));
        }
        Some(Self { address, tls, _nginx: nginx, _node: node, _port: port, home })
    }

    pub fn url(&self, path: &str) -> String {
        format!("https://{}{path}", self.address)
    }

    /// Connects to nginx from 127.0.0.`client`.
    pub fn connect(&self, client: u8) -> Tls {
        // The standard library cannot choose the source address.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, client], 0).into()).unwrap();
        let stream = runtime.block_on(async { socket.connect(self.address).await?.into_std() }).unwrap();
        stream.set_nonblocking(false).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        StreamOwned::new(ClientConnection::new(Arc::clone(&self.tls), NAME.try_into().unwrap()).unwrap(), stream)
    }

    /// Fetches a path with the `Origin` that browsers send for modules.
    pub fn get(&self, path: &str) -> Reply {
        exchange(self.connect(1), &format!("GET {path}"), &[HOST, &format!("Origin: https://{NAME}")], "").unwrap()
    }

    /// Runs `time-cli` over https with the funded accounts, and returns its result.
    pub fn wallet(&self, arguments: &[&str]) -> Value {
        let mut wallet = Command::new(env!("CARGO_BIN_EXE_time-cli"));
        wallet.env_clear().env("SSL_CERT_FILE", "fullchain.pem").current_dir(&self.home);
        wallet.args(["--json", "--rpc", &self.url("/rpc"), "--mnemonic-file", "net/mnemonic.txt"]);
        let ran = output(wallet.args(["--state-dir", "state"]).args(arguments));
        assert!(ran.status.success(), "{ran:?}");
        serde_json::from_slice(&ran.stdout).unwrap()
    }
}

fn start_node(home: &Path, arguments: &[&str]) -> (Process, Value) {
    let timed = |arguments: &str| {
        let mut timed = Command::new(env!("CARGO_BIN_EXE_timed"));
        timed.env_clear().current_dir(home).args(arguments.split(' '));
        timed
    };
    assert!(output(&mut timed("init --validators 1 --output net")).status.success());
    // The genesis file names a fixed port, which tests must not dial.
    let genesis = home.join("net/node-1/genesis.toml");
    let file = GenesisFile { bootstrap: Vec::new(), ..GenesisFile::read(&genesis).unwrap() };
    std::fs::write(genesis, file.to_toml().unwrap()).unwrap();
    let section = MANUAL.split_once("### Behind nginx").unwrap().1;
    let settings = section.split_once("```toml").unwrap().1.split_once("```").unwrap().0;
    let config = format!("[validator]\nkey_file = \"validator.key\"\n{}", settings.replace(":24104", ":0"));
    std::fs::write(home.join("net/node-1/config.toml"), config).unwrap();
    let mut run = timed("--json run --config net/node-1/config.toml --log-level error --no-metrics");
    run.args(["--listen", "/ip4/127.0.0.1/tcp/0", "--rpc-listen", "127.0.0.1:0", "--web-listen", "127.0.0.1:0"]);
    let mut node = Process::start(run.args(arguments));
    let ready = serde_json::from_str(&node.line().expect("timed ended early")).unwrap();
    (node, ready)
}

/// Writes a certificate and its key, and returns a configuration that trusts it.
fn certify(home: &Path) -> Arc<ClientConfig> {
    let made = rcgen::generate_simple_self_signed([NAME.to_owned(), "127.0.0.1".to_owned()]).unwrap();
    std::fs::write(home.join("fullchain.pem"), made.cert.pem()).unwrap();
    std::fs::write(home.join("privkey.pem"), made.key_pair.serialize_pem()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(crypto::ring::default_provider().into());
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
    ];
    changes.iter().fold(RECIPE.to_owned(), |recipe, (old, new)| {
        assert!(recipe.contains(old), "the recipe no longer has {old}");
        recipe.replace(old, new)
    })
}
