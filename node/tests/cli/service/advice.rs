//! Printed commands fit the way in which the node is installed.

use crate::remedies::site::{LONG, START, Site, command_in, word_after};
use std::process::Command;
use timecoin_harness::{Process, Ran, can_mount, has_programs, poll, run};

const CONFIG: &str = "--config /var/lib/timecoin/node/config.toml";
const USERS: &str = "root:x:0:0::/root:\ntimecoin:x:54321:54321::/var/lib/timecoin:\nann:x:54322:54322::/:\n";
/// Gives a script the users and directories of the Debian package, and a `sudo`.
const PRELUDE: &str = r#"mount --bind passwd /etc/passwd; mount --bind lib /var/lib; cd /; PATH=/var/lib/bin:$PATH
export TIME_CLI_PASSPHRASE_FILE=/var/lib/timecoin/passphrase; unset TIME_CLI_STATE_DIR
sudo() {
    if [ "$1" != -u ]; then "$@"; return; fi
    HOME=/var/lib/$2 setpriv --reuid "$2" --regid 54321 --clear-groups "${@:3}"
}"#;

/// A machine with the Debian package.
struct Machine(Site);

impl Machine {
    fn beside(network: fn() -> Site) -> Option<Self> {
        if !has_programs(&["setpriv"]) || !can_mount() {
            return None;
        }
        let mut site = network();
        std::fs::write(site.path("passwd"), USERS).unwrap();
        site.run("chmod 644 passwd; install -d lib lib/bin; install $(command -v timed time-cli) lib/bin");
        site.run("install -d -o 54321 -m 700 lib/timecoin; install -o 54321 -m 600 passphrase lib/timecoin");
        site.run("install -m 644 genesis.toml lib");
        Some(Self(site))
    }

    fn shell(&mut self, script: &str) -> Command {
        // The comment selects the ports of this machine.
        let mut shell = self.0.shell("exec unshare --mount bash -ec \"$SCRIPT\" # service/config.toml");
        shell.env("SCRIPT", format!("{PRELUDE}\n{script}"));
        shell
    }

    fn run(&mut self, script: &str) -> Ran {
        run(&mut self.shell(script))
    }

    fn init(&mut self, sudo: &str) -> String {
        self.run(&format!("{sudo} timed init --dir /var/lib/timecoin/node --genesis /var/lib/genesis.toml")).ok().out
    }

    /// Waits until the status of the validator contains `part`, and returns it.
    fn await_status(&mut self, part: &str) -> String {
        poll(|| {
            let Ran { out, err, .. } = self.run(&format!("sudo -u timecoin timed validator status {CONFIG}"));
            if out.contains(part) { Ok(out) } else { Err(out + &err) }
        })
    }
}

/// Without `sudo`, the wallet would be created in one home and looked for in another, and could not read the key.
#[test]
fn the_steps_of_the_status_lead_an_administrator_to_a_bond() {
    let Some(mut machine) = Machine::beside(|| Site::with_wallet(LONG)) else { return };
    machine.init("sudo -u timecoin");
    let start = format!("sudo -u timecoin timed {CONFIG} --bootstrap {}", machine.0.address("founder"));
    let _service = Process::start(&mut machine.shell(&start));
    let status = machine.await_status("Next: create a wallet");
    machine.run(&command_in(&status, "sudo -u timecoin time-cli")).ok();
    let status = machine.await_status("Next: have");
    let address = word_after(&status, "wallet's address ").trim_end_matches('.');
    machine.0.ask("my-node", &format!("send {address} 1001"));
    let status = machine.await_status("Next: bond");
    machine.run(&command_in(&status, "sudo -u timecoin time-cli")).ok();
    machine.await_status("Next: copy");
}

/// Regression test: it was told to `chown` the files of the running service to itself.
#[test]
fn an_administrator_who_forgets_sudo_is_not_told_to_take_the_files_of_the_service() {
    let Some(mut machine) = Machine::beside(Site::solo) else { return };
    let printed = machine.init("sudo -u timecoin");
    assert!(printed.contains(&format!("sudo -u timecoin timed validator status {CONFIG}")), "{printed}");
    for command in ["validator status", "healthcheck", "db verify", "run", "history show"] {
        let said = machine.run(&format!("sudo -u ann timed {command} {CONFIG}")).err;
        assert!(!said.contains("chown") && command_in(&said, "sudo") == "sudo -u timecoin", "{said}");
    }
    machine.run(&format!("sudo -u timecoin timed history show {CONFIG}")).ok();
}

#[test]
fn the_service_is_given_its_own_files_and_no_others() {
    let Some(mut machine) = Machine::beside(Site::solo) else { return };
    machine.init("sudo");
    let show = format!("sudo -u timecoin timed history show {CONFIG}");
    let said = machine.run(&show).err;
    assert!(!said.contains("run it as"), "{said}");
    machine.run(&format!("{}; {show}", command_in(&said, "sudo chown"))).ok();

    let said = machine.run(&format!("chmod 644 /var/lib/timecoin/node/validator.key; {show}")).err;
    machine.run(&format!("{}; {show}", command_in(&said, "sudo chmod"))).ok();

    let said = machine.run("install -d -o ann -m 700 /var/lib/ann; sudo -u timecoin timed init --dir /var/lib/ann").err;
    assert!(said.contains("use a place below /var/lib/timecoin") && !said.contains("chown"), "{said}");
}

/// As root, the advised command would create a key that the service cannot read.
#[test]
fn root_is_told_to_act_as_the_user_of_the_service() {
    let Some(mut machine) = Machine::beside(Site::solo) else { return };
    machine.init("sudo -u timecoin");
    let said = machine.run(&format!("rm /var/lib/timecoin/node/validator.key*; timed history show {CONFIG}")).err;
    let generate = command_in(&said, "sudo -u timecoin timed keys --generate");
    machine.run(&format!("{generate}; sudo -u timecoin timed history show {CONFIG}")).ok();
}

#[test]
fn a_command_that_the_image_lacks_is_sent_to_another_container() {
    if !can_mount() {
        return;
    }
    let mut site = Site::solo();
    site.run("chmod 644 my-node/validator.key");
    let in_image = format!("unshare --mount sh -ec 'mount -t tmpfs none /bin/; exec {START} '");
    let said = site.refused(&in_image, 2, &["in another container"]);
    site.run(&command_in(&said, "chmod"));
    site.works("my-node");
}
