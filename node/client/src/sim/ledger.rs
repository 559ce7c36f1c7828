//! The truth: final transactions, blocks, and receipts that one validator signs.

use super::node::LAG_MS_MAX;
use super::world::START_MS;
use std::collections::BTreeMap;
use std::sync::LazyLock;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::block::{BlockPhase, BlockVote, Commit, CommitSignature, Header};
use timecoin_protocol::finality::{CertificateVote, Phase, VoteBatch};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{BlockHash, GenesisHash, Hash, MerklePath, Txid, merkle_path, merkle_root};
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::receipt::{Link, Receipt, ReceiptNetwork, ReceiptProof};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody};
use timecoin_protocol::trust::TrustedSet;
use timecoin_protocol::validator::{Epoch, Height, Round, ValidatorIndex};
use timecoin_testkit::{bond, devnet, header, key};

pub const TIME: u64 = UNITS_PER_TIME;
/// The height of a final transaction that no block holds yet.
pub const IN_POOL: u64 = u64::MAX;

/// The keys of the wallet's first addresses.
pub static KEYS: LazyLock<Vec<SecretKey>> = LazyLock::new(|| (0..130).map(|number| key(1, number)).collect());
pub static CUSTOMER: LazyLock<SecretKey> = LazyLock::new(|| key(2, 0));
static VALIDATOR: LazyLock<SecretKey> = LazyLock::new(|| key(3, 0));

/// Returns the owner of one of the wallet's addresses.
pub fn own(number: usize) -> Owner {
    Owner::from(&KEYS[number].public())
}

pub fn pay(to: Owner, units: u64) -> Output {
    Output { amount: Amount(units), lock: Lock::Address(to) }
}

pub const fn validator_of(output: Output) -> Option<PublicKey> {
    match output.lock {
        Lock::Bond { validator, .. } | Lock::Unbonding { validator, .. } => Some(validator),
        Lock::Address(_) => None,
    }
}

/// The rule sets of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    /// It begins at set 5, so every id has a coin.
    Coins,
    /// It stays at set 4, which refuses id coins.
    NoCoins,
    /// It begins at set 4, and may change to set 5 during the run.
    Upgraded,
}

/// A final transaction.
pub struct Final {
    pub transaction: Transaction,
    pub height: u64,
    /// The date at which it became final.
    pub time_ms: u64,
}

pub struct Coin {
    pub output: Output,
    /// Height of the block that made it.
    pub made: u64,
    /// Position of its spender among the final transactions.
    spender: Option<usize>,
}

pub struct Block {
    pub time_ms: u64,
    link: Option<Link>,
}

pub struct Ledger {
    pub genesis: Genesis,
    pub hash: GenesisHash,
    pub rules: Rules,
    /// Height of the block after which id coins may be spent.
    pub ids_from: Option<u64>,
    /// The spent id coins, each with the position of its spender among the final transactions.
    ids: BTreeMap<OutPoint, usize>,
    validators: Hash,
    /// Position of the validator that signs, in its set.
    signer: ValidatorIndex,
    pub finals: Vec<Final>,
    /// The blocks by height, with the genesis first.
    pub blocks: Vec<Block>,
    pub coins: BTreeMap<OutPoint, Coin>,
    /// Validators that have signed twice, each with the height of the block that slashes it.
    pub offenders: BTreeMap<PublicKey, u64>,
    /// Transactions on their way to the validators: date of arrival, and the node that holds each.
    pub travelling: Vec<(u64, Option<usize>, Transaction)>,
}

impl Ledger {
    /// Founds a network of `timed dev`, `age_ms` before the start of the run.
    pub fn new(rules: Rules, age_ms: u64, outputs: impl IntoIterator<Item = Output>) -> Self {
        let outputs = Vec::from_iter(outputs);
        // One validator must be a quorum.
        let bonds = outputs.iter().filter(|output| validator_of(**output).is_some());
        let weight = 1_000 * TIME + 3 * bonds.map(|bond| bond.amount.units()).sum::<u64>();
        let outputs = std::iter::once(bond(VALIDATOR.public(), weight)).chain(outputs);
        let mut genesis = Genesis { time_ms: START_MS - age_ms, ..devnet(crate::networks::DEV_NAME, 20, outputs) };
        genesis.begin_with(if rules == Rules::Coins { RuleSet::IDS } else { RuleSet::GROUPS });
        let coins =
            genesis.utxos().skip(1).map(|(at, utxo)| (at, Coin { output: utxo.output, made: 0, spender: None }));
        let validators = TrustedSet::of_genesis(&genesis).validators;
        Self {
            hash: genesis.hash(),
            rules,
            ids_from: (rules == Rules::Coins).then_some(0),
            ids: BTreeMap::new(),
            validators: validators.hash(),
            signer: validators.index_of(&VALIDATOR.public()).unwrap(),
            finals: Vec::new(),
            blocks: vec![Block { time_ms: genesis.time_ms, link: None }],
            coins: coins.collect(),
            offenders: BTreeMap::new(),
            travelling: Vec::new(),
            genesis,
        }
    }

