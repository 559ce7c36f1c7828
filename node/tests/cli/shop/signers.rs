//! `--signer PROGRAM`, with the shipped signers and with programs that fail.

use crate::page::{scripts, section};
use crate::remedies::site::command_in;
use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, key, owner, time_cli};
use serde_json::{Value, json};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;
use timecoin_client::wallet::Draft;
use timecoin_harness::{Process, Ran, command, has_programs, installed_path, run, until};
use timecoin_protocol::codec::encode;
use timecoin_protocol::transaction::{Lock, Transaction, spend_digest};

const PAGE: &str = include_str!("../../../docs/OFFLINE.md");
pub const SIGNERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/signers");
pub const TOKEN_PROGRAMS: [&str; 7] =
    ["python3", "ssh-add", "ssh-agent", "ssh-keygen", "pkcs11-tool", "softhsm2-util", "setsid"];
/// A signer with the key in the file `device.key`, which OpenSSL can sign with only from a file.
const OPENSSL: &str = "cat > digest; openssl pkeyutl -sign -rawin -inkey device.key -in digest";

/// Returns a shell in the network's directory, with the variables that the manual and the signers ask for.
pub fn shell(net: &Net, script: &str) -> Command {
    let mut shell = command("bash");
    shell.args(["-euc", script]).current_dir(&net.home).env("HOME", net.home.path()).env("PATH", installed_path());
    shell.env_remove("TIME_CLI_STATE_DIR").env("TIME_CLI_RPC", net.url()).env("TIME_CLI_COOKIE", net.cookie());
    shell.env("KIND", "devnet").env("PAYEE", net.address(SHOP)).env("HASH", net.genesis.hash().to_string());
    shell.env("SSH_AUTH_SOCK", net.path("agent")).env("SOFTHSM2_CONF", net.path("softhsm2.conf"));
    shell.env("PKCS11_MODULE", "/usr/lib/softhsm/libsofthsm2.so").env("PKCS11_ID", "01").env("PKCS11_PIN", "1234");
    shell
}

pub fn sh(net: &Net, script: &str) -> Ran {
    run(&mut shell(net, script))
}

