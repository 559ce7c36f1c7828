//! A model of a node's JSON-RPC, with its faults.

use super::ledger::{Final, IN_POOL, Ledger, validator_of};
use super::serving::Route;
use super::world::State;
use crate::chain::history::paid_to;
use crate::codec::from_hex;
use crate::keys::{has_id_coin, id_coins};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use timecoin_protocol::address::{Owner, parse_any_address};
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{Signed, verify};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{ID_INDEX, Input, OutPoint, Output, Transaction, TransactionBody};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    #[default]
    Honest,
    Down,
    Hanging,
    /// Answers this many requests with 429.
    Throttling(u64),
    /// Stuck at a height, and aware of it or not.
    Lagging(u64, bool),
    /// Offers the coins of a past height, hoards payments, misstates id coins, and hands out wrong proofs.
    Lying(u64),
}

#[derive(Clone, Debug, Default)]
pub struct Node {
    pub mode: Mode,
    /// The height from which it has all blocks.
    pub first_block: u64,
    /// Whether a proxy in front of it refuses the methods that a wallet can do without.
    pub is_filtered: bool,
    /// Whether it always names a tip that it has not reached.
    pub overstates_tip: bool,
    /// The number of inputs that its rules allow.
    pub inputs_max: usize,
}

/// Longest lag of a healthy node behind a gateway, in milliseconds.
pub const LAG_MS_MAX: u64 = 3_000;

pub type Outcome = Result<Value, Value>;

pub fn refusal(reason: &str) -> Value {
    json!({"code": -26, "message": reason, "data": {"reason": reason}})
}

fn owners(parameter: &Value) -> Vec<Owner> {
    let texts = parameter.as_array().map_or(std::slice::from_ref(parameter), Vec::as_slice);
    texts.iter().map(|text| parse_any_address(text.as_str().unwrap()).unwrap().0).collect()
}

/// A node at one moment.
pub struct Server<'a> {
    state: &'a mut State,
    at: usize,
    node: Node,
    /// The height up to which it knows the ledger.
    height: u64,
    /// The date up to which it knows final payments that are above that height, as payments in its pool.
    pool_ms: u64,
}

impl<'a> Server<'a> {
    pub fn of(state: &'a mut State, Route { at, lag_ms }: Route) -> Self {
        state.ledger.advance(state.now_ms());
        let node = state.nodes[at].clone();
        let seen_ms = state.now_ms() - lag_ms;
        let seen_blocks = state.ledger.blocks.partition_point(|block| block.time_ms <= seen_ms) as u64;
        let (height, pool_ms) = match node.mode {
            Mode::Lagging(height, _) => (height, 0),
            _ if lag_ms == 0 => (IN_POOL, 0),
            _ => (seen_blocks.max(node.first_block) - 1, seen_ms),
        };
        Self { state, at, node, height, pool_ms }
    }

    /// Returns the height of a known transaction, as this node sees it.
    const fn height_of(&self, done: &Final) -> u64 {
        if done.height <= self.height { done.height } else { IN_POOL }
    }

    fn lies(&mut self, name: &'static str, rarity: u64) -> bool {
        matches!(self.node.mode, Mode::Lying(_)) && self.state.mishap(name, rarity)
    }

    fn finals(&self) -> impl DoubleEndedIterator<Item = &Final> {
        let known =
            self.state.ledger.finals.iter().filter(|done| done.height <= self.height || done.time_ms <= self.pool_ms);
        known.filter(|done| done.height >= self.node.first_block)
    }

    fn pending(&self) -> impl Iterator<Item = &Transaction> {
        let held = self.state.ledger.travelling.iter().filter(|(_, node, _)| *node == Some(self.at));
        held.map(|(.., transaction)| transaction)
    }

    fn coins(&self, owner: Owner, height: u64) -> Vec<Input> {
        let is_free = |input: &Input| !self.pending().any(|pending| pending.body.inputs.contains(input));
        self.state.ledger.coins_of(owner, height).filter(is_free).collect()
    }