    pub fn tip(&self) -> u64 {
        self.blocks.len() as u64 - 1
    }

    /// Returns whether the rules have id coins, for a node at this height.
    pub fn has_ids(&self, height: u64) -> bool {
        self.ids_from.is_some_and(|from| from <= height.min(self.tip()))
    }

    pub fn find(&self, txid: Txid) -> Option<&Final> {
        self.finals.iter().find(|done| done.transaction.txid() == txid)
    }

    /// Returns the txids of some transactions that are final or on their way.
    pub fn known(&self, is_wanted: fn(&TransactionBody) -> bool) -> Vec<Txid> {
        let finals = self.finals.iter().map(|done| &done.transaction);
        let all = finals.chain(self.travelling.iter().map(|(.., transaction)| transaction));
        all.filter(|transaction| is_wanted(&transaction.body)).map(Transaction::txid).collect()
    }

    /// Returns the final transactions with a memo.
    pub fn with_memo<'a>(&'a self, memo: &'a str) -> impl Iterator<Item = &'a Final> {
        self.finals.iter().filter(move |done| done.transaction.body.memo == memo.as_bytes())
    }

    /// Returns the spender of a coin among the transactions up to a height.
    pub fn spender(&self, coin: &OutPoint, height: u64) -> Option<&Final> {
        let position = if coin.is_id() { *self.ids.get(coin)? } else { self.coins.get(coin)?.spender? };
        Some(&self.finals[position]).filter(|spender| spender.height <= height)
    }

    /// Returns an output if it is unspent at a height.
    pub fn unspent(&self, at: &OutPoint, height: u64) -> Option<Output> {
        if at.is_id() {
            return at.id_output().filter(|_| self.has_ids(height) && self.spender(at, height).is_none());
        }
        let coin = self.coins.get(at).filter(|coin| coin.made <= height && self.spender(at, height).is_none());
        coin.map(|coin| coin.output)
    }

    /// Returns an owner's unspent outputs at a height.
    pub fn coins_of(&self, owner: Owner, height: u64) -> impl Iterator<Item = Input> {
        let owned = self.coins.iter().filter(move |(_, coin)| *coin.output.lock.owner() == owner);
        owned.filter_map(move |(at, _)| Some(Input { outpoint: *at, amount: self.unspent(at, height)?.amount }))
    }

    /// Returns an output, which may be spent.
    pub fn output(&self, at: &OutPoint) -> Output {
        at.id_output().unwrap_or_else(|| self.coins[at].output)
    }

    /// Returns the units of an output that are not slashed at a height.
    pub fn worth(&self, output: Output, height: u64) -> u64 {
        let is_slashed = validator_of(output).and_then(|key| self.offenders.get(&key)).is_some_and(|at| *at <= height);
        if is_slashed { output.amount.units() * 9 / 10 } else { output.amount.units() }
    }

    /// Lets the next block slash a validator.
    pub fn accuse(&mut self, validator: PublicKey) {
        let next = self.tip() + 1;
        self.offenders.entry(validator).or_insert(next);
    }

    /// Pays a reward. Unlike a real one, it is final before its block.
    pub fn reward(&mut self, output: Output, now_ms: u64) {
        let body = TransactionBody { outputs: vec![output], ..Self::coinbase(self.finals.len() as u64) };
        self.finalize(crate::keys::unsigned(body), now_ms);
    }

    /// Makes a transaction final, unless it is invalid or a coin of it is spent.
    pub fn finalize(&mut self, transaction: Transaction, now_ms: u64) {
        let body = &transaction.body;
        let is_spendable = |input: &Input| {
            let is_signed = |output: &Output| body.signers.iter().any(|key| Owner::from(key) == *output.lock.owner());
            self.unspent(&input.outpoint, IN_POOL)
                .is_some_and(|output| output.amount == input.amount && is_signed(&output))
        };
        if !body.inputs.iter().all(is_spendable) || body.fee().is_none() && !body.signers.is_empty() {
            return;
        }
        for at in body.outpoints() {
            if at.is_id() {
                self.ids.insert(*at, self.finals.len());
            } else {
                self.coins.get_mut(at).unwrap().spender = Some(self.finals.len());
            }
        }
        for (index, output) in (0..).zip(&body.outputs) {
            let coin = Coin { output: *output, made: IN_POOL, spender: None };
            self.coins.insert(OutPoint { txid: transaction.txid(), index }, coin);
        }
        self.finals.push(Final { transaction, height: IN_POOL, time_ms: now_ms });
    }

