//! A watcher skips no payment unless it is told to.

use crate::remedies::site::command_in;
use crate::shop::net::{ANN, Net, SHOP};
use timecoin_harness::{Process, command, run};

/// Returns the command of a watcher with the progress file `p`.
fn line(address: &str, options: &str) -> String {
    format!("watch {address} --progress p {options} --exec true")
}

#[track_caller]
fn assert_reports_first(net: &Net, line: &str, txid: &str) {
    assert_eq!(Process::start(&mut net.command(line)).line(), Some(format!("{txid} reported")));
}

#[test]
fn a_first_block_in_the_future_is_refused_and_can_be_corrected() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let paid = net.send(ANN, &shop, "1");
    let refused = net.cli(&line(&shop, "--from 20270101"));
    net.cli(&line(&shop, "")).fails_with("all payments until block 20270101 would be skipped");
    assert_reports_first(&net, &line(&shop, &command_in(&refused.err, "--from")), &paid);
}

/// Regression test: a new container skipped the payments that came while the watcher was down.
#[test]
fn a_watcher_without_its_progress_delivers_the_earlier_payments_or_refuses_to_start() {
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    let shop = net.address(SHOP);
    let old = net.send(ANN, &shop, "1");
    net.create_wallet();
    net.send(ANN, &net.cli("address new").first_line(), "1");
    let (_young, _port, young) = net.join_late();
    net.cli(&line("", &young).replace(" p ", " whole ")).fails_with("would miss the payments below block");
    let lose = |files: &str| drop(run(command("rm").arg("-rf").args(files.split(' ')).current_dir(&net.home)).ok());
    for lost in ["p", "p p.state"] {
        assert_reports_first(&net, &line(&shop, ""), &old);
        lose(lost);
        net.cli(&line(&shop, &young)).fails_with("would miss the payments below block");
    }
    let both = format!("{young} --rpc {} --cookie {}", net.url(), net.cookie().display());
    assert_reports_first(&net, &line(&shop, &both), &old);

    lose("p");
    let skip = command_in(&net.cli(&line(&shop, &young)).err, "--from");
    let [to_shop, to_fresh] = [SHOP, 10].map(|payee| net.send(ANN, &net.address(payee), "1"));
    assert_reports_first(&net, &line(&shop, &format!("{young} {skip}")), &to_shop);
    // Regression test: once the file had a block that the node lacks, no `--from` helped.
    lose("p");
    let skip = command_in(&net.cli(&line(&shop, &format!("{young} --from 1"))).err, "--from");
    assert_reports_first(&net, &line(&shop, &format!("{young} {skip}")), &to_shop);
    // An address without older money needs no archive.
    lose("p p.state");
    assert_reports_first(&net, &line(&net.address(10), &young), &to_fresh);
}