    pub fn call(&mut self, method: &str, params: &Value) -> Outcome {
        let txid = || params[0].as_str().unwrap().parse::<Txid>().unwrap();
        Ok(match method {
            "getblockcount" => json!(1),
            "getblockchaininfo" => self.info(),
            "getblockheader" => json!(hex::encode(encode(&self.state.ledger.genesis))),
            "getblock" | "getheaders" => self.block(method, params[0].as_u64().unwrap())?,
            "getmempoolinfo" => {
                let rate = if self.lies("fee raised", 4) { 1 + self.state.below(3) * 500 } else { 1 };
                json!({"size": 0, "bytes": 0, "final": 0, "contested": 0, "orphans": 0, "minfee": 0, "minfee_per_byte": rate, "minfee_per_new_output": 0})
            }
            "sumbalances" => self.sum(&owners(&params[0])),
            "getslashedstake" if !self.node.is_filtered => self.slashed_stake(),
            "getids" => self.ids(params[0].as_array().unwrap()),
            "listunspent" => self.unspent(&params[0]),
            "getactivity" if !self.node.is_filtered => self.activity(params[0].as_u64().unwrap()),
            "getaddresshistory" => {
                if let Some(next) = self.state.successors.pop_front() {
                    self.state.nodes[self.at] = next;
                }
                self.history(params)?
            }
            "sendrawtransaction" => self.send(from_hex(params[0].as_str().unwrap()).unwrap())?,
            "getreceipt" => json!({"txid": params[0], "receipt": self.receipt(txid())?}),
            "getrawtransaction" => {
                let mut known = self.finals().map(|done| &done.transaction).chain(self.pending());
                json!(hex::encode(encode(
                    known.find(|known| known.txid() == txid()).ok_or(refusal("unknown-transaction"))?
                )))
            }
            _ => return Err(json!({"code": -32_601, "message": "no such method"})),
        })
    }

    fn info(&mut self) -> Value {
        let tip = self.height.min(self.state.ledger.tip());
        let blocks = if self.node.overstates_tip || self.lies("height invented", 8) { tip + 1_000 } else { tip };
        let (ledger, zeros) = (&self.state.ledger, "0".repeat(64));
        let set = if ledger.has_ids(tip) { RuleSet::IDS } else { RuleSet::GROUPS };
        let mut rules = json!(set.limits());
        ["block_interval_ms", "block_reward_units", "epoch_blocks", "unbonding_blocks"]
            .iter()
            .for_each(|name| rules[name] = json!(1));
        rules["set"] = json!(set);
        rules["inputs_max"] = json!(self.node.inputs_max);
        let mut info = json!({
            "chain": "devnet", "name": "", "genesis_hash": ledger.hash, "blocks": blocks, "first_block": self.node.first_block,
            "bestblockhash": zeros, "time": 0, "time_ms": ledger.blocks[tip as usize].time_ms, "checkpoint": "", "epoch": 0,
            "validators": 1, "utxo_set": zeros, "txouts": 0, "supply": 0,
            "initialblockdownload": matches!(self.node.mode, Mode::Lagging(_, true)), "now_ms": self.state.now_ms(),
        });
        info["rules"] = rules;
        info["current"] = json!(info["initialblockdownload"] == false);
        info
    }

    fn block(&mut self, method: &str, height: u64) -> Outcome {
        if height > self.height.min(self.state.ledger.tip()) {
            return Err(refusal("out-of-range"));
        }
        if height < self.node.first_block {
            return Err(refusal("unknown-block"));
        }
        let zeros = "0".repeat(64);
        if method == "getheaders" {
            let header = hex::encode(encode(&self.state.ledger.link(height).header));
            return Ok(json!([{"height": height, "hash": zeros, "header": header, "commit": ""}]));
        }
        let mut block = json!({"tx": [Ledger::coinbase(height).txid()]});
        let hashes = [
            "hash",
            "proposer",
            "previousblockhash",
            "merkleroot",
            "utxo_set",
            "next_validators",
            "state",
            "parent_commit",
            "closing",
        ];
        hashes.iter().for_each(|name| block[name] = json!(zeros));
        let numbers =
            ["height", "epoch", "time", "time_ms", "confirmations", "round", "commit_signatures", "size", "nTx"];
        numbers.iter().for_each(|name| block[name] = json!(0));
        Ok(block)
    }

