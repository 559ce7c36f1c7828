//! Single transactions: look up, decode, build, send.

use super::build;
use super::define::{cost, methods};
use super::finality::TIMEOUT;
use super::receipts::SHORT;
use super::sending::{self, decoded};
use crate::query::{RpcError, code, current_finality, status_name};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, Param, optional, required};
use crate::rpc::params::Verbosity;
use crate::rpc::shape::{self, hex_of};
use crate::view::{Outcome, Pinned};
use timecoin_api::{self as api, Inputs, KnownTransaction, Location, RawTransaction, StatusName, TransactionDetails};
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::Signature;
use timecoin_protocol::transaction::{OutPoint, Transaction};

const SEVERAL: Param = required("rawtxs", "array", "canonical bytes in hexadecimal, up to 1,000 of them");
const MAX_FEE: Param = optional(
    "maxfee",
    "integer|string",
    "highest fee per transaction, in units; by default ten times the required fee, and at least 0.1 TIME",
);
pub(super) const ENTRIES: Param = optional(
    "entries",
    "boolean",
    "true: the bytes have the members and signatures of groups, as needed to verify or resend them (default false)",
);
const NO_WAIT: Param = optional(
    "nowait",
    "boolean",
    "true: refuse a payment that would have to wait in a nearly full pool (default false)",
);

methods![
    Method {
        name: "getrawtransaction",
        about: "Returns a transaction from the pool or a block.",
        params: &[
            required("txid", "string", "the transaction"),
            optional("verbose", "boolean|integer", "false (default): canonical bytes in hexadecimal; true: object"),
            ENTRIES,
        ],
        result: "the bytes, or the transaction",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000", true]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Storage(raw_transaction),
    },
    Method {
        name: "gettransaction",
        about: "Returns a transaction with its status and the owners of its inputs.",
        params: &[required("txid", "string", "the transaction")],
        result: "the transaction and its status",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000"]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Storage(transaction),
    },
    Method {
        name: "decoderawtransaction",
        about: "Decodes a transaction, which need not be signed or valid.",
        params: &[required("hex", "string", "canonical bytes in hexadecimal")],
        result: "the transaction",
        errors: &[code::DESERIALIZATION],
        example: r#"["00000000"]"#,
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(decode_raw_transaction),
    },
    Method {
        name: "createrawtransaction",
        about: "Builds an unsigned transaction. The fee is the sum of the inputs minus the sum of \
                the outputs.",
        params: &[
            required(
                "inputs",
                "array",
                "outputs to spend: [{\"txid\": hash, \"vout\": integer, \"amount\": units}, …]; \
                 the node looks up omitted amounts",
            ),
            required(
                "outputs",
                "array|object",
                "{address: units, …}, or a list of {address: units} or {\"amount\": units, \"address\": address} \
                 or {\"amount\": units, \"bond\" | \"unbonding\": {\"validator\": key, \"owner\": address}}",
            ),
            required(
                "signers",
                "array",
                "public keys in hexadecimal: one for each input owner, and the validator key of \
                 each new bond",
            ),
            optional(
                "memo",
                "string|object",
                "a note of up to 80 bytes (256 from rule set 2 on): a text, or {\"hex\": bytes}",
            ),
        ],
        result: "canonical bytes in hexadecimal, ending with 64 zero bytes for each signature, in ascending key order",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: r#"[[], {}, []]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Storage(create_raw_transaction),
    },
    Method {
        name: "sendrawtransaction",
        about: "Submits a signed transaction and returns once this node has accepted it. Use \
                waittransactionfinality to wait for finality. Resending is safe.",
        params: &[required("hex", "string", "canonical bytes in hexadecimal"), MAX_FEE, NO_WAIT],
        result: "the txid",
        errors: &[
            code::MISC,
            code::DESERIALIZATION,
            code::VERIFY,
            code::VERIFY_REJECTED,
            code::ALREADY_IN_CHAIN,
            code::IN_WARMUP,
        ],
        example: r#"["00000000"]"#,
        access: Access::Send,
        public: Some(cost::SEND),
        about_money: false,
        handler: Waiting(sending::send_raw_transaction),
    },
    Method {
        name: "sendandwait",
        about: "Submits a signed transaction, waits until it is final or rejected, and returns its status with \
                its receipt. Repeating the call is safe, also after a timeout.",
        params: &[required("hex", "string", "canonical bytes in hexadecimal"), TIMEOUT, MAX_FEE, NO_WAIT, SHORT],
        result: "the status, which is final, committed or rejected",
        errors: &[
            code::MISC,
            code::NOT_FOUND,
            code::INVALID_PARAMETER,
            code::DESERIALIZATION,
            code::VERIFY,
            code::VERIFY_REJECTED,
            code::IN_WARMUP
        ],
        example: r#"["00000000"]"#,
        access: Access::Send,
        public: Some(cost::SEND),
        about_money: false,
        handler: Waiting(sending::send_and_wait),
    },
    Method {
        name: "sendrawtransactions",
        about: "Submits several signed transactions, each as by sendrawtransaction. Parents must \
                precede their children.",
        params: &[SEVERAL, MAX_FEE, NO_WAIT],
        result: "a list in the same order, each entry a txid or an error",
        errors: &[code::DESERIALIZATION, code::INVALID_PARAMETER],
        example: r#"[["00000000"]]"#,
        access: Access::Send,
        public: Some(cost::SEND),
        about_money: false,
        handler: Waiting(sending::send_raw_transactions),
    },
    Method {
        name: "sendallandwait",
        about: "Submits several signed transactions together, and answers when each has the result that \
                sendandwait would give. Parents must precede their children. Ask for `short` receipts: if the \
                response gets too large, the call fails, although the transactions were sent.",
        params: &[SEVERAL, TIMEOUT, MAX_FEE, NO_WAIT, SHORT],
        result: "a list in the same order, each entry a status or an error",
        errors: &[code::MISC, code::DESERIALIZATION, code::INVALID_PARAMETER],
        example: r#"[["00000000"]]"#,
        access: Access::Send,
        public: Some(cost::SEND),
        about_money: false,
        handler: Waiting(sending::send_all_and_wait),
    },
    Method {
        name: "testmempoolaccept",
        about: "Returns whether each transaction would be accepted on its own, without submitting \
                it.",
        params: &[required("rawtxs", "array", "canonical bytes in hexadecimal, up to 25 of them"), MAX_FEE],
        result: "a list of verdicts in the same order",
        errors: &[code::MISC, code::DESERIALIZATION, code::INVALID_PARAMETER],
        example: r#"[["00000000"]]"#,
        access: Access::Read,
        public: Some(cost::SEND),
        about_money: false,
        handler: Async(sending::test_mempool_accept),
    },
];

