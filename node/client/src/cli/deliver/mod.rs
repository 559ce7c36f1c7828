//! Delivers payments to webhooks (following standardwebhooks.com) and to programs.

#[cfg(test)]
mod tests;
mod url;
mod webhook;

use self::url::WebhookUrl;
use crate::Error;
use crate::chain::watch::{Declined, signature};
use crate::system::proxy_for;
use serde_json::Value;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use webhook::Webhook;

/// Time allowed for a receiver to accept a payment.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// A receiver of payments.
pub struct Receiver(Target);

enum Target {
    Webhook(Box<Webhook>),
    Program { program: String, arguments: Vec<String> },
}

impl Receiver {
    /// Creates a webhook receiver.
    ///
    /// A `user:password@` in the URL is sent as Basic authorization. Requests use the proxy in
    /// `HTTPS_PROXY` or `HTTP_PROXY`, whichever matches the URL, or else in `ALL_PROXY`. Loopback
    /// addresses and the hosts in `NO_PROXY` are reached directly.
    ///
    /// # Errors
    /// The URL is malformed, or the file holds no secret.
    pub fn webhook(url: &str, secret_file: &Path) -> Result<Self, Error> {
        let url = WebhookUrl::parse(url).map_err(|why| Error::input(format!("the URL of --webhook {why}")))?;
        let secret = signature::read(secret_file)?;
        let proxy = proxy_for(url.scheme, &url.host, url.port);
        Ok(Self(Target::Webhook(Box::new(Webhook::new(url, secret, proxy, WAIT_TIMEOUT)))))
    }

    /// Creates a receiver that runs a command.
    pub fn program(command: &[String]) -> Result<Self, Error> {
        let (program, arguments) = command.split_first().ok_or(Error::input("--exec takes a program"))?;
        Ok(Self(Target::Program { program: program.clone(), arguments: arguments.to_vec() }))
    }

    /// Delivers one payment.
    ///
    /// # Errors
    /// [`Declined::Unavailable`] if the receiver cannot be reached, or answers 429, 502, 503 or
    /// 504. If such an answer has a `Retry-After`, calls fail without a request until that time,
    /// for at most ten minutes. Any other failure is [`Declined::Refused`].
    pub async fn deliver(&self, id: &str, payment: &Value) -> Result<(), Declined> {
        match &self.0 {
            Target::Webhook(webhook) => webhook.deliver(id, payment).await,
            Target::Program { program, arguments } => {
                let run = run(program, arguments, payment);
                tokio::time::timeout(WAIT_TIMEOUT, run)
                    .await
                    .map_err(|_| Declined::Refused(format!("{program} did not end")))?
            }
        }
    }
}

/// Runs a program with a payment on its standard input.
async fn run(program: &str, arguments: &[String], payment: &Value) -> Result<(), Declined> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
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