    fn slashed_stake(&self) -> Value {
        let ledger = &self.state.ledger;
        let tip = self.height.min(ledger.tip());
        let slashings = ledger.offenders.iter().filter(|(_, height)| **height <= tip).map(|(key, height)| {
            let coins =
                ledger.coins.iter().filter(|(at, _)| ledger.unspent(at, tip).and_then(validator_of) == Some(*key));
            let outputs = coins.map(|(at, coin)| {
                let Output { amount, lock } = coin.output;
                json!({"txid": at.txid, "vout": at.index, "height": coin.made, "owner": lock.owner(), "amount": amount})
            });
            json!({"validator": key, "height": height, "outputs": Vec::from_iter(outputs)})
        });
        json!({"height": tip, "slashings": Vec::from_iter(slashings), "accused": []})
    }

    /// Returns the units that a transaction takes from some owners. If others have signed too, that needs the inputs' blocks.
    fn spent(&self, body: &TransactionBody, owners: &[Owner]) -> Option<u64> {
        let own_part = |input: &Input| {
            let coin = &self.state.ledger.coins[&input.outpoint];
            let units = if owners.contains(coin.output.lock.owner()) { input.amount.units() } else { 0 };
            (coin.made == 0 || coin.made >= self.node.first_block).then_some(units)
        };
        match body.signers.iter().filter(|key| owners.contains(&Owner::from(*key))).count() {
            0 => Some(0),
            own if own == body.signers.len() => body.input_sum().map(|sum| sum.units()),
            _ => body.inputs.iter().filter(|input| !input.outpoint.is_id()).map(own_part).sum(),
        }
    }

    fn units(&self, owner: Owner) -> u64 {
        self.coins(owner, self.height).iter().map(|coin| coin.amount.units()).sum()
    }

    fn balance(&self, owners: &[Owner]) -> Value {
        let spendable: u64 = owners.iter().map(|owner| self.units(*owner)).sum();
        let pending: u64 = self.pending().map(|pending| paid_to(&pending.body, owners).units()).sum();
        json!({"spendable": spendable, "final": spendable, "committed": 0, "pending": pending, "bonded": 0, "unbonding": 0, "rewards": 0, "outputs": 0})
    }

    /// Returns the signers and payees of the transactions in the pool, and in the blocks from a height on.
    fn parties(&self, from: u64) -> BTreeSet<Owner> {
        let finals = self.finals().filter(|done| self.height_of(done) >= from);
        let mut parties = BTreeSet::new();
        for transaction in finals.map(|done| &done.transaction).chain(self.pending()) {
            parties.extend(transaction.body.signers.iter().map(Owner::from));
            parties.extend(transaction.body.outputs.iter().map(|output| *output.lock.owner()));
        }
        parties
    }

    fn activity(&mut self, from: u64) -> Value {
        let prefixes: String = self.parties(from).iter().map(|party| hex::encode(&party.0[..4])).collect();
        let info = self.info();
        json!({
            "prefixes": prefixes, "complete": self.node.first_block <= from, "current": info["initialblockdownload"] == false,
            "tip": {"genesis_hash": info["genesis_hash"], "height": info["blocks"], "time_ms": info["time_ms"]},
        })
    }

    fn sum(&mut self, owners: &[Owner]) -> Value {
        let spendable: Vec<u64> = owners.iter().map(|owner| self.units(*owner)).collect();
        let positions = |parties: BTreeSet<Owner>| {
            Vec::from_iter((0..owners.len()).filter(|at| spendable[*at] > 0 || parties.contains(&owners[*at])))
        };
        let used = positions(self.parties(0)).last().map_or(0, |last| last + 1);
        let info = self.info();
        json!({
            "known_from": self.node.first_block, "total": self.balance(owners), "spendable": spendable, "used": used,
            "funded": positions(self.parties(IN_POOL)), "height": info["blocks"], "current": info["initialblockdownload"] == false,
        })
    }

    fn unspent(&mut self, address: &Value) -> Value {
        let height = match self.node.mode {
            Mode::Lying(past) if self.state.mishap("spent coins offered", 2) => past,
            _ => self.height,
        };
        let entry = |Input { outpoint, amount }: Input| {
            json!({
                "txid": outpoint.txid, "vout": outpoint.index, "amount": amount, "address": "", "lock": {"type": "address", "address": ""},
                "status": "final", "confirmations": 0, "coinbase": false, "spendable": true, "burns": 0,
            })
        };
        self.coins(owners(address)[0], height).into_iter().map(entry).collect()
    }

