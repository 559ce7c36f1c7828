//! Exports from the records of a real engine.

use super::ids;
use super::old_chain::{OldChain, validator};
use crate::relaunch::{Export, Survivors};
use crate::store::{Remains, Store};
use timecoin_protocol::block::{BlockPhase, BlockVote, Proposal};
use timecoin_protocol::engine::{Input, Past, PeerTag, Record, ReplyTag, Source, Tuning};
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::Vote;
use timecoin_testkit::{Host, Network, heard};

/// Lost validators may have finalized the one and decided the other with this survivor's last votes.
#[test]
fn a_commit_vote_and_a_precommit_that_only_lost_validators_counted_are_carried() {
    let chain = OldChain::new();
    let network = Network::new(chain.genesis.clone(), (0..4).map(validator));
    let proposer = network.position(&chain.state.proposer(Round(0)).unwrap().key).unwrap();
    let [proposer, own, third] = [0, 1, 2].map(|step| &network.validators[(proposer + step) % 4]);
    let mut host = Host::new(network.engine(own, Tuning::default(), Past::default()), network.start().plus_ms(1_000));
    host.start().unwrap();

    let [committed, in_block, undecided] = [0, 1, 2].map(|number| chain.pay(number, 1));
    let local = |payment| Input::Transactions(Source::Local(ReplyTag(0)), vec![Verified::assume_verified(payment)]);
    host.turn([committed.clone(), in_block.clone(), undecided].map(local)).unwrap();
    let mut block = chain.export(0).locked(0, &[&in_block]).export.locked.unwrap().block;
    block.header.proposer = proposer.public();
    let hash = Some(block.header.hash());
    let proposal = Proposal::sign(Round(0), None, block, proposer, &network.hash);
    host.turn([Input::Proposal(PeerTag(1), Box::new(Verified::assume_verified(proposal)))]).unwrap();
    for key in [proposer, third] {
        host.now = host.now.plus_ms(100);
        let prepare = VoteBatch::sign(Epoch(0), vec![(Phase::Prepare, committed.txid())], key, &network.hash);
        let prevote = BlockVote::sign(Epoch(0), Height(1), Round(0), BlockPhase::Prevote, hash, key, &network.hash);
        host.turn([Vote::Finality(prepare.into()), Vote::Block(prevote)].map(|vote| heard(PeerTag(1), vote))).unwrap();
    }
    let is_precommit =
        |record: &Record| matches!(record, Record::BlockVote(vote, _) if vote.phase == BlockPhase::Precommit);
    assert!(host.journal.iter().any(is_precommit));

    let directory = tempfile::tempdir().unwrap();
    drop(Store::open(directory.path(), &chain.genesis).unwrap());
    let remains = Remains::read(directory.path(), &chain.genesis).unwrap();
    let written = host.journal.clone();
    host.compact();
    for records in [written, host.journal] {
        let export = Export::collect(&chain.genesis, &remains, records.iter()).unwrap();
        let mut survivors = Survivors::new(directory.path());
        let outputs: Vec<_> = remains.outputs().unwrap().map(Result::unwrap).collect();
        survivors.add("own.export".into(), super::old_chain::file_of(&export, &outputs, own).as_slice()).unwrap();
        assert_eq!(survivors.settle(&[]).unwrap().carried.txids, ids(&[&committed, &in_block]));
    }
}
