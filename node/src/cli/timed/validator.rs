//! `timed validator`: the status of this node's validator.

use super::flags::FileFlags;
use super::next_step;
use super::restart_window::WaitToStop;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::Output;
use crate::cli::remedy::completed;
use crate::config::{NodeConfig, Profile};
use crate::exit::Exit;
use crate::status::health::reach_text;
use crate::status::quorum::key_and_profile;
use clap::Subcommand;
use serde_json::{Value, json};
use timecoin_client::{Client, RpcFailure};
use timecoin_protocol::validator::Height;

/// Commands about the validator of a running node.
#[derive(Clone, Debug, Subcommand)]
pub enum ValidatorCommand {
    /// Show whether the running node votes, and if not, why not and what to do next.
    Status(FileFlags),
    /// Wait until this validator votes, and can stop without ending the quorum.
    ///
    /// Exit code 0: stop it now, and no other meanwhile. 1: the time is up. 2: waiting cannot help, as in a network
    /// that needs this validator's vote.
    WaitToStop(WaitToStop),
}

impl ValidatorCommand {
    /// Runs the command.
    pub async fn run(&self, output: Output) -> Result<Exit, Failure> {
        let files = match self {
            Self::Status(files) => files,
            Self::WaitToStop(command) => return command.run(output).await,
        };
        let config = files.read()?;
        let client = client_of(&config)?;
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
        let is_set = |flag: &str| status.get(flag).and_then(Value::as_bool).unwrap_or(false);
        let next = match status.get("vote").and_then(Value::as_str) {
            _ if is_set("needs_bond") => next_step::to_bond(&config, client).await,
            Some("waiting" | "seat") if is_set("synced") => next_step::backup(&config),
            _ => None,
        };
        let field = |name: &str| status.get(name).and_then(Value::as_str);
        // The step for this machine takes the place of the node's general advice.
        let brief = if next.is_some() { field("status_without_advice") } else { None };
        let mut text = brief.or(field("status")).unwrap_or_default().to_owned();
        text.extend(details(&status));
        if let Some((next, fields)) = next.zip(status.as_object_mut()) {
            text = format!("{text} {next}");
            fields.insert("next".to_owned(), completed(&next).into());
        }
        output.result(&status, || completed(&text));
        Ok(Exit::Ok)
    }
}

/// Returns a client for the node of a configuration.
pub(super) fn client_of(config: &NodeConfig) -> Result<Client, Failure> {
    let rpc = config.rpc.as_ref().ok_or(Misuse::RpcOff)?;
    let url = next_step::own_url(rpc);
    // A stopped node has no cookie. Let the call report that it is not running.
    Ok(Client::new(&url, rpc.cookie.as_deref().filter(|file| file.exists()))?)
}

/// Returns a sentence about the validator's name, and one about the node's old blocks. Earlier releases tell neither.
fn details(status: &Value) -> impl Iterator<Item = String> {
    let text = |field: &str| status.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
    let number = |field: &str| status.get(field).and_then(Value::as_u64);
    let profile = Profile { name: text("name"), contact: text("contact") }.checked();
    let name = text("validator").parse().ok().zip(profile);
    let name = name.map(|(key, profile)| format!(" Its peers know it as {}.", key_and_profile(&key, Some(&profile))));
    let first = number("first_block").zip(number("first_block_ms"));
    let reach = first.map(|(height, time_ms)| format!(" Its blocks {}.", reach_text(Height(height), time_ms)));
    name.into_iter().chain(reach)
}
