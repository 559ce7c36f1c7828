//! Single files in `tests/data` that belong to the stored network of dd84637.
#![cfg(unix)]

use crate::relaunch::stopped::Stopped;
use crate::remedies::site::command_in;
use ruzstd::decoding::StreamingDecoder;
use serde_json::json;
use std::fs::File;
use timecoin_harness::run;

/// Two payments that the first node accepted without a quorum. The file is never rewritten.
const LOCAL_PAYMENTS: &[u8] = include_bytes!("../data/local-1.payments");
/// The first node's ledger, in which redb's table `allocator_state` lists the used page 9 as free.
/// The checksums above that bit were recomputed, since wrong ones would make it ordinary damage.
const WRONG_FREE_LIST: &[u8] = include_bytes!("../data/ledger-wrong-free-list.redb.zst");

#[test]
fn stored_local_payments_return_to_the_pool_and_are_saved_again_p_7() {
    let mut net = Stopped::new();
    let file = net.path("net/node-1/data/local.payments");
    std::fs::write(&file, LOCAL_PAYMENTS).unwrap();
    net.reader.start("net/node-1");
    let pool = "time-cli --json --cookie net/node-1/data/rpc.cookie getrawmempool";
    // The pool is filled in the first turn.
    net.run(&format!("for try in $(seq 300); do {pool} | grep -q 66d8ed && break; sleep 0.1; done; {pool}"));
    let txids = [
        "3f57c54a741cda775abac0f052165ac5162bbbc82567bc6eeed2ea022cef69ae",
        "66d8ed1221f50de7f10df40225bdf46d9e7b1bb06eef25e3ce65b7ee08693cec",
    ];
    assert_eq!(net.reader.ran.json(), json!(txids));
    std::fs::remove_file(&file).unwrap();
    net.reader.stop("net/node-1");
    assert_eq!(std::fs::read(&file).unwrap(), LOCAL_PAYMENTS, "a new format needs a new stored file");
}

#[test]
fn the_command_in_the_message_rebuilds_a_wrong_list_of_free_pages_d_22() {
    let mut net = Stopped::new();
    let mut ledger = File::create(net.path("net/node-1/data/ledger.redb")).unwrap();
    std::io::copy(&mut StreamingDecoder::new(WRONG_FREE_LIST).unwrap(), &mut ledger).unwrap();
    let verify = "timed db verify --config net/node-1/config.toml";
    let found = run(&mut net.reader.shell(verify));
    let message = found.out.lines().find(|line| line.contains("ledger.redb has a wrong list of free pages"));
    assert!(found.code == 4 && message.is_some(), "{}", found.out);
    assert!(net.run(&command_in(message.unwrap(), "timed db repair")).contains("list of free pages was rebuilt"));
    assert!(net.run(verify).contains("all files are in order"));
    net.reader.start("net/node-1");
    assert_eq!(net.run("time-cli --cookie net/node-1/data/rpc.cookie getblockcount"), "43\n");
}
