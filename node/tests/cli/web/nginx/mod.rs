//! The recipe `config/nginx.conf` works, with the node settings of NGINX.md. Skipped if nginx is
//! not installed. Only Linux has all of 127.0.0.0/8 as source addresses.
#![cfg(target_os = "linux")]

mod setup;

use crate::web::browser::{Browser, CHECKED, PAYEE};
use serde_json::json;
use setup::Proxied;
use std::collections::BTreeSet;
use timecoin_harness::block_on;
use timecoin_harness::html::{links, resolve};
use timecoin_harness::socket::body;

fn pay(site: &Proxied) -> String {
    site.wallet(&["send", PAYEE, "1.5"])["txid"].as_str().unwrap().to_owned()
}

#[test]
fn a_wallet_pays_over_https_and_a_subscriber_hears_of_it_over_wss() {
    let Some(site) = Proxied::start(&[]) else { return };
    let mut socket = site.socket(2, "/rpc?amounts=text", "Origin: https://wallet.example");
    assert!(block_on(socket.call("subscribeaddress", json!([PAYEE])))["result"].is_u64());
    let txid = pay(&site);
    let mut news = std::iter::repeat_with(|| block_on(socket.json())["params"]["result"].take());
    let paid = news.find(|payment| payment["final"] == true).unwrap();
    assert_eq!((&paid["txid"], &paid["received_text"]), (&json!(txid), &json!("150000000")));

    timecoin_harness::until("readiness", || site.get("/rpc/readyz").status == 200);
    let peers = site.post(2, &[], &body("getpeerinfo", json!([])));
    assert_eq!(peers.json()["error"]["data"]["reason"], "not-public");
    assert_eq!(peers.header("access-control-allow-origin"), Some("*"));
}

#[test]
fn each_client_has_its_own_limit_whatever_address_it_claims() {
    let Some(site) = Proxied::start(&["--set", "rpc.public_points_per_second=10"]) else { return };
    let (greedy, modest) = (2, 3);
    let post = |client, claimed: Option<&str>, body: &str| {
        let forged = claimed.map(|address| format!("X-Forwarded-For: {address}"));
        site.post(client, forged.as_deref().as_slice(), body)
    };
    // These parameters cost two minutes' worth of points.
    let costly = body("validateaddress", json!(["x".repeat(40_000)]));
    assert_eq!(post(greedy, Some("127.0.0.3"), &costly).status, 200);

    let cheap = body("getblockcount", json!([]));
    for claimed in [None, Some("192.0.2.7"), Some("127.0.0.3"), Some("192.0.2.7, 127.0.0.1")] {
        let refused = post(greedy, claimed, &cheap);
        assert_eq!(refused.status, 429, "{claimed:?}");
        assert!(refused.header("retry-after").is_some());
    }
    let mut socket = site.socket(greedy, "/rpc", "X-Forwarded-For: 192.0.2.7");
    assert_eq!(block_on(socket.call("getblockcount", json!([])))["error"]["data"]["reason"], "rate-limited");
    for claimed in [None, Some("127.0.0.2")] {
        assert!(post(modest, claimed, &cheap).json()["result"].is_u64(), "{claimed:?}");
    }
}

