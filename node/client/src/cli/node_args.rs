//! The options for reaching and trusting nodes.

use super::definition::Definition;
use super::output::Output;
use crate::rpc::CALL_TIMEOUT;
use crate::system::Notices;
use crate::text::{clean_path, clean_text, printable};
use crate::{Client, Error, Trust};
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::trust::Checkpoint;

/// Shortest timeout of a call. A first call with TLS takes four round trips, which may last 1.5 s each.
const CALL_TIMEOUT_MIN: Duration = Duration::from_secs(8);

/// Options for connecting to the node.
#[derive(Clone, Debug, Args)]
pub struct NodeArgs {
    /// URL of the node's JSON-RPC. Of several, separated by commas, the first that works is used.
    #[arg(
        long,
        value_name = "URL",
        env = "TIME_CLI_RPC",
        hide_env_values = true,
        default_value = "http://127.0.0.1:24101",
        global = true,
        help_heading = "Node"
    )]
    pub rpc: Vec<String>,
    /// The node's cookie file: DATA_DIR/rpc.cookie. Repeat it in the order of --rpc. Its password goes only to
    /// loopback, or to a URL that names its user, like https://USER@HOST.
    #[arg(long, value_name = "FILE", env = "TIME_CLI_COOKIE", global = true, help_heading = "Node")]
    pub cookie: Vec<PathBuf>,
    /// The expected network: genesis hash or genesis file [default: the one that the wallet or
    /// watcher saw first].
    #[arg(long, value_name = "HASH|FILE", env = "TIME_CLI_GENESIS", global = true, help_heading = "Node")]
    pub genesis: Option<String>,
    /// A recent block from a source that you trust. A mainnet needs one after a long pause.
    #[arg(long, value_name = "HEIGHT:HASH:TIME_MS", env = "TIME_CLI_TRUST", global = true, help_heading = "Node")]
    trust: Option<String>,
    /// The timeout of a call, if the command has a time limit that is shorter than the usual one.
    #[arg(skip)]
    call_timeout: Option<Duration>,
}

impl NodeArgs {
    /// Returns these options for a command that waits for `seconds`, so that a silent node does not outlast them.
    pub fn within(&self, seconds: u64) -> Self {
        let timeout = Duration::from_secs(seconds).clamp(CALL_TIMEOUT_MIN, CALL_TIMEOUT);
        Self { call_timeout: (seconds > 0).then_some(timeout), ..self.clone() }
    }

    pub fn client(&self, output: Output) -> Result<Client, Error> {
        self.waiting_client(Duration::ZERO, output)
    }

    /// Returns a client for calls that may block for up to `wait`.
    pub fn waiting_client(&self, wait: Duration, output: Output) -> Result<Client, Error> {
        // Requests and files have a thread each.
        crate::threads::check(2).map_err(Error::io("start", "time-cli"))?;
        // A password or a path may contain commas too.
        let list = self.rpc.iter().map(|urls| clean_text(urls)).collect::<Vec<_>>().join(" ");
        let list = list.replace(", ", " ").replace(",http", " http").replace(",ws", " ws");
        let cookies = self.cookie.iter().map(|file| Some(file.as_path())).chain(std::iter::repeat(None));
        let mut client = Client::with_nodes(list.split_whitespace().zip(cookies), wait)?;
        client.timeout = self.call_timeout.unwrap_or(client.timeout);
        let note = Box::new(move |text: &str| output.note(text));
        let warn = Box::new(move |text: &str| output.warn(text));
        Ok(client.notifying(Notices { note, warn }))
    }

    /// Returns the hash that `--genesis` names, and its genesis file if that is at hand.
    pub fn named_network(&self) -> Result<(Option<GenesisHash>, Option<Definition>), Error> {
        let Some(text) = &self.genesis else { return Ok((None, None)) };
        if let Ok(hash) = clean_text(text).parse() {
            return Ok((Some(hash), Definition::public(&hash)));
        }
        let file = Definition::read(&clean_path(text).map_err(Error::io("read", text))?)?;
        Ok((Some(file.genesis.hash()), Some(file)))
    }

    /// Returns the block that `--trust` names. It is parsed only here, so that a wrong variable does not also stop the
    /// commands that need none, such as the one that shows a right value.
    pub fn checkpoint(&self) -> Result<Option<Checkpoint>, Error> {
        let Some(text) = &self.trust else { return Ok(None) };
        let wrong = |error| Error::input(format!("--trust or TIME_CLI_TRUST is '{}', but {error}", printable(text)));
        clean_text(text).parse().map(Some).map_err(wrong)
    }

    pub fn trust(&self) -> Result<Trust, Error> {
        let (genesis, file) = self.named_network()?;
        let listed = file.iter().flat_map(|file| &file.checkpoints).map(|text| text.parse::<Checkpoint>());
        let checkpoints: Result<_, _> = listed.chain(self.checkpoint()?.map(Ok)).collect();
        Ok(Trust { genesis, checkpoints: checkpoints.map_err(|error| Error::input(error.to_string()))?, file: None })
    }
}
