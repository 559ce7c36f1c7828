//! Flipped bits, unreadable sectors and torn copies (D-22, D-25, D-27).

use super::{Chain, Layout, flip, offsets_of, said};
use serde_json::json;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::PathBuf;
use std::process::Command;
use timecoin_core::bounds::CHECKPOINT_LAYERS;
use timecoin_harness::{Node, Process, WAIT_TIMEOUT, can_mount, compile_library, run, until};

const NAME: &str = "follower";
/// The payment whose block is damaged. Others lie before and after it.
const OLD: usize = 2;

/// Returns a chain with payments, whose validator and follower have stopped.
fn stopped(layout: Layout) -> (Chain, u64) {
    let mut chain = Chain::new(layout);
    let validator = Node::start(&mut chain.validator());
    let follower = validator.join(chain.archive(NAME));
    layout.await_at(&validator);
    // A damaged page takes up to ten blocks with it, and some must remain below.
    validator.await_height(20);
    chain.pay("node-1", &validator, 5);
    let height = chain.height_of("node-1", &validator, OLD);
    follower.await_height(validator.height() + 70);
    // Snapshots are written at a low priority, and skipped if the chain outruns them.
    until("two snapshots", || snapshots(&chain, "node-1").len() >= 2);
    follower.stop("-TERM");
    validator.stop("-TERM");
    chain.lay_out(NAME);
    chain.lay_out("node-1");
    (chain, height)
}

/// Returns the complete snapshots of a node.
fn snapshots(chain: &Chain, name: &str) -> Vec<PathBuf> {
    let files = std::fs::read_dir(chain.data(name).join("snapshots")).into_iter().flatten();
    files.map(|file| file.unwrap().path()).filter(|file| file.extension() == Some("snapshot".as_ref())).collect()
}

/// Regression test: the node reported another amount, stayed healthy, and was banned by a peer.
#[test]
fn a_flipped_bit_in_a_block_is_never_served_and_a_peer_mends_it_d_27() {
    for layout in [Layout::Table, Layout::Segments] {
        let (chain, height) = stopped(layout);
        let (file, offsets) = chain.place_of(NAME, OLD);
        flip(&file, offsets.iter().map(|at| at + 45));

        let follower = Node::start(&mut chain.archive(NAME));
        let payment = || chain.ask(NAME, &follower, "getrawtransaction", json!([chain.paid[OLD].txid()]));
        assert_eq!(payment()["error"]["data"]["reason"], "storage", "{}", payment());
        let status = chain.ask(NAME, &follower, "gettransactionfinality", json!([chain.paid[OLD].txid()]));
        assert_eq!(status["error"]["data"]["reason"], "storage", "it must not be called unknown (P-10): {status}");
        let health = follower.await_health("[-] blocks: damaged on the disk: block");
        assert!(health.contains("[+] database: ") && follower.metric("timecoin_damaged_blocks") > 0, "{health}");
        chain.network.await_log(NAME, &format!("block {height} is damaged (wrong checksum"));

        // A new node gets the blocks below the damage, and has no reason to penalize its peer.
        let newcomer = follower.join(chain.archive("newcomer"));
        newcomer.await_health("stuck: no peer has block");
        assert!((height - 10..height).contains(&newcomer.height()));
        assert_eq!(chain.ask("newcomer", &newcomer, "getpeerinfo", json!([]))["result"][0]["penalty"], 0);

        let validator = follower.join(chain.validator());
        newcomer.await_height(validator.height());
        until("the mended block", || {
            payment()["error"].is_null() && follower.metric("timecoin_mended_blocks_total") > 0
        });
        assert_eq!(payment()["result"], hex::encode(timecoin_protocol::codec::encode(&chain.paid[OLD])));
    }
}

/// Regression test: the only repair deleted all blocks and the ledger, and the chain stayed at block 0.
#[test]
fn a_sole_validator_keeps_its_ledger_and_goes_on_after_losing_a_block_d_22() {
    for layout in [Layout::Table, Layout::Segments] {
        let (mut chain, height) = stopped(layout);
        let (file, offsets) = chain.place_of("node-1", OLD);
        flip(&file, offsets);
        let ledger = std::fs::read(chain.data("node-1").join("ledger.redb")).unwrap();
        let found = chain.script("node-1", "timed db verify", 4);
        assert!(found.contains("run `timed db repair") && !found.contains("--delete-blocks"), "{found}");
        let repaired = chain.script("node-1", "timed db repair", 0);
        assert!(repaired.contains("lost on this disk: block") && repaired.contains("the node can start"), "{repaired}");
        assert!(std::fs::read(chain.data("node-1").join("ledger.redb")).unwrap() == ledger);

        let validator = Node::start(&mut chain.validator());
        validator.await_health("[-] blocks: damaged on the disk: block");
        chain.pay("node-1", &validator, 1);
        let block = |height: u64| chain.ask("node-1", &validator, "getblock", json!([height, 0]))["result"].is_string();
        assert!(block(height - 10) && !block(height) && block(height + 10));

        let _archive = validator.join(chain.archive(NAME));
        until("the mended blocks", || !chain.data("node-1").join("blocks.damaged").exists());
        validator.stop("-TERM");
        chain.script("node-1", "timed db verify --signatures", 0);
    }
}

