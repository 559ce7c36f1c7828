//! A validator that has lost its vote (`SPEC.md` X-7, L-12).

use super::site::{LONG, SHORT, Site, command_in, time, word_after};
use libp2p::identity::Keypair;
use prometheus_client::registry::Registry;
use std::sync::Arc;
use timecoin_common::files::read_key;
use timecoin_core::config::read_genesis;
use timecoin_core::network::{self, Command, Event, NetworkConfig};
use timecoin_harness::http::fetch;
use timecoin_harness::soon;
use timecoin_protocol::block::evidence::TwoBlockVotes;
use timecoin_protocol::block::{BlockPhase, BlockVote, Evidence};
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::{BlockHash, GenesisHash};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{Topic, Vote, VoteBundle};
use tokio_util::sync::CancellationToken;

const BOND: &str = "time-cli bond 2000 --validator-key my-node/validator.key";

/// Gossips two contradicting votes of `my-node` to `founder`, from a peer that lives as long as
/// the runtime.
async fn accuse(site: &Site) {
    let genesis = read_genesis(&site.path("genesis.toml")).unwrap().hash();
    let key = read_key(&site.path("my-node/validator.key")).unwrap();
    accuse_at(site.address("founder"), genesis, &key).await;
}

/// Gossips two contradicting votes of a key to the node at `peer`.
pub async fn accuse_at(peer: &str, genesis: GenesisHash, key: &SecretKey) {
    let vote = |block| BlockVote::sign(Epoch(0), Height(1), Round(90), BlockPhase::Prevote, block, key, &genesis);
    let evidence = Evidence::BlockVotes(TwoBlockVotes::of(&vote(None), &vote(Some(BlockHash([1; 32])))).unwrap());

    let mut config = NetworkConfig::new(genesis, Keypair::generate_ed25519());
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
    config.bootstrap = vec![peer.parse().unwrap()];
    let network = Box::pin(network::listen(config, &mut Registry::default())).await.unwrap();
    let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
    let commands = network.commands.clone();
    drop(network.run(move |event| drop(sender.send(event)), CancellationToken::new()));
    let ready = async { while !matches!(events.recv().await.unwrap(), Event::PeerReady(_)) {} };
    soon("a ready peer", ready).await;
    let bundle = encode(&VoteBundle { votes: vec![Vote::Evidence(Arc::new(evidence))] });
    commands.send(Command::Publish(Topic::Votes, bundle)).await.unwrap();
    tokio::spawn(async move {
        let _commands = commands;
        while events.recv().await.is_some() {}
    });
}

/// Returns the explorer's page of `my-node`.
fn own_page(site: &mut Site) -> String {
    let host = site.output("echo $TIMED_WEB__LISTEN");
    fetch(&format!("http://{host}").into(), &format!("GET /validator/{} HTTP/1.0\r\nHost: {host}", site.key("my-node")))
}

/// Regression test: a bond for a slashed key was made, and a tenth of it burned.
#[test]
fn evidence_stops_new_bonds_and_signed_files_but_not_the_result_of_a_paid_one_l_12() {
    let mut site = Site::with_wallet(LONG);
    site.run("export TIME_CLI_COOKIE=my-node/data/rpc.cookie");
    let txid = |printed: String| printed.lines().next().unwrap().to_owned();
    let paid = txid(site.output(&format!("{BOND} --id a --unsigned a.json")));
    site.run("time-cli sign a.json --yes; time-cli submit a.json");
    let signed = txid(site.output(&format!("{BOND} --id b --unsigned b.json")));
    site.run("time-cli sign b.json --yes");
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(accuse(&site));
    let key = site.key("my-node").to_string();
    site.until("time-cli --json getslashedstake", |list| list.contains(&key));
    assert!(own_page(&mut site).contains("To be slashed"));

    assert_eq!(txid(site.output(&format!("{BOND} --id a"))), paid);
    assert_eq!(txid(site.output("time-cli submit a.json")), paid);
    let why = "is about to be slashed";
    site.refused("time-cli submit b.json", 2, &[why]);
    let said = site.refused(&format!("{BOND} --id b"), 1, &[why, &signed]);
    site.run(&command_in(&said, "time-cli cancel").replace("TXID", &signed));
    site.refused(BOND, 2, &[why]);
    site.refused(&format!("{BOND} --unsigned c.json"), 2, &[why]);
    assert_eq!(site.ask("my-node", "balance")["bonded"], time(3_000));
}

#[test]
fn an_offender_withdraws_nine_tenths_and_votes_with_a_new_key_l_12() {
    let mut site = Site::with_wallet(SHORT);
    site.run("export TIME_CLI_COOKIE=my-node/data/rpc.cookie");
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(accuse(&site));
    let status = "timed validator status --config my-node/config.toml";
    site.until(status, |status| status.contains("lost its vote for good"));
    let unbond = command_in(&site.output(status), "time-cli");
    site.refused(BOND, 2, &["is slashed", "a tenth of this bond would burn"]);
    site.run(&unbond);
    assert!(site.ran.err.contains("99.999999 of these 999.99999 TIME burn"), "{}", site.ran.err);
    assert!(site.ran.err.contains("its node may stop"), "{}", site.ran.err);
    site.until(status, |status| status.contains("A tenth of its withdrawn bond burns"));

    site.run("timed init --dir new-node --genesis genesis.toml");
    site.start("new-node");
    site.run("time-cli bond 1000 --validator-key new-node/validator.key");
    site.await_votes("new-node");
    site.until("time-cli balance", |balance| !balance.contains("unbonding"));
    let send = "time-cli send \"$(time-cli address)\" all";
    let said = site.refused(send, 1, &["a tenth of a bond burns"]);
    site.run(&format!("{send} --max-fee {}", word_after(&said, "add --max-fee ")));
    let txid = site.ran.out.lines().next().unwrap().to_owned();
    let spent = site.ask("my-node", &format!("gettransaction {txid}"));
    let sum = |side: &str| spent[side].as_array().unwrap().iter().map(|one| one["amount"].as_u64().unwrap()).sum();
    let (taken, left): (u64, u64) = (sum("vin"), sum("vout"));
    assert!((time(99)..time(101)).contains(&(taken - left)), "{spent}");

    // Nothing in the ledger names the key any more.
    site.await_blocks("my-node");
    site.refused(BOND, 2, &["is slashed"]);
    assert!(own_page(&mut site).contains("Slashed in block"));
}
