//! `time-cli receipt` and `time-cli verify`.

use super::definition::Definition;
use super::node_args::NodeArgs;
use super::program::{program, quoted};
use super::source::WalletSource;
use crate::Error;
use crate::Proof;
use crate::cli::output::{GOOD, Output, styled};
use crate::exit::Exit;
use crate::keys::{PrivateFileError, format_time};
use crate::system::now_ms;
use crate::text::{clean_path, clean_text, read_from, read_text};
use clap::Args;
use qrcodegen::{QrCode, QrCodeEcc};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use timecoin_protocol::address::address_text;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::{Proven, Receipt, ReceiptError, ReceiptNetwork};
use timecoin_protocol::transaction::{Lock, Output as Payee};
use timecoin_protocol::trust::Checkpoint;

/// Arguments of `receipt`.
#[derive(Clone, Debug, Args)]
pub struct ReceiptArgs {
    /// The payment.
    txid: Txid,
    /// Write the receipt into a file.
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Show the receipt as a QR code. It omits the network description, so the reader needs the
    /// genesis file.
    #[arg(long, conflicts_with = "output")]
    qr: bool,
    /// Begin the receipt at the checkpoint of this height instead of genesis.
    #[arg(long, value_name = "HEIGHT")]
    checkpoint: Option<u64>,
}

impl ReceiptArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        // Only a receipt is replaced. An empty file, or a device such as /dev/stdout, has nothing to lose.
        if let Some(path) = &self.output
            && path.metadata().is_ok_and(|data| data.is_file() && data.len() > 0)
            && !read_text(path).is_ok_and(|text| Receipt::parse(clean_text(&text)).is_ok())
        {
            return Err(PrivateFileError::Exists(path.clone()).into());
        }
        let chain = source.chain(node, output).await?;
        // One node may have pruned the block that another keeps.
        let Proof { mut receipt, proven, checkpoint } =
            chain.client().at_any_node(|| chain.receipt(self.txid, self.checkpoint)).await?;
        let genesis = receipt.network.hash();
        let is_described = matches!(receipt.network, ReceiptNetwork::Description(_));
        if !is_described {
            output.note("the receipt has no room for the network's description, so its reader needs the genesis file");
        }
        if let Some(block @ Checkpoint { height, .. }) = checkpoint {
            if let Some(wanted) = self.checkpoint.filter(|wanted| *wanted != height.0) {
                output.note(&format!("a receipt from block {wanted} would be too long"));
            }
            output.note(&format!(
                "the receipt does not begin at genesis, so its reader needs `--checkpoint {block}`, and must compare \
                 that hash with `time-cli getblockhash {height}` at a node that they trust"
            ));
        }
        let checkpoint = checkpoint.map(|checkpoint| checkpoint.to_string());
        if self.qr {
            receipt.network = ReceiptNetwork::Hash(genesis);
        }
        let text = &receipt.text();
        let answer = json!({"txid": self.txid, "receipt": text, "height": proven.height, "checkpoint": checkpoint});
        if let Some(path) = &self.output {
            std::fs::write(path, format!("{text}\n")).map_err(Error::io("write", path))?;
            output.result(&json!({"txid": self.txid, "file": path, "checkpoint": checkpoint}), || {
                let known = checkpoint.map(|block| format!(" --checkpoint {block}")).unwrap_or_default();
                let command = format!("{} verify {}", program("time-cli"), quoted(&path.to_string_lossy()));
                let genesis = if is_described { genesis.to_string() } else { "genesis.toml".to_owned() };
                format!("{}: `{command} --genesis {genesis}{known}` checks it, without a node", path.display())
            });
        } else if self.qr {
            // In upper case a character takes 5.5 bits in place of 8.
            let code = qr_code(&text.to_uppercase())?;
            output.result(&answer, || code);
        } else {
            output.result(&answer, || text.to_owned());
        }
        Ok(Exit::Ok)
    }
}

/// Returns the QR code of a text.
pub fn qr_code(text: &str) -> Result<String, Error> {
    let code = QrCode::encode_text(text, QrCodeEcc::Low).map_err(|_| {
        Error::input(
            "the text is too long for a QR code; a receipt is shorter once its payment is in a block, but with \
             many validators, or after they have changed, it needs a file (--output)",
        )
    })?;
    Ok(drawn(&code))
}

/// Renders a QR code as text, with two stacked modules per character and a four-module quiet zone.
fn drawn(code: &QrCode) -> String {
    const BORDER: i32 = 4;
    let is_light = |x, y| !code.get_module(x, y);
    let range = || -BORDER..code.size().saturating_add(BORDER);
    let line = |y: i32| {
        let character = |x| match (is_light(x, y), is_light(x, y.saturating_add(1))) {
            (true, true) => '█',
            (true, false) => '▀',
            (false, true) => '▄',
            (false, false) => ' ',
        };
        range().map(character).collect::<String>()
    };
    range().step_by(2).map(line).collect::<Vec<_>>().join("\n")
}

/// Arguments of `verify`.
#[derive(Clone, Debug, Args)]
pub struct VerifyArgs {
    /// File with a receipt, or the receipt itself; - reads standard input.
    receipt: String,
    /// A trusted block, as shown by `getblockchaininfo`; may be repeated.
    #[arg(long = "checkpoint", value_name = "HEIGHT:HASH:TIME_MS")]
    checkpoints: Vec<Checkpoint>,
}

