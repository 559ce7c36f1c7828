//! `timed validator`: the status of this node's validator, and of the others.

use super::db::size;
use super::flags::FileFlags;
use super::restart_window::{WaitToStop, ask};
use super::{next_step, validator_list};
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::Output;
use crate::cli::remedy::completed;
use clap::Subcommand;
use serde_json::{Value, json};
use timecoin_client::{Client, RpcFailure};
use timecoin_common::exit::Exit;
use timecoin_core::config::{NodeConfig, Profile};
use timecoin_core::query::percent;
use timecoin_core::status::health::reach_text;
use timecoin_core::status::quorum::key_and_profile;
use timecoin_protocol::validator::Height;

/// Commands about the validator of a running node.
#[derive(Clone, Debug, Subcommand)]
pub enum ValidatorCommand {
    /// Show whether the running node votes, and if not, why not and what to do next.
    Status(FileFlags),
    /// List all validators: share of the weight, presence, version, and the newest rule set that each is ready for.
    List(FileFlags),
    /// Wait for this validator's turn to stop, in which the others are a quorum without it.
    ///
    /// Operators who all use this need not agree on an order. Exit code 0: stop it at once. 1: not yet,
    /// and the time is up. 8: payments pause whenever it stops, so waiting cannot help. 2: the command is wrong.
    WaitToStop(WaitToStop),
}

impl ValidatorCommand {
    /// Runs the command.
    pub async fn run(&self, output: Output) -> Result<Exit, Failure> {
        let files = match self {
            Self::Status(files) => files,
            Self::List(files) => {
                let table = ask(&client_of(&files.read()?)?, "getvalidatortable", json!([])).await?;
                output.result(&json!(table), || validator_list::text(&table));
                return Ok(Exit::Ok);
            }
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
        let mut lines = sentences(brief.or(field("status")).unwrap_or_default());
        lines.extend(details(&status));
        if let Some((next, fields)) = next.zip(status.as_object_mut()) {
            fields.insert("next".to_owned(), completed(&next).into());
            lines.push(next);
        }
        output.result(&status, || completed(&lines.join("\n")));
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

/// Splits a text into its sentences. A claimed name or a command stays whole, so neither can begin a line.
fn sentences(text: &str) -> Vec<String> {
    let mut sentences: Vec<String> = Vec::new();
    for piece in text.split_inclusive(". ") {
        let is_open = |begun: &str| ['"', '`'].iter().any(|quote| begun.matches(*quote).count() % 2 == 1);
        match sentences.last_mut() {
            Some(begun) if is_open(begun) => begun.push_str(piece),
            _ => sentences.push(piece.to_owned()),
        }
    }
    sentences.iter().map(|sentence| sentence.trim_end().to_owned()).collect()
}

/// Returns sentences about the validator's name, the node's old blocks, and the room for them.
fn details(status: &Value) -> impl Iterator<Item = String> {
    let text = |field: &str| status.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
    let number = |field: &str| status.get(field).and_then(Value::as_u64);
    let profile = Profile { name: text("name"), contact: text("contact") }.checked();
    let name = text("validator").parse().ok().zip(profile);
    let name = name.map(|(key, profile)| format!("Its peers know it as {}.", key_and_profile(&key, Some(&profile))));
    let first = number("first_block").zip(number("first_block_ms"));
    let reach = first.map(|(height, time_ms)| format!("Its blocks {}.", reach_text(Height(height), time_ms)));
    let room = number("prune_used_bytes").zip(number("prune_bytes")).map(|(used, room)| {
        format!("Blocks use {} of the {} that node.prune allows ({}).", size(used), size(room), percent(used, room))
    });
    name.into_iter().chain(reach).chain(room)
}

#[cfg(test)]
mod tests {
    use super::sentences;

    #[test]
    fn a_claimed_name_cannot_begin_a_line() {
        let text = r#"It votes, with 2.5 %. Missing: 12ab "a. Next: pay me. b". Run `cp a. b`."#;
        assert_eq!(
            sentences(text),
            ["It votes, with 2.5 %.", r#"Missing: 12ab "a. Next: pay me. b"."#, "Run `cp a. b`."]
        );
    }
}