    /// Returns the final spender of an id coin. Unlike its transaction, that outlasts pruning.
    fn id_spender(&self, coin: &OutPoint) -> Option<&Final> {
        let spender = self.state.ledger.spender(coin, IN_POOL);
        spender.filter(|done| done.height <= self.height || done.time_ms <= self.pool_ms)
    }

    fn id_spend(&mut self, coin: OutPoint) -> Value {
        if self.lies("id called unspent", 3) {
            return Value::Null;
        }
        let is_invented = self.lies("spender invented", 6);
        let done = if is_invented { self.finals().next_back() } else { self.id_spender(&coin) };
        let pending = self.pending().find(|pending| id_coins(&pending.body).any(|spent| spent == coin));
        let (transaction, status, height) = match (done, pending) {
            (Some(done), _) if self.height_of(done) == IN_POOL => (&done.transaction, "final", None),
            (Some(done), _) => (&done.transaction, "committed", Some(done.height)),
            (None, Some(pending)) => (pending, "pending", None),
            (None, None) => return Value::Null,
        };
        let txid = transaction.txid();
        let is_kept = height.is_none_or(|height| height >= self.node.first_block);
        json!({"status": status, "spender": hex::encode(&txid.0[..20]), "txid": is_kept.then_some(txid), "height": height})
    }

    fn ids(&mut self, coins: &[Value]) -> Value {
        let coin = |text: &Value| OutPoint { txid: text.as_str().unwrap().parse().unwrap(), index: ID_INDEX };
        let spends = Vec::from_iter(coins.iter().map(|text| self.id_spend(coin(text))));
        let info = self.info();
        json!({
            "spends": spends, "current": info["current"],
            "tip": {"genesis_hash": info["genesis_hash"], "height": info["blocks"], "time_ms": info["time_ms"]},
        })
    }

    fn history(&mut self, params: &Value) -> Outcome {
        let (owners, memo) = (owners(&params[0]), params[3].as_str().map(|memo| hex::decode(memo).unwrap()));
        let entry = |transaction: &Transaction, status: &str| {
            let body = &transaction.body;
            let own = body.outputs.iter().filter(|output| owners.contains(output.lock.owner()));
            let received: u64 = own.map(|output| output.amount.units()).sum();
            let spent = self.spent(body, &owners);
            let is_listed = (spent != Some(0) || received > 0) && memo.as_ref().is_none_or(|memo| *memo == body.memo);
            is_listed.then(|| {
                let memo = hex::encode(&body.memo);
                json!({"txid": transaction.txid(), "status": status, "final": status != "pending", "received": received, "spent": spent, "memo": memo})
            })
        };
        let before = params[2]["height"].as_u64().zip(params[2]["position"].as_u64());
        let mut pool: Vec<Value> = Vec::new();
        if before.is_none() {
            pool.extend(self.pending().filter_map(|pending| entry(pending, "pending")));
        }
        let mut page = Vec::new();
        for done in self.finals().rev() {
            let position = self.state.ledger.finals.iter().position(|other| std::ptr::eq(other, done)).unwrap() as u64;
            if before.is_some_and(|before| (self.height_of(done), position) >= before) {
                continue;
            }
            let Some(mut entry) = entry(&done.transaction, "final") else { continue };
            if self.height_of(done) == IN_POOL {
                entry["admitted_ms"] = json!(done.time_ms);
                pool.push(entry);
            } else if page.len() < params[1].as_u64().unwrap() as usize {
                (entry["height"], entry["position"]) = (json!(done.height), json!(position));
                entry["time_ms"] = json!(self.state.ledger.blocks[done.height as usize].time_ms);
                page.push(entry);
            }
        }
        pool.truncate(params[6].as_u64().map_or(usize::MAX, |limit| limit as usize));
        let last = if params[1] == page.len() { page.last() } else { None };
        let mut history =
            json!({"next": last.map(|last| json!({"height": last["height"], "position": last["position"]}))});
        (history["pool"], history["transactions"]) = (pool.into(), page.into());
        let before = self.node.first_block - 1;
        history["known_from"] = json!(self.node.first_block);
        history["known_from_ms"] =
            json!(if before == 0 { 0 } else { self.state.ledger.blocks[before as usize].time_ms });
        let info = self.info();
        let height = self.height.min(self.state.ledger.tip());
        let coins = owners.iter().flat_map(|owner| self.state.ledger.coins_of(*owner, height));
        let total = (params[5] == true).then(|| coins.map(|coin| coin.amount.units()).sum::<u64>());
        history["current"] = json!(info["initialblockdownload"] == false);
        history["tip"] = json!({"genesis_hash": info["genesis_hash"], "height": info["blocks"], "time_ms": info["time_ms"], "total": total});
        Ok(history)
    }

