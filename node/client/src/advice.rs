//! Advice about errors, in the terms of `time-cli`. The JavaScript package has its own in `bridge/failure.rs`.

use crate::error::{PAID_CONTENT, TRUST_CONTENT};
use crate::keys::{BuildError, format_time};
#[cfg(not(target_family = "wasm"))]
use crate::keys::{KeystoreError, PrivateFileError};
use crate::text::{date, printable};
use crate::{Cause, Error, Remedy, RpcFailure};
use serde_json::Value;
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::bounds::{BURN_DIVISOR, UNBONDING_UNITS_MIN};

const NO_ANSWER: &str = "is the node running, and is this its rpc.listen or rpc.public_listen?";

impl Error {
    /// Returns advice for users of `time-cli`, if the message has none.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Rpc(error) => error.hint(),
            #[cfg(not(target_family = "wasm"))]
            Self::Keystore(KeystoreError::File(PrivateFileError::Missing(_))) => Some(
                "make a wallet with `time-cli wallet create --network NETWORK`, name another one with --keystore, or \
                 use the accounts of `timed dev` with --dev"
                    .to_owned(),
            ),
            #[cfg(not(target_family = "wasm"))]
            Self::File(PrivateFileError::Malformed { expected: TRUST_CONTENT, .. }) => {
                Some("delete the file, and name the network with --genesis HASH".to_owned())
            }
            #[cfg(not(target_family = "wasm"))]
            Self::File(PrivateFileError::Malformed { expected: PAID_CONTENT, .. }) => Some(
                "the file says that this order was paid; look for it in `time-cli history`. Without the file, the \
                 order can be paid again"
                    .to_owned(),
            ),
            Self::Build(BuildError::FeeTooHigh { fee, .. }) => Some(format!(
                "check --fee-rate, which is in units per byte. Each output beyond the number of inputs costs as much \
                 as 10,000 bytes, and a tenth of a bond burns if its validator signed conflicting votes. To allow \
                 this fee, add --max-fee {}",
                format_time(with_margin(*fee))
            )),
            Self::Usage { remedy, .. } => Some(remedy_hint(*remedy)),
            Self::Unproven { is_at_checkpoint: true, .. } => Some(cause_hint(Cause::Checkpoint).to_owned()),
            Self::Unproven { .. } => Some("ask another node with --rpc".to_owned()),
            Self::OtherNetwork { .. } => Some(
                "check --rpc. If the network was replaced on purpose, name it with --genesis HASH; a wallet needs that \
                 once, in `time-cli wallet move`"
                    .to_owned(),
            ),
            Self::TrustExpired => Some(
                "give a recent block from a source that you trust with --trust HEIGHT:HASH:TIME_MS, or in TIME_CLI_TRUST"
                    .to_owned(),
            ),
            Self::AlreadyPaid(_) => Some("add --again to pay it a second time".to_owned()),
            Self::PaidByCopy(_) => Some(
                "repeat the command of each that had an id, with --paid-by TXID. Then accept the rest with --again, \
                 once. These questions end after `time-cli wallet publish`, which needs rule set 5"
                    .to_owned(),
            ),
            Self::Unaccounted(_) => Some(
                "for missing blocks, add an archive node to --rpc. If this state directory has made all payments with \
                 ids, add --again, once. These questions end after `time-cli wallet publish`, which needs rule \
                 set 5"
                    .to_owned(),
            ),
            Self::IdUsed { .. } => Some(
                "do not pay it under another id. Ask with the state directory that used it, or add an archive node to \
                 --rpc. Only the former knows the outcome of an id that `wallet publish` has written"
                    .to_owned(),
            ),
            Self::NotFinal { .. } => Some("repeat this command with this wallet; only one try can succeed".to_owned()),
            Self::MissingBlocks { .. } => Some("add a node that has them, such as an archive node, to --rpc".to_owned()),
            Self::Incomplete { since_ms, .. } => {
                let later = since_ms.map(|since_ms| format!(", or begin later, with `--since {}`", date(since_ms)));
                Some(format!("add an archive node of a current version to --rpc{}", later.unwrap_or_default()))
            }
            Self::UnknownAddresses => Some(
                "say once how many addresses it has handed out at most, with `--after N`. An archive node in --rpc shows \
                 them too, unless the wallet has money in the genesis"
                    .to_owned(),
            ),
            Self::Behind { .. } => Some("wait for it, add another node to --rpc, or check this machine's clock".to_owned()),
            Self::Unfinished { .. } => {
                Some("`time-cli unfinished` lists it. Finish it, or stop it with `time-cli cancel TXID`".to_owned())
            }
            Self::PartlyPaid { rest, .. } => Some(format!(
                "add --rest to pay the remaining {} TIME, or --again to pay the amount once more",
                format_time(*rest)
            )),
            _ => None,
        }
    }
}

