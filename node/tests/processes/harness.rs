//! The harness leaves no process behind.
#![cfg(unix)]

use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use timecoin_harness::{Process, WAIT_TIMEOUT, command};

/// Regression test: the node of a JavaScript test that hung ran on for ever.
#[test]
fn the_programs_of_a_script_end_with_it() {
    // All three processes inherit one end of the socket, so the other is closed when the last has ended.
    let (mut ours, theirs) = UnixStream::pair().unwrap();
    ours.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap(); // macOS refuses this once the other end is closed
    let script = "(sleep 600 & echo started; wait) & wait";
    let mut script = Process::start(command("sh").args(["-c", script]).stderr(OwnedFd::from(theirs)));
    assert_eq!(script.line().unwrap(), "started");
    drop(script);
    ours.read_to_end(&mut Vec::new()).expect("no process is left");
}
