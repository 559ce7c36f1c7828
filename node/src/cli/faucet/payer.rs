//! The faucet's wallet.

use crate::cli::failure::{Failure, Misuse};
use std::path::PathBuf;
use std::time::Duration;
use timecoin_client::wallet::Phrase;
use timecoin_client::{Chain, Client, Error, Order, Trust, Wallet};
use timecoin_common::files::read_private_text;
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{GenesisHash, Txid};

/// Time to wait for a payment to become final.
const FINAL_TIMEOUT: Duration = Duration::from_secs(20);
/// Time that the page waits for the balance.
const BALANCE_TIMEOUT: Duration = Duration::from_secs(2);
/// Addresses of the recovery phrase whose money is given away.
const ADDRESSES: std::ops::Range<u32> = 0..10;

/// The faucet's node and source of funds.
#[derive(Clone, Debug)]
pub struct PayerOptions {
    /// URL of the node's JSON-RPC.
    pub rpc: String,
    /// The node's cookie file, which changes at each start of the node.
    pub cookie: Option<PathBuf>,
    /// File with the recovery phrase of the money to give away.
    pub mnemonic_file: PathBuf,
    /// Amount of each payment.
    pub amount: Amount,
}

/// The state of the faucet's money.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Funds {
    Enough,
    Empty,
    /// The node does not tell the balance.
    Unknown,
}

/// Sends the faucet's payments.
#[derive(Debug)]
pub struct Payer {
    wallet: Wallet,
    amount: Amount,
    /// URL of the network's wallet page.
    pub(super) page: Option<String>,
}

impl Payer {
    /// Reads the recovery phrase and asks the node for its network.
    ///
    /// # Errors
    /// The file or the node cannot be used, or the network's money is real.
    pub async fn open(options: PayerOptions) -> Result<Self, Failure> {
        let open = async {
            let phrase = Phrase::parse(&read_private_text(&options.mnemonic_file)?)?;
            let chain = Chain::connect(Client::new(&options.rpc, options.cookie.as_deref())?, Trust::default()).await?;
            let keys = phrase.keys(chain.network().kind, 0, ADDRESSES);
            Wallet::new(chain, keys, None)
        };
        let wallet = open.await?;
        let page = wallet.chain().client().wallet_page().await.map_err(Error::from)?;
        let payer = Self { wallet, amount: options.amount, page };
        if payer.kind() == NetworkKind::Mainnet {
            Err(Misuse::Other("the node is on a mainnet; a faucet gives away test money only").into())
        } else {
            Ok(payer)
        }
    }

    /// Returns the kind of network that the faucet pays in.
    #[must_use]
    pub const fn kind(&self) -> NetworkKind {
        self.wallet.chain().network().kind
    }

    pub(super) const fn genesis_hash(&self) -> GenesisHash {
        self.wallet.chain().network().genesis_hash
    }

    /// Returns the amount of each payment.
    #[must_use]
    pub const fn amount(&self) -> Amount {
        self.amount
    }

    /// Returns the address that refills the faucet.
    #[must_use]
    pub fn address(&self) -> String {
        self.wallet.chain().address(&self.wallet.home())
    }

    /// Asks the node whether enough is left for a payment and its fee.
    pub(super) async fn funds(&self) -> Funds {
        match tokio::time::timeout(BALANCE_TIMEOUT, self.wallet.balance()).await {
            Ok(Ok(balance)) if balance.total() > self.amount.units() => Funds::Enough,
            Ok(Ok(_)) => Funds::Empty,
            _ => Funds::Unknown,
        }
    }

    /// Pays in one transaction, and returns whether that has become final. A timeout is not an error, since it still may.
    /// After an error, asking again cannot pay twice.
    pub(super) async fn send(&self, payees: &[(Owner, Amount)]) -> Result<(Txid, bool), Error> {
        let order = match *payees {
            [(to, amount)] => Order::new(to, amount),
            _ => Order::many(payees.iter().copied()),
        };
        let mut order = order.with_memo("faucet");
        (order.wait, order.again) = (FINAL_TIMEOUT, true);
        match self.wallet.pay(&order).await {
            Err(Error::NotFinal { txid, was_accepted: true, .. }) => Ok((txid, false)),
            paid => Ok((paid?.txid, true)),
        }
    }
}
