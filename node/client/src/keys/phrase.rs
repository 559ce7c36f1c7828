//! Recovery phrases (BIP-39, English) and the keys derived from them (SLIP-0010, ed25519).
//!
//! ed25519 supports only hardened derivation, so a watch-only wallet cannot derive addresses. The
//! path is `m/44'/coin'/account'/0'/index'`. TimeCoin has no SLIP-44 coin type. Mainnet uses the
//! unassigned number 1414090053 (the bytes of "TIME"); other networks use 1, the SLIP-44 type for
//! all testnets.

use bip39::{Language, Mnemonic};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha512;
use std::fmt;
use std::sync::OnceLock;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::keys::SecretKey;
use zeroize::{Zeroize, Zeroizing};

/// Coin type on mainnet: the ASCII bytes "TIME", big-endian. Not registered in SLIP-44.
pub(crate) const COIN_TYPE_MAINNET: u32 = u32::from_be_bytes(*b"TIME");
/// Coin type of all test networks (SLIP-44).
pub(crate) const COIN_TYPE_TEST: u32 = 1;
/// Account of BIP-44 that wallets use.
pub(crate) const ACCOUNT: u32 = 0;
/// BIP-44's purpose field.
const PURPOSE: u32 = 44;
/// The chain of receiving addresses; change goes back to addresses of the same chain.
const CHAIN: u32 = 0;
/// Entropy of a new phrase, in bytes (24 words).
#[cfg(not(target_family = "wasm"))]
const ENTROPY_BYTES: usize = 32;

/// Number of iterations of PBKDF2 that BIP 39 prescribes.
const SEED_ROUNDS: u32 = 2_048;
/// Length of 24 of the longest English words, each with a space.
const PHRASE_BYTES_MAX: usize = 24 * 9;

/// An error from parsing a recovery phrase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PhraseError {
    /// Wrong words, number of words, or checksum.
    #[error("not a recovery phrase: {}", explain(.0))]
    Malformed(bip39::Error),
}

fn explain(error: &bip39::Error) -> String {
    match error {
        bip39::Error::UnknownWord(index) => {
            format!("word {} is not in the English word list; check its spelling", index + 1)
        }
        bip39::Error::BadWordCount(count) => {
            format!("found {count} words; expected 12, 15, 18, 21 or 24 and nothing else")
        }
        bip39::Error::InvalidChecksum => "the checksum does not match; a word is wrong or out of order".to_owned(),
        // The language is given, so only this error is left.
        _ => "wrong length of entropy".to_owned(),
    }
}

/// A recovery phrase; wiped from memory when dropped, and not shown by `Debug`.
#[derive(Clone)]
pub struct Phrase {
    words: Mnemonic,
    /// The seed of BIP-39, which is slow to compute.
    seed: OnceLock<Zeroizing<[u8; 64]>>,
}

impl Drop for Phrase {
    fn drop(&mut self) {
        self.words.zeroize();
    }
}

impl fmt::Debug for Phrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Phrase({} words)", self.words.word_count())
    }
}

impl Phrase {
    const fn new(words: Mnemonic) -> Self {
        Self { words, seed: OnceLock::new() }
    }

    /// Generates a 24-word phrase from OS randomness.
    ///
    /// # Errors
    /// Never for a full set of random bytes; the type is that of
    /// [`from_entropy`](Self::from_entropy).
    #[cfg(not(target_family = "wasm"))]
    pub fn generate() -> Result<Self, PhraseError> {
        let entropy = Zeroizing::new(rand::random::<[u8; ENTROPY_BYTES]>());
        Self::from_entropy(entropy.as_slice())
    }

    /// Creates a phrase from 16, 20, 24, 28 or 32 bytes of entropy.
    ///
    /// # Errors
    /// Any other length.
    pub fn from_entropy(entropy: &[u8]) -> Result<Self, PhraseError> {
        Mnemonic::from_entropy_in(Language::English, entropy).map(Self::new).map_err(PhraseError::Malformed)
    }

