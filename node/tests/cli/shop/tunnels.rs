//! Proxy variables: a proxy reaches further nodes, and takes none away.

use crate::shop::connection::tls_before;
use crate::shop::net::{ANN, Net, SHOP, by};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use std::net::SocketAddr;
use std::process::Command;
use std::sync::{Arc, Mutex};
use timecoin_harness::{Port, Process, listen, run, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;

/// A spelling of 127.0.0.1 that the wallet takes for a name. So the proxy applies, and yet nothing leaves this machine.
const HOST: &str = "0x7f000001";

/// An address that TLS accepts as a server's name, unlike [`HOST`]. The system sends nothing when TCP is tried with it.
const BROADCAST: &str = "255.255.255.255";

/// A server that notes the first HTTP head of each connection, and joins the connection to another server.
struct Relay {
    address: SocketAddr,
    heads: Arc<Mutex<String>>,
}

impl Relay {
    /// Starts a relay that answers `CONNECT` with `status`, and passes other requests on.
    fn start(to: SocketAddr, status: u16) -> Self {
        Self::with(to, status, &["CONNECT"])
    }

    /// Starts a relay that answers the requests with these `methods` itself.
    fn with(to: SocketAddr, status: u16, methods: &'static [&str]) -> Self {
        let heads = Arc::<Mutex<String>>::default();
        let noted = Arc::clone(&heads);
        let address = listen(move |mut near| {
            let heads = Arc::clone(&noted);
            async move {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    head.push(near.read_u8().await?.into());
                }
                heads.lock().unwrap().push_str(&head);
                let mut far = TcpStream::connect(to).await?;
                match methods.iter().any(|method| head.starts_with(method)) {
                    true => near.write_all(format!("HTTP/1.1 {status} X\r\n\r\n").as_bytes()).await?,
                    false => far.write_all(head.as_bytes()).await?,
                }
                copy_bidirectional(&mut near, &mut far).await
            }
        });
        Self { address, heads }
    }

    fn saw(&self, text: &str) -> usize {
        self.heads.lock().unwrap().matches(text).count()
    }
}

/// Returns a network and its public endpoint.
fn public_net() -> (Net, Port) {
    let (mut net, port) = (Net::new(), Port::reserve());
    let listen = format!("rpc.public_listen={}", port.address());
    net.restart_with(&["--set", &listen, "--set", &format!("rpc.allowed_hosts={HOST},{BROADCAST}")]);
    (net, port)
}

fn behind(net: &Net, proxy: &str, line: &str) -> Command {
    let mut cli = net.command(line);
    for (name, value) in [("http_proxy", proxy), ("https_proxy", proxy), ("all_proxy", ""), ("no_proxy", "")] {
        cli.env(name, value).env_remove(name.to_uppercase());
    }
    cli.env_remove("TIME_CLI_COOKIE").env("SSL_CERT_FILE", "root.pem");
    cli
}

#[test]
fn payments_and_subscriptions_reach_a_node_that_only_the_proxy_reaches() {
    let ((net, public), closed) = (public_net(), Port::reserve());
    let shop = net.address(SHOP);
    for scheme in ["http", "https"] {
        let is_tls = scheme == "https";
        let host = if is_tls { BROADCAST } else { HOST };
        let secured = |server, name| if is_tls { tls_before(&net, server, name) } else { server };
        let node = Relay::start(if is_tls { net.port.address() } else { public.address() }, 200);
        let proxy = Relay::start(secured(node.address, host), 200);
        let setting = format!("{scheme}://ann:p%40ss@{}", secured(proxy.address, "127.0.0.1"));
        let cookie = if is_tls { format!("--cookie {}", net.cookie().display()) } else { String::new() };
        let user = if is_tls { "__cookie__@" } else { "" };
        let rpc = format!("--rpc {scheme}://{user}{host}:{} {cookie}", closed.address().port());
        let watch = format!("{rpc} watch {shop} --progress {scheme} --from 1 --exec true");
        let mut watcher = Process::start(&mut behind(&net, &setting, &watch));
        until("a WebSocket", || node.saw("websocket") > 0);
        let txid = run(&mut behind(&net, &setting, &format!("{rpc} {} send {shop} 1", by(ANN)))).first_line();
        while watcher.line().unwrap() != format!("{txid} reported") {}
        assert_eq!(proxy.saw("Proxy-Authorization: Basic YW5uOnBAc3M="), proxy.saw("CONNECT"));
        assert_eq!(node.saw("YW5uOnBAc3M="), 0);
    }
}

/// Regression test: Squid tunnels only to port 443 by default, so an `http://` node got 403.
#[test]
fn a_proxy_that_refuses_tunnels_forwards_payments_and_a_watcher() {
    let ((net, public), closed) = (public_net(), Port::reserve());
    let (proxy, shop) = (Relay::start(public.address(), 403), net.address(SHOP));
    let setting = format!(r"http://CORP\ann:se^cret@{}", proxy.address);
    let rpc = format!("--rpc http://{HOST}:{}", closed.address().port());
    let watch = format!("{rpc} watch {shop} --progress progress --from 1 --exec true");
    let mut watcher = Process::start(&mut behind(&net, &setting, &watch));
    let txid = run(&mut behind(&net, &setting, &format!("{rpc} {} send {shop} 1", by(ANN)))).first_line();
    while watcher.line().unwrap() != format!("{txid} reported") {}
    assert!(proxy.saw("POST http://") > 0 && proxy.saw("Basic Q09SUFxhbm46c2VeY3JldA==") > 0);
}

