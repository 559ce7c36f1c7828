//! Withdrawals: their dates, and their cost in a large wallet.

use crate::shop::net::{Net, TIME};
use crate::shop::proxy::liar;
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::UNIX_EPOCH;
use timecoin_client::wallet::{Phrase, UnlockedWallet};
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::{Lock, Output};

/// Length of a block and of an epoch, in milliseconds. The first block outlasts a test.
const BLOCK_MS: u64 = 3_600_000;
const EPOCH_MS: u64 = 10 * BLOCK_MS;

/// Returns a network in which these addresses of `w.json` own all bonds of one validator.
fn with_bonds(addresses: usize, holders: &[usize]) -> Net {
    let mut wallet = UnlockedWallet::new(Phrase::generate().unwrap(), NetworkKind::Devnet);
    wallet.extend_to(addresses).unwrap();
    let net = Net::with(|genesis| {
        genesis.params.block_interval_ms = BLOCK_MS;
        genesis.time_ms -= 2 * BLOCK_MS;
        let Lock::Bond { validator, .. } = genesis.outputs.remove(1).lock else { panic!() };
        let lock = |at: usize| Lock::Bond { validator, owner: Owner::from(&wallet.keys()[at].public()) };
        genesis.outputs.extend(holders.iter().map(|at| Output { amount: Amount(1_000 * TIME), lock: lock(*at) }));
    });
    wallet.seal("correct horse").unwrap().create(&net.path("w.json")).unwrap();
    net
}

/// Asserts that the date after `words` is about `ahead_ms` from now.
fn assert_date(said: &str, words: &str, ahead_ms: u64) {
    let date = &said.split_once(words).unwrap_or_else(|| panic!("no {words:?} in {said}")).1[..20];
    let ahead = humantime::parse_rfc3339(date).unwrap().duration_since(UNIX_EPOCH).unwrap();
    let expected = UNIX_EPOCH.elapsed().unwrap().as_millis() + u128::from(ahead_ms);
    assert!(ahead.as_millis().abs_diff(expected) < u128::from(BLOCK_MS / 2), "{words}: {said}");
}

#[test]
fn a_withdrawal_names_its_dates_and_a_shortage_names_the_withdrawal() {
    for is_offline in [false, true] {
        let net = with_bonds(1, &[0]);
        let cli = |line: &str| net.cli(&format!("--keystore w.json {line}"));
        let send = format!("send {} 5", net.address(1));
        assert!(cli(&send).err.contains("1000 TIME are bonded"));
        if is_offline {
            assert_date(&cli("unbond --unsigned file").ok().err, "free at about ", 3 * EPOCH_MS);
            cli("sign file --yes").ok();
        }
        let said = cli(if is_offline { "submit file" } else { "unbond" }).ok().err;
        assert_date(&said, "999.99999 TIME are free at about ", 3 * EPOCH_MS);
        let height = net.call("getblockcount", Value::Array(Vec::new())).as_u64().unwrap();
        assert_date(&said, "running to the end of epoch 1, at about ", 2 * EPOCH_MS - height * BLOCK_MS);
        assert!(!said.contains("other bonds") && !said.contains("burn"), "{said}");
        for line in [send.clone(), format!("{send} --unsigned other")] {
            let ran = cli(&line);
            assert!(ran.code == 1 && ran.err.contains("999.99999 TIME are unbonding"), "{}", ran.err);
            ran.fails_with("not enough money");
        }
    }
}

#[test]
fn unbond_finds_three_bonds_among_ten_thousand_addresses_with_few_calls() {
    let net = with_bonds(10_000, &[0, 4_321, 9_999]);
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let url = liar(&net, move |_, honest| {
        counted.fetch_add(1, SeqCst);
        honest()
    });
    let said = net.cli(&format!("--keystore w.json --rpc {url} unbond")).ok().err;
    assert!(said.contains("2999.99997 TIME are free"), "{said}");
    assert!(calls.load(SeqCst) < 300, "{calls:?} calls");
}
