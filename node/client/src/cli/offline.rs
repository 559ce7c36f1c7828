//! `time-cli sign` and `time-cli submit`: payments that are signed on another machine.

use super::bonds::{read_validator_key, tell_of_withdrawals, warn_of_burning};
use super::draft_file::{DraftFile, Origin, is_bonded, read_draft, txids};
use super::draft_ids::{DraftIds, compare};
use super::list_file::{ListArgs, list_bytes};
use super::node_args::NodeArgs;
use super::output::Output;
use super::parts;
use super::paying::{Printer, amount};
use super::source::WalletSource;
use super::summary::{Summary, paying_group, signed_members};
use super::terminal::{confirm, unconfirmed};
use super::wallet_file::{WalletFile, owners_of};
use crate::chain::history::payers;
use crate::exit::Exit;
use crate::host::Host;
use crate::keys::{ACCOUNT, ADDRESSES_MAX, Draft, GAP, IdKey, has_id_coin};
use crate::payments::journal::Author;
use crate::payments::payer::pays_order;
use crate::payments::payroll::{Access, ListFiles, Progress};
use crate::system::System;
use crate::text::date;
use crate::{Chain, Error, Wallet};
use clap::Args;
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::SecretKey;

/// Shows the deadline of a draft's request. Fails after it, unless `is_forced`.
fn check_deadline(draft: &Draft, is_forced: bool, output: Output) -> Result<(), Error> {
    let Some(deadline_ms) = draft.remarks.deadline_ms else { return Ok(()) };
    let deadline = date(deadline_ms);
    match (System::without_nodes().now_ms() > deadline_ms, is_forced) {
        (false, _) => output.detail(&format!("the request expires at {deadline} (unchecked)")),
        (true, true) => output.warn(&format!("the request expired at {deadline}")),
        (true, false) => {
            return Err(Error::input(format!(
                "the request expired at {deadline}, by this machine's clock; --force pays it anyway"
            )));
        }
    }
    Ok(())
}

/// Arguments of `sign`.
#[derive(Clone, Debug, Args)]
pub struct SignArgs {
    /// The file of --unsigned. The signatures are added to it.
    file: PathBuf,
    /// Give a validator's consent to a bond with this key, instead of signing with the wallet.
    #[arg(long, value_name = "FILE")]
    validator_key: Option<PathBuf>,
    /// Write the result into another file.
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Highest sum of all fees in the file [default: ten times the fees at 1 unit per byte, and at least 0.1 TIME].
    #[arg(long, value_name = "AMOUNT", value_parser = amount)]
    max_fee: Option<Amount>,
    /// Sign without asking for confirmation.
    #[arg(long)]
    yes: bool,
    /// Sign although the request has expired, or --output holds another signed payment.
    #[arg(long)]
    force: bool,
    /// Sign only if each payment is a row of this list. Give the options with which the list was drafted.
    #[arg(long, value_name = "FILE", conflicts_with = "validator_key")]
    list: Option<PathBuf>,
    #[command(flatten)]
    columns: ListArgs,
}

