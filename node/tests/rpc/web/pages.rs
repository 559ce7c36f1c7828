//! Every page opens, has no broken links, and withstands hostile input.

use crate::support::{COIN_UNITS, FEE_UNITS, address};
use crate::web::site::{Site, check, get_with, visit_all};
use timecoin_common::request::PaymentRequest;
use timecoin_harness::WAIT_TIMEOUT;
use timecoin_harness::html::{links, resolve};
use timecoin_harness::http::{request, send};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::{Path, Status, Support};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Lock;

#[tokio::test]
async fn every_link_leads_to_a_small_page_with_strict_headers() {
    let mut site = Site::new(Support::default()).await;
    let (committed, waiting) = (site.payment(0), site.payment(1));
    site.node.commit(std::slice::from_ref(&committed));
    site.node.commit(&[]);
    let waiting = site.node.admit(&waiting, Status::Pending);
    site.node.set_status(waiting, Status::Final(Path::Votes));
    let pages = tokio::time::timeout(WAIT_TIMEOUT, async {
        // The overview learns of the payment through an event.
        while !site.get("/").await.body.contains(&waiting.to_string()) {
            tokio::task::yield_now().await;
        }
        visit_all(site.address).await
    });
    let pages = pages.await.unwrap();
    let expected = [
        "/".to_owned(),
        "/block/0".to_owned(),
        "/block/1".to_owned(),
        "/block/2".to_owned(),
        format!("/payment/{}", committed.txid()),
        format!("/payment/{waiting}"),
        format!("/address/{}", address(2)),
        format!("/address/{}", address(3)),
        format!("/address/{}/request", address(3)),
        "/validators".to_owned(),
        "/network".to_owned(),
    ];
    for path in expected {
        assert!(pages.contains_key(&path), "no link leads to {path}");
    }
    let payment = &pages[&format!("/payment/{}", committed.txid())].body;
    for part in ["Payment of 0.004 TIME", &address(2), &address(3), "0.00011", "Final: it cannot be undone."] {
        assert!(payment.contains(part), "{part} is not in {payment}");
    }
    assert!(pages[&format!("/payment/{waiting}")].body.contains("Final in 250 ms: it cannot be undone."));
    assert!(pages[&format!("/address/{}", address(3))].body.contains("0.008 <span"), "both payments can be spent");
}

#[tokio::test]
async fn the_payment_of_a_group_shows_its_threshold() {
    let site = Site::new(Support::default()).await;
    let by_group = timecoin_testkit::Team::new(2, 3).sign(&site.payment(0).body, &[0, 1], &site.node.view.genesis_hash);
    for (payment, is_by_group) in [(by_group, true), (site.payment(1), false)] {
        let txid = site.node.admit(&payment, Status::Pending);
        let page = site.get(&format!("/payment/{txid}")).await.body;
        assert_eq!(page.contains("needs 2 of 3 keys"), is_by_group, "{page}");
    }
}

#[tokio::test]
async fn a_search_leads_to_whatever_has_this_name() {
    let mut site = Site::new(Support::default()).await;
    let paid = site.payment(0);
    let block = site.node.commit(std::slice::from_ref(&paid));
    let validator = block.block.header.proposer;
    for (text, place) in [
        ("1".to_owned(), "/block/1".to_owned()),
        (block.commit.block.to_string(), "/block/1".to_owned()),
        (site.node.view.genesis_hash.to_string(), "/block/0".to_owned()),
        (format!("+{}++", paid.txid().to_string().to_uppercase()), format!("/payment/{}", paid.txid())),
        (address(3), format!("/address/{}", address(3))),
        (validator.to_string(), format!("/validator/{validator}")),
    ] {
        let response = site.get(&format!("/search?q={text}")).await;
        assert_eq!((response.status, response.header("location")), (303, Some(format!(".{place}").as_str())), "{text}");
    }
    let by_hash = site.get(&format!("/block/{}", block.commit.block)).await;
    assert_eq!(by_hash.header("location"), Some("../block/1"));
}

#[tokio::test]
async fn what_does_not_exist_gets_a_page_that_helps() {
    let site = Site::new(Support::default()).await;
    let unknown = Txid([7; 32]);
    let near = address(3).replace('q', "p");
    for (path, said) in [
        ("/nowhere".to_owned(), "There is no such page"),
        ("/block/9".to_owned(), "The last block is 0."),
        ("/block/x".to_owned(), "This is not a block"),
        (format!("/block/{unknown}"), "This node has no block with this hash."),
        (format!("/payment/{unknown}"), "This node does not know it."),
        ("/payment/12".to_owned(), "A txid has 64 hexadecimal digits."),
        (format!("/address/{near}"), "This is not an address of this network"),
        ("/validators?page=9".to_owned(), "There is no such page"),
        ("/search?q=".to_owned(), "The field was empty"),
        (format!("/search?q={unknown}"), "No payment, block or validator"),
        (format!("/search?q={near}"), "This looks like an address, but"),
    ] {
        let response = site.get(&path).await;
        assert_eq!(response.status, 404, "{path}");
        check(&path, &response);
        assert!(
            response.body.contains(said) && response.body.contains("its height or its hash"),
            "{path}: {response:?}"
        );
    }
}