    /// Lets the customer pay an address at once. Its signature is never checked.
    pub fn income(&mut self, to: Owner, units: u64, memo: &str, now_ms: u64) -> Txid {
        self.advance(now_ms);
        let customer = Owner::from(&CUSTOMER.public());
        let input = self.coins_of(customer, IN_POOL).max_by_key(|input| input.amount).unwrap();
        let outputs = vec![pay(to, units), pay(customer, input.amount.units() - units - 11_000)];
        let body =
            TransactionBody { inputs: vec![input], outputs, memo: memo.into(), signers: vec![CUSTOMER.public()] };
        let transaction = crate::keys::unsigned(body);
        let txid = transaction.txid();
        self.finalize(transaction, now_ms);
        txid
    }

    /// Delivers the transactions and makes the blocks that are due. Empty blocks that nobody could
    /// have seen are left out.
    pub fn advance(&mut self, now_ms: u64) {
        self.travelling.sort_by_key(|(arrival_ms, ..)| *arrival_ms);
        while self.travelling.first().is_some_and(|(arrival_ms, ..)| *arrival_ms <= now_ms) {
            let (arrival_ms, _, transaction) = self.travelling.remove(0);
            self.make_blocks(arrival_ms);
            self.finalize(transaction, arrival_ms);
        }
        self.make_blocks(now_ms);
    }

    fn make_blocks(&mut self, now_ms: u64) {
        let interval_ms = self.genesis.params.block_interval_ms;
        let has_payments = self.finals.last().is_some_and(|last| last.height == IN_POOL);
        // The block in the middle is the tip of nodes that lag.
        for (has_payments, now_ms) in [(has_payments, now_ms), (false, now_ms - LAG_MS_MAX), (false, now_ms)]
            .into_iter()
            .skip((!has_payments).into())
        {
            let due_ms = self.blocks.last().unwrap().time_ms + interval_ms;
            if due_ms <= now_ms {
                self.blocks.push(Block { time_ms: if has_payments { due_ms } else { now_ms }, link: None });
                let height = self.tip();
                self.finals.iter_mut().for_each(|done| done.height = done.height.min(height));
                self.coins.values_mut().for_each(|coin| coin.made = coin.made.min(height));
            }
        }
    }

    pub fn coinbase(height: u64) -> TransactionBody {
        TransactionBody {
            inputs: Vec::new(),
            outputs: Vec::new(),
            memo: height.to_le_bytes().into(),
            signers: Vec::new(),
        }
    }

    fn txids(&self, height: u64) -> Vec<Txid> {
        let transfers = self.finals.iter().filter(|done| done.height == height).map(|done| done.transaction.txid());
        std::iter::once(Self::coinbase(height).txid()).chain(transfers).collect()
    }

    /// Returns a block's signed header.
    pub fn link(&mut self, height: u64) -> Link {
        if self.blocks[height as usize].link.is_none() {
            let header = Header {
                time_ms: self.blocks[height as usize].time_ms,
                transactions_root: merkle_root(&self.txids(height)),
                next_validators: self.validators,
                ..header(BlockHash([0; 32]), Height(height))
            };
            let (block, round) = (header.hash(), Round(0));
            let vote = BlockVote::sign(
                Epoch(0),
                header.height,
                round,
                BlockPhase::Precommit,
                Some(block),
                &VALIDATOR,
                &self.hash,
            );
            let signatures = vec![CommitSignature { validator: self.signer, signature: vote.signature }];
            let commit = Commit { height: header.height, round, block, signatures };
            self.blocks[height as usize].link = Some(Link { header, commit, next_validators: None });
        }
        self.blocks[height as usize].link.clone().unwrap()
    }

    /// Returns the receipt of a final transaction.
    pub fn receipt(&mut self, payment: TransactionBody, height: u64) -> String {
        let txid = payment.txid();
        let proof = if height == IN_POOL {
            let VoteBatch { voter, signature, .. } =
                VoteBatch::sign(Epoch(0), vec![(Phase::Commit, txid)], &VALIDATOR, &self.hash);
            let path = MerklePath { index: 0, leaves: 1, siblings: Vec::new() };
            ReceiptProof::Votes(vec![CertificateVote { voter, path, signature }])
        } else {
            let txids = self.txids(height);
            ReceiptProof::Block(merkle_path(&txids, txids.iter().position(|other| *other == txid).unwrap()).unwrap())
        };
        let path = Vec::from_iter(Some(height.min(self.tip())).filter(|last| *last > 0).map(|last| self.link(last)));
        Receipt { network: ReceiptNetwork::Hash(self.hash), payment, proof, path }.text()
    }
}
