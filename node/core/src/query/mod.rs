//! Questions about payments, addresses and validators, answered from the [`View`](crate::view::View) and storage.
//!
//! RPC, the web pages and the metrics share them. Every query takes a [`Reader`], and knows nothing
//! of HTTP or of parameters. A query that needs several entries of the pool or the ledger takes them
//! from [`Reader::pinned`], and never from the view, which changes meanwhile (`SPEC.md` P-9).

mod balance;
mod coins;
mod error;
mod history;
mod pool_view;
mod progress;
mod reader;
mod receipts;
mod rejection;
mod status;
mod text;
mod validator_table;
mod vote_fee;

pub use error::code;
pub(crate) use error::{RpcError, reject_kind};
pub(crate) use status::{fallback_name, path_name};

pub(crate) use balance::{balance_of, sum_balances};
pub(crate) use coins::{Unspent, select_coins, unspent_of};
pub(crate) use error::{address_reason, submit_reason};
pub(crate) use history::{Entry, Extent, History, history_of, is_used};
pub(crate) use pool_view::effect;
pub(crate) use progress::Progress;
pub(crate) use reader::Reader;
pub(crate) use receipts::{Issued, Start, fullest_receipt, receipt, with_receipt, with_short_receipt};
pub(crate) use rejection::trace_ancestor;
pub(crate) use status::{current_finality, finality_of, is_terminal, status_name, status_of};
pub(crate) use text::memo_text;
pub use text::{duration, percent};
pub(crate) use validator_table::{claims, coming_rules, row_of, share_ppm, validator_table};
pub use validator_table::{coming_sentences, presence_sentences, rules_text};
pub(crate) use vote_fee::Shortfall;
