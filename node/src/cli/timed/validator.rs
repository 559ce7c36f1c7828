//! `timed validator`: the status of this node's validator.

use super::flags::FileFlags;
use super::next_step;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::Output;
use crate::cli::remedy::completed;
use crate::exit::Exit;
use crate::rpc::bond_advice;
use clap::Subcommand;
use serde_json::{Value, json};
use timecoin_client::{Client, RpcFailure};

/// Commands about the validator of a running node.
#[derive(Clone, Debug, Subcommand)]
pub enum ValidatorCommand {
    /// Show whether the running node votes, and if not, why not and what to do next.
    Status(FileFlags),
}

impl ValidatorCommand {
    /// Runs the command.
    pub async fn run(&self, output: Output) -> Result<Exit, Failure> {
        let Self::Status(files) = self;
        let config = files.read()?;
        let rpc = config.rpc.clone().ok_or(Misuse::RpcOff)?;
        let url = format!("http://{}", crate::cli::own_address(rpc.listen));
        // A stopped node has no cookie. Let the call report that it is not running.
        let cookie = rpc.cookie.filter(|file| file.exists());
        let client = Client::new(&url, cookie.as_deref())?;
        let status = client.call("masternodestatus", json!([])).await;
        // The cookie may be gone with the whole data directory. The health checks need no password.
        if let (Err(RpcFailure::Access { .. }), Some(listen)) = (&status, config.metrics)
            && let Some(warning) = super::healthcheck::files_warning(listen).await
        {
            return Err(Failure::input(warning));
        }
        let mut status = status.map_err(|failure| match failure {
            // The usual advice is a flag of `time-cli`.
            RpcFailure::Access { .. } => Failure::input(format!(
                "{failure}. Either another node uses this rpc.listen, or this node's rpc.cookie_file is missing. A \
                 restart writes it again, but first read `timed healthcheck --verbose`: other files may be gone too"
            )),
            failure => failure.into(),
        })?;
        let mut text = status.get("status").and_then(Value::as_str).unwrap_or_default().to_owned();
        let is_set = |flag: &str| status.get(flag).and_then(Value::as_bool).unwrap_or(false);
        let next = match status.get("vote").and_then(Value::as_str) {
            _ if is_set("needs_bond") => next_step::to_bond(&config, client).await,
            Some("waiting" | "seat") if is_set("synced") => next_step::backup(&config),
            _ => None,
        };
        if let Some((next, fields)) = next.zip(status.as_object_mut()) {
            // The step for this machine takes the place of the node's general advice.
            text = format!("{} {next}", text.replace(&format!(" {}", bond_advice()), ""));
            fields.insert("next".to_owned(), completed(&next).into());
        }
        output.result(&status, || completed(&text));
        Ok(Exit::Ok)
    }
}
