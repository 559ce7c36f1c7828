//! Reads a public key as other programs write it: PEM, DER, an OpenSSH line, or hexadecimal after `public:`.

use crate::text::{clean_text, decode};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use curve25519_dalek::edwards::CompressedEdwardsY;
use timecoin_protocol::group::Threshold;
use timecoin_protocol::keys::PublicKey;

/// The bytes before an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410). DER allows only this one spelling.
const DER_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
/// The bytes before the key in the second word of an OpenSSH line (RFC 8709).
const SSH_PREFIX: &[u8] = b"\0\0\0\x0bssh-ed25519\0\0\0\x20";
/// The word before a key in hexadecimal. Bare digits are also the format of secret keys, and one in sixteen of those is a
/// valid public key, which would be copied into wallets and payments.
const HEXADECIMAL_MARK: &str = "public:";

/// The reason why a file gives no key. No message quotes the file, which may hold a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PublicKeyError {
    #[error("this is no public key as PEM, DER, an OpenSSH line, or `public:` and 64 hexadecimal digits")]
    Unreadable,
    #[error(
        "64 digits alone may be a secret key, such as a validator.key; if you know that they are a public one, write \
         `public:` before them"
    )]
    Unmarked,
    #[error("this is a secret key; give its public key, as from `openssl pkey -pubout` or `ssh-keygen -y`")]
    Secret,
    #[error("this is a key of another kind than Ed25519")]
    OtherKind,
    #[error("this is a FIDO key (ed25519-sk), which cannot sign payments")]
    Fido,
    #[error("there are several keys; keep only one")]
    Several,
    #[error("this is the key of a group, which has no secret, and cannot be a member of another")]
    Group,
    #[error(
        "no secret key has this public key, so money at its address would be lost; is it a secret key, or mistyped?"
    )]
    Invalid,
}

/// Returns the one key in the content of a file.
pub(crate) fn parse_public_key(bytes: &[u8]) -> Result<PublicKey, PublicKeyError> {
    let key = match after(DER_PREFIX, bytes) {
        Ok(key) => key,
        Err(_) => from_text(clean_text(&decode(bytes).map_err(|_| PublicKeyError::Unreadable)?))?,
    };
    check_public_key(PublicKey(key))
}

/// Returns `key` if somebody can have its secret, and nobody else can sign for it.
pub(crate) fn check_public_key(key: PublicKey) -> Result<PublicKey, PublicKeyError> {
    if Threshold::of(&key).is_some() {
        return Err(PublicKeyError::Group);
    }
    // A real key is a multiple of the base point. Only one in sixteen other strings is, such as a secret key in
    // hexadecimal. And anybody could sign for a point of small order (K-2).
    let point = CompressedEdwardsY(key.0).decompress().ok_or(PublicKeyError::Invalid)?;
    if point.is_small_order() || !point.is_torsion_free() {
        return Err(PublicKeyError::Invalid);
    }
    Ok(key)
}

fn from_text(text: &str) -> Result<[u8; 32], PublicKeyError> {
    if text.contains("PRIVATE KEY") {
        return Err(PublicKeyError::Secret);
    }
    if let Some((_, rest)) = text.split_once("-----BEGIN PUBLIC KEY-----") {
        if rest.contains("-----BEGIN") {
            return Err(PublicKeyError::Several);
        }
        let (base64, _) = rest.split_once("-----END").ok_or(PublicKeyError::Unreadable)?;
        let der = BASE64_STANDARD.decode(without_blanks(base64)).map_err(|_| PublicKeyError::Unreadable)?;
        return after(DER_PREFIX, &der);
    }
    // Each OpenSSH key begins with the length of its kind's name, whose zeros are `AAAA` in Base64.
    let is_ssh_key = |word: &&str| word.starts_with("AAAA") && !word.bytes().all(|byte| byte.is_ascii_hexdigit());
    match text.split_whitespace().filter(is_ssh_key).collect::<Vec<_>>()[..] {
        [] => from_hexadecimal(text),
        [_] if text.contains("sk-ssh-ed25519@") => Err(PublicKeyError::Fido),
        [word] => after(SSH_PREFIX, &BASE64_STANDARD.decode(word).map_err(|_| PublicKeyError::Unreadable)?),
        _ => Err(PublicKeyError::Several),
    }
}

