//! Text as people type, paste and save it.

use crate::shop::net::{Net, time_cli};
use serde_json::json;
use timecoin_client::wallet::{Keystore, Phrase, UnlockedWallet};
use timecoin_harness::run;
use timecoin_protocol::address::NetworkKind::Devnet;

const ADDRESS: &str = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";

#[test]
fn a_phrase_is_read_from_all_lines_even_if_the_first_is_valid_alone() {
    let home = tempfile::tempdir().unwrap();
    let halves = |phrase: &Phrase| {
        phrase.words().split(' ').collect::<Vec<_>>().chunks(12).map(|half| half.join(" ")).collect::<Vec<_>>()
    };
    let mut phrases = (0..=255).map(|byte| Phrase::from_entropy(&[byte; 32]).unwrap());
    let phrase = phrases.find(|phrase| Phrase::parse(&halves(phrase)[0]).is_ok()).unwrap();
    std::fs::write(home.path().join("pass"), "x").unwrap();
    let import = |name: &str, words: String| {
        std::fs::write(home.path().join("words"), words).unwrap();
        let line = format!(
            "--json --keystore {name} --passphrase-file pass wallet import --network devnet --phrase-file words"
        );
        run(&mut time_cli(home.path(), &line))
    };
    let imported = import("whole", halves(&phrase).join("\r\n")).json();
    assert_eq!(imported["addresses"], json!(UnlockedWallet::new(phrase.clone(), Devnet).addresses()));
    import("more", format!("{}\nzoo", halves(&phrase)[0])).fails_with("found 13 words");
}

#[test]
fn a_passphrase_file_with_a_byte_order_mark_opens_old_and_new_wallets() {
    let home = tempfile::tempdir().unwrap();
    let cli = |line: &str| run(time_cli(home.path(), line).env("TIME_CLI_PASSPHRASE_FILE", "pass")).ok();
    std::fs::write(home.path().join("pass"), "\u{feff}a\u{a0}horse \r\n").unwrap();
    // Version 0.1.0 took the mark for a part of the passphrase.
    let old = UnlockedWallet::new(Phrase::generate().unwrap(), Devnet).seal("\u{feff}a\u{a0}horse ").unwrap();
    old.create(&home.path().join("old")).unwrap();
    cli("--keystore old wallet show --phrase");
    cli("--keystore new wallet create --network devnet");
    assert!(Keystore::read(&home.path().join("new")).unwrap().unlock("a\u{a0}horse ").is_ok());
}

#[test]
fn paths_may_be_links_begin_with_a_tilde_or_come_from_an_env_file() {
    let home = tempfile::tempdir().unwrap();
    let environment =
        [("TIME_CLI_PASSPHRASE_FILE", "\"~/pass\"\r"), ("TIME_CLI_COOKIE", ""), ("TIME_CLI_GENESIS", "\r")];
    let cli = |line: &str| run(time_cli(home.path(), line).envs(environment));
    std::fs::write(home.path().join("pass"), "x").unwrap();
    std::os::unix::fs::symlink("target", home.path().join("link")).unwrap();
    cli("--keystore=~/target wallet create --network devnet").ok();
    assert_eq!(cli("--keystore link address new").first_line(), cli("--keystore target address").first_line());
}

#[test]
fn a_wrong_address_or_amount_is_named() {
    let home = tempfile::tempdir().unwrap();
    let request = |line: &str, address: &str| run(time_cli(home.path(), &format!("request {line}")).arg(address));
    assert_eq!(request("", &format!("\u{a0}{ADDRESS} \r")).first_line(), format!("timecoin:{ADDRESS}"));
    for (text, cause) in [
        (&*format!("timecoin:{ADDRESS}"), "time-cli pay"),
        ("https://shop.example/pay", "web link"),
        ("bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", "Bitcoin"),
        ("1BoatSLRHtKNngkdXEeobR76b53LETtpyT", "must begin with time1"),
        ("dtime1qz9g…zpx3", "abbreviated"),
    ] {
        request("", text).fails_with(cause);
    }
    request("--amount 0", ADDRESS).fails_with("smallest amount");
    request("--amount 545u", ADDRESS).fails_with("smallest amount");
    request("--reference --qr", ADDRESS).fails_with("looks like an option");
}

#[test]
fn a_closed_pipe_is_no_error() {
    let (home, (reader, writer)) = (tempfile::tempdir().unwrap(), std::io::pipe().unwrap());
    drop(reader);
    let ran = time_cli(home.path(), "completions bash").stdout(writer).output().unwrap();
    assert!(ran.status.success() && ran.stderr.is_empty(), "{ran:?}");
}

#[test]
fn a_misspelled_command_is_named_and_an_unknown_method_is_not_taken_for_one() {
    let net = Net::new();
    for (typed, meant) in [("balanse", "balance"), ("Send", "send"), ("sendmany", "send-many")] {
        net.cli(typed).fails_with(&format!("did you mean `time-cli {meant}`"));
    }
    assert!(!net.cli("getnothing").err.contains("did you mean `time-cli"));
}