impl VerifyArgs {
    pub fn run(&self, node: &NodeArgs, output: Output) -> Result<Exit, Error> {
        let receipt = Receipt::parse(self.text()?.trim())?;
        let genesis = Self::genesis_of(node, &receipt.network)?;
        let checkpoints = [self.checkpoints.clone(), node.trust()?.checkpoints].concat();
        let proven = receipt.check(&genesis, &checkpoints, now_ms()).inspect_err(|error| {
            // The hash is not shown: a checkpoint that is copied from the receipt would make any forgery pass.
            let start = receipt.path.first().map(|link| Checkpoint::of_header(&link.header));
            if let (ReceiptError::Trust(_), Some(start @ Checkpoint { height, time_ms, .. })) = (error, start)
                && receipt.check(&genesis, &[start], now_ms()).is_ok()
            {
                output.note(&format!(
                    "the receipt begins at block {height}, which it does not prove; hence the error below. Get HASH with `time-cli getblockhash \
                     {height}` from a node that you trust, and add `--checkpoint {height}:HASH:{time_ms}`"
                ));
            }
        })?;
        let trusted = node.checkpoint()?;
        let named = Vec::from_iter(self.checkpoints.iter().chain(&trusted).map(|checkpoint| checkpoint.height));
        if named.iter().any(|height| height.0 > 0)
            && !receipt.path.iter().any(|link| named.contains(&link.header.height))
        {
            output.warn("the checkpoint was not checked: the receipt does not contain its block");
        }
        let payees: Vec<Value> = receipt
            .payment
            .outputs
            .iter()
            .map(|payee| {
                let address = address_text(payee.lock.owner(), genesis.network);
                json!({"amount": payee.amount, "address": address, "lock": payee.lock.kind()})
            })
            .collect();
        let facts = json!({
            "txid": proven.txid, "final": true, "coinbase": receipt.payment.signers.is_empty(), "network": genesis.name, "genesis_hash": genesis.hash(), "epoch": proven.epoch,
            "height": proven.height, "time_ms": proven.time_ms, "outputs": payees, "memo": hex::encode(&receipt.payment.memo),
        });
        output.result(&facts, || sentence(&receipt, &proven, &genesis));
        Ok(Exit::Ok)
    }

    fn text(&self) -> Result<String, Error> {
        let text = match clean_text(&self.receipt) {
            "-" => read_from(std::io::stdin()).map_err(Error::io("read", "standard input"))?,
            text if text.to_lowercase().starts_with("timereceipt1") && !Path::new(text).exists() => text.to_owned(),
            _ => {
                clean_path(&self.receipt).and_then(|path| read_text(&path)).map_err(Error::io("read", &self.receipt))?
            }
        };
        // Mail programs break long lines.
        Ok(clean_text(&text).split_whitespace().collect())
    }

    /// Returns the network's genesis description, if the user confirmed it or the network is
    /// public.
    fn genesis_of(node: &NodeArgs, network: &ReceiptNetwork) -> Result<Genesis, Error> {
        let hash = network.hash();
        let (expected, file) = node.named_network()?;
        let file = file.or_else(|| Definition::public(&hash)).map(|file| file.genesis);
        if let Some(expected) = expected.filter(|expected| *expected != hash) {
            return Err(Error::input(format!(
                "the receipt is of the network with the genesis hash {hash}, not of {expected}: it proves nothing \
                 about a payment there"
            )));
        }
        match (file, network) {
            (Some(genesis), _) => Ok(genesis),
            (None, ReceiptNetwork::Description(genesis)) if expected.is_some() => Ok(genesis.clone()),
            (None, ReceiptNetwork::Description(genesis)) => Err(Error::input(format!(
                "the receipt is of the network {:?} with the genesis hash {hash}. A name proves nothing: if `time-cli \
                 getblockhash 0` on a node that you trust shows the same hash, repeat the command with --genesis {hash}",
                genesis.name
            ))),
            (None, ReceiptNetwork::Hash(_)) => Err(Error::input(format!(
                "the receipt does not describe its network; name the genesis file of {hash} with --genesis FILE"
            ))),
        }
    }
}

/// Summarizes a verified receipt in one sentence.
fn sentence(receipt: &Receipt, proven: &Proven, genesis: &Genesis) -> String {
    let payee = |Payee { amount, lock }: &Payee| {
        let what = match lock {
            Lock::Address(_) => "",
            Lock::Bond { .. } => " in a bond",
            Lock::Unbonding { .. } => " in a withdrawn bond",
        };
        format!("{} TIME to {}{what}", format_time(*amount), address_text(lock.owner(), genesis.network))
    };
    let payees: Vec<String> = receipt.payment.outputs.iter().map(payee).collect();
    let time = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(proven.time_ms));
    let place = match proven.height {
        Some(height) => format!("in block {height} at {time}"),
        None => format!("by votes after {time}"),
    };
    let reference = match std::str::from_utf8(&receipt.payment.memo) {
        _ if receipt.payment.signers.is_empty() => " as validator rewards".to_owned(),
        Ok(memo) if !memo.is_empty() => format!(" for {memo:?}"),
        _ => String::new(),
    };
    let (result, payees) = if payees.is_empty() {
        ("final".to_owned(), "nothing was paid".to_owned())
    } else {
        (styled(GOOD, "paid, final"), payees.join(", "))
    };
    format!(
        "{result}: {payees}{reference} on the network {}, {place} (txid {})",
        crate::text::printable(&genesis.name),
        proven.txid
    )
}