/// Looks up a transaction in the pool or a block, and returns it with the groups among its signers.
fn find(context: &Context, txid: &Txid, with_entries: bool) -> Result<(KnownTransaction, Vec<api::Group>), RpcError> {
    let shape = |transaction: &Transaction, is_coinbase| {
        let shaped = shape::transaction(transaction, context.network(), is_coinbase);
        if with_entries { shape::with_entries(shaped, transaction) } else { shaped }
    };
    let Pinned { chain, pool, .. } = &*context.pinned();
    if let Some(entry) = pool.get(txid) {
        let location = Location { confirmations: 0, blockhash: None, position: None, time: None, time_ms: None };
        let transaction = shape(&entry.transaction, false);
        let known = KnownTransaction { transaction, status: status_name(&entry.status), height: None, location };
        return Ok((known, shape::groups(&entry.transaction)));
    }
    let stored = chain.transaction(txid)?.ok_or_else(RpcError::unknown_transaction)?;
    let time_ms = stored.block.block.header.time_ms;
    let location = Location {
        confirmations: context.confirmations(stored.height.0),
        blockhash: Some(stored.block.commit.block),
        position: Some(stored.position),
        time: Some(time_ms / 1_000),
        time_ms: Some(time_ms),
    };
    let transaction = shape(&stored.transaction, stored.position == 0);
    let height = Some(stored.height);
    let known = KnownTransaction { transaction, status: StatusName::Committed, height, location };
    Ok((known, shape::groups(&stored.transaction)))
}

fn raw_transaction(context: &Context, args: &Args) -> Result<RawTransaction, RpcError> {
    let verbose = args.optional::<Verbosity>("verbose")?.unwrap_or(Verbosity(0));
    let (known, _) = find(context, &args.required("txid")?, args.optional(ENTRIES.name)?.unwrap_or(false))?;
    Ok(match verbose {
        Verbosity(0) => RawTransaction::Hex(known.transaction.hex),
        _ => RawTransaction::Decoded(Box::new(known)),
    })
}

fn transaction(context: &Context, args: &Args) -> Result<TransactionDetails, RpcError> {
    let txid: Txid = args.required("txid")?;
    let (KnownTransaction { mut transaction, height, location, .. }, groups) = find(context, &txid, false)?;
    if let Inputs::Payment(inputs) = &mut transaction.vin {
        inputs.iter_mut().try_for_each(|input| add_owner(context, input))?;
    }
    let outcome = match height {
        // Its times are in the pool or in the recent outcomes, which may not know of the block yet.
        Some(height) => {
            let committed = Status::Committed(height);
            Outcome { status: committed.clone(), ..context.recent_outcome(&txid).unwrap_or(Outcome::new(committed)) }
        }
        None => context.pinned().pool.get(&txid).ok_or_else(RpcError::unknown_transaction)?.outcome(),
    };
    let api::Finality { status, times, .. } = current_finality(context, txid, &outcome);
    Ok(TransactionDetails { transaction, location, status, times, groups })
}

/// Adds the owner and the lock of the output that an input spends.
fn add_owner(context: &Context, input: &mut api::Input) -> Result<(), RpcError> {
    let spent = context.output(&OutPoint { txid: input.txid, index: input.vout })?;
    let spent = spent.map(|output| shape::output(&output, context.network()));
    (input.address, input.lock) = spent.map(|output| (output.address, output.lock)).unzip();
    Ok(())
}

fn decode_raw_transaction(context: &Context, args: &Args) -> Result<api::Transaction, RpcError> {
    Ok(shape::transaction(&decoded(&args.required("hex")?)?, context.network(), false))
}

fn create_raw_transaction(context: &Context, args: &Args) -> Result<String, RpcError> {
    let body = build::body(args, context)?;
    let signatures = vec![Signature([0; 64]); body.signers.len()];
    Ok(hex_of(&Transaction::new(body, signatures)))
}