/// Regression test: the error asked whether the node was running.
#[test]
fn a_proxy_that_cannot_be_used_is_named() {
    let (net, closed) = (Net::new(), Port::reserve());
    let line = format!("--rpc http://{HOST}:{} getblockcount", closed.address().port());
    let ran = run(&mut behind(&net, &format!("socks5h://ann:secret@{}", closed.address()), &line));
    assert!(!ran.err.contains("secret") && !ran.err.contains("is the node running"), "{}", ran.err);
    ran.fails_with("the proxy in http_proxy was not tried, since SOCKS is not supported");
}

#[test]
fn a_node_within_reach_answers_whatever_the_proxy_does() {
    let ((net, public), down) = (public_net(), Port::reserve());
    let refusing = Relay::start(public.address(), 403);
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let servers = [down.address(), refusing.address, silent.local_addr().unwrap()].map(|at| format!("http://{at}"));
    for setting in servers.into_iter().chain(["http://[ ".to_owned(), format!("socks5://{}", down.address())]) {
        run(&mut behind(&net, &setting, &format!("--rpc http://{HOST}:{} getblockcount", public.address().port())))
            .ok();
    }
}

#[test]
fn a_silent_proxy_is_named_when_the_wallet_turns_to_the_next_node() {
    let ((net, public), closed) = (public_net(), Port::reserve());
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = silent.local_addr().unwrap();
    let line =
        format!("--rpc http://{HOST}:{},http://{} {} balance", closed.address().port(), public.address(), by(ANN));
    let ran = run(&mut behind(&net, &format!("http://{proxy}"), &line)).ok();
    assert!(ran.err.contains(&format!("through the proxy {proxy}")), "{}", ran.err);
}

#[test]
fn a_proxy_gets_no_secret_and_a_failure_names_it_without_its_own() {
    let (net, closed) = (Net::new(), Port::reserve());
    let proxy = Relay::with(net.port.address(), 403, &["CONNECT", "POST"]);
    let setting = format!("http://ann:secret@{}", proxy.address);
    let ask = |rpc: &str| behind(&net, &setting, &format!("--rpc http://{rpc} getblockcount"));
    let node = format!("{HOST}:{}", closed.address().port());
    for rpc in [
        format!("bob:word@{node}"),
        format!("{node}/?key=1"),
        format!("__cookie__@{node} --cookie {}", net.cookie().display()),
    ] {
        run(&mut ask(&rpc)).fails_with("the proxy was not tried");
    }
    run(ask(&node).env("no_proxy", HOST)).fails_with("no node answers");
    run(&mut ask(&closed.address().to_string())).fails_with("no node answers");
    assert_eq!(proxy.saw("HTTP"), 0);
    let ran = run(&mut ask(&node));
    assert!(ran.err.contains("403") && !ran.err.contains("secret"), "{}", ran.err);
    ran.fails_with(&format!("through the proxy {}", proxy.address));
}

/// Regression test: the exported `TIME_CLI_COOKIE` went to whichever endpoint `--rpc` named.
#[test]
fn a_strangers_endpoint_gets_no_cookie() {
    let (net, public) = public_net();
    let (stranger, closed) = (Relay::start(public.address(), 200), Port::reserve());
    let url = format!("http://{HOST}:{}", stranger.address.port());
    let shop = net.address(SHOP);
    net.cli(&format!("--rpc {url} balance {shop}")).ok();
    let cookies = format!("--cookie {0} --cookie {0}", net.cookie().display());
    net.cli(&format!("--rpc http://{},{url} {cookies} balance {shop}", closed.address())).ok();
    timecoin_harness::block_on(net.client(&url).subscriptions()).unwrap();
    assert!(stranger.saw("POST") > 0 && stranger.saw("websocket") > 0);
    assert_eq!(stranger.saw("Basic"), 0);
}

#[test]
fn a_server_that_asks_for_the_cookie_gets_it_only_if_its_url_names_the_user() {
    let (net, _public) = public_net();
    let asking = Relay::start(net.port.address(), 200);
    let host = format!("{HOST}:{}", asking.address.port());
    let password = BASE64_STANDARD.encode(std::fs::read(net.cookie()).unwrap());
    let mut said = String::new();
    for user in ["token@", "bob:word@", "__cookie__:guess@", ""] {
        let ran = net.cli(&format!("--rpc http://{user}{host} getblockcount"));
        assert!(ran.code == 2 && ran.err.contains("was not sent"), "{user}: {}", ran.err);
        said = ran.err;
    }
    assert_eq!(asking.saw(&password), 0);
    let own = crate::remedies::site::word_after(&said, "in its URL: ");
    net.cli(&format!("--rpc {own} getblockcount")).ok();
    timecoin_harness::block_on(net.client(own).subscriptions()).unwrap();
    assert!(asking.saw(&password) > 0);
}
