//! A low limit on open files.

use std::io::Read;
use std::net::TcpStream;
use timecoin_harness::{NetworkDirectory, Node, PATIENCE};

/// Regression test: the explorer took all descriptors.
#[test]
fn idle_visitors_of_the_explorer_leave_room_for_the_operator() {
    timecoin_node::open_files::allow_many();
    let network = NetworkDirectory::new(1);
    let node = Node::start(&mut network.wrapped(&["sh", "-c", "ulimit -n 1024; exec \"$0\" \"$@\""], "node-1"));
    node.await_ready();
    let explorer = node.ready["web"].as_str().unwrap().split('/').nth(2).unwrap();
    let visitors: Vec<_> = (0..1_044).map(|_| TcpStream::connect(explorer).unwrap()).collect();
    let mut last = visitors.last().unwrap();
    last.set_read_timeout(Some(PATIENCE)).unwrap();
    last.read_to_end(&mut Vec::new()).expect("the node closes the last connection");
    assert!(node.get("/readyz").starts_with("HTTP/1.0 "));
    assert!(network.status("node-1", &node).contains("This node votes"));
}