/// Regression test: one read stopped the node with "Previous I/O error occurred", and the repair refused.
#[test]
fn an_unreadable_sector_fails_one_request_and_is_repaired_d_25() {
    for layout in [Layout::Table, Layout::Segments] {
        let (chain, height) = stopped(layout);
        compile_library(include_str!("bad_sector.c"), &chain.network.path("bad.so"));
        // Only one copy of the block is left, and the inode is not used again.
        chain.script("node-1", "timed db compact; ln data/blocks.redb old.redb", 0);
        let (file, offsets) = chain.place_of("node-1", OLD);
        let on_bad_disk = |mut command: Command| {
            command.env("LD_PRELOAD", chain.network.path("bad.so"));
            command.env("BAD_OFFSET", (offsets[0] / 4_096 * 4_096).to_string());
            command
        };
        let inode = file.metadata().unwrap().ino().to_string();
        let validator = Node::start(on_bad_disk(chain.validator()).env("BAD_INODE", &inode));
        let answer = chain.ask("node-1", &validator, "getblock", json!([height]));
        assert!(answer["error"]["message"].as_str().unwrap().contains("Input/output error"), "{answer}");
        chain.network.await_log("node-1", "Input/output error");
        validator.await_blocks(CHECKPOINT_LAYERS as u64 + 10);
        assert!(chain.ask("node-1", &validator, "getblock", json!([1]))["result"].is_object());
        validator.stop("-TERM");

        let db = |verb, code| said(run(on_bad_disk(chain.shell("node-1", verb)).env("BAD_INODE", &inode)), code);
        assert!(db("timed db verify", 4).contains("Input/output error"));
        assert!(db("timed db repair", 0).contains("lost on this disk: block"));
        let validator = Node::start(on_bad_disk(chain.validator()).env("BAD_INODE", &inode));
        let _archive = validator.join(chain.archive(NAME));
        until("the mended blocks", || !chain.data("node-1").join("blocks.damaged").exists());
        validator.stop("-TERM");
        db("timed db verify", 0);
    }
}

/// Regression test: the node reported a wrong balance, and wrote snapshots that nobody accepted.
#[test]
fn a_flipped_bit_in_the_ledger_gives_no_answer_no_snapshot_and_no_vote_d_25() {
    let (mut chain, _) = stopped(Layout::Segments);
    let ledger = chain.data("node-1").join("ledger.redb");
    let network = timecoin_core::config::GenesisFile::read(&chain.network.path("genesis.toml")).unwrap().genesis.hash();
    // A coin of the next payment but 100, whose page no reward touches.
    let coin = timecoin_testkit::genesis_output(&network, chain.first_coin + 105);
    let key = [&coin.txid.0[..], &coin.index.to_be_bytes()].concat();
    flip(&ledger, offsets_of(&ledger, &key).into_iter().map(|at| at + 35));

    let mut validator = Node::start(&mut chain.validator());
    for (method, params) in [("gettxout", json!([coin.txid, coin.index])), ("getbalance", json!([chain.address()]))] {
        let answer = chain.ask("node-1", &validator, method, params);
        assert!(answer["error"]["message"].as_str().unwrap().contains("ledger.redb is damaged"), "{answer}");
    }
    validator.await_health("[!] database: ledger.redb is damaged (wrong checksum");
    chain.network.await_log("node-1", "no snapshot was written");

    let output = timecoin_testkit::coin(&chain.user.public(), super::COIN / 2);
    let payment = timecoin_testkit::spend([(coin, super::COIN)], [output], "", &[&chain.user], &network);
    let send = ("sendrawtransaction", json!([hex::encode(timecoin_protocol::codec::encode(&payment))]));
    let answers = chain.ask_all("node-1", &validator, &[send]);
    assert!(answers.as_ref().is_none_or(|answers| answers[0]["result"].is_null()), "{answers:?}");
    assert_eq!(validator.process.wait().code(), Some(4));

    // The next start is not reported ready.
    let mut again = Process::start(&mut chain.validator());
    assert!(again.line().is_none_or(|line| !line.contains("\"ready\"")) && again.wait().code() == Some(4));
    assert!(chain.network.log("node-1").contains("`timed db repair"));
    let export = run(&mut chain.shell("node-1", "timed snapshot export copy"));
    assert!(export.code == 4 || export.err.contains("the block closes an epoch"), "{}", export.err);
    chain.script("node-1", "test ! -e copy; timed db repair", 0);
    let validator = Node::start(&mut chain.validator());
    assert!(chain.ask("node-1", &validator, "gettxout", json!([coin.txid, coin.index]))["result"].is_object());
    chain.pay("node-1", &validator, 1);
}

