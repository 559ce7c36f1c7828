//! Delivers payments to webhooks (following standardwebhooks.com) and to programs.

use super::Declined;
use crate::Error;
use crate::connection::tls_for;
use crate::wallet::read_private_text;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use hmac::{Hmac, KeyInit, Mac};
use serde_json::Value;
use sha2::Sha256;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use ureq::Agent;
use zeroize::Zeroizing;

/// Time allowed for a receiver to accept a payment.
const PATIENCE: Duration = Duration::from_secs(60);

/// Minimum length of the webhook secret. With an empty secret, anyone could sign.
const SECRET_BYTES_MIN: usize = 24;

/// A receiver of payments.
pub struct Receiver(Target);

enum Target {
    /// A URL, and the secret that signs requests to it.
    Webhook { agent: Agent, url: String, secret: Option<Zeroizing<Vec<u8>>> },
    /// A program with its arguments.
    Program { program: String, arguments: Vec<String> },
}

impl Receiver {
    /// Creates a webhook receiver.
    pub fn webhook(url: &str, secret_file: Option<&Path>) -> Result<Self, Error> {
        if !["http://", "https://"].iter().any(|scheme| url.starts_with(scheme)) {
            return Err(Error::input("--webhook takes a URL that begins with https:// or http://"));
        }
        let secret = match secret_file {
            Some(path) => Some(secret(path)?),
            None => None,
        };
        // Do not follow redirects, which may drop the body.
        let config = Agent::config_builder().max_redirects(0).http_status_as_error(false);
        let agent = config.tls_config(tls_for(url)).timeout_global(Some(PATIENCE)).build().into();
        Ok(Self(Target::Webhook { agent, url: url.to_owned(), secret }))
    }

    /// Creates a receiver that runs a command.
    pub fn program(command: &[String]) -> Result<Self, Error> {
        let (program, arguments) = command.split_first().ok_or(Error::input("--exec takes a program"))?;
        Ok(Self(Target::Program { program: program.clone(), arguments: arguments.to_vec() }))
    }

    /// Delivers one payment. Returns the reason if the receiver rejects it.
    pub async fn deliver(&self, id: &str, payment: &Value) -> Result<(), Declined> {
        match &self.0 {
            Target::Webhook { agent, url, secret } => {
                let body = payment.to_string();
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
                let mut request = agent
                    .post(url)
                    .header("content-type", "application/json")
                    .header("webhook-id", id)
                    .header("webhook-timestamp", now);
                if let Some(secret) = secret {
                    request = request.header("webhook-signature", signature(secret, id, now, &body));
                }
                let sent = tokio::task::spawn_blocking(move || request.send(body)).await;
                let status = match sent.map_err(|error| Declined::Refused(error.to_string()))? {
                    Ok(response) => response.status(),
                    Err(error) if is_down(&error) => return Err(Declined::Unavailable(format!("{url}: {error}"))),
                    Err(error) => return Err(Declined::Refused(format!("{url}: {error}"))),
                };
                if status.is_success() { Ok(()) } else { Err(Declined::Refused(format!("{url} answered {status}"))) }
            }
            Target::Program { program, arguments } => {
                let run = run(program, arguments, payment);
                tokio::time::timeout(PATIENCE, run)
                    .await
                    .map_err(|_| Declined::Refused(format!("{program} did not end")))?
            }
        }
    }
}

/// Returns whether a request failed before the receiver could see the payment.
fn is_down(error: &ureq::Error) -> bool {
    match error {
        ureq::Error::Io(error) => error.kind() == ErrorKind::ConnectionRefused,
        other => matches!(other, ureq::Error::HostNotFound | ureq::Error::ConnectionFailed),
    }
}

/// Runs a program with a payment on its standard input.
async fn run(program: &str, arguments: &[String], payment: &Value) -> Result<(), Declined> {
    let mut command = Command::new(program);
    let started = command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::inherit()).kill_on_drop(true).spawn();
    let mut child = started.map_err(|error| Declined::Unavailable(format!("{program} does not start: {error}")))?;
    if let Some(mut input) = child.stdin.take() {
        // The program may exit without reading its input. Only its exit code matters.
        let _ = input.write_all(format!("{payment}\n").as_bytes()).await;
    }
    let status = child.wait().await.map_err(|error| Declined::Refused(error.to_string()))?;
    if status.success() { Ok(()) } else { Err(Declined::Refused(format!("{program} ended with {status}"))) }
}

/// Reads a webhook secret in the usual format: `whsec_` followed by base64.
fn secret(path: &Path) -> Result<Zeroizing<Vec<u8>>, Error> {
    let text = read_private_text(path)?;
    let secret = text
        .trim()
        .strip_prefix("whsec_")
        .and_then(|text| BASE64_STANDARD.decode(text).ok())
        .filter(|secret| secret.len() >= SECRET_BYTES_MIN);
    secret.map(Zeroizing::new).ok_or_else(|| {
        Error::input(format!(
            "{} does not hold the secret of a webhook: whsec_ and at least 24 bytes in base64",
            path.display()
        ))
    })
}

/// Returns the signature of a webhook.
fn signature(secret: &[u8], id: &str, timestamp: u64, body: &str) -> String {
    // HMAC takes keys of any length.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(secret) else { return String::new() };
    mac.update(format!("{id}.{timestamp}.{body}").as_bytes());
    format!("v1,{}", BASE64_STANDARD.encode(mac.finalize().into_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wallet::create_private;
    use serde_json::json;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    /// Regression test: after a redirect to https, the request had no body but got a 200, so the
    /// payment was never booked.
    #[tokio::test]
    async fn a_redirection_accepts_nothing() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/paid", listener.local_addr().unwrap());
        let server = tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = [0; 4096];
                let read = stream.read(&mut request).await.unwrap();
                let status = if request[..read].starts_with(b"POST") { "302 Found" } else { "200 OK" };
                let answer =
                    format!("HTTP/1.1 {status}\r\nlocation: /login\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        let receiver = Receiver::webhook(&url, None).unwrap();
        assert_eq!(
            receiver.deliver("id", &json!({})).await,
            Err(Declined::Refused(format!("{url} answered 302 Found")))
        );
        server.abort();
    }

    #[test]
    fn a_secret_that_anybody_can_guess_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let is_taken = |name: &str, text: &str| {
            let path = directory.path().join(name);
            create_private(&path, text.as_bytes()).unwrap();
            secret(&path).is_ok()
        };
        assert!(!is_taken("empty", "whsec_\n"));
        assert!(is_taken("random", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n"));
    }

    /// The example of standardwebhooks.com.
    #[test]
    fn webhooks_are_signed_as_the_standard_says() {
        let secret = BASE64_STANDARD.decode("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let signed = signature(&secret, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }
}
