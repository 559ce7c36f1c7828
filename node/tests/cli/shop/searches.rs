//! The record of a wallet's searches: a search at a node without the old blocks never passes for a complete one.

use crate::shop::addresses::shop;
use crate::shop::net::{Net, RICH, SHOP, TIME};
use timecoin_harness::{Port, Process, command, heavy, run};

/// Regression test: any earlier search counted as complete, so the payee got the payout twice.
#[test]
fn an_id_is_not_paid_again_at_an_archive_after_a_search_at_a_young_node() {
    let _permit = heavy();
    let net = Net::without_ids_but(|genesis| genesis.params.epoch_blocks = 5);
    let home = shop(&net, 1).remove(0);
    run(command("sh").args(["-ec", "cp shop backup; cp -R shop.state backup.state"]).current_dir(&net.home)).ok();
    let far = net.cli("--keystore shop address new --count 150").ok().out;
    net.send(RICH, far.lines().last().unwrap(), "100");
    let payee = net.address(SHOP);
    let payout = format!("send {payee} 20 --id payout-17 --memo payout-17");
    let txid = net.cli(&format!("--keystore shop {payout}")).ok().first_line();
    // Money at the far address would give it away to any node.
    net.cli(&format!("--keystore shop send {home} all")).ok();
    let (_young, _port, young) = net.join_late();

    net.cli("--keystore restored wallet import --network devnet --phrase-file words").ok();
    for wallet in ["restored", "backup"] {
        net.cli(&format!("{young} --keystore {wallet} balance --search")).ok();
        net.cli(&format!("--keystore {wallet} {payout}")).fails_with(&format!("not recorded here: {txid}"));
    }
    assert_eq!(net.money(&payee), 20 * TIME);
}

/// Regression test: after `balance --search`, a backup missed deposits, and any restored wallet repeated addresses.
#[test]
fn a_restored_wallet_at_a_young_node_covers_emptied_addresses_and_hands_none_out_again() {
    let _permit = heavy();
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    let home = shop(&net, 1).remove(0);
    run(command("sh").args(["-ec", "cp shop backup; cp -R shop.state backup.state"]).current_dir(&net.home)).ok();
    let given = net.cli("--keystore shop address new --count 300").ok().out;
    let far = given.lines().last().unwrap();
    net.send(RICH, far, "10");
    net.cli(&format!("--keystore shop send {home} all")).ok();
    let (_young, _port, young) = net.join_late();
    let cli = |wallet: &str, line: &str| net.cli(&format!("{young} --keystore {wallet} {line}"));

    cli("backup", "balance --search").ok();
    let watch = format!("{young} --keystore backup watch --progress p --exec true");
    let mut watcher = Process::start(&mut net.command(&watch));
    let deposit = net.send(RICH, far, "5");
    assert_eq!(watcher.line(), Some(format!("{deposit} reported")));
    assert!(cli("backup", "balance").ok().out.contains("14.99"));

    cli("restored", "wallet import --network devnet --phrase-file words").ok();
    let closed = Port::reserve();
    let offline = net.cli(&format!("--rpc http://{} --keystore restored address new", closed.address()));
    assert_eq!((offline.code, offline.out.as_str()), (5, ""));
    for wallet in ["backup", "restored"] {
        cli(wallet, "address new").fails_with("`--after N`. An archive node");
    }
    // Both remedies last, and the wallet that was never restored needs none.
    let next = net.cli("--keystore backup address new").first_line();
    assert_eq!(cli("shop", "address new").first_line(), next);
    let skipped = cli("restored", "address new --after 303").first_line();
    assert_eq!(cli("backup", "address new").first_line(), skipped);
    assert!(!given.contains(&next) && cli("restored", "address new").first_line() != skipped);
}

/// Regression test: each search of a restored wallet waited 20 s for the rate limit.
#[test]
fn a_public_endpoint_lets_a_wallet_search_all_addresses_twice_without_waiting() {
    let _permit = heavy();
    let mut net = Net::new();
    let public = Port::reserve();
    net.restart_with(&["--set", &format!("rpc.public_listen={}", public.address())]);
    net.send(RICH, &shop(&net, 1)[0], "10");
    net.cli("--keystore restored wallet import --network devnet --phrase-file words").ok();
    for _ in 0..2 {
        let ran = net.cli(&format!("--rpc http://{} --keystore restored balance --search", public.address())).ok();
        assert!(ran.out.contains("10.0") && !ran.err.contains("limits its clients"), "{}{}", ran.out, ran.err);
    }
}
