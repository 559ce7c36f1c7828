//! Regression test: a follower without peers said for two minutes that a paid request was open.

use crate::remedies::site::{LONG, Site};
use timecoin_harness::{Port, Process, block_on, http, poll};

const PAYEE: &str = "dtime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla";
const NOTICE: &str = "This node may not know the latest payments: it has no peers.";

#[test]
fn a_node_that_is_cut_off_says_so_and_wallets_ask_the_next() {
    let (mut site, public) = (Site::with_wallet(LONG), Port::reserve());
    let good = site.output("echo $TIME_CLI_RPC # founder/config.toml");
    site.add_follower("cut");
    let flags = format!("--set rpc.unsafe_methods=true --set rpc.public_listen={}", public.address());
    site.start_with("cut", &flags);
    let await_readyz = |status: u16, body: &str| {
        poll(|| {
            let answer = block_on(http::get(public.address(), "/readyz"));
            (answer.status == status && answer.body == body).then_some(()).ok_or(format!("{answer:?}"))
        });
    };
    let pages = site.output("echo $TIMED_WEB__LISTEN # cut/config.toml").parse().unwrap();
    let page = || block_on(http::get(pages, &format!("/address/{PAYEE}"))).body;
    let balance = format!("getbalance {PAYEE}");
    await_readyz(200, "ok\n");
    assert_eq!(site.ask("cut", &balance)["current"], true);
    assert!(!page().contains(NOTICE));
    let alone = "time-cli --cookie cut/data/rpc.cookie";
    let both = format!("{alone} --cookie founder/data/rpc.cookie --rpc $TIME_CLI_RPC,{good}");
    let watch = format!("exec {both} watch {PAYEE} --progress shop --from 1 --exec sh -c 'cat >> booked'");
    let _watcher = Process::start(&mut site.shell(&watch));
    site.until("ls shop", |found| found == "shop");

    site.ask("cut", "setnetworkactive false");
    await_readyz(503, "this node is not current: it has no peers\n");
    let link = site.output(&format!("time-cli request {PAYEE} --amount 2 --reference order-17"));
    site.refused(&format!("{alone} status '{link}'"), 1, &["the answer is unknown", "cut off"]);
    let txid = site.output(&format!("{both} pay '{link}'")).lines().next().unwrap().to_owned();
    assert_eq!(site.ask("cut", "getmempoolinfo")["size"], 0, "the payment went to the other node");
    assert!(site.output(&format!("{both} status '{link}'")).starts_with("paid: 2 of 2"));
    assert!(!site.ran.err.contains("cut off"), "{}", site.ran.err);
    site.until("cat booked", |booked| booked.contains(&txid));
    site.run(&format!("{alone} balance"));
    assert!(site.ran.err.contains("may not know later payments"), "{}", site.ran.err);
    assert!(site.output(&format!("{alone} --json balance")).contains("\"current\":false"));
    site.refused(&format!("{alone} --json history"), 1, &["the answer is unknown", "cut off"]);
    assert_eq!(site.ask("cut", "getblockchaininfo")["initialblockdownload"], true, "for wallets of earlier releases");
    assert!(page().contains(NOTICE));
    for call in [&balance, &format!("getaddresshistory {PAYEE}"), "getblockchaininfo"] {
        assert_eq!(site.ask("cut", call)["current"], false, "{call}");
    }
    let call = format!(r#"{{"id":1,"method":"getreceipt","params":["{txid}"]}}"#);
    let answer = block_on(http::post_with(public.address(), &["Content-Type: text/plain"], &call));
    assert_eq!(answer.json()["error"]["data"]["current"], false);

    site.ask("cut", "setnetworkactive true");
    site.until(&format!("{alone} status '{link}'"), |status| status.starts_with("paid"));
    await_readyz(200, "ok\n");

    site.add_follower("never-synced");
    site.start_with("never-synced", "--set network.bootstrap=");
    assert_eq!(site.ask("never-synced", &balance)["current"], false);
}
