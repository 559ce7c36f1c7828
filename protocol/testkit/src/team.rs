//! Groups with the secret keys of their members.

use crate::genesis::key;
use timecoin_protocol::group::{ABSENT, Entry, Group, member_digest};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::{Transaction, TransactionBody, spend_digest};

/// A group for which a test can sign.
#[derive(Clone, Debug)]
pub struct Team {
    /// The group.
    pub group: Group,
    /// The keys of its members, in their order.
    pub keys: Vec<SecretKey>,
}

impl Team {
    /// Returns a group of `need` of `members`. Smaller groups share the members of larger ones.
    #[must_use]
    pub fn new(need: usize, members: usize) -> Self {
        let mut keys: Vec<SecretKey> = (0..members).map(|number| key(77, number)).collect();
        keys.sort_by_key(SecretKey::public);
        let group = Group::new(need, keys.iter().map(SecretKey::public).collect()).expect("the numbers are in range");
        Self { group, keys }
    }

    /// Returns the group key.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        self.group.key()
    }

    /// Returns the entry in which the members at the positions `who` have signed for a transaction with this spend digest.
    #[must_use]
    pub fn entry(&self, spend: &[u8; 32], who: &[usize]) -> Entry {
        let digest = member_digest(spend, &self.key());
        let signing: Vec<&SecretKey> = who.iter().filter_map(|at| self.keys.get(*at)).collect();
        Entry::new(self.group.clone(), |member| {
            signing.iter().find(|key| key.public() == *member).map_or(ABSENT, |key| key.sign(&digest))
        })
    }

    /// Makes the group the only signer of `body`, and signs with the members at the positions `who`.
    #[must_use]
    pub fn sign(&self, body: &TransactionBody, who: &[usize], genesis: &GenesisHash) -> Transaction {
        let body = TransactionBody { signers: vec![self.key()], ..body.clone() };
        let slots = self.entry(&spend_digest(&body.txid(), genesis), who).slots();
        Transaction::new(body, slots)
    }
}
