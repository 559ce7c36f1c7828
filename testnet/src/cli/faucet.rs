//! `testnet faucet`: gives out test money on request.

use super::print;
use crate::failure::Failure;
use crate::faucet::Faucet;
use crate::faucet::payer::{Payer, PayerOptions};
use clap::Args;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use timecoin_node::exit::Exit;
use timecoin_node::signals::StopSignals;
use timecoin_node::wallet::parse_amount;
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
    /// Amount of each payment, in TIME.
    #[arg(long, value_name = "AMOUNT", default_value = "10", value_parser = parse_amount)]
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
}

impl FaucetArgs {
    /// Runs the faucet until Ctrl-C.
    pub async fn run(self) -> Result<Exit, Failure> {
        let mut stop = StopSignals::listen().map_err(Failure::Runtime)?;
        let Self { mnemonic_file, rpc, cookie, amount, hours, listen, proxy } = self;
        let payer = Payer::open(PayerOptions { rpc, cookie, mnemonic_file, amount }).await?;
        let failed = |source| Failure::Listen { address: listen, source };
        let listener = TcpListener::bind(listen).await.map_err(failed)?;
        let url = format!("http://{}", listener.local_addr().map_err(Failure::Runtime)?);
        print(&format!("faucet {url}\nrefill {}", payer.address()))?;
        let stopped = async move { stop.requested().await };
        Faucet::new(payer, hours, proxy).serve(listener, stopped).await.map_err(Failure::Runtime)?;
        Ok(Exit::Ok)
    }
}
