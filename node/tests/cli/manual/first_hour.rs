//! The first hour of a shop in `node/docs/PAYMENTS.md`, on two days in the same directory.
#![cfg(unix)]

use crate::page::{scripts, section};
use timecoin_harness::{Dev, Port, command, has_programs, installed_path, run};

/// Waits for the webhook, as a reader does before typing on.
const AWAIT_BOOKING: &str = "for _ in $(seq 600); do grep -q 'booked 2' \"$0\" && break; sleep 0.1; done";

#[test]
fn the_first_hour_works_on_the_second_day_too() {
    if !has_programs(&["python3"]) {
        return;
    }
    let (home, port) = (tempfile::tempdir().unwrap(), Port::reserve());
    let hour = section(include_str!("../../../docs/PAYMENTS.md"), "A shop's first hour");
    let script = scripts(hour).concat().replace("8017", &port.address().port().to_string());
    let script = script.replace("kill %1", &format!("{AWAIT_BOOKING}\nkill %1"));
    std::fs::write(home.path().join("passphrase"), "correct horse\n").unwrap();
    for day in ["first", "second"] {
        let mut dev = Dev::start(&[]);
        let ready = dev.event("ready");
        let script = format!("trap 'kill $(jobs -p) 2>/dev/null || true' EXIT; exec > \"$0\" 2>&1\n{script}");
        let mut shell = command("bash");
        shell.args(["-ec", &script, day]).current_dir(&home).env("HOME", home.path()).env_remove("TIME_CLI_STATE_DIR");
        shell.env("PATH", installed_path());
        shell.env("TIME_CLI_RPC", ready["endpoints"]["nodes"][0]["rpc"].as_str().unwrap());
        let code = run(shell.env("TIME_CLI_PASSPHRASE_FILE", "passphrase")).code;
        let said = std::fs::read_to_string(home.path().join(day)).unwrap();
        assert!(
            code == 0 && said.contains("booked 200000000 order-17") && said.contains("paid: 2 of 2"),
            "{day} day: {said}"
        );
        dev.stop("-TERM");
    }
}