/// Reads digits in either case, also after `0x`, or with the colons and line breaks of OpenSSL's `-text`.
fn from_hexadecimal(text: &str) -> Result<[u8; 32], PublicKeyError> {
    let digits = without_blanks(text).to_ascii_lowercase();
    let marked = digits.strip_prefix(HEXADECIMAL_MARK);
    let digits = marked.unwrap_or(&digits).replace(':', "");
    let mut key = [0; 32];
    hex::decode_to_slice(digits.trim_start_matches("0x"), &mut key).map_err(|_| PublicKeyError::Unreadable)?;
    if marked.is_some() { Ok(key) } else { Err(PublicKeyError::Unmarked) }
}

fn without_blanks(text: &str) -> String {
    text.split_whitespace().collect()
}

/// Returns the key that follows `prefix` and ends the bytes.
fn after(prefix: &[u8], bytes: &[u8]) -> Result<[u8; 32], PublicKeyError> {
    let key = bytes.strip_prefix(prefix).ok_or(PublicKeyError::OtherKind)?;
    key.try_into().map_err(|_| PublicKeyError::Unreadable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::keys::SecretKey;

    fn pem(key: PublicKey) -> String {
        let base64 = BASE64_STANDARD.encode([DER_PREFIX, &key.0].concat());
        format!("-----BEGIN PUBLIC KEY-----\n{base64}\n-----END PUBLIC KEY-----\n")
    }

    fn ssh(key: PublicKey) -> String {
        format!("ssh-ed25519 {} a comment\n", BASE64_STANDARD.encode([SSH_PREFIX, &key.0].concat()))
    }

    #[test]
    fn every_spelling_of_a_key_in_every_encoding_gives_that_key() {
        for seed in 0..20 {
            let key = SecretKey::from_seed(&[seed; 32]).public();
            let colons = format!("public:\n{}", key.0.map(|byte| format!("{byte:02X}")).join(":"));
            let restricted = format!("no-pty {}", ssh(key));
            for text in
                [pem(key), ssh(key), restricted, format!("public:{key}"), format!(" \"Public: 0x{key}\"\n"), colons]
            {
                let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
                let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
                for bytes in [text.as_bytes(), windows.as_bytes(), &utf16] {
                    assert_eq!(parse_public_key(bytes), Ok(key), "{text}");
                }
            }
            assert_eq!(parse_public_key(&[DER_PREFIX, &key.0].concat()), Ok(key));
        }
    }

    #[test]
    fn anything_else_is_refused_with_its_cause() {
        let key = SecretKey::from_seed(&[1; 32]).public();
        for (text, error) in [
            (String::new(), PublicKeyError::Unreadable),
            (key.to_string()[2..].to_owned(), PublicKeyError::Unreadable),
            (pem(key).replace("PUBLIC", "PRIVATE"), PublicKeyError::Secret),
            (pem(key).repeat(2), PublicKeyError::Several),
            (ssh(key).repeat(2), PublicKeyError::Several),
            ("ssh-rsa AAAAB3NzaC1yc2EA".to_owned(), PublicKeyError::OtherKind),
            ("sk-ssh-ed25519@openssh.com AAAAGnNr".to_owned(), PublicKeyError::Fido),
            (format!("public:{}", "00".repeat(32)), PublicKeyError::Invalid),
            (format!("public:01{}", "00".repeat(31)), PublicKeyError::Invalid),
        ] {
            assert_eq!(parse_public_key(text.as_bytes()), Err(error), "{text}");
        }
    }

    #[test]
    fn no_secret_key_in_hexadecimal_is_taken_for_a_public_one() {
        for seed in (0..=u8::MAX).map(|number| crate::codec::digest(&number)) {
            assert_eq!(parse_public_key(seed.as_bytes()), Err(PublicKeyError::Unmarked));
        }
    }
}
