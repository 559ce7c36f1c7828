//! The calls that report money and payments.

use super::failure::Failure;
use super::host::Operation;
use super::offline::{facts, request_of};
use super::session::Session;
use super::values::{Arguments, amount, date, incoming, object, payee, required, text, units};
use crate::chain::balance_cache::Recheck;
use crate::chain::history::{Entry, Extent, Movement, Query, Sightings};
use crate::chain::invoice::POLL_INTERVAL;
use crate::chain::watch::{Addresses, Incoming, Watcher};
use crate::codec::digest;
use crate::host::Task;
use crate::keys::{ADDRESSES_MAX, read_address};
use crate::rpc::unproven;
use crate::{Address, Error, Invoice, InvoiceStatus, RpcFailure, Wallet};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;

/// Delay before a node that has failed is asked about a request again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The subject of a call.
enum Account {
    Address(Owner),
    Wallet(Arc<Wallet>),
}

impl Account {
    fn named(session: &Session, arguments: &mut Arguments) -> Result<Self, Error> {
        Ok(match session.named_wallet(arguments)? {
            Some(wallet) => Self::Wallet(wallet),
            None => Self::Address(arguments.parsed::<Address>("address")?.on(session.chain.network().kind)?),
        })
    }
}

/// Hands a value to the loop that iterates over a call, and waits until that asks for the next one.
async fn hand_over(call: u64, value: Value) {
    let _ = Operation::start("yield", call.into(), value).answer().await;
}

pub(super) async fn balance(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let account = Account::named(session, &mut arguments)?;
    let extent = arguments.count("search")?.map(|count| count.min(ADDRESSES_MAX as u64) as usize);
    arguments.finish()?;
    let survey = match (account, extent) {
        (Account::Address(owner), _) => session.chain.survey(&[owner]).await?,
        (Account::Wallet(wallet), Some(extent)) => {
            let host = session.chain.host();
            let recheck = if extent == ADDRESSES_MAX {
                wallet.counter.doubt(host).await;
                Recheck::All
            } else {
                // The caller has chosen the extent, so later calls do not search all addresses either.
                wallet.counter.limit(host).await?;
                Recheck::Funded
            };
            let (_, survey) = wallet.search_at_least(extent, recheck).await?;
            wallet.note_used(wallet.home()).await?;
            survey
        }
        (Account::Wallet(wallet), None) => wallet.search().await?.1,
    };
    let balance = session.chain.stated_balance(&survey)?;
    Ok(object([
        ("spendable", units(balance.spendable)),
        ("pending", units(balance.pending)),
        ("total", units(balance.total())),
        ("current", balance.current.into()),
    ]))
}

pub(super) async fn history(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let since_ms = arguments.time_ms("since")?.unwrap_or_default();
    let (account, owners, extent) = wanted_history(session, arguments).await?;
    let extent = Extent { since_ms, ..extent };
    let chain = &session.chain;
    let born_ms = match account {
        Account::Address(_) => None,
        Account::Wallet(wallet) => wallet.counter.notes(chain.host()).await?.born_ms(),
    };
    // The package shows no balances.
    let statement = chain.most_complete(|| chain.excerpt(Query::new(&owners, extent)), |statement| statement).await?;
    statement.ensure_whole(born_ms)?;
    statement.ensure_recent()?;
    Ok(statement.entries.into_iter().map(entry).collect())
}

/// Returns a history without slashings. The pages cannot bond, so phones need not load that code.
pub(super) async fn transactions(session: &Session, arguments: Arguments) -> Result<Value, Error> {
    let (_, owners, extent) = wanted_history(session, arguments).await?;
    let read = || session.chain.checked_list(&owners, extent);
    Ok(session.chain.client().at_any_node(read).await?.entries.into_iter().map(entry).collect())
}

async fn wanted_history(session: &Session, mut arguments: Arguments) -> Result<(Account, Vec<Owner>, Extent), Error> {
    let account = Account::named(session, &mut arguments)?;
    let count = arguments.count("limit")?.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX);
    arguments.finish()?;
    let owners = match &account {
        Account::Address(owner) => vec![*owner],
        Account::Wallet(wallet) => wallet.owners().await?,
    };
    Ok((account, owners, Extent { count, ..Extent::ALL }))
}

fn movement(Movement { kind, address, amount }: Movement) -> Value {
    object([("kind", kind.name().into()), ("address", address.into()), ("amount", units(amount))])
}

fn entry(entry: Entry) -> Value {
    let is_final = entry.is_final();
    let booking = entry.booking;
    object([
        ("txid", text(entry.txid)),
        ("final", is_final.into()),
        ("height", entry.height.into()),
        ("date", entry.time_ms.or(entry.admitted_ms).map(date).into()),
        ("amount", booking.amount.map(units).into()),
        ("fee", units(booking.fee)),
        ("memo", booking.memo.into()),
        ("payees", booking.payees.into_iter().map(|paid| payee(paid.address, Amount(paid.amount))).collect()),
        ("payers", booking.payers.into()),
        ("kind", booking.kind.name().into()),
        ("movements", booking.movements.into_iter().map(movement).collect()),
    ])
}