    /// Reads English words; lines, punctuation and capitals do not matter. If every word has a
    /// number, the numbers give the order, as in a list with two columns.
    ///
    /// # Errors
    /// A word that is not in the list, a wrong number of words, or a wrong checksum.
    pub fn parse(words: &str) -> Result<Self, PhraseError> {
        let runs = |is_part: fn(char) -> bool| words.split(move |c| !is_part(c)).filter(|run| !run.is_empty());
        let numbers = || runs(char::is_numeric).map(|number| number.parse().unwrap_or(0));
        let mut numbered: Vec<(usize, &str)> = numbers().zip(runs(char::is_alphabetic)).collect();
        numbered.sort_unstable();
        let count = runs(char::is_alphabetic).count();
        let list: Vec<&str> = if numbers().count() == count && numbered.iter().map(|(number, _)| *number).eq(1..=count)
        {
            numbered.into_iter().map(|(_, word)| word).collect()
        } else {
            runs(char::is_alphanumeric).collect()
        };
        let mut tidy = Zeroizing::new(list.join(" "));
        tidy.make_ascii_lowercase();
        Mnemonic::parse_in_normalized(Language::English, &tidy).map(Self::new).map_err(PhraseError::Malformed)
    }

    /// Returns the words, separated by spaces.
    #[must_use]
    pub fn words(&self) -> Zeroizing<String> {
        Zeroizing::new(self.words.to_string())
    }

    /// Returns the phrase's entropy.
    #[must_use]
    pub fn entropy(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.words.to_entropy())
    }

    /// Returns the seed of BIP 39, without a passphrase. `bip39` would derive it with a second copy of SHA-512, which
    /// every browser would have to load.
    fn derive_seed(&self) -> Zeroizing<[u8; 64]> {
        // A buffer that grew would leave copies of the words in memory.
        let mut text = Zeroizing::new(String::with_capacity(PHRASE_BYTES_MAX));
        for word in self.words.words() {
            text.push_str(word);
            text.push(' ');
        }
        let mut seed = Zeroizing::new([0; 64]);
        pbkdf2::pbkdf2_hmac::<Sha512>(text.trim_end().as_bytes(), b"mnemonic", SEED_ROUNDS, seed.as_mut_slice());
        seed
    }

    /// Returns the keys of an account with these indices, in order.
    #[must_use]
    pub fn keys(&self, network: NetworkKind, account: u32, indices: std::ops::Range<u32>) -> Vec<SecretKey> {
        let seed = self.seed.get_or_init(|| self.derive_seed());
        let master = ExtendedKey::new(b"ed25519 seed", &[seed.as_slice()]);
        // All addresses have this parent, so each costs one HMAC instead of six.
        let parent = [PURPOSE, coin_type(network), account, CHAIN].iter().fold(master, |key, index| key.child(*index));
        indices.map(|index| parent.child(index).secret()).collect()
    }
}

/// A secret key of SLIP-0010, and its chain code.
struct ExtendedKey(Zeroizing<[[u8; 32]; 2]>);

impl ExtendedKey {
    fn new(key: &[u8], message: &[&[u8]]) -> Self {
        #[expect(clippy::expect_used, reason = "it cannot fail")]
        let mut mac = Hmac::<Sha512>::new_from_slice(key).expect("HMAC takes keys of any length");
        message.iter().for_each(|part| mac.update(part));
        let mut halves = Zeroizing::new([[0; 32]; 2]);
        halves.as_flattened_mut().copy_from_slice(&mac.finalize().into_bytes());
        Self(halves)
    }

    fn secret(&self) -> SecretKey {
        let [secret, _] = &*self.0;
        SecretKey::from_seed(secret)
    }

    fn child(&self, index: u32) -> Self {
        const HARDENED: u32 = 1 << 31;
        let [secret, chain_code] = &*self.0;
        Self::new(chain_code, &[&[0], secret, &(HARDENED | index).to_be_bytes()])
    }
}