#[tokio::test]
async fn a_missing_page_links_to_the_overview_from_any_depth() {
    let site = Site::new(Support::default()).await;
    for path in ["/nowhere", "/validators/", "/block/x", "/payment/12/receipt", "/address/x/request", "/a/b/c/d?e=/f"] {
        let page = site.get(path).await;
        let targets: Vec<String> = links(&page.body).iter().map(|link| resolve(path, link)).collect();
        for target in ["/", "/search", "/validators"] {
            assert!(targets.iter().any(|found| found == target), "{path} links to {targets:?}");
        }
    }
}

#[tokio::test]
async fn a_payment_request_is_a_link_and_a_code_that_wallets_understand() {
    let site = Site::new(Support::default()).await;
    let path = format!("/address/{}/request", address(3));
    let page = site.get(&format!("{path}?amount=1.50&reference=order+17&label=Tea%20%26%20more")).await;
    assert_eq!(page.status, 200);
    check(&path, &page);
    let link = page.body.split("<a href=\"timecoin:").nth(1).unwrap().split('"').next().unwrap();
    let request: PaymentRequest = format!("timecoin:{}", link.replace("&#38;", "&")).parse().unwrap();
    assert_eq!((request.amount, request.reference.as_str()), (Some(Amount(150_000_000)), "order 17"));
    assert_eq!(request.label, "Tea & more");
    assert!(link.contains("?checksum="), "{link}");
    for clear in ["0.250", "1250", "1.2500", "1,2500"] {
        assert_eq!(site.get(&format!("{path}?amount={clear}")).await.status, 200, "{clear}");
    }
    assert!(page.body.contains("<svg viewBox=\"-4 -4.5 "), "{}", page.body);

    let long = "x".repeat(1_300);
    for (query, said) in [
        ("amount=-1".to_owned(), "amount"),
        ("amount=1.250".to_owned(), "Is 1.250 meant as thousands, or with decimals? Write 1250 or 1.2500."),
        ("amount=1,250".to_owned(), "Write 1250 or 1,2500."),
        (format!("reference={}", &long[..81]), "The reference has 81 bytes, a payment can carry 80."),
        (format!("label={long}"), "too long for a QR code."),
        ("label=%22%3E%3Cscript%3E&amount=x".to_owned(), "value=\"&#34;&#62;&#60;script&#62;\""),
    ] {
        let refused = site.get(&format!("{path}?{query}")).await;
        assert_eq!(refused.status, 400, "{query}");
        check(&path, &refused);
        assert!(refused.body.contains(said) && !refused.body.contains("timecoin:"), "{}", refused.body);
    }
}

#[tokio::test]
async fn a_hostile_text_stays_a_text() {
    let site = Site::new(Support::default()).await;
    for path in [
        "/search?q=%22%3E%3Cscript%3Ealert(1)%3C/script%3E%27%26",
        "/payment/%22%3E%3Cscript%3Ealert(1)%3C%2Fscript%3E%27%26",
        "/block/%22%3E%3Cscript%3Ealert(1)%3C%2Fscript%3E%27%26",
        "/address/%22%3E%3Cscript%3Ealert(1)%3C%2Fscript%3E%27%26",
    ] {
        let response = site.get(path).await;
        assert_eq!(response.status, 404);
        check(path, &response);
        assert!(!response.body.contains("<script"), "{path}: {}", response.body);
        assert!(response.body.contains("value=\"&#34;&#62;&#60;script&#62;alert(1)"), "{path}: {}", response.body);
    }
}

#[tokio::test]
async fn a_memo_cannot_bring_markup_or_direction_controls_into_the_page() {
    let site = Site::new(Support::default()).await;
    let (key, genesis) = (crate::support::key(2), site.node.view.genesis_hash);
    let output = timecoin_testkit::coin(&key.public(), COIN_UNITS - FEE_UNITS);
    let memo = "<img src=x onerror=alert(1)>\u{2067}\u{202e}";
    let paid = timecoin_testkit::spend([(site.node.coin(0), COIN_UNITS)], [output], memo, &[&key], &genesis);
    let txid = site.node.admit(&paid, Status::Pending);
    let body = site.get(&format!("/payment/{txid}")).await.body;
    assert!(body.contains("&#60;img src=x onerror=alert(1)&#62;") && !body.contains("<img"), "{body}");
    let home = format!("/address/{}", address(2));
    for path in [format!("/payment/{txid}"), format!("{home}/request?label=onerror%E2%81%A7"), home] {
        let body = site.get(&path).await.body;
        assert!(body.contains("onerror") && !body.contains(['\u{2067}', '\u{202e}']), "{path}: {body}");
    }
}

