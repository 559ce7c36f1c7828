//! A wallet remembers its network and follows the validators (T-1, T-5, T-6).

use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME};
use crate::shop::proxy::two_faced;
use serde_json::json;
use timecoin_harness::{Process, until};
use timecoin_protocol::address::NetworkKind;

#[test]
fn another_network_is_an_alarm_until_the_user_names_it() {
    let (net, other) = (Net::new(), Net::new());
    let address = net.create_wallet();
    net.cli("balance").ok();
    let txid = other.send(ANN, &address, "5");
    let there = format!("--rpc {} --cookie {}", other.url(), other.cookie().display());
    for line in [
        "balance",
        "history",
        &format!("send {address} 1"),
        &format!("--keystore ~/.timecoin/wallet.json receipt {txid}"),
    ] {
        net.cli(&format!("{there} {line}")).fails_with("WRONG NETWORK");
    }
    net.cli(&format!("{there} --genesis net/genesis.toml receipt {txid}")).fails_with("WRONG NETWORK");
    net.cli(&format!("{there} --genesis {} balance", other.genesis.hash())).ok();
    net.cli(&format!("{there} send {address} 1")).ok();

    net.send(ANN, &address, "1");
    let watch = format!("watch {address} --progress p --from 1 --exec true");
    Process::start(&mut net.command(&watch)).line().unwrap();
    net.cli(&format!("{there} {watch}")).fails_with("WRONG NETWORK");
    // Regression test: a progress file that was copied without its state skipped all income.
    std::fs::remove_dir_all(net.path("p.state")).unwrap();
    net.cli(&format!("{there} {watch}")).fails_with("counts the blocks of the network");
}

#[test]
fn a_wallet_that_has_moved_repeats_none_of_its_payments() {
    let (old, new) = (Net::new(), Net::new());
    let (address, shop) = (old.create_wallet(), old.address(SHOP));
    [&old, &new].iter().for_each(|net| drop(net.send(ANN, &address, "50")));
    let lines = [
        format!("send {shop} 1 --id a"),
        format!("pay timecoin:{shop}?amount=2&reference=b"),
        format!("send {shop} 4"),
    ];
    lines[..2].iter().for_each(|line| drop(old.cli(line).ok()));
    old.cli(&format!("{} --wait 0 --rpc {}", lines[2], two_faced(&old))).fails_with("may still become final");

    let there = |line: &str| old.cli(&format!("--rpc {} --cookie {} {line}", new.url(), new.cookie().display()));
    there("wallet move").fails_with("--genesis");
    let moved = there(&format!("--json wallet move --genesis {}", new.genesis.hash())).json();
    lines
        .iter()
        .zip(["earlier network", "already paid", "earlier network"])
        .for_each(|(line, why)| there(line).fails_with(why));
    assert_eq!(new.money(&shop), 0);
    let txid = moved["unfinished"][0]["txid"].as_str().unwrap();
    there(&format!("cancel {txid}")).fails_with("--forget");
    there(&format!("cancel {txid} --forget")).ok();
    there(&lines[2]).ok();
    assert_eq!(new.money(&shop), 4 * TIME);
}

