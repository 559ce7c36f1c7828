//! Hash domains (`SPEC.md` H-1).

use core::fmt;

/// Parses a key at compile time. A test compares each key with its context string.
#[expect(clippy::indexing_slicing, reason = "runs while compiling")]
const fn key_of(digits: &str) -> [u8; 32] {
    let mut key = [0; 32];
    let mut at = 0;
    while at < key.len() {
        if let Ok(byte) = u8::from_str_radix(digits.split_at(2 * at).1.split_at(2).0, 16) {
            key[at] = byte;
        }
        at += 1;
    }
    key
}

/// Defines [`Domain`] from a table of names, context strings and the keys derived from them.
macro_rules! domains {
    ($($(#[$doc:meta])* $name:ident: $context:literal, $key:literal;)*) => {
        /// The purpose of a hash. Each domain has its own BLAKE3 key-derivation context, so hashes
        /// from different domains never collide (H-1).
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Domain {
            $($(#[$doc])* $name,)*
        }

        impl Domain {
            /// Returns the BLAKE3 context string of this domain.
            #[must_use]
            pub const fn context(self) -> &'static str {
                match self {
                    $(Self::$name => $context,)*
                }
            }

            /// Returns the BLAKE3 key derived from the context string. Caching it halves the time
            /// to hash short inputs.
            pub(super) const fn context_key(self) -> &'static [u8; 32] {
                match self {
                    $(Self::$name => const { &key_of($key) },)*
                }
            }
        }

        #[cfg(test)]
        const ALL: &[Domain] = &[$(Domain::$name),*];
    };
}

domains! {
    /// Transaction body → txid.
    Txid: "timecoin 1 txid", "cec751a9bc10dae864781984e12c933d0d2e0eb1a51374a025508820f6f28b8d";
    /// The digest that an owner signs to spend.
    Spend: "timecoin 1 spend", "ee8d205172683300517dd6506e8d98aa410877d3e9f30fe9b10e1acbd960e4c7";
    /// Block header → block hash.
    Block: "timecoin 1 block", "adb42ebb69a7079783304465e9089ed2e1b7b26e5c4e2bdca5ae2dd24c621b1e";
    /// Genesis description → genesis hash.
    Genesis: "timecoin 1 genesis", "b83e5a9c4966fcdb359cd899ae5acc631f9d1ed3cd55c9d8c8f0a5b56ab8d2ad";
    /// Public key → address.
    Address: "timecoin 1 address", "b87b1554dfe7d5671431630381804771bea095a867ab0aa21dbdcbecef709b2c";
    /// A leaf of a Merkle tree.
    MerkleLeaf: "timecoin 1 merkle leaf", "db922a599c1d44998422540e7e04766a7a3ec00b524677ffab919eba4748550f";
    /// An inner node of a Merkle tree.
    MerkleNode: "timecoin 1 merkle node", "d90ecebf32c92514550b0ef8ac483872af19b8f8957cc3dd5a5695f99006c57e";
    /// A batch of Prepare and Commit votes.
    FinalityVote: "timecoin 1 finality vote", "6cba44524d2bd917abfef6e8a041465ec84101658305eb2dd4c2844eb1947ad5";
    /// A finality vote, as a leaf in the Merkle tree of its batch.
    VoteLeaf: "timecoin 1 vote leaf", "495d1b03922d037265a4e5ade1f5245851ca4098256188f6a3a8aa886fce5334";
    /// A block proposal.
    Proposal: "timecoin 1 proposal", "9d30baa50efa7f87ccde4768495a15cec826cbfb1170b8800626962f454f2b62";
    /// A prevote or a precommit.
    BlockVote: "timecoin 1 block vote", "377c9f8427ad4cd548b4852aaa474c33a195e5c48780619132688614a422e0dd";
    /// The end of a validator's votes in an epoch.
    Seal: "timecoin 1 seal", "536ceb7a36e7583c230772ff80d139d4fcfa949d93fdcd9fec1e21dd2e107022";
    /// The transactions that a seal names.
    SealList: "timecoin 1 seal list", "0c3a587227f7b00fb5d8bb02f92724bf7b11babf74958de83b4e7e53187b1417";
    /// The closing of an epoch → its commitment in a header.
    Closing: "timecoin 1 closing", "c4606d8725133441fe6716fd59ddce12835f7613f1990a1c2c9bc42fd005c751";
    /// A masternode announcement.
    Announcement: "timecoin 1 announcement", "799d6868f1f2d41692c410026e4a53e820562631288e38077c2734a088a9ba22";
    /// A validator's declaration for the launch of a network.
    Declaration: "timecoin 1 declaration", "3919b71427053b18d7aa5fbf9a71516d96531c82bd2aefd5c35f39252af86cf3";
    /// One unspent output in the multiset hash of its part of the UTXO set.
    Utxo: "timecoin 1 utxo", "c187d1b544b7becf9505adec8d287eaf76281341de0d23cb4ac8eb42d69cbe52";
    /// The sums of the multiset hash of one part → the hash of the part.
    UtxoPart: "timecoin 1 utxo part", "f40b75d1c6113c6575821b43717f30d0790d7e05fe8c9811465b1fa51a3f5053";
    /// The hashes of all parts of the UTXO set → its commitment in a header.
    UtxoSet: "timecoin 1 utxo set", "7ff94a03399591f1db508703c1ee2a68a1620bbc2666470d937a16e289d7c695";
    /// A validator set → its commitment in a header.
    Validators: "timecoin 1 validators", "dae527bb4c305a7c2266d46a117d478e3f6f33ce464b9f7fa68241b3351a68a6";
    /// State that no other field of a header commits to → its commitment in the header.
    State: "timecoin 1 state", "49e08139730f240b30b04193376cdebe1db0b66c2a96bf5bcecd126395f2382f";
    /// A commit → its commitment in the next header.
    Commit: "timecoin 1 commit", "7e2a931292a1543cdf1f2ffbfc715d7f3a12592f9a821ba06a85521ea1af47d8";
    /// Seed, height and round → proposer draw.
    Proposer: "timecoin 1 proposer", "772a335c3e2d16b565eb7de289224542e9be058a085cb04040076a4baff6a083";
    /// Message content → gossip message id.
    MessageId: "timecoin 1 message id", "e4bd2958bcda1f7b1b4f7ad6d6051b663fa7387c1619e250ace61a34256a6912";
    /// Receipt → its checksum.
    Receipt: "timecoin 1 receipt", "6e5e004406f94ed94ff8611cf5936a2c446f49daa76341f8178613018ab370f8";
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.context())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;

    #[test]
    fn context_keys_are_those_of_the_context_strings_h_1() {
        for domain in ALL {
            let key = blake3::hazmat::hash_derive_key_context(domain.context());
            assert_eq!(domain.context_key(), &key, "the key of {domain} is {}", hex::encode(key));
        }
    }

    #[test]
    fn no_two_uses_share_a_context_h_1() {
        let contexts: BTreeSet<_> = ALL.iter().map(|domain| domain.context()).collect();
        assert_eq!(contexts.len(), ALL.len());
    }
}
