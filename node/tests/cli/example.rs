//! Runs `examples/embedded.rs`.

use timecoin_harness::{NetworkDirectory, Node, Process, build, command, run};

#[test]
fn a_program_with_a_swarm_of_its_own_joins_and_prints_a_final_payment() {
    let example = build(&["build", "--example", "embedded"], "examples/embedded");
    let network = NetworkDirectory::new(1);
    let validator = Node::start(&mut network.timed("node-1"));
    let config = format!(
        "node.genesis = 'genesis.toml'\nnetwork.bootstrap = [{}]\nnetwork.listen = ['/ip4/127.0.0.1/tcp/0']\n\
         rpc.enabled = false\nmetrics.enabled = false\nweb.enabled = false\nnode.archive = true",
        validator.ready["peers"][0]
    );
    std::fs::write(network.path("example.toml"), config).unwrap();
    let mut example = Process::start(command(example).arg(network.path("example.toml")));
    while !example.line().unwrap().starts_with("PeerReady") {}

    let mut send = command(env!("CARGO_BIN_EXE_time-cli"));
    send.args(["--rpc", validator.rpc(), "--cookie", "node-1/data/rpc.cookie"]);
    send.args(["--mnemonic-file", "mnemonic.txt", "send", "dtime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla", "1"]);
    let sent = run(send.current_dir(network.path(""))).ok();
    let expected = format!("final {}", sent.out.lines().next().unwrap());
    while example.line().unwrap() != expected {}
}