impl SignArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let mut draft = read_draft(&self.file)?;
        let file = DraftFile::new(self.output.as_ref().unwrap_or(&self.file))?;
        let kind = checked_kind(&draft, node, source, self.validator_key.is_some(), output)?;
        if !self.force && read_draft(file.0).is_ok_and(|other| other.has_signatures() && txids(&other) != txids(&draft))
        {
            return Err(Error::input(format!(
                "{} holds another signed payment; choose another --output",
                file.0.display()
            )));
        }
        check_deadline(&draft, self.force, output)?;
        let group = paying_group(&draft)?;
        let signed_before = group.as_ref().map(|group| signed_members(&draft, group));
        match (source.signer(output), &self.validator_key, &group) {
            (Some(_), Some(_), _) => return Err(Error::input("sign with --signer and with --validator-key in turn")),
            (Some(signer), None, _) => {
                let own: Vec<Owner> = draft.transactions().iter().flat_map(|one| payers(&one.body)).collect();
                // The wallet of an exported phrase may have a signer too.
                let exported = source.keystore.as_ref().and_then(|_| source.read().ok()).and_then(|file| match file {
                    WalletFile::WatchOnly(file) => file.id_key().zip(file.keys.first().map(Owner::from)),
                    WalletFile::Keystore(_) => None,
                });
                let id_key = match &group {
                    Some(group) => Some((IdKey::PUBLIC, Owner::from(&group.key()))),
                    // A device's wallet has one key.
                    None => exported.or(own
                        .first()
                        .filter(|home| own.iter().all(|it| it == *home))
                        .map(|home| (IdKey::PUBLIC, *home))),
                };
                self.approve(&draft, kind, &own, id_key, output)?;
                signer.sign_for_payers(&mut draft).await?;
            }
            (None, None, Some(group)) => {
                let is_member = |key: &SecretKey| group.members().contains(&key.public());
                let mut keys = wallet_keys(&draft, source, |keys| keys.iter().any(is_member))?;
                // The file may call another key of this wallet its validator, and spend the coins of that key.
                keys.retain(is_member);
                if keys.is_empty() {
                    return Err(Error::input("this wallet is no member of the group; choose another --keystore"));
                }
                let home = Owner::from(&group.key());
                self.approve(&draft, kind, &[home], Some((IdKey::PUBLIC, home)), output)?;
                draft.sign(&keys);
            }
            (None, ..) => {
                let keys = self.keys(&draft, source)?;
                let mut signers = draft.transactions().iter().flat_map(|transaction| &transaction.body.signers);
                if !signers.any(|signer| keys.iter().any(|key| key.public() == *signer)) {
                    return Err(Error::input(
                        "this wallet has none of the keys that the payment needs; choose another --keystore",
                    ));
                }
                let own = if self.validator_key.is_some() { Vec::new() } else { owners_of(&keys) };
                let id_key = keys.first().map(IdKey::of).zip(own.first().copied());
                self.approve(&draft, kind, &own, id_key, output)?;
                draft.sign(&keys);
            }
        }
        if self.validator_key.is_none()
            && group.is_some_and(|group| Some(signed_members(&draft, &group)) == signed_before)
        {
            output.warn("this member had signed already, and counts only once");
        }
        file.write(&draft, Origin::File, output).map(|()| Exit::Ok)
    }

    /// Shows a draft, and fails unless its fees are within the limit and the person agrees.
    fn approve(
        &self,
        draft: &Draft,
        kind: Option<NetworkKind>,
        own: &[Owner],
        id_key: Option<(IdKey, Owner)>,
        output: Output,
    ) -> Result<(), Error> {
        let own = own.iter().copied().collect();
        let ids = DraftIds::of(draft, id_key)?;
        let mut summary = Summary { draft, kind, own: &own, ids: Some(&ids), is_compared: false };
        if let Some(path) = &self.list {
            let rows = self.columns.read(path, &list_bytes(path)?, draft.network(), usize::MAX)?.rows;
            let count = compare(draft, &rows, &own)?;
            let value = json!({"list": path, "rows": rows.len(), "paid": count});
            output.announce(
                &value,
                &format!("the file pays {count} of the list's {} rows, and nothing else", rows.len()),
            );
            summary.is_compared = true;
        }
        summary.show(output);
        draft.check_fee(self.max_fee)?;
        if self.yes || confirm("Sign?") { Ok(()) } else { Err(unconfirmed()) }
    }

    /// Returns the validator key, or the wallet's keys as far as the draft may need them.
    fn keys(&self, draft: &Draft, source: &WalletSource) -> Result<Vec<SecretKey>, Error> {
        if let Some(path) = &self.validator_key {
            let key = read_validator_key(path)?;
            if !draft.transactions().iter().all(|transaction| is_bonded(transaction, &key.public())) {
                return Err(Error::input(format!(
                    "the payment is no bond for the key {}; nothing was signed",
                    key.public()
                )));
            }
            return Ok(vec![key]);
        }
        wallet_keys(draft, source, |keys| {
            let owners = owners_of(keys);
            let mut needed = draft.transactions().iter().flat_map(|transaction| payers(&transaction.body));
            needed.all(|payer| owners.contains(&payer))
        })
    }
}

/// Returns the kind of a draft's network, if more than the file's word says so. Fails if the signer expects another.
///
/// A device has one key for all networks, so a false kind would pass real money off as that of a rehearsal.
fn checked_kind(
    draft: &Draft,
    node: &NodeArgs,
    source: &WalletSource,
    is_validator: bool,
    output: Output,
) -> Result<Option<NetworkKind>, Error> {
    let (hash, definition) = node.named_network()?;
    hash.map_or(Ok(()), |hash| draft.check_network(hash))?;
    let is_wallet_used = source.is_keystore() && !is_validator && source.signer(output).is_none();
    // The default wallet says nothing about a key in a device.
    let wallet = if is_wallet_used || source.keystore.is_some() { Some(source.read()?.network()) } else { None };
    let known =
        [definition.as_ref().map(|file| file.genesis.network), wallet, draft.description().map(|it| it.network)];
    let claimed = draft.network();
    match known.into_iter().flatten().find(|kind| *kind != claimed) {
        Some(kind) => Err(Error::input(format!(
            "the wallet or --genesis is for {kind:?}, and the file says {claimed:?}; nothing was signed"
        ))),
        None => {
            // Only a keystore's keys depend on its kind. Mistaking play money for real money does no harm.
            let is_checked = is_wallet_used
                || claimed == NetworkKind::Mainnet
                || definition.is_some()
                || draft.description().is_some();
            Ok(if is_checked { known.into_iter().flatten().next() } else { None })
        }
    }
}