const fn coin_type(network: NetworkKind) -> u32 {
    match network {
        NetworkKind::Mainnet => COIN_TYPE_MAINNET,
        NetworkKind::Testnet | NetworkKind::Devnet => COIN_TYPE_TEST,
    }
}

/// Returns the derivation path as text.
#[must_use]
pub(crate) fn path_text(network: NetworkKind, account: u32, index: u32) -> String {
    format!("m/{PURPOSE}'/{}'/{account}'/{CHAIN}'/{index}'", coin_type(network))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phrase_survives_its_words_and_its_entropy() {
        let phrase = Phrase::generate().unwrap();
        assert_eq!(Phrase::parse(&phrase.words()).unwrap().words(), phrase.words());
        assert_eq!(Phrase::from_entropy(&phrase.entropy()).unwrap().words(), phrase.words());
        assert_eq!(phrase.words().split(' ').count(), 24);
    }

    #[test]
    fn the_seed_is_that_of_bip_39() {
        for (first, length) in
            (0..=255).step_by(51).flat_map(|first| [16, 20, 24, 28, 32].map(|length| (first, length)))
        {
            let entropy: Vec<u8> = (0..length).map(|at: u8| at.wrapping_mul(37).wrapping_add(first)).collect();
            let phrase = Phrase::from_entropy(&entropy).unwrap();
            assert_eq!(*phrase.derive_seed(), phrase.words.to_seed_normalized(""));
        }
    }

    #[test]
    fn a_wrong_word_and_a_wrong_checksum_are_refused() {
        let abandon = |last: &str| format!("{} {last}", ["abandon"; 11].join(" "));
        assert!(Phrase::parse(&abandon("about")).is_ok());
        assert!(Phrase::parse(&abandon("abandon")).is_err());
        assert!(Phrase::parse(&abandon("bitcoin")).is_err());
        assert!(Phrase::parse("abandon about").is_err());
    }

    #[test]
    fn spaces_and_capitals_do_not_matter() {
        let text = format!("  {}\n About ", ["Abandon"; 11].join("  "));
        assert!(Phrase::parse(&text).is_ok());
    }

    #[test]
    fn numbered_words_are_read_in_their_order_and_typos_are_counted_from_1() {
        let words = Phrase::from_entropy(b"sixteen bytes ok").unwrap().words();
        let mut list: Vec<&str> = words.split(' ').collect();
        let columns: Vec<_> =
            (0..6).map(|at| format!("{}. {}\t{}){}", at + 1, list[at], at + 7, list[at + 6])).collect();
        assert_eq!(Phrase::parse(&columns.join("\n")).unwrap().words(), words);
        assert_eq!(Phrase::parse(&list.join(", ")).unwrap().words(), words);
        assert!(Phrase::parse(&format!("{} 13", *words)).is_err());
        list[2] = "abandn";
        assert!(Phrase::parse(&list.join(" ")).unwrap_err().to_string().contains("word 3 "));
    }

    #[test]
    fn networks_accounts_and_indices_have_keys_of_their_own() {
        let phrase = Phrase::from_entropy(&[7; 16]).unwrap();
        let mut keys = phrase.keys(NetworkKind::Devnet, 0, 0..3);
        keys.extend(phrase.keys(NetworkKind::Devnet, 1, 0..3));
        keys.extend(phrase.keys(NetworkKind::Mainnet, 0, 0..3));
        let mut public: Vec<_> = keys.iter().map(SecretKey::public).collect();
        public.sort_unstable();
        public.dedup();
        assert_eq!(public.len(), 9);
    }

    #[test]
    fn a_phrase_is_not_shown_by_debug() {
        assert_eq!(format!("{:?}", Phrase::from_entropy(&[0; 16]).unwrap()), "Phrase(12 words)");
    }

    #[test]
    fn the_path_is_hardened_throughout() {
        assert_eq!(path_text(NetworkKind::Mainnet, 0, 5), "m/44'/1414090053'/0'/0'/5'");
        assert_eq!(path_text(NetworkKind::Devnet, 2, 0), "m/44'/1'/2'/0'/0'");
    }
}