#[test]
fn every_link_of_the_explorer_resolves_under_the_sub_path() {
    let Some(site) = Proxied::start(&[]) else { return };
    for entrance in ["/", "/explorer"] {
        assert_eq!(site.get(entrance).header("location"), Some("/explorer/"));
    }
    assert!(site.get("/robots.txt").body.contains("Disallow: /explorer/"));

    let txid = pay(&site);
    let last_block = site.wallet(&["getblockcount"]).as_u64().unwrap() + 1;
    let mut open = BTreeSet::from(["/".to_owned(), format!("/search?q={txid}")]);
    let mut seen = BTreeSet::new();
    while let Some(path) = open.pop_first() {
        let reply = site.get(&format!("/explorer{path}"));
        // A search without a text finds nothing.
        let expected: &[u16] = if path == "/search" { &[404] } else { &[200, 303] };
        assert!(expected.contains(&reply.status), "{path}: {} {}", reply.status, reply.body);
        let is_page = reply.header("content-type").is_some_and(|kind| kind.starts_with("text/html"));
        let mut found = if is_page { links(&reply.body) } else { Vec::new() };
        found.extend(reply.header("location").map(str::to_owned));
        seen.insert(path.clone());
        // The chain grows meanwhile, so the crawl needs an end.
        let is_later =
            |path: &str| path.strip_prefix("/block/").and_then(|height| height.parse().ok()) > Some(last_block);
        let targets = found.iter().map(|link| resolve(&path, link));
        open.extend(targets.filter(|target| !seen.contains(target) && !is_later(target)));
    }
    let (receipt, request) = (format!("/payment/{txid}/receipt"), format!("/address/{PAYEE}/request"));
    for path in [&receipt, &request, "/block/0", "/validators", "/style.css", "/live.js", "/verifier.wasm"] {
        assert!(seen.iter().any(|found| found.split('?').next() == Some(path)), "no link leads to {path}");
    }
}

#[test]
fn the_wallet_page_has_a_host_name_apart_from_the_explorer() {
    let Some(site) = Proxied::start(&[]) else { return };
    assert!(site.at_wallet("GET", "/wallet/", "").body.contains("TimeCoin wallet"));
    let call = r#"{"jsonrpc": "2.0", "id": 1, "method": "getblockcount"}"#;
    assert!(site.at_wallet("POST", "/", call).body.contains("\"result\""));
    assert_ne!(site.at_wallet("GET", "/explorer/", "").status, 200);
    for path in ["/wallet/", "/rpc/wallet/", "/explorer/wallet/"] {
        assert_eq!(site.get(path).status, 404, "{path}");
    }
}

#[test]
fn a_link_whose_hash_sign_was_encoded_opens_the_wallet_and_stays_out_of_the_log() {
    let Some(site) = Proxied::start(&[]) else { return };
    for link in ["/wallet/#voucher=5ec7e7", "/wallet/checkout.html?back=/a#timecoin:dtime1?amount=1&label=a%205ec7e7"] {
        assert_eq!(site.at_wallet("GET", &link.replace('#', "%23"), "").header("location"), Some(link));
    }
    site.at_wallet("GET", "/wallet/icon.svg", "");
    timecoin_harness::until("a logged request", || site.access_log().contains("icon.svg"));
    assert!(!site.access_log().contains("5ec7e7"), "{}", site.access_log());
}

#[test]
fn a_browser_gets_updates_and_checks_a_receipt_under_the_sub_path() {
    let Some(site) = Proxied::start(&[]) else { return };
    let Some(mut browser) = Browser::start() else { return };
    browser.call("Security.setIgnoreCertificateErrors", json!({"ignore": true}));
    browser.open(&site.url(&format!("/explorer/search?q={PAYEE}")));
    assert_eq!(browser.evaluate("location.pathname"), format!("/explorer/address/{PAYEE}"));

    let txid = pay(&site);
    let link = browser.evaluate(&format!(
        "new Promise((resolve) => setInterval(() => {{ const link = document.querySelector('a[title=\"{txid}\"]'); \
         if (link) resolve(link.href); }}, 10))"
    ));
    assert_eq!(link, site.url(&format!("/explorer/payment/{txid}")));

    browser.open(&site.url(&format!("/explorer/receipt?payment={txid}")));
    browser.evaluate(CHECKED);
    let shown = browser.evaluate("document.getElementById('result').textContent");
    assert!(shown.as_str().unwrap().starts_with("Paid, final1.5 TIME"), "{shown}");
    assert!(browser.complaints.is_empty(), "{:#?}", browser.complaints);
}
