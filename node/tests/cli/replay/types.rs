//! The types of `timecoin-api` read the release's results, so a new client works with its nodes.

use super::{Entry, recording};
use serde::de::DeserializeOwned;
use serde_json::Value;
use timecoin_api as api;

fn parse<T: DeserializeOwned>(result: &Value) -> serde_json::Result<()> {
    T::deserialize(result).map(drop)
}

/// Parses the result of a method, or the content of a notification with this name.
fn parse_as_typed(name: &str, result: &Value) -> serde_json::Result<()> {
    let parse = match name {
        "addpeer" => parse::<api::PeerAdded>,
        "banpeer" => parse::<api::PeerBanned>,
        "decoderawtransaction" => parse::<api::Transaction>,
        "droppeer" => parse::<api::PeerDropped>,
        "estimatefee" => parse::<api::FeeEstimate>,
        "explaintransaction" => parse::<api::Explanation>,
        "exportsnapshot" => parse::<api::Snapshot>,
        "getaddresshistory" => parse::<api::History>,
        "getbalance" => parse::<api::Balance>,
        "getbalances" => parse::<api::Balances>,
        "getblock" => parse::<api::AtHeight<api::Block>>,
        "getblockchaininfo" => parse::<api::ChainInfo>,
        "getblockheader" => parse::<api::AtHeight<api::ChainHeader>>,
        "getconsensusinfo" => parse::<api::ConsensusInfo>,
        "getheaderpath" | "getheaders" => parse::<Vec<api::SignedHeader>>,
        "getmempoolentry" => parse::<api::PoolEntry>,
        "getmempoolinfo" => parse::<api::PoolInfo>,
        "getnetworkinfo" => parse::<api::NetworkInfo>,
        "getpeerinfo" => parse::<Vec<api::Peer>>,
        "getrawmempool" => parse::<api::Pool>,
        "getrawtransaction" => parse::<api::RawTransaction>,
        "getreceipt" => parse::<api::Receipt>,
        "getslashedstake" => parse::<api::SlashedStake>,
        "gettransaction" => parse::<api::TransactionDetails>,
        "gettransactionfinality" | "sendandwait" | "waittransactionfinality" | "finality" => {
            parse::<api::FinalityWithReceipt>
        }
        "gettxout" => parse::<Option<api::TxOut>>,
        "gettxoutsetinfo" => parse::<api::OutputSet>,
        "getvalidators" => parse::<api::Validators>,
        "getvalidatortable" => parse::<api::ValidatorTable>,
        "listbanned" => parse::<Vec<api::Ban>>,
        "listunspent" => parse::<Vec<api::Unspent>>,
        "masternodelist" => parse::<Vec<api::Masternode>>,
        "masternodestatus" => parse::<api::MasternodeStatus>,
        "selectcoins" => parse::<api::Selection>,
        "sendrawtransactions" => parse::<Vec<api::Submission>>,
        "setloglevel" => parse::<api::LogFilterChange>,
        "sumbalances" => parse::<api::BalanceSum>,
        "testmempoolaccept" => parse::<Vec<api::Verdict>>,
        "unbanpeer" => parse::<api::PeerUnbanned>,
        "validateaddress" => parse::<api::AddressCheck>,
        "address" => parse::<api::AddressNews>,
        "block" => parse::<api::NewBlock>,
        "getactivity" => parse::<api::Activity>,
        "getids" => parse::<api::Ids>,
        "sendallandwait" => parse::<Vec<api::Settlement>>,
        // The recording has only a summary of it.
        "rpc.discover" => return Ok(()),
        _ if !result.is_object() && !result.is_array() => return Ok(()),
        _ => panic!("{name} has no type here"),
    };
    parse(result)
}

#[test]
fn the_results_of_the_release_parse_as_the_shared_types() {
    let mut unparsed = Vec::new();
    for Entry { step, answer } in recording() {
        let method = step.method();
        let result = answer["body"].get("result").filter(|_| answer["body"]["error"].is_null());
        let messages = answer.as_array().into_iter().flatten();
        let news = messages.filter_map(|message| Some((message["method"].as_str()?, message["params"].get("result")?)));
        for (name, result) in result.map(|result| (method.as_str(), result)).into_iter().chain(news) {
            unparsed.extend(parse_as_typed(name, result).err().map(|error| format!("{name}: {error}: {result}")));
        }
    }
    assert!(unparsed.is_empty(), "{}", unparsed.join("\n"));
}