/// Returns the wallet's first keys if they `suffice`, and otherwise all that it can have.
fn wallet_keys(
    draft: &Draft,
    source: &WalletSource,
    suffice: impl Fn(&[SecretKey]) -> bool,
) -> Result<Vec<SecretKey>, Error> {
    if !source.is_keystore() {
        return source.keys_outside_keystore(draft.network());
    }
    let keystore = source.read()?.keystore()?;
    let (wallet, _) = source.unlock(&keystore)?;
    let first = |count: usize| wallet.phrase.keys(keystore.network(), ACCOUNT, 0..count.min(ADDRESSES_MAX) as u32);
    // The watch-only wallet hands out addresses that the keystore does not list.
    let near = first(wallet.keys().len() + GAP);
    Ok(if suffice(&near) { near } else { first(ADDRESSES_MAX) })
}

/// Warns of a payment that neither an id coin nor the journal of `wallet` guards.
async fn warn_unless_recorded(draft: &Draft, wallet: Option<&Wallet>, output: Output) -> Result<(), Error> {
    // Cancellations and withdrawals have no record, and cannot be made twice.
    let mut bodies = draft.transactions().iter().map(|one| &one.body);
    let Some(body) = bodies.find(|body| pays_order(body) && !has_id_coin(body)) else { return Ok(()) };
    if let Some(wallet) = wallet
        && (wallet.id_of(draft).is_some()
            || matches!(wallet.journal.lock().await?.author(body.txid()).await?, Author::Journal))
    {
        return Ok(());
    }
    output.warn("no wallet here has a record of this file, so its order may have been paid in another way");
    Ok(())
}

/// Arguments of `submit`.
#[derive(Clone, Debug, Args)]
pub struct SubmitArgs {
    /// The file that `time-cli sign` has completed.
    file: PathBuf,
    /// Seconds to wait for finality; 0 waits only until a node accepts.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(0..=600))]
    wait: u64,
    /// Send although somebody has paid the request, or the wallet has payments that the state directory lacks.
    #[arg(long)]
    again: bool,
    /// Send although the request has expired, or a bond or withdrawal in the file would halt the chain.
    #[arg(long)]
    force: bool,
}

impl SubmitArgs {
    /// Refuses a late payment. One that is final still has its result.
    async fn check(&self, draft: &Draft, chain: &Chain, output: Output) -> Result<(), Error> {
        match check_deadline(draft, self.force, output) {
            Err(_) if chain.winner(draft.transactions()).await.is_some() => Ok(()),
            result => result,
        }
    }

    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let mut draft = read_draft(&self.file)?;
        draft.may_halt = self.force;
        let mut printer = Printer::new(output);
        let result = self.submit(&draft, &mut printer, node, source, output).await;
        let count = draft.transactions().len();
        if result.is_err() && (1..count).contains(&printer.reported) {
            output.warn(&format!(
                "{} of the file's {count} transactions went through. If the next one is rejected, repeat the command that \
                 drafted the file, for the rest; otherwise submit this file again",
                printer.reported
            ));
        }
        // The usual hint names --again, which does not apply to a file that has lost.
        result.map_err(|error| match error {
            Error::AlreadyPaid(txid) => Error::Limit(format!("this was already paid by {txid}; the file pays nothing")),
            other => other,
        })
    }

    async fn submit(
        &self,
        draft: &Draft,
        printer: &mut Printer,
        node: &NodeArgs,
        source: &WalletSource,
        output: Output,
    ) -> Result<Exit, Error> {
        let wait = Duration::from_secs(self.wait);
        // Any machine can submit, but only the wallet that made the draft has its record.
        if source.is_keystore()
            && source.keystore.is_none()
            && !source.read().is_ok_and(|file| file.network() == draft.network())
        {
            let chain = source.chain(node, output).await?;
            self.check(draft, &chain, output).await?;
            warn_unless_recorded(draft, None, output).await?;
            warn_of_burning(&chain, draft.transactions(), output).await;
            let payments = chain.submit(draft, wait, printer).await?;
            tell_of_withdrawals(&chain, &payments, output).await;
        } else {
            let wallet = source.open_locked(node, output).await?;
            if let Some(first) = draft.transactions().first()
                && draft.missing().is_empty()
                && let named = wallet.id_of(draft).filter(|_| draft.remarks.is_list).map(str::to_owned)
                && let Some(id) = ListFiles::id_of_draft(&wallet, first.txid()).await?.or(named)
            {
                let list = Box::pin(Progress::of(ListFiles::of(&wallet, &id, Access::Write).await?, None)).await?;
                return Box::pin(parts::submit(list, draft, self.again, wait, output)).await.map(|()| Exit::Ok);
            }
            self.check(draft, wallet.chain(), output).await?;
            warn_unless_recorded(draft, Some(&wallet), output).await?;
            warn_of_burning(wallet.chain(), draft.transactions(), output).await;
            let payments = wallet.submit_checked(draft, self.again, wait, printer).await?;
            wallet.journal.flush().await;
            tell_of_withdrawals(wallet.chain(), &payments, output).await;
        }
        Ok(Exit::Ok)
    }
}
