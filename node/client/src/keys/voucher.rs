//! Vouchers: links that carry a secret key, and so the money of its address.
//!
//! A link is the network's wallet page with `#voucher=KEY`. Browsers send the fragment to no server.

use crate::Error;
use crate::keys::{format_time, parse_amount};
use crate::text::clean_text;
use std::str::FromStr;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::SecretKey;
use zeroize::Zeroizing;

/// A key whose money goes to anyone who has its link.
#[derive(Clone, Debug)]
pub struct Voucher {
    pub(crate) key: SecretKey,
    /// The amount that a wallet takes, if not all.
    pub(crate) share: Option<Amount>,
}

impl Voucher {
    /// The fee for emptying a voucher at the lowest rate (L-11). Its giver adds it.
    pub const FEE: Amount = Amount(1_000);

    /// Returns the voucher of a key, which must hold no other money.
    #[must_use]
    pub const fn new(key: SecretKey) -> Self {
        Self { key, share: None }
    }

    /// Asks each wallet to take only `share`, so that several can use the link. Nothing enforces that.
    #[must_use]
    pub const fn with_share(mut self, share: Amount) -> Self {
        self.share = Some(share);
        self
    }

    /// Returns the owner of its money.
    #[must_use]
    pub fn owner(&self) -> Owner {
        Owner::from(&self.key.public())
    }

    /// Returns its link, given the URL of a wallet page.
    #[must_use]
    pub fn link(&self, page: &str) -> String {
        let share = self.share.map(|share| format!("&amount={}", format_time(share))).unwrap_or_default();
        format!("{page}#voucher={}{share}", hex::encode(self.key.seed()))
    }
}

impl FromStr for Voucher {
    type Err = Error;

    /// Reads a link. Messages never repeat it, since it is a secret.
    fn from_str(link: &str) -> Result<Self, Error> {
        let link = clean_text(link).trim_end_matches(['>', ')', '.', ',']);
        let (_, fields) = link.split_once("#voucher=").ok_or_else(|| Error::input("this is not a voucher's link"))?;
        let mut seed = Zeroizing::new([0; 32]);
        hex::decode_to_slice(fields.split('&').next().unwrap_or_default(), seed.as_mut_slice())
            .map_err(|_| Error::input("the voucher's link is damaged; copy all of it"))?;
        let share = fields.split_once("amount=").map(|(_, amount)| parse_amount(amount)).transpose()?;
        Ok(Self { key: SecretKey::from_seed(&seed), share })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_reads_as_it_was_written_also_from_a_sentence() {
        let voucher = Voucher::new(SecretKey::from_seed(&[7; 32]));
        let link = voucher.link("https://wallet.example.org/");
        assert_eq!(link, format!("https://wallet.example.org/#voucher={}", "07".repeat(32)));
        for text in [link.clone(), format!(" <{link}>\n"), format!("{link}.")] {
            let read: Voucher = text.parse().unwrap();
            assert_eq!((read.owner(), read.share), (voucher.owner(), None));
        }
        let shared: Voucher = voucher.with_share(Amount(150_000_000)).link("").parse().unwrap();
        assert_eq!(shared.share, Some(Amount(150_000_000)));
        let cut = link[..link.len() - 1].parse::<Voucher>().unwrap_err().to_string();
        assert!(cut.contains("damaged") && !cut.contains("0707"));
    }
}
