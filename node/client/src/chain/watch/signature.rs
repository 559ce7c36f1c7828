//! The secret of a webhook, and the signatures made with it (standardwebhooks.com).

use crate::text::{clean_text, is_blank};
use base64ct::{Base64, Encoding as _};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use zeroize::Zeroizing;

/// Minimum length of the webhook secret. With an empty secret, anyone could sign.
const SECRET_BYTES_MIN: usize = 24;
/// The form of a secret, for messages.
pub(crate) const SECRET_FORM: &str = "at least 24 bytes in base64, with or without whsec_ before them";

pub(crate) type Secret = Zeroizing<Vec<u8>>;

/// Reads a secret from a private file.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn read(path: &std::path::Path) -> Result<Secret, crate::Error> {
    decode(&crate::keys::read_private_text(path)?).ok_or_else(|| {
        crate::Error::input(format!("{} does not hold the secret of a webhook: {SECRET_FORM}", path.display()))
    })
}

/// Returns the text of a random secret.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn new_secret() -> Zeroizing<String> {
    format!("whsec_{}\n", Base64::encode_string(&rand::random::<[u8; 32]>())).into()
}

/// Decodes a secret in base64, with or without the usual prefix `whsec_`. White space is ignored.
pub(crate) fn decode(text: &str) -> Option<Secret> {
    // The full capacity keeps the string from growing, which would leave a copy in memory.
    let mut compact = Zeroizing::new(String::with_capacity(text.len()));
    compact.extend(clean_text(text).chars().filter(|c| !is_blank(*c)));
    let encoded = compact.strip_prefix("whsec_").unwrap_or(&compact);
    Base64::decode_vec(encoded).ok().map(Zeroizing::new).filter(|secret| secret.len() >= SECRET_BYTES_MIN)
}

fn mac(secret: &[u8], id: &str, timestamp: u64, body: &str) -> Option<Hmac<Sha256>> {
    // HMAC takes keys of any length.
    Some(Hmac::<Sha256>::new_from_slice(secret).ok()?.chain_update(format!("{id}.{timestamp}.{body}")))
}

/// Returns the signature of a webhook.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn signature(secret: &[u8], id: &str, timestamp: u64, body: &str) -> String {
    let text = |mac: Hmac<Sha256>| format!("v1,{}", Base64::encode_string(&mac.finalize().into_bytes()));
    mac(secret, id, timestamp, body).map(text).unwrap_or_default()
}

/// Returns whether one of the signatures in a header is right. They are compared in constant time.
#[cfg(target_family = "wasm")]
pub(crate) fn is_signed(secret: &[u8], id: &str, timestamp: u64, body: &str, header: &str) -> bool {
    let Some(mac) = mac(secret, id, timestamp, body) else { return false };
    let mut given = header.split(' ').filter_map(|text| Base64::decode_vec(text.strip_prefix("v1,")?).ok());
    given.any(|signature| mac.clone().verify_slice(&signature).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::create_private;

    #[test]
    fn a_secret_that_anybody_can_guess_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let is_taken = |name: &str, text: &str| {
            let path = directory.path().join(name);
            create_private(&path, text.as_bytes()).unwrap();
            read(&path).is_ok()
        };
        assert!(!is_taken("empty", "whsec_\n"));
        assert!(is_taken("random", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n"));
    }

    /// Regression test: `openssl rand -base64 64` wraps its output, which was refused.
    #[test]
    fn a_secret_may_have_line_breaks_and_no_prefix() {
        let encoded = Base64::encode_string(&[7; 64]);
        let (first, second) = encoded.split_at(64);
        for text in [format!("whsec_{first}\n{second}\n"), format!("{first}\r\n {second}"), encoded.clone()] {
            assert_eq!(decode(&text).unwrap().as_slice(), [7; 64], "{text}");
        }
        assert!(decode(&format!("whsec_{first}\nwhsec_{first}")).is_none(), "two secrets are not one");
    }

    /// The example of standardwebhooks.com.
    #[test]
    fn webhooks_are_signed_as_the_standard_says() {
        let secret = Base64::decode_vec("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let signed = signature(&secret, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }
}