/// Fetches a receipt. A stranger may have named the txid, so only a payment that was seen final is waited for.
pub(super) async fn receipt(session: &Session, mut arguments: Arguments) -> Result<Value, Failure> {
    let chain = &session.chain;
    let txid = arguments.parsed("txid")?;
    arguments.finish()?;
    let presence = chain.client().finals.presence_of(txid);
    let fetch = || async { chain.receipt_with(txid, None, presence).await.map_err(|error| chain.naming_blocks(error)) };
    match chain.client().at_any_node(fetch).await {
        Ok(proof) => Ok(facts(&proof.receipt, chain.genesis(), proof.proven, proof.checkpoint)),
        Err(Error::Rpc(RpcFailure::Refused(rejection))) if rejection.reason() == "unknown-receipt" => {
            let message = "the node has no receipt: the payment is unknown there, or not final yet";
            Err(Failure::new("not-found", message).about(txid))
        }
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn addresses(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let wallet = session.wallet(&mut arguments)?;
    arguments.finish()?;
    Ok(wallet.addresses().await?.into_iter().map(text).collect())
}

pub(super) async fn new_address(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let wallet = session.wallet(&mut arguments)?;
    let after = arguments.count("after")?;
    arguments.finish()?;
    if let Some(count) = after {
        wallet.skip_addresses(count.try_into().unwrap_or(usize::MAX)).await?;
    }
    wallet.new_address().await.map(text)
}

fn status(status: &InvoiceStatus) -> Value {
    let mut value = object([
        ("state", json!(status.state)),
        ("received", amount(status.received)),
        ("txids", status.txids.iter().map(text).collect()),
    ]);
    if !status.earlier.is_empty()
        && let Some(fields) = value.as_object_mut()
    {
        fields.insert("earlier".to_owned(), status.earlier.iter().map(text).collect());
    }
    value
}

/// Makes a request that the chain dates.
pub(super) async fn dated_request(session: &Session, arguments: Arguments) -> Result<Value, Error> {
    let (request, lifetime) = request_of(arguments)?;
    Invoice::issued_on(&session.chain, request, required("lifetimeSeconds", lifetime)?).await.map(text)
}

pub(super) async fn request_status(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let invoice: Invoice = arguments.parsed("link")?;
    arguments.finish()?;
    Ok(status(&invoice.poll(&session.chain, &Sightings::default()).await?.0))
}

/// Hands over each new status of a request, until it is paid in full or over. It also hands over each failed look as
/// an `outage`, and an empty one at the next success.
pub(super) async fn wait_for_request(session: &Session, call: u64, mut arguments: Arguments) -> Result<Value, Error> {
    let invoice: Invoice = arguments.parsed("link")?;
    arguments.finish()?;
    let host = session.chain.host();
    let known = Sightings::default();
    let mut last = None;
    let mut has_failed = false;
    loop {
        match invoice.poll(&session.chain, &known).await {
            Ok((found, is_over)) => {
                if std::mem::take(&mut has_failed) {
                    hand_over(call, object([("outage", Value::Null)])).await;
                }
                if last.replace(found.clone()).is_none_or(|last| last != found) {
                    hand_over(call, status(&found)).await;
                }
                if is_over {
                    return Ok(Value::Null);
                }
                host.sleep(POLL_INTERVAL).await;
            }
            // Time does not bring missing blocks back.
            Err(error) if error.is_of_one_node() && !matches!(error, Error::MissingBlocks { .. }) => {
                let doubt =
                    if matches!(error, Error::Behind { .. }) { ", or this machine's clock is wrong" } else { "" };
                host.notify(&format!("{error}{doubt}; trying again"));
                has_failed = true;
                hand_over(call, object([("outage", Failure::from(error).to_json())])).await;
                host.sleep(RETRY_DELAY).await;
            }
            Err(error) => return Err(error),
        }
    }
}

#[derive(Debug)]
struct Watched(Arc<Wallet>);

impl Addresses for Watched {
    fn owners(&self) -> Task<'_, Result<Vec<Owner>, Error>> {
        Box::pin(self.0.watched_owners())
    }
}

/// Hands over each payment to an address or a wallet. It ends only with an error.
pub(super) async fn payments(session: &Session, call: u64, mut arguments: Arguments) -> Result<Value, Error> {
    let account = Account::named(session, &mut arguments)?;
    let name = arguments.optional_text("name")?.unwrap_or_default();
    let from = arguments.count("from")?;
    arguments.finish()?;
    let chain = &session.chain;
    let client = chain.client().clone();
    let network = chain.network();
    let (first, wallet) = match account {
        Account::Address(owner) => (owner, None),
        Account::Wallet(wallet) => (wallet.home(), Some(wallet)),
    };
    let progress = PathBuf::from("payments").join(digest(&(network.genesis_hash, first, wallet.is_some(), &name)));
    let mut watcher = match &wallet {
        None => Watcher::new(client, (first, network.kind), &progress),
        Some(wallet) => {
            // A restored wallet does not know its addresses yet.
            wallet.owners().await?;
            Watcher::of_wallet(client, Arc::new(Watched(Arc::clone(wallet))), network.kind, &progress)
        }
    };
    watcher.trust = session.trust.clone();
    if let Some(first) = from
        && chain.host().read(progress).await?.is_none()
    {
        let next = unproven::network(chain.client()).await?.blocks.saturating_add(1);
        if first > next {
            return Err(Error::input(format!("`from` would skip payments, since the node's next block is {next}")));
        }
    }
    watcher.from = from;
    let receive = async |payment: Incoming| {
        if let (Some(wallet), Ok((owner, _))) = (&wallet, read_address(&payment.address)) {
            // The note only widens the search.
            let _ = wallet.note_used(owner).await;
        }
        hand_over(call, incoming(payment)).await;
        Ok(())
    };
    match Box::pin(watcher.run(&receive, |note| chain.host().notify(note))).await? {}
}