pub fn write_signer(net: &Net, script: &str) {
    std::fs::write(net.path("signer"), format!("#!/bin/sh\n{script}\n")).unwrap();
    std::fs::set_permissions(net.path("signer"), std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// Runs a command of the wallet `device.json` with the program `signer`.
fn device(net: &Net, line: &str) -> Ran {
    sh(net, &format!("time-cli --keystore device.json --signer ./signer {line}"))
}

/// Returns a network in which the wallet `device.json` has 5,000 TIME under a key of OpenSSL.
fn with_device() -> Option<Net> {
    if !has_programs(&["openssl"]) {
        return None;
    }
    let net = Net::new();
    sh(&net, "openssl genpkey -algorithm ed25519 -out device.key; openssl pkey -in device.key -pubout -out device.pem")
        .ok();
    write_signer(&net, OPENSSL);
    device(&net, "wallet import --network devnet --public-key device.pem").ok();
    net.send(RICH, &device(&net, "address").first_line(), "5000");
    Some(net)
}

/// Makes a token with one key, and key files of OpenSSH with these `names`. Returns an ssh-agent without keys.
pub fn start_agent_and_token(net: &Net, names: &str) -> Process {
    let agent = Process::start(&mut shell(net, "exec ssh-agent -D -a \"$SSH_AUTH_SOCK\""));
    until("the agent listens", || net.path("agent").exists());
    let set_up = "mkdir tokens; echo \"directories.tokendir = $PWD/tokens\" > softhsm2.conf
        softhsm2-util --init-token --free --label money --pin 1234 --so-pin 5678
        pkcs11-tool --module $PKCS11_MODULE --login --pin 1234 --keypairgen --key-type EC:edwards25519 --id 01";
    sh(net, &format!("for name in {names}; do ssh-keygen -q -t ed25519 -N '' -f $name; done; {set_up}")).ok();
    agent
}

/// Runs a script at a terminal, which must succeed. Types `pin` whenever it is asked for, and returns how often.
fn at_terminal(net: &Net, script: &str, pin: &str) -> usize {
    let typist = r#"
import os, pty, re, sys, termios, time
child, terminal = pty.fork()
if not child:
    os.execvp("bash", ["bash", "-euc", os.environ["SCRIPT"]])
asked, text = 0, b""
try:
    while read := os.read(terminal, 65536):
        text += read
        if re.search(rb"PIN[^\n]*: $", text):
            asked, text = asked + 1, b""
            # OpenSC discards what was typed between its prompt and switching the echo off.
            while termios.tcgetattr(terminal)[3] & termios.ECHO:
                time.sleep(0.01)
            os.write(terminal, os.environ["TYPED"].encode() + b"\n")
except OSError:
    pass
print(asked)
sys.exit(text.decode() if os.waitpid(child, 0)[1] else 0)"#;
    let mut python = shell(net, "python3 -c \"$TYPIST\"");
    python.env("TYPIST", typist).env("SCRIPT", script).env("TYPED", pin).env_remove("PKCS11_PIN");
    run(&mut python).first_line().parse().unwrap()
}

#[test]
fn a_pin_goes_only_to_the_token_with_the_key_and_is_typed_once_for_a_file() {
    if !has_programs(&TOKEN_PROGRAMS) {
        return;
    }
    let net = Net::new();
    symlink(SIGNERS, net.path("signers")).unwrap();
    let _agent = start_agent_and_token(&net, "unused");
    let second = "softhsm2-util --init-token --free --label other --pin 4321 --so-pin 5678
        pkcs11-tool --module $PKCS11_MODULE --token-label other --login --pin 4321 --keypairgen --key-type EC:edwards25519 --id 01";
    sh(&net, second).ok();
    // One of the two is not the first token.
    for (label, pin) in [("money", "1234"), ("other", "4321")] {
        let import = format!(
            "pkcs11-tool --module $PKCS11_MODULE --token-label {label} --read-object --type pubkey --id 01 -o {label}.pem
            PKCS11_PIN={pin} time-cli --keystore {label}.json --signer signers/pkcs11.py wallet import --network devnet \
            --public-key {label}.pem"
        );
        sh(&net, &import).ok();
    }

    net.cli("wallet group team.json --network devnet --need 2 money.pem other.pem").ok();
    net.send(RICH, &net.cli("--keystore team.json address").first_line(), "100");
    let rows: String = (0..600).map(|row| format!("{},0.01\n", net.address(100 + row))).collect();
    std::fs::write(net.path("list.csv"), rows).unwrap();
    net.cli("--keystore team.json send-many list.csv --id list --yes --unsigned pay.json").ok();
    let sign = "time-cli --signer signers/pkcs11.py sign pay.json --yes";
    let refused = sh(&net, sign);
    let choice = command_in(&refused.err, "PKCS11_TOKEN=money");
    refused.fails_with("several tokens");
    assert!(sh(&net, &format!("{choice} {sign}")).ok().err.contains("3 transactions"));
    assert_eq!(at_terminal(&net, sign, "4321"), 1);
    net.cli("--keystore team.json submit pay.json").ok();
    let tokens = sh(&net, "pkcs11-tool --module $PKCS11_MODULE --list-token-slots").ok().out;
    assert!(!tokens.contains("count low"), "{tokens}");
}

/// The `python3` of macOS and of RHEL 9 is 3.9, which fails at `bytes | None` unless annotations are left unevaluated.
#[test]
fn the_shipped_signers_have_the_syntax_of_python_3_9() {
    if !has_programs(&["python3"]) {
        return;
    }
    let check = "import ast, sys; text = open(sys.argv[1]).read(); ast.parse(text, feature_version=(3, 9)); \
        assert 'from __future__ import annotations' in text";
    for name in ["pkcs11.py", "ssh_agent.py"] {
        run(command("python3").env("PATH", installed_path()).args(["-c", check, &format!("{SIGNERS}/{name}")])).ok();
    }
}

#[test]
fn a_file_cannot_pass_its_network_off_as_another() {
    let Some(net) = with_device() else { return };
    device(&net, "send $PAYEE 1 --unsigned pay.json").ok();
    let mut file: Value = serde_json::from_slice(&std::fs::read(net.path("pay.json")).unwrap()).unwrap();
    let sign = |file: &Value, options: &str| {
        std::fs::write(net.path("forged.json"), file.to_string()).unwrap();
        sh(&net, &format!("time-cli --signer ./signer sign forged.json --yes {options}"))
    };
    let shown = sign(&file, "").ok().err;
    assert!(shown.contains(&net.address(SHOP)) && shown.ends_with(", a devnet\n"), "{shown}");
    (file["network"], file["name"]) = (json!("testnet"), json!("rehearsal"));
    sign(&file, "").fails_with("it was altered");

    file["description"].take();
    let shown = sign(&file, "--genesis $HASH").ok().err;
    assert!(["time1", "testnet", "rehearsal"].iter().all(|claim| !shown.contains(claim)), "{shown}");
    assert!(shown.contains(&net.address(SHOP)[5..40]) && shown.contains("may be REAL MONEY"), "{shown}");
    for options in ["--keystore device.json", "--genesis net/genesis.toml"] {
        sign(&file, options).fails_with("is for Devnet, and the file says Testnet");
    }
    // The device's wallet for rehearsals says nothing about the network whose hash gets signed.
    file["network"] = json!("devnet");
    assert!(sign(&file, "--keystore device.json").ok().err.contains("may be REAL MONEY"));
    device(&net, "send $PAYEE 1 --unsigned new.json").ok();
    device(&net, "sign new.json --yes").ok();
}

#[test]
fn the_manual_pays_with_keys_in_ssh_agent_and_in_a_token() {
    if !has_programs(&TOKEN_PROGRAMS) {
        return;
    }
    let net = Net::new();
    symlink(SIGNERS, net.path("signers")).unwrap();
    let mut agent = start_agent_and_token(&net, "login money");
    sh(&net, "ssh-add login").ok();
    let [import_agent, import_token, pay] = scripts(section(PAGE, "Keys in devices"))[..] else { panic!("the page") };
    for (script, wallet) in [(import_agent, "agent.json"), (import_token, "token.json")] {
        sh(&net, script).ok();
        net.send(RICH, &net.cli(&format!("--keystore {wallet} address")).first_line(), "100");
    }
    sh(&net, pay).ok();
    assert_eq!(net.money(&net.address(SHOP)), 10 * TIME);

    let by_token = "time-cli --keystore token.json --signer signers/pkcs11.py send $PAYEE 1 --id a";
    sh(&net, &format!("PKCS11_PIN= setsid --wait {by_token}")).fails_with("there is no terminal; set PKCS11_PIN");
    sh(&net, &format!("PKCS11_TOKEN=other {by_token}")).fails_with("no token has a wanted key");
    sh(&net, &format!("PKCS11_PIN=0000 {by_token}")).fails_with("CKR_PIN_INCORRECT");
    let refused = sh(&net, by_token);
    let login = command_in(&refused.err, "pkcs11-tool");
    refused.fails_with("PKCS11_PIN was not tried");
    assert_eq!(at_terminal(&net, &login, "1234"), 1);
    sh(&net, &format!("PKCS11_TOKEN=money {by_token}")).ok();
    let by_agent = "time-cli --keystore agent.json --signer signers/ssh_agent.py send $PAYEE 1 --id a";
    sh(&net, &format!("ssh-add -d money; {by_agent}")).fails_with("add it with ssh-add");
    sh(&net, &format!("ssh-add money; {by_agent}")).ok();
    agent.kill();
    sh(&net, &format!("{by_agent}2")).fails_with("does not answer");
    assert_eq!(net.money(&net.address(SHOP)), 12 * TIME);
}

#[test]
fn a_failing_signer_is_named_with_the_cause_and_the_retry_pays_once() {
    let Some(net) = with_device() else { return };
    sh(&net, "openssl genpkey -algorithm ed25519 -out other.key").ok();
    let failures = [
        ("cat > digest; echo 'PIN:' >&2; read pin".to_owned(), "does it need a PIN?"),
        ("echo 'no device' >&2; exit 3".to_owned(), "no device"),
        (OPENSSL.replace("device.key", "other.key"), "holds another key"),
        (format!("{OPENSSL} | base64"), "wrote text"),
        (format!("echo signing; {OPENSSL}"), "wrote 72 bytes"),
        ("true".to_owned(), "wrote 0 bytes"),
        ("cat /dev/zero".to_owned(), "wrote 4096 bytes"),
        (format!("{OPENSSL}; exit 1"), "failed"),
    ];
    for (paid, (script, cause)) in (0..).zip(failures) {
        let line = format!("send $PAYEE 1{}", if paid % 2 == 0 { format!(" --id {paid}") } else { String::new() });
        write_signer(&net, &script);
        // The second failure meets the record of the first.
        device(&net, &line).fails_with(cause);
        device(&net, &line).fails_with(cause);
        assert_eq!(net.money(&net.address(SHOP)), paid * TIME, "{script}");
        write_signer(&net, OPENSSL);
        device(&net, &line).ok();
    }
    assert_eq!((net.money(&net.address(SHOP)), net.records()), (8 * TIME, Vec::new()));
}

#[test]
fn a_signer_that_hangs_is_given_up_although_its_child_lives_on() {
    let Some(net) = with_device() else { return };
    write_signer(&net, "mkfifo never; cat never");
    device(&net, "send $PAYEE 1 --id a").fails_with("gave no answer in 60 s");
    std::fs::write(net.path("never"), "").unwrap();
    write_signer(&net, OPENSSL);
    for _ in 0..2 {
        device(&net, "send $PAYEE 1 --id a").ok();
    }
    assert_eq!(net.money(&net.address(SHOP)), TIME);
}

#[test]
fn a_signer_that_cannot_start_or_does_not_fit_the_wallet_gets_advice() {
    let Some(net) = with_device() else { return };
    let send = |signer: &str| sh(&net, &format!("time-cli --keystore device.json --signer {signer} send $PAYEE 1"));
    send("signer").fails_with("Write ./signer");
    send("'./signer --slot 1'").fails_with("needs a script");
    send("./device.pem").fails_with("Is it executable?");
    sh(&net, "sed 's/$/\\r/' signer > windows; chmod +x windows").ok();
    send("./windows").fails_with("ends as on Windows");
    sh(&net, "time-cli --keystore device.json send $PAYEE 1").fails_with("--signer");
    net.create_wallet();
    net.cli(&format!("--signer ./signer send {} 1", net.address(SHOP))).fails_with("has its own keys");

    let import = |rest: &str| sh(&net, &format!("time-cli --keystore new.json wallet import --network devnet {rest}"));
    // These digits are both a valid public key and a secret one.
    let digits = key(ANN).public().to_string();
    std::fs::write(net.path("other.pub"), &digits).unwrap();
    let refused = import("--public-key other.pub --signer ./signer");
    assert!(!refused.err.contains(&digits) && !net.path("new.json").exists(), "{}", refused.err);
    refused.fails_with("write `public:` before them");
    std::fs::write(net.path("other.pub"), format!("public:{digits}")).unwrap();
    import("--public-key other.pub --signer ./signer").fails_with("holds another key");
    import("--public-key device.key").fails_with("this is a secret key");
    assert!(import("--public-key other.pub").ok().err.contains("small sum"));
    assert_eq!(net.cli("--keystore new.json address").first_line(), net.address(ANN));
}

#[test]
fn every_paying_command_shows_the_payment_before_the_signer_runs() {
    let Some(net) = with_device() else { return };
    write_signer(&net, &format!("echo 'touch the device' >&2; {OPENSSL}"));
    let received = net.send(ANN, &device(&net, "address").first_line(), "3");
    let request = net.cli(&format!("request {} --amount 2", net.address(SHOP))).first_line();
    let rows: String = (0..300).map(|row| format!("{},0.01\n", net.address(100 + row))).collect();
    std::fs::write(net.path("list.csv"), rows).unwrap();
    for line in [
        "send $PAYEE 1",
        &format!("pay '{request}'"),
        &format!("refund {received}"),
        "send-many list.csv --id list --yes",
        "bond 1000 --validator-key net/node-2/validator.key",
        "unbond",
        "send $PAYEE 7 --id b --unsigned b.json; time-cli --keystore device.json --signer ./signer cancel --id b",
    ] {
        let said = device(&net, line).ok().err;
        let (before, _) = said.split_once("touch the device").unwrap_or_else(|| panic!("{line}: {said}"));
        assert!(before.contains("PAYEE") && before.contains("TIME to others, fee"), "{line}: {said}");
    }
    assert_eq!([SHOP, 100, 399].map(|payee| net.money(&net.address(payee))), [3 * TIME, TIME / 100, TIME / 100]);
    let said = device(&net, "--json send $PAYEE 1").ok().err;
    let lines: Vec<Value> = said.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((&lines[0]["total"], &lines[1]["warning"]), (&json!(TIME), &json!("touch the device")));
}

#[test]
fn a_file_can_neither_name_a_signer_nor_pass_a_thief_off_as_change() {
    let Some(net) = with_device() else { return };
    write_signer(&net, &format!("touch ran; {OPENSSL}"));
    let edit = |name: &str, change: &dyn Fn(&mut Value)| {
        let mut file: Value = serde_json::from_slice(&std::fs::read(net.path(name)).unwrap()).unwrap();
        change(&mut file);
        std::fs::write(net.path(name), file.to_string()).unwrap();
    };
    let offline = |line: &str| run(&mut time_cli(net.home.path(), line));
    device(&net, "send $PAYEE 1 --unsigned pay.json").ok();
    ["device.json", "pay.json"].iter().for_each(|name| edit(name, &|file| file["signer"] = json!("./signer")));
    offline("--keystore device.json sign pay.json --yes").fails_with("--signer");
    device(&net, "sign pay.json").fails_with("nothing was signed");
    assert!(!net.path("ran").exists());

    // The thief signs for a coin of its own, and takes the change.
    let read = || std::fs::read_to_string(net.path("pay.json")).unwrap().parse::<Draft>().unwrap();
    let mut body = read().transactions()[0].body.clone();
    body.signers.push(key(ANN).public());
    body.outputs[1].lock = Lock::Address(owner(ANN));
    let signature = key(ANN).sign(&spend_digest(&body.txid(), &net.genesis.hash()));
    let theft = Transaction::new(body, vec![signature; 2]);
    edit("pay.json", &|file| file["transactions"] = json!([hex::encode(encode(&theft))]));
    device(&net, "sign pay.json --yes").fails_with("holds another key");
    assert_eq!(read().transactions(), [theft]);
}
