//! Times `time-cli` with few and with many addresses and sales, in turns, against one node:
//!
//!     cargo bench --bench wallet
//!
//! `TIMECOIN_TEST_TIMED` and `TIMECOIN_TEST_TIME_CLI` name other programs to measure.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic, dead_code)]

#[cfg(unix)]
#[path = "../tests/cli/shop/net.rs"]
mod net;

#[cfg(unix)]
fn main() {
    unix::main();
}

#[cfg(not(unix))]
fn main() {}

#[cfg(unix)]
mod unix {
    use crate::net::{Net, RICH, TIME, by, key};
    use serde_json::json;
    use std::time::Instant;
    use timecoin_protocol::codec::encode;
    use timecoin_protocol::transaction::OutPoint;
    use timecoin_testkit::{coin, spend};

    /// Number of runs of each command.
    const TURNS: usize = 31;
    /// Number of outputs of one funding payment.
    const FAN: usize = 200;

    /// Prints the median times of two commands that run in turns, and their ratio.
    fn compare(net: &Net, name: &str, lines: [String; 2]) {
        let mut times = [Vec::new(), Vec::new()];
        for _ in 0..TURNS {
            for (line, times) in lines.iter().zip(&mut times) {
                let (mut command, started) = (net.command(line), Instant::now());
                let ran = command.output().unwrap();
                times.push(started.elapsed());
                assert!(ran.status.success(), "{ran:?}");
            }
        }
        let [few, many] = times.map(|mut times| *times.select_nth_unstable(TURNS / 2).1);
        println!("{name:<48} {few:>9.1?} {many:>9.1?} {:>5.1}", many.div_duration_f64(few));
    }

    fn pay_each(net: &Net, addresses: &[String]) {
        for part in addresses.chunks(FAN) {
            std::fs::write(net.path("list"), part.iter().map(|address| format!("{address},1\n")).collect::<String>())
                .unwrap();
            net.cli(&format!("{} send-many list --yes", by(RICH))).ok();
        }
        net.await_empty_pool();
    }

    fn balances(net: &Net) {
        let wallets = [100, 10_000].map(|count| {
            net.cli(&format!("--keystore w{count} wallet create --network devnet")).ok();
            net.cli(&format!("--keystore w{count} address new --count {}", count - 1)).ok();
            net.cli(&format!("--keystore w{count} wallet addresses")).out.lines().map(str::to_owned).collect::<Vec<_>>()
        });
        let lines = || [100, 10_000].map(|count| format!("--keystore w{count} balance"));
        wallets.iter().for_each(|addresses| pay_each(net, &addresses[..1]));
        compare(net, "balance, 100 and 10,000 addresses, one funded", lines());
        wallets.iter().for_each(|addresses| pay_each(net, &addresses[1..]));
        compare(net, "balance, 100 and 10,000 addresses, all funded", lines());
    }

    /// Makes `count` payments to the address of a key, each with its own memo.
    fn sell(net: &Net, shop: u16, count: usize) {
        let (customer, genesis) = (key(shop + 100), net.genesis.hash());
        for batch in 0..count / FAN {
            std::fs::write(net.path("list"), format!("{},1\n", net.address(shop + 100)).repeat(FAN)).unwrap();
            let txid = net.cli(&format!("{} send-many list --yes", by(RICH))).first_line().parse().unwrap();
            let sale = |index: usize| {
                let (input, memo) =
                    ((OutPoint { txid, index: index as u32 }, TIME), format!("order-{}", batch * FAN + index));
                hex::encode(encode(&spend(
                    [input],
                    [coin(&key(shop).public(), TIME - 2_000)],
                    &memo,
                    &[&customer],
                    &genesis,
                )))
            };
            net.call("sendrawtransactions", json!([Vec::from_iter((0..FAN).map(sale))]));
        }
        net.await_empty_pool();
        assert_eq!(net.money(&net.address(shop)), count as u64 * (TIME - 2_000));
    }

    fn statuses(net: &Net) {
        sell(net, 20, 200);
        sell(net, 21, 20_000);
        for (name, terms) in [("paid", "order-7"), ("open", "new"), ("open with a date", "new --expires 1h")] {
            let link =
                |shop| net.cli(&format!("request {} --amount 0.5 --reference {terms}", net.address(shop))).first_line();
            compare(
                net,
                &format!("status, 200 and 20,000 sales, {name}"),
                [20, 21].map(|shop| format!("status {}", link(shop))),
            );
        }
    }

    pub fn main() {
        let net = Net::new();
        println!("{:<48} {:>9} {:>9} ratio", "", "few", "many");
        balances(&net);
        statuses(&net);
    }
}
