//! Makes vouchers, and takes their money.

use super::wallet::Wallet;
use crate::chain::history::Extent;
use crate::keys::{BuildError, SelectionError, Voucher};
use crate::{Error, Order, Paid};
use timecoin_protocol::amount::Amount;

/// Number of a voucher's latest transactions that are searched for its redemption.
const SEARCHED_MAX: usize = 20;

impl Wallet {
    /// Returns the wallet's voucher of this name. Its key follows from the wallet's, so a restored
    /// wallet can take it back, and the voucher reveals nothing about the wallet.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn voucher(&self, name: &str) -> Result<Voucher, Error> {
        use sha2::{Digest, Sha256};
        let key = self.keys.secrets(1).pop().ok_or_else(|| Error::input("a watch-only wallet has no vouchers"))?;
        let genesis = self.chain.network().genesis_hash;
        let hash = Sha256::new().chain_update("timecoin voucher").chain_update(key.seed()).chain_update(genesis.0);
        let seed = zeroize::Zeroizing::new(hash.chain_update(name).finalize().into());
        Ok(Voucher::new(timecoin_protocol::keys::SecretKey::from_seed(&seed)))
    }

    /// Moves a voucher's money to the first address. Returns `None` if it has none. It is safe to repeat.
    ///
    /// # Errors
    /// [`Error::AlreadyPaid`] if this wallet has emptied it before.
    pub(crate) async fn redeem(&self, voucher: &Voucher) -> Result<Option<Paid>, Error> {
        let giver = Self::new(self.chain.duplicate(), vec![voucher.key.clone()], Some(&self.journal.state))?;
        let order =
            voucher.share.map_or_else(|| Order::everything(self.home()), |share| Order::new(self.home(), share));
        let paid = giver.pay(&order.with_memo("voucher")).await;
        giver.journal.flush().await;
        if !matches!(paid, Err(Error::Build(BuildError::Coins(SelectionError::Insufficient { .. })))) {
            return paid.map(Some);
        }
        let history =
            self.chain.checked_list(&[voucher.owner()], Extent { count: SEARCHED_MAX, ..Extent::ALL }).await?.entries;
        let home = self.chain.address(&self.home());
        let mut spends = history.iter().filter(|entry| entry.is_final() && entry.spent != Some(0));
        let own = spends.find(|entry| entry.booking.payees.iter().any(|payee| payee.address == home));
        own.map_or(Ok(None), |entry| Err(Error::AlreadyPaid(entry.txid)))
    }

    /// Returns the amount that [`redeem`](Self::redeem) would bring, according to a node.
    pub(crate) async fn worth(&self, voucher: &Voucher) -> Result<Amount, Error> {
        let balance = self.chain.balance(&[voucher.owner()]).await?;
        let all = Amount(balance.spendable.saturating_add(balance.pending).saturating_sub(Voucher::FEE.units()));
        Ok(voucher.share.map_or(all, |share| share.min(all)))
    }
}
