//! Networks for development, which are known without asking a node.

use crate::Error;
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::genesis::Genesis;

/// Number of addresses that have money at the start of a development network.
pub const FUNDED: u32 = 10;
/// Entropy of the default recovery phrase for development networks. Wallets refuse it on other networks.
pub const DEV_ENTROPY: &[u8; 16] = b"timecoin devnet!";
/// Name of each network that `timed dev` founds.
pub const DEV_NAME: &str = "dev";

/// The first owners of the phrase of [`DEV_ENTROPY`], on a testnet and on a mainnet. Deriving them would delay each
/// command.
const DEV_OWNERS: [Owner; 2] = [
    Owner(*b"\x61\xe6\xce\x12\xbc\x67\xd2\x5b\xbc\x6e\x44\x4a\xab\xe7\x4f\xc7\x66\x61\x26\xd6"),
    Owner(*b"\x04\xb3\xe9\xa6\x6e\x28\x85\x82\x10\xf6\x7d\x71\xe1\xc7\xc2\xe7\x54\x56\xdd\x4e"),
];

/// Refuses the wallet with the first owner `home` if it is that of `timed dev`, and the network is no devnet.
pub(crate) fn refuse_dev_wallet(home: Owner, kind: NetworkKind) -> Result<(), Error> {
    if kind != NetworkKind::Devnet && DEV_OWNERS.contains(&home) {
        return Err(Error::input(
            "the phrase of `timed dev` is public, so it works only on a devnet; create a wallet of your own",
        ));
    }
    Ok(())
}

/// Returns whether a network is one of `timed dev`, which founds a new one at each start.
pub(crate) fn is_disposable(genesis: &Genesis) -> bool {
    genesis.network == NetworkKind::Devnet && genesis.name == DEV_NAME
}
