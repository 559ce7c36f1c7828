//! `time-cli voucher`.

use super::node_args::NodeArgs;
use super::output::Output;
use super::paying::{amount, id};
use super::receipt::qr_code;
use super::source::WalletSource;
use crate::exit::Exit;
use crate::keys::{AmountError, Voucher, format_time, read_page_url};
use crate::payments::payer::refuse_id_of_other;
use crate::{Error, Order, Wallet};
use clap::{Args, Subcommand};
use serde_json::json;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::amount::Amount;

/// Commands about links that carry money.
#[derive(Clone, Debug, Subcommand)]
pub enum VoucherCommand {
    /// Put money on a link. Anyone who opens it can take the money.
    Create(CreateArgs),
    /// Take the money of a voucher back into this wallet.
    Revoke {
        /// The voucher's name, or any voucher's link in quotation marks.
        #[arg(value_parser = id)]
        voucher: String,
    },
}

/// Arguments of `voucher create`.
#[derive(Clone, Debug, Args)]
pub struct CreateArgs {
    /// Your name for the voucher. A name pays once, so the command can be repeated.
    #[arg(value_parser = id)]
    name: String,
    /// The amount that the recipient gets.
    #[arg(value_parser = amount)]
    amount: Amount,
    /// The wallet page that the link opens. It learns the secret [default: the one that the node names;
    /// required on mainnets].
    #[arg(long, value_name = "URL", value_parser = read_page_url)]
    page: Option<String>,
    /// Until `wallet publish`, accept the wallet's payments that the state directory lacks.
    #[arg(long)]
    again: bool,
    /// Show a QR code as well.
    #[arg(long)]
    qr: bool,
}

impl VoucherCommand {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        match self {
            Self::Create(args) => args.run(&source.open_for(Some(&args.id()), node, output).await?, output).await,
            Self::Revoke { voucher } => revoke(&source.open(node, output).await?, voucher, output).await,
        }
        .map(|()| Exit::Ok)
    }
}

impl CreateArgs {
    fn id(&self) -> String {
        format!("voucher {}", self.name)
    }

    async fn page(&self, wallet: &Wallet) -> Result<String, Error> {
        let chain = wallet.chain();
        let why = match &self.page {
            Some(page) => return Ok(page.clone()),
            None if chain.network().kind == NetworkKind::Mainnet => "a node's word is not enough on a mainnet",
            None => match chain.client().wallet_page().await? {
                Some(page) => return Ok(page),
                None => "the node names no wallet page",
            },
        };
        Err(Error::input(format!("{why}; give the wallet page with --page URL")))
    }

    async fn run(&self, wallet: &Wallet, output: Output) -> Result<(), Error> {
        let page = self.page(wallet).await?;
        let voucher = wallet.voucher(&self.name)?;
        let dust = Amount(timecoin_protocol::bounds::DUST_UNITS);
        if self.amount < dust {
            return Err(crate::keys::BuildError::Dust(self.amount).into());
        }
        let gross = self.amount.checked_add(Voucher::FEE).ok_or(AmountError::TooLarge)?;
        let order =
            Order { again: self.again, ..Order::new(voucher.owner(), gross) }.with_memo("voucher").with_id(self.id());
        refuse_id_of_other(wallet, &self.id(), |_| false, &|text| output.warn(text)).await?;
        let mut result = wallet.pay(&order).await;
        // No other order pays this address, so an equal payment is this voucher's.
        if let Err(Error::PaidByCopy(txid)) = result
            && wallet.adopt(&order, txid).await.is_ok()
        {
            result = wallet.pay(&order).await;
        }
        let (txid, is_earlier) = match result {
            Ok(paid) => (paid.txid, paid.earlier),
            Err(Error::IdInUse(_)) => {
                return Err(Error::input("a voucher of this name has another amount, or is of an inherited wallet"));
            }
            Err(error) => return Err(error),
        };
        wallet.journal.flush().await;
        if is_earlier && wallet.worth(&voucher).await? == Amount::ZERO {
            return Err(Error::Limit("the voucher of this name has been emptied; choose another name".to_owned()));
        }
        let link = voucher.link(&page);
        let code = if self.qr { format!("{}\n", qr_code(&link)?) } else { String::new() };
        output.result(&json!({"link": link, "txid": txid, "earlier": is_earlier}), || format!("{code}{link}"));
        output.detail(&format!("anyone who has this link can take its {} TIME", format_time(self.amount)));
        Ok(())
    }
}

async fn revoke(wallet: &Wallet, named: &str, output: Output) -> Result<(), Error> {
    let voucher = if named.contains("voucher=") { named.parse()? } else { wallet.voucher(named)? };
    // A link's share limits its visitors only.
    let voucher = Voucher::new(voucher.key);
    match wallet.redeem(&voucher).await {
        Ok(Some(paid)) => {
            let amount = paid.body.outputs.first().map_or(Amount::ZERO, |output| output.amount);
            let text = || format!("{}\ntook back {} TIME", paid.txid, format_time(amount));
            output.result(&json!({"txid": paid.txid, "amount": amount}), text);
            Ok(())
        }
        Ok(None) => {
            Err(Error::Limit("the voucher has no money: it was redeemed, or never made on this network".into()))
        }
        Err(Error::AlreadyPaid(txid)) => Err(Error::Limit(format!("this wallet has taken it back before, by {txid}"))),
        Err(error) => Err(error),
    }
}
