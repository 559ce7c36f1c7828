//! A watcher that will skip payments says so.

use crate::shop::net::{ANN, Net, SHOP};
use timecoin_harness::{Process, until};

/// Starts a watcher with the progress file `p`, and waits for a text in its log.
fn watch(net: &Net, options: &str, expected: &str) -> Process {
    let mut command = net.command(&format!("watch {} --progress p {options} --exec true", net.address(SHOP)));
    let watcher = Process::start(command.stderr(std::fs::File::create(net.path("log")).unwrap()));
    until(expected, || log(net).contains(expected));
    watcher
}

fn log(net: &Net) -> String {
    std::fs::read_to_string(net.path("log")).unwrap()
}

#[test]
fn a_first_block_in_the_future_is_named_and_can_be_corrected() {
    let net = Net::new();
    let paid = net.send(ANN, &net.address(SHOP), "1");
    for options in ["--from 20270101", ""] {
        watch(&net, options, "all payments until block 20270101 are skipped");
    }
    assert_eq!(watch(&net, "--from 1", "applies after all").line(), Some(format!("{paid} reported")));
    assert!(!log(&net).contains("skipped"));
}

#[test]
fn a_lost_progress_file_is_named_with_its_remedy() {
    let net = Net::new();
    watch(&net, "", "reporting payments");
    assert!(!log(&net).contains("skipped"));
    std::fs::remove_file(net.path("p")).unwrap();
    let paid = net.send(ANN, &net.address(SHOP), "1");
    net.await_empty_pool();
    watch(&net, "", "reporting payments");
    assert!(log(&net).contains("p is missing, although a watcher has run here"));
    std::fs::remove_file(net.path("p")).unwrap();
    assert_eq!(watch(&net, "--from 1", "reporting payments").line(), Some(format!("{paid} reported")));
}
