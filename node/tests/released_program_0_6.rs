//! A program written against the API that version 0.6.0 (4ed9ce8) has added. Never edit it: if it stops compiling,
//! the programs of users do, too.
//!
//! It spells out types, since `cargo-semver-checks` does not notice when one changes.

use timecoin_api::{SlashedOutput, SlashedStake, Slashing};
use timecoin_client::history::{Booking, Kind, Movement};
use timecoin_client::text::quoted;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

const _: fn(SlashedStake) -> (Height, Vec<Slashing>) = |it| (it.height, it.slashings);
const _: fn(SlashedStake) -> Vec<PublicKey> = |it| it.accused;
const _: fn(Slashing) -> (PublicKey, Height, Vec<SlashedOutput>) = |it| (it.validator, it.height, it.outputs);
const _: fn(SlashedOutput) -> (Txid, u32, Height) = |it| (it.txid, it.vout, it.height);
const _: fn(SlashedOutput) -> (Owner, Amount) = |it| (it.owner, it.amount);
const _: fn(Booking) -> (Kind, Vec<Movement>) = |it| (it.kind, it.movements);
const _: fn(Movement) -> (Kind, String, u64) = |it| (it.kind, it.address, it.amount);

#[test]
fn a_word_is_quoted_for_a_shell() {
    let word: String = quoted("two words");
    assert_eq!(word, "'two words'");
}