#[test]
fn an_old_mainnet_needs_a_checkpoint_and_is_followed_through_a_change_of_validators() {
    // The first validators are trusted for a quarter of an hour, and genesis was an hour ago.
    let net = Net::with(|genesis| {
        (genesis.network, genesis.params.unbonding_blocks) = (NetworkKind::Mainnet, 9_000);
        genesis.time_ms -= 3_600_000;
    });
    let (shop, checkpoint) =
        (net.address(SHOP), || net.call("getblockchaininfo", json!([]))["checkpoint"].as_str().unwrap().to_owned());
    // For a minute, the blocks continue from the date of the genesis (B-12).
    let leap_ms = net.genesis.time_ms + 3_600_000;
    until("the present date", || net.call("getblockchaininfo", json!([]))["time_ms"].as_u64() > Some(leap_ms));
    let line = format!("{} --genesis {} send {shop} 5", net.by(ANN), net.genesis.hash());
    net.cli(&line).fails_with("--trust");
    net.cli(&format!("{line} --trust 1:{}:1", "ab".repeat(32))).fails_with("contradicts");
    assert_eq!(net.money(&shop), 0);
    let old = net.cli(&format!("{line} --trust {}", checkpoint())).first_line();

    let _second = Process::start(net.timed(2).args(["--bootstrap", &net.peer]));
    // Under the first rules, a bond of this size is refused until the node of its key is seen.
    until("the second validator is connected", || {
        net.call("masternodelist", json!([])).as_array().unwrap().iter().filter(|it| it["connected"] == true).count()
            == 2
    });
    until("the second validator signs", || {
        let listed = net.call("masternodelist", json!([]));
        listed.as_array().unwrap().iter().filter(|it| it["connected"] == true && it["silent"] != true).count() == 2
    });
    net.cli(&format!("{} bond 900000000 --validator-key net/node-2/validator.key", net.by(RICH))).ok();
    until("the new validator votes", || {
        net.call("getvalidators", json!([]))["total_weight"].as_u64() > Some(900_000_000 * TIME)
    });
    net.await_blocks(15);
    net.send(ANN, &net.address(BOB), "1");
    // The shop's first use is after the change, and its payment from before.
    net.cli(&format!("{} receipt {old}", net.by(SHOP))).ok();
    net.cli(&format!("{} refund {old} 1", net.by(SHOP))).ok();
}

#[test]
fn the_keys_for_development_work_only_on_a_devnet() {
    use timecoin_client::wallet::{Phrase, UnlockedWallet};
    use timecoin_client::{Chain, Trust, Wallet};
    use timecoin_common::files::create_private;
    for (kind, name) in [(NetworkKind::Testnet, "testnet"), (NetworkKind::Mainnet, "mainnet")] {
        let net = Net::with(|genesis| (genesis.network, genesis.params.unbonding_blocks) = (kind, 90_000));
        let pin = format!("--genesis {}", net.genesis.hash());
        let phrase = Phrase::from_entropy(timecoin_client::networks::DEV_ENTROPY).unwrap();
        create_private(&net.path("words"), phrase.words().as_bytes()).unwrap();
        UnlockedWallet::new(phrase.clone(), kind).seal("correct horse").unwrap().create(&net.path("old.json")).unwrap();
        let import = format!("wallet import --network {name} --phrase-file words");
        for line in ["--dev balance", "--mnemonic-file words balance", "--keystore old.json balance", &import] {
            net.cli(&format!("{pin} {line}")).fails_with("is public, so it works only on a devnet");
        }
        let faucet = format!("faucet --mnemonic-file words --listen 127.0.0.1:0 --rpc {} --cookie", net.url());
        let mut timed = timecoin_harness::command(env!("CARGO_BIN_EXE_timed"));
        timed.args(faucet.split(' ')).arg(net.cookie()).current_dir(net.path(""));
        timecoin_harness::run(&mut timed).fails_with("is public");
        let trust = Trust { genesis: Some(net.genesis.hash()), ..Trust::default() };
        let chain = timecoin_harness::block_on(Chain::connect(net.client(&net.url()), trust)).unwrap();
        let refusal = Wallet::new(chain, phrase.keys(kind, 0, 0..1), None).unwrap_err();
        assert!(refusal.to_string().contains("is public"), "{refusal}");

        let option = crate::shop::net::by(ANN);
        let digits = option.split_once(' ').unwrap().1;
        let said = net.cli(&format!("{pin} {option} balance"));
        assert!(said.code == 2 && !said.err.contains(digits), "{}", said.err);
        let [typing, passing] =
            ["(umask", "--from-key"].map(|start| crate::remedies::site::command_in(&said.err, start));
        let typed = format!("echo {digits} | {typing}");
        timecoin_harness::run(timecoin_harness::command("sh").args(["-c", &typed]).current_dir(net.path(""))).ok();
        net.cli(&format!("{pin} {passing} send {} 1", net.address(BOB))).ok();
    }
}
