//! Passphrases whose accents have several spellings in Unicode.

use crate::shop::net::time_cli;
use timecoin_client::wallet::{Phrase, UnlockedWallet};
use timecoin_harness::run;
use timecoin_protocol::address::NetworkKind;

/// Composed, decomposed, and mixed.
const SPELLINGS: [&str; 3] = ["Se\u{f1}or M\u{fc}ller", "Sen\u{303}or Mu\u{308}ller", "Se\u{f1}or Mu\u{308}ller"];

#[test]
fn every_spelling_of_a_passphrase_opens_its_keystore() {
    let home = tempfile::tempdir().unwrap();
    let cli = |keystore: &str, passphrase: &str, line: &str| {
        std::fs::write(home.path().join("words"), passphrase).unwrap();
        run(&mut time_cli(home.path(), &format!("--keystore {keystore} --passphrase-file words wallet {line}")))
    };
    for (keystore, made) in ["a", "b", "c"].into_iter().zip(SPELLINGS) {
        cli(keystore, made, "create --network testnet").ok();
        for given in SPELLINGS {
            cli(keystore, given, "show --phrase").ok();
        }
    }
    cli("a", "Senor Muller", "show --phrase").fails_with("wrong passphrase");

    // Releases up to 0.5.0 sealed a mixed spelling as it was.
    let wallet = UnlockedWallet::new(Phrase::generate().unwrap(), NetworkKind::Testnet);
    wallet.seal(SPELLINGS[2]).unwrap().create(&home.path().join("old")).unwrap();
    cli("old", SPELLINGS[2], "show --phrase").ok();
}
