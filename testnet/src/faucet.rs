//! The faucet of `timed faucet`, under its released paths and with this crate's errors.

use std::net::IpAddr;
use timecoin_node::cli::faucet as shared;
pub use timecoin_node::cli::faucet::{limits, page};
use tokio::net::TcpListener;

/// The faucet's wallet.
pub mod payer {
    use crate::failure::{Failure, Misuse};
    use timecoin_node::cli::Failure as NodeFailure;
    use timecoin_node::cli::faucet::payer as shared;
    pub use timecoin_node::cli::faucet::payer::PayerOptions;
    use timecoin_protocol::address::{NetworkKind, Owner};
    use timecoin_protocol::amount::Amount;
    use timecoin_protocol::hash::Txid;

    /// Sends the faucet's payments.
    #[derive(Debug)]
    pub struct Payer(pub(super) shared::Payer);

    impl Payer {
        /// Reads the recovery phrase and asks the node for its network.
        ///
        /// # Errors
        /// The file or the node cannot be used, or the network's money is real.
        pub async fn open(options: PayerOptions) -> Result<Self, Failure> {
            match shared::Payer::open(options).await {
                Err(NodeFailure::Usage(_)) => Err(Misuse::RealMoney.into()),
                payer => Ok(Self(payer?)),
            }
        }

        /// Returns the kind of network that the faucet pays in.
        #[must_use]
        pub const fn kind(&self) -> NetworkKind {
            self.0.kind()
        }

        /// Returns the amount of each payment.
        #[must_use]
        pub const fn amount(&self) -> Amount {
            self.0.amount()
        }

        /// Returns the address that refills the faucet.
        #[must_use]
        pub fn address(&self) -> String {
            self.0.address()
        }

        /// Pays `to` and waits for finality. A timeout is not an error.
        ///
        /// # Errors
        /// The faucet is empty, or the payment was refused.
        pub async fn pay(&self, to: Owner) -> Result<Txid, NodeFailure> {
            self.0.pay(to).await
        }
    }
}

/// A faucet that keeps its limits in memory.
#[derive(Debug)]
pub struct Faucet(shared::Faucet);

impl Faucet {
    /// Creates a faucet that pays each address and IP address once every `hours` hours.
    #[must_use]
    pub fn new(payer: payer::Payer, hours: u64, proxies: Vec<IpAddr>) -> Self {
        Self(shared::Faucet::new(payer.0, hours, proxies))
    }

    /// Serves the page until `stop` resolves.
    ///
    /// # Errors
    /// An I/O error occurred.
    pub async fn serve(
        self,
        listener: TcpListener,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> std::io::Result<()> {
        self.0.serve(listener, stop).await
    }
}