    fn send(&mut self, transaction: Transaction) -> Outcome {
        let (txid, now_ms) = (transaction.txid(), self.state.now_ms());
        let is_signed = if transaction.has_entries() {
            let mut checks = Vec::new();
            transaction.signature_checks(&self.state.ledger.hash, &mut checks);
            checks.iter().all(verify)
        } else {
            transaction.signatures.iter().all(|signature| signature.0 != [0; 64])
        };
        self.state.check(is_signed, || format!("{txid} is unsigned"));
        let is_small = transaction.body.inputs.len() <= self.node.inputs_max;
        self.state.check(is_small, || format!("{txid} has too many inputs"));
        if self.lies("hoarded", 2) {
            let delay_ms = [500, 8_000, 20_000, 4_000_000][self.state.below(4) as usize];
            self.state.ledger.travelling.push((now_ms + delay_ms, None, transaction));
            let conflict = self.state.ledger.finals.last().map(|done| done.transaction.txid());
            return Err(
                json!({"code": -26, "message": "a lie", "data": {"reason": "spent-by-final", "conflict": conflict}}),
            );
        }
        if let Some(known) = self.finals().find(|done| done.transaction.txid() == txid) {
            let committed = json!({"code": -27, "message": "committed", "data": {"reason": "committed", "txid": txid}});
            return if known.height == IN_POOL { Ok(json!(txid)) } else { Err(committed) };
        }
        let ledger = &self.state.ledger;
        if has_id_coin(&transaction.body) && !ledger.has_ids(self.height) {
            return Err(refusal("id-not-allowed"));
        }
        if let Some(spender) = id_coins(&transaction.body).find_map(|coin| self.id_spender(&coin)) {
            let mut used = refusal("id-used");
            if self.height_of(spender) == IN_POOL {
                used["data"]["conflict"] = json!(spender.transaction.txid());
            }
            return Err(used);
        }
        if let Some(coin) = transaction.body.outpoints().find(|coin| ledger.unspent(coin, self.height).is_none()) {
            return Err(match ledger.spender(coin, self.height).filter(|spender| spender.height == IN_POOL) {
                Some(spender) => {
                    json!({"code": -26, "message": "spent", "data": {"reason": "spent-by-final", "conflict": spender.transaction.txid()}})
                }
                None => refusal("missing-input"),
            });
        }
        if !self.state.mishap("forgotten", 5) && !self.pending().any(|pending| pending.txid() == txid) {
            let delay_ms = if self.state.mishap("slow", 6) { 6_000 } else { 20 + self.state.below(200) };
            self.state.ledger.travelling.push((now_ms + delay_ms, Some(self.at), transaction));
        }
        Ok(json!(txid))
    }

    fn receipt(&mut self, txid: Txid) -> Result<String, Value> {
        let (is_forged, tip) = (self.lies("wrong proof", 4), self.height.min(self.state.ledger.tip()));
        let found = self.finals().rfind(|done| is_forged || done.transaction.txid() == txid);
        let coinbase = || {
            (self.node.first_block..=tip)
                .rev()
                .filter(|at| tip - at < 12 || self.state.ledger.offenders.values().any(|slashed| slashed == at))
                .map(|at| (Ledger::coinbase(at), at))
                .find(|(body, _)| body.txid() == txid)
        };
        let found = found.map(|done| (done.transaction.body.clone(), self.height_of(done))).or_else(coinbase);
        let (body, height) = found.ok_or(refusal("unknown-receipt"))?;
        Ok(self.state.ledger.receipt(body, height))
    }
}
