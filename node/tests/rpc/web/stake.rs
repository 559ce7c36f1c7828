//! The page of a validator, and bonds on other pages.

use crate::support::{FEE_UNITS, Node, address, genesis, key, owner};
use crate::web::site::{Site, visit_all};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Status, Support};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::transaction::{Lock, OutPoint, Output};
use timecoin_testkit::{bond, coin, spend};

/// Asserts that the text of a page, without its tags, has these parts.
async fn shows(site: &Site, path: &str, parts: &[&str]) {
    let html = site.get(path).await.body;
    let text: String = html.split('<').filter_map(|piece| Some(piece.split_once('>')?.1)).collect();
    for part in parts {
        assert!(text.contains(part), "{path} lacks {part:?}: {text}");
    }
}

#[tokio::test]
async fn a_bond_and_its_withdrawal_are_shown_for_validator_and_owner() {
    let mut genesis = genesis();
    let units = 2 * BOND_UNITS_MIN;
    genesis.outputs[1] = coin(&key(2).public(), units + FEE_UNITS);
    let mut site = Site::with(Node::of(genesis), Support::default()).await;
    let (validator, network) = (key(1).public(), site.node.view.genesis_hash);
    let (page, own) = (format!("/validator/{validator}"), format!("/address/{}", address(2)));

    let output = Output { amount: Amount(units), lock: Lock::Bond { validator, owner: owner(2) } };
    let bonding = spend([(site.node.coin(0), units + FEE_UNITS)], vec![output], "", &[&key(2), &key(1)], &network);
    site.node.commit(std::slice::from_ref(&bonding));
    let later = format!("later ones to {}", &address(2)[..12]);
    shows(&site, &page, &["Weight1,000 TIME", "Bonded3,000 TIME", "the genesis block", &later, "Slashingnone"]).await;
    shows(&site, &own, &["Bond of 2,000 TIME for"]).await;

    let output = Output { amount: Amount(units - FEE_UNITS), lock: Lock::Unbonding { validator, owner: owner(2) } };
    let withdrawal =
        spend([(OutPoint { txid: bonding.txid(), index: 0 }, units)], vec![output], "", &[&key(2)], &network);
    let labels = ["Bond of 2,000 TIME for", "Withdrawal of 1,999.99989 TIME from"];
    site.node.admit(&withdrawal, Status::Pending);
    shows(&site, &own, &labels).await;
    site.node.commit(&[withdrawal]);
    shows(&site, &own, &labels).await;
    let free = "free from block 182 on, about 01 Jan 1970 00:03:02";
    shows(&site, &page, &["Bonded1,000 TIME", "Unbonding1,999.99989 TIME", free]).await;
    assert!(visit_all(site.address).await.contains_key(&page));
}

#[tokio::test]
async fn many_bonds_come_in_pages_and_other_keys_have_none() {
    let mut genesis = genesis();
    genesis.outputs.extend([bond(key(1).public(), BOND_UNITS_MIN); 119]);
    let site = Site::with(Node::of(genesis), Support::default()).await;
    let page = format!("/validator/{}", key(1).public());
    let pages = visit_all(site.address).await;
    assert_eq!(
        [1, 2, 3].map(|number| pages[&format!("{page}?page={number}")].body.matches("bonded in").count()),
        [50, 50, 20]
    );
    for path in
        [format!("{page}?page={}", usize::MAX), format!("/validator/{}", key(2).public()), "/validator/x".into()]
    {
        assert_eq!(site.get(&path).await.status, 404, "{path}");
    }
}

#[tokio::test]
async fn all_money_but_that_of_a_mainnet_is_marked() {
    for network in [NetworkKind::Devnet, NetworkKind::Testnet, NetworkKind::Mainnet] {
        let outputs = (1..=4).map(|number| bond(key(number).public(), BOND_UNITS_MIN)).collect();
        let site = Site::with(Node::of(Genesis { network, outputs, ..genesis() }), Support::default()).await;
        assert_eq!(site.get("/").await.body.contains("· test money"), network != NetworkKind::Mainnet);
    }
}
