//! `time-cli wallet group`: the watch-only wallet of a group.

use super::draft_file::read_draft;
use super::output::{GOOD, Output, styled};
use super::summary::paying_group;
use super::wallet_file::{NetworkName, refuse_existing};
use crate::Error;
use crate::exit::Exit;
use crate::keys::{WatchOnly, check_public_key, create_private, parse_public_key};
use crate::payments::payer::group_rules;
use crate::text::{decode, printable, read_bytes};
use clap::Args;
use serde_json::json;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::group::{Group, MEMBERS_MAX};
use timecoin_protocol::keys::PublicKey;

/// Arguments of `wallet group`.
#[derive(Clone, Debug, Args)]
pub struct GroupArgs {
    /// The new file. Use it with --keystore.
    file: PathBuf,
    /// For each member, a file with its public key: that of `wallet export`, PEM, an OpenSSH line, or public:HEX. Their
    /// order does not matter.
    #[arg(value_name = "MEMBER", required_unless_present = "from_draft")]
    members: Vec<PathBuf>,
    /// Number of members that must sign a payment.
    #[arg(long, value_name = "M", required_unless_present = "from_draft")]
    need: Option<usize>,
    /// The network that the address is for.
    #[arg(long, value_enum, required_unless_present = "from_draft")]
    network: Option<NetworkName>,
    /// Restore the wallet from the file of any payment that the group has drafted.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["members", "need", "network"])]
    from_draft: Option<PathBuf>,
}

impl GroupArgs {
    pub fn run(&self, output: Output) -> Result<Exit, Error> {
        refuse_existing(&self.file)?;
        let mut sources = BTreeMap::new();
        let (network, group) = match (&self.from_draft, self.network, self.need) {
            (Some(file), ..) => {
                let draft = read_draft(file)?;
                let no_group = || Error::input(format!("{} is not the payment of a group", file.display()));
                (draft.network(), paying_group(&draft)?.ok_or_else(no_group)?)
            }
            (None, Some(network), Some(need)) => {
                sources = self.read_members(network.into())?;
                (network.into(), group_of(need, sources.keys().copied().collect())?)
            }
            _ => return Err(Error::internal("the arguments name no group")),
        };
        create_private(&self.file, format!("{}\n", WatchOnly::of_group(network, &group)).as_bytes())?;

        let address = address_text(&Owner::from(&group.key()), network);
        let threshold = group.threshold();
        let value = json!({
            "keystore": self.file, "network": network, "addresses": [address], "need": threshold.need, "members": group.members(),
        });
        output.result(&value, || {
            let mut lines =
                vec![format!("{} {}", styled(GOOD, &format!("group of {threshold}:")), self.file.display())];
            for member in group.members() {
                let source = sources.get(member).map(|file| format!(" from {}", printable(&file.to_string_lossy())));
                lines.push(format!("member:  {member}{}", source.unwrap_or_default()));
            }
            lines.push(format!("address: {address}"));
            lines.join("\n")
        });
        if threshold.need == threshold.members {
            output.warn("all members must sign, so one lost key loses the money");
        } else if threshold.need == 1 {
            output.warn("each member alone can spend the money");
        }
        output.warn(&format!(
            "a group can pay only under {}. Before you send money to it, run `balance`, which warns until then",
            group_rules(network)
        ));
        Ok(Exit::Ok)
    }

    /// Returns each member's key, with its file.
    fn read_members(&self, network: NetworkKind) -> Result<BTreeMap<PublicKey, &Path>, Error> {
        let mut members = BTreeMap::new();
        for file in &self.members {
            if let Some(first) = members.insert(read_member(file, network)?, file.as_path()) {
                return Err(Error::input(format!("{} and {} have the same key", first.display(), file.display())));
            }
        }
        Ok(members)
    }
}

fn group_of(need: usize, members: Vec<PublicKey>) -> Result<Group, Error> {
    let count = members.len();
    if !(2..=MEMBERS_MAX).contains(&count) {
        return Err(Error::input(format!(
            "a group has 2 to {MEMBERS_MAX} members, not {count}; for one key, use `wallet import --public-key`"
        )));
    }
    Group::new(need, members).ok_or_else(|| Error::input(format!("--need must be 1 to {count}, the number of members")))
}

/// Returns the key in a member's file. Of an exported wallet, that is the first.
fn read_member(file: &Path, network: NetworkKind) -> Result<PublicKey, Error> {
    let bytes = File::open(file).and_then(read_bytes).map_err(Error::io("read", file))?;
    let fault = |cause: &dyn std::fmt::Display| Error::input(format!("{}: {cause}", file.display()));
    let text = decode(&bytes).unwrap_or_default();
    if !text.contains("\"watch_only\"") {
        if text.trim_start().starts_with('{') {
            return Err(fault(&"this is no public key; for a keystore, `wallet export FILE --keys 1` writes one"));
        }
        return parse_public_key(&bytes).map_err(|error| fault(&error));
    }
    let wallet: WatchOnly = text.parse().map_err(|error| fault(&error))?;
    // A phrase has other keys on a mainnet, so that wallet could never sign.
    if wallet.network != network {
        return Err(fault(&format!("this wallet is for {:?}, and the group for {network:?}", wallet.network)));
    }
    let key = wallet.keys.first().ok_or_else(|| Error::internal("a watch-only wallet has no key"))?;
    check_public_key(*key).map_err(|error| fault(&error))
}