impl RpcFailure {
    /// Returns advice for users of `time-cli`, if there is any.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Unreachable { .. } => NO_ANSWER,
            Self::Unusable { cause, .. } => cause_hint(*cause),
            Self::NoCookie(_) => "a node writes it when it starts: is it running, with this data directory?",
            Self::Access { .. } => {
                "give the node's cookie file with --cookie DATA_DIR/rpc.cookie; it changes at each start. A node \
                 reads its rpc.credentials_file only when it starts"
            }
            Self::Refused(rejection) => return rejection.data.get("hint").and_then(Value::as_str).map(printable),
            Self::Url { .. } | Self::Forbidden { .. } | Self::Answer { .. } | Self::Outdated(_) => return None,
        };
        Some(hint.to_owned())
    }
}

const fn cause_hint(cause: Cause) -> &'static str {
    match cause {
        Cause::Certificate => {
            "check the host name; for a certificate of a private authority, name its root in SSL_CERT_FILE"
        }
        Cause::NoTls => "this port does not speak TLS; try http://",
        Cause::Proxy => {
            "if the node needs a proxy, check https_proxy, http_proxy or all_proxy; if not, check that the node is running"
        }
        Cause::Status(429) => "the node limits its clients; try again later, or use another node",
        Cause::Status(300..=399 | 404 | 405) => {
            "this URL serves no JSON-RPC; check its port and its path, such as /rpc"
        }
        Cause::Checkpoint => {
            "check --trust or TIME_CLI_TRUST, and the node's warnings in `time-cli getblockchaininfo`; or ask another node \
             with --rpc"
        }
        Cause::Status(_) | Cause::NetworkReplaced => NO_ANSWER,
    }
}

fn remedy_hint(remedy: Remedy) -> String {
    let hint = match remedy {
        Remedy::PayRequest => "pay it with `time-cli pay`",
        Remedy::GiveAmount => "write one after it",
        Remedy::GiveRefundAmount => "write the amount after the txid",
        Remedy::DeleteRecord => "look for it in `time-cli history`, then delete the file",
        Remedy::GiveFirstBlock => "start again with the height of the first block to report, such as `--from 1`",
        Remedy::RenameProgress => "name another file with --progress",
        Remedy::RestartProgress => "check --rpc and --genesis, or begin a new file with `--progress FILE --from 1`",
        Remedy::SkipBlocksBelow(first) => return format!("add an archive node, or skip them with `--from {first}`"),
        Remedy::SignElsewhere => "name a --signer, or write the payment into a file with --unsigned FILE",
        Remedy::AddSignature => {
            "add it with `time-cli sign` where its key is, with --validator-key if that is a validator's"
        }
        Remedy::AskMember => "another member must add one with `time-cli sign`",
        Remedy::Forget => "if not, give it up with --forget",
        Remedy::BondLess => {
            "bond less, or start the key's node and repeat this command with that node's --rpc and --cookie"
        }
        Remedy::WithdrawLater => {
            "repeat this command when they run or their weight has faded, or first let a new key gain weight (KEYS.md); \
             --force withdraws anyway"
        }
        Remedy::GiveIdKey => {
            "run `time-cli wallet export FILE` again where the keystore is, without `--keys 1`. Only for a key in a \
             device, repeat `time-cli wallet import --public-key FILE` instead"
        }
        Remedy::ForceCancel => "check the id and the keystore; --force closes it for good",
        Remedy::Publish => "run `time-cli wallet publish` first",
        Remedy::NameState => "name its KEYSTORE.state, or DIR/ADDRESS if it used --state-dir DIR",
    };
    hint.to_owned()
}

/// Returns a limit that allows a fee at the next try too. One that includes a burn is a validator's, whose rewards may
/// add inputs meanwhile.
const fn with_margin(fee: Amount) -> Amount {
    let may_burn = fee.0 >= UNBONDING_UNITS_MIN / BURN_DIVISOR;
    Amount(fee.0.saturating_add(if may_burn { UNITS_PER_TIME / 1_000 } else { 0 }))
}
