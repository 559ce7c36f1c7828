//! `timed validator`: the status of this node's validator.

use super::flags::FileFlags;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::Output;
use crate::exit::Exit;
use clap::Subcommand;
use serde_json::{Value, json};
use timecoin_client::Client;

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
        let rpc = files.read()?.rpc.ok_or(Misuse::RpcOff)?;
        let url = format!("http://{}", super::own_address(rpc.listen));
        // A stopped node has no cookie. Let the call report that it is not running.
        let cookie = rpc.cookie.filter(|file| file.exists());
        let status = Client::new(&url, cookie.as_deref())?.call("masternodestatus", json!([])).await?;
        output.result(&status, || status.get("status").and_then(Value::as_str).unwrap_or_default().to_owned());
        Ok(Exit::Ok)
    }
}