#[tokio::test]
async fn a_rebound_name_is_refused_and_an_allowed_one_passes() {
    let site = Site::new(Support::default()).await;
    for (host, status) in [("evil.example", 403), ("pay.example", 200), ("localhost:1", 200)] {
        let response = send(site.address, &request("GET", "/", host, &[], "")).await;
        assert_eq!(response.status, status, "{host}");
        check(host, &response);
    }
    let response = get_with(site.address, "/", &["Origin: https://evil.example"]).await;
    assert_eq!(response.status, 403);
    assert_eq!(send(site.address, &request("POST", "/", "localhost", &[], "x")).await.status, 405);
}

#[tokio::test]
async fn a_long_list_is_cut_into_pages() {
    let mut site = Site::new(Support::default()).await;
    // One output each, so that the next payment can spend it.
    let mut coin = site.node.coin(0);
    let mut units = COIN_UNITS;
    let genesis = site.node.view.genesis_hash;
    let mut payments = Vec::new();
    for _ in 0..60 {
        let key = crate::support::key(2);
        let left = units - FEE_UNITS;
        let output = timecoin_testkit::coin(&key.public(), left);
        let paid = timecoin_testkit::spend([(coin, units)], [output], "", &[&key], &genesis);
        coin = timecoin_protocol::transaction::OutPoint { txid: paid.txid(), index: 0 };
        units = left;
        payments.push(paid);
    }
    site.node.commit(&payments);
    let pages = visit_all(site.address).await;
    let last = payments[59].txid().to_string();
    assert!(!pages["/block/1"].body.contains(&last) && pages["/block/1?from=50"].body.contains(&last));
    let oldest = payments[0].txid().to_string();
    let history: Vec<_> =
        pages.iter().filter(|(path, _)| path.split('?').next() == Some(&format!("/address/{}", address(2)))).collect();
    assert_eq!(history.len(), 2, "{:?}", pages.keys());
    assert!(!history[0].1.body.contains(&oldest) && history[1].1.body.contains(&oldest));
}

#[tokio::test]
async fn a_browser_that_waits_is_answered_when_a_payment_is_final() {
    let site = Site::new(Support::default()).await;
    let overview = site.get("/").await.body;
    let version = overview.split("data-version=\"").nth(1).unwrap().split('"').next().unwrap().to_owned();
    let txid = site.node.admit(&site.payment(0), Status::Pending);
    let header = format!("Newer-Than: {version}");
    let headers = [header.as_str()];
    let wait = get_with(site.address, "/", &headers);
    tokio::pin!(wait);
    let early = tokio::time::timeout(std::time::Duration::from_millis(200), wait.as_mut()).await;
    assert!(early.is_err(), "nothing has happened yet: {early:?}");
    site.node.set_status(txid, Status::Final(Path::Votes));
    let answer = wait.await;
    assert_eq!(answer.status, 200);
    assert!(answer.body.contains(&txid.to_string()), "{}", answer.body);
}

#[tokio::test]
async fn change_is_marked_and_does_not_count_as_paid() {
    let site = Site::new(Support::default()).await;
    let (key, genesis) = (crate::support::key(2), site.node.view.genesis_hash);
    let mut bond = timecoin_testkit::coin(&key.public(), 300_000);
    bond.lock = Lock::Bond { validator: key.public(), owner: *bond.lock.owner() };
    let outputs = [bond, timecoin_testkit::coin(&key.public(), 100_000)];
    let bonded = timecoin_testkit::spend([(site.node.coin(1), COIN_UNITS)], outputs, "", &[&key], &genesis);
    for (payment, title) in [
        (site.payment(0), "Payment of 0.004 TIME"),
        (bonded, "Payment of 0.003 TIME"),
        (site.node.payment(2, &[site.node.coin(0)], &[(2, 500_000)]), "Transfer of 0.005 TIME back to the payer"),
    ] {
        let txid = site.node.admit(&payment, Status::Pending);
        let body = site.get(&format!("/payment/{txid}")).await.body;
        assert!(body.contains(title) && body.matches("change, back to the payer").count() == 1, "{body}");
    }
}

#[tokio::test]
async fn the_overview_lists_payments_from_before_the_start() {
    let mut node = crate::support::Node::new();
    let paid = node.payment(2, &[node.coin(0)], &[(3, COIN_UNITS - FEE_UNITS)]);
    node.commit(std::slice::from_ref(&paid));
    node.commit(&[]);
    let site = Site::with(node, Support::default()).await;
    let listed = async { while !site.get("/").await.body.contains(&paid.txid().to_string()) {} };
    tokio::time::timeout(WAIT_TIMEOUT, listed).await.unwrap();
}
