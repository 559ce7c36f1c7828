//! `timed faucet`: gives out test money on request.

use super::Faucet;
use super::claims_file::ClaimsFile;
use super::payer::{Payer, PayerOptions};
use crate::cli::Failure;
use crate::cli::output::Output;
use clap::Args;
use serde_json::json;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use timecoin_common::amount::parse_amount;
use timecoin_common::exit::Exit;
use timecoin_core::node::StartError;
use timecoin_core::platform::{StopSignals, with_suffix};
use timecoin_protocol::amount::Amount;
use tokio::net::TcpListener;

/// Arguments of `faucet`.
#[derive(Clone, Debug, Args)]
pub struct FaucetArgs {
    /// File with the recovery phrase of the money to give away; only its owner may read it.
    #[arg(long, value_name = "FILE")]
    mnemonic_file: PathBuf,
    /// URL of the JSON-RPC of a node.
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:24101")]
    rpc: String,
    /// The node's cookie file: DATA_DIR/rpc.cookie.
    #[arg(long, value_name = "FILE")]
    cookie: Option<PathBuf>,
    /// Amount of each payment, in TIME. A bond takes 1000 and a fee.
    #[arg(long, value_name = "AMOUNT", default_value = "1001", value_parser = parse_amount)]
    amount: Amount,
    /// Minimum time between payments to one address or IP address.
    #[arg(long, value_name = "HOURS", default_value_t = 24, value_parser = clap::value_parser!(u64).range(1..=8_760))]
    hours: u64,
    /// Listening address of the page. For public use, put a TLS proxy in front and name it with
    /// --proxy.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:24180")]
    listen: SocketAddr,
    /// IP address of a trusted proxy that sets X-Forwarded-For; may be repeated. Without it, all
    /// users behind a proxy count as one.
    #[arg(long, value_name = "IP")]
    proxy: Vec<IpAddr>,
    /// File that remembers who was paid [default: the phrase's file, with .claims added].
    #[arg(long, value_name = "FILE")]
    claims_file: Option<PathBuf>,
}

impl FaucetArgs {
    /// Runs the faucet until Ctrl-C.
    ///
    /// # Errors
    /// A file, the node or the port cannot be used.
    pub async fn run(self, json: bool) -> Result<Exit, Failure> {
        let output = Output { json };
        let mut stop = StopSignals::for_server().map_err(Failure::Runtime)?;
        let Self { mnemonic_file, rpc, cookie, amount, hours, listen, proxy, claims_file } = self;
        let beside = with_suffix(&mnemonic_file, ".claims");
        let payer = Payer::open(PayerOptions { rpc, cookie, mnemonic_file, amount }).await?;
        let listener = bind(listen).await?;
        let file = ClaimsFile { path: claims_file.clone().unwrap_or(beside), genesis: payer.genesis_hash() };
        let refill = payer.address();
        let mut faucet = Faucet::new(payer, hours, proxy);
        file.load(&mut faucet.limits())?;
        let saved = file.save(&faucet.limits());
        match saved {
            Ok(()) => faucet.file = Some(file),
            Err(failure) if claims_file.is_some() => return Err(failure),
            // The phrase may be a secret on a read-only mount.
            Err(failure) => output.warn(&format!("a restart forgets who was paid; name a --claims-file: {failure}")),
        }
        let url = format!("http://{}", listener.local_addr().map_err(Failure::Runtime)?);
        output.result(&json!({"faucet": url, "refill": refill}), || format!("faucet {url}\nrefill {refill}"));
        faucet.serve(listener, async move { stop.requested().await }).await.map_err(Failure::Runtime)?;
        Ok(Exit::Ok)
    }
}

async fn bind(address: SocketAddr) -> Result<TcpListener, Failure> {
    TcpListener::bind(address).await.map_err(|source| match source.kind() {
        ErrorKind::AddrInUse => {
            StartError::Listen { address: address.to_string(), purpose: "the faucet", source }.into()
        }
        kind => Failure::Runtime(std::io::Error::new(kind, format!("cannot use --listen {address}: {source}"))),
    })
}
