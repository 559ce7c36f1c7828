use super::*;
use timecoin_protocol::transaction::TransactionBody;
use timecoin_testkit::Team;

/// Regression test: 0.6.0 reads a vote history before the blocks. It took a group's entry for damage, and advised
/// deleting the file.
#[test]
fn a_log_gets_its_later_version_with_the_first_entry_of_a_group_u_7() {
    let network = GenesisHash([1; 32]);
    let body = TransactionBody { inputs: Vec::new(), outputs: Vec::new(), memo: Vec::new(), signers: Vec::new() };
    let plain = Record::Transaction(Arc::new(timecoin_testkit::spend([], [], "", &[], &network)));
    let by_group = Record::Transaction(Arc::new(Team::new(1, 2).sign(&body, &[0], &network)));
    for write in [LogFile::append, LogFile::replace] {
        let file = tempfile::NamedTempFile::new().unwrap();
        let open = || StoredJournal::read_file(StoreFile::Journal, file.reopen().unwrap()).unwrap();
        open().begin(Owner::Node(network)).unwrap();
        for (record, version) in [(&plain, 9), (&by_group, 10), (&plain, 10)] {
            let mut journal = open();
            let entry = entry(journal.filled_head().unwrap(), [NewItem::of(record)]);
            write(&mut journal.file, entry).unwrap();
            drop(journal);
            let journal = open();
            assert_eq!((journal.version(), journal.records().last()), (version, Some(record)));
        }
    }
}