#[test]
fn a_damaged_snapshot_is_removed_instead_of_sent() {
    let (chain, _) = stopped(Layout::Segments);
    // The damage hits an output. The middle of the file may be an empty part, which no peer requests.
    let owner = timecoin_protocol::address::Owner::from(&chain.user.public());
    let damage = |file: &PathBuf| flip(file, [offsets_of(file, &owner.0).pop().unwrap()]);
    let _ = std::fs::remove_dir_all(chain.data(NAME));
    chain.script("", "cp -r node-1/data follower/", 0);
    let [early, left] = snapshots(&chain, NAME).try_into().unwrap();
    damage(&early);
    let follower = Node::start(&mut chain.network.timed(NAME));
    until("the removal at the start", || !early.exists());
    chain.network.await_log(NAME, "removing a damaged snapshot");

    // The other one is damaged while the node runs.
    let first = follower.join(chain.network.timed("first"));
    until("a join by snapshot", || chain.network.log("first").contains("the snapshot is complete"));
    drop(first);
    damage(&left);
    let _second = follower.join(chain.network.timed("second"));
    until("the removal at a request", || !left.exists());
    assert!(!chain.network.log("second").contains("invalid part"), "{}", chain.network.log("second"));
}

/// Regression test: some copies aborted `run` and `db stats` with exit code 134.
#[test]
fn a_copy_with_pages_of_two_moments_is_damage_with_a_cause() {
    let (mut chain, _) = stopped(Layout::Table);
    let read = |chain: &Chain| {
        ["blocks.redb", "ledger.redb"].map(|file| (file, std::fs::read(chain.data("node-1").join(file)).unwrap()))
    };
    let before = read(&chain);
    let validator = Node::start(&mut chain.validator());
    chain.pay("node-1", &validator, 20);
    validator.await_blocks(2 * CHECKPOINT_LAYERS as u64);
    validator.stop("-TERM");
    let mut refused = 0;
    for ((file, before), (_, after)) in before.iter().zip(read(&chain)) {
        for copied in (4_096..before.len().min(after.len())).step_by(4 * 4_096).take(20) {
            chain.script("", "rm -rf follower/data; cp -r node-1/data follower/", 0);
            std::fs::write(chain.data(NAME).join(file), [&before[..copied], &after[copied..]].concat()).unwrap();
            let stats = run(&mut chain.shell(NAME, "timed db stats"));
            assert!(stats.code == 0 || stats.code == 4 && stats.err.contains("is damaged ("), "{}", stats.err);
            refused += usize::from(stats.code == 4);
            let mut node = Process::start(&mut chain.archive(NAME));
            if node.line().is_none_or(|line| !line.contains("\"ready\"")) {
                assert_eq!(node.wait().code(), Some(4), "{}", chain.network.log(NAME));
            }
        }
    }
    assert!(refused > 5, "{refused} copies were refused");
}

#[test]
fn a_repair_keeps_the_blocks_of_a_segment_whose_index_is_lost_d_22() {
    let chain = Chain::stopped(Layout::Segments);
    let segment = "data/blocks/0000000000.blocks";
    compile_library(include_str!("bad_sector.c"), &chain.network.path("bad.so"));
    chain.script("node-1", &format!("cp {segment} before"), 0);
    let bad_disk = format!("LD_PRELOAD=../bad.so BAD_OFFSET=4096 BAD_INODE=$(stat -c %i {segment})");
    let said = chain.script("node-1", &format!("{bad_disk} timed db repair; cmp before {segment}.saved-1"), 0);
    assert!(said.contains(&format!("kept as {segment}.saved-1")), "{said}");
    // Regression test: the repair cut off the blocks that a page of zeros no longer named.
    chain.script("node-1", &format!("timed db repair; cmp --ignore-initial 8192 before {segment}"), 0);
    Node::start(&mut chain.validator()).await_blocks(2);
}

#[test]
fn files_on_a_read_only_mount_are_verified_measured_and_exported() {
    if !can_mount() {
        return;
    }
    let (chain, _) = stopped(Layout::Segments);
    let mounted = |script: &str| format!("unshare --mount sh -ec 'mount -o bind,ro data data; {script}'");
    assert!(chain.script(NAME, &mounted("timed db verify"), 0).contains("all files are in order"));
    assert!(chain.script(NAME, &mounted("timed db stats"), 0).contains("data/blocks, layout 14"));
    let export = run(&mut chain.shell(NAME, &mounted("timed snapshot export copy")));
    assert!(export.code == 0 || export.err.contains("the block closes an epoch"), "{}", export.err);
    for verb in ["repair", "compact", "prune --keep-epochs 12"] {
        assert!(chain.script(NAME, &mounted(&format!("timed db {verb}")), 4).contains("use a writable place"));
    }
}

#[test]
fn a_service_manager_is_notified_through_an_abstract_socket() {
    let chain = Chain::new(Layout::Segments);
    let name = format!("timecoin-test-{}", chain.network.path("").display());
    let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    Node::start(chain.validator().env("NOTIFY_SOCKET", format!("@{name}"))).stop("-TERM");
    let messages = std::iter::repeat_with(|| {
        let mut message = [0; 4_096];
        let length = socket.recv(&mut message).unwrap();
        String::from_utf8_lossy(&message[..length]).into_owned()
    });
    let states: Vec<String> = messages.filter(|message| !message.starts_with("STATUS=")).take(2).collect();
    assert_eq!(states, ["READY=1\n", "STOPPING=1\n"]);
}
