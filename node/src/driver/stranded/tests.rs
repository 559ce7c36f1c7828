use super::*;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::Admitted;
use timecoin_protocol::transaction::TransactionBody;

const PAYMENT_BYTES: usize = 256;

/// Returns a pool of pending payments that were admitted at time zero.
fn pool(count: usize) -> DashMap<Txid, PoolEntry> {
    let entry = |number: usize| {
        let memo = number.to_le_bytes().to_vec();
        let body = TransactionBody { inputs: Vec::new(), outputs: Vec::new(), memo, signers: Vec::new() };
        let transaction = Arc::new(Transaction::new(body, Vec::new()));
        let admitted = Admitted { txid: transaction.txid(), fee: Amount::ZERO, bytes: PAYMENT_BYTES, conflict: None };
        let status = Status::Pending;
        (
            admitted.txid,
            PoolEntry { transaction, admitted, admitted_at: Time(1), status, prepared_at: None, final_at: None },
        )
    };
    (0..count).map(entry).collect()
}

/// Returns the seconds of five minutes at which payments are sent, each with their number. The node has an uplink
/// from the start, and gains a new one at each second that passes `gains`.
fn sendings(pool: &DashMap<Txid, PoolEntry>, gains: impl Fn(u64) -> bool) -> Vec<(u64, usize)> {
    let (mut stranded, mut since) = (Stranded::default(), Instant::now());
    stranded.due(Time(0), since, pool);
    let mut sendings = Vec::new();
    for second in 1..=300 {
        since += Duration::from_secs(u64::from(gains(second)));
        let due = stranded.due(Time(1).plus_ms(second * 1_000), since, pool);
        if !due.is_empty() {
            sendings.push((second, due.len()));
        }
    }
    sendings
}

#[test]
fn a_waiting_payment_is_sent_at_once_to_a_new_uplink_and_else_at_growing_intervals_p_7() {
    assert_eq!(sendings(&pool(1), |_| false), [(30, 1), (60, 1), (120, 1), (240, 1)]);
    assert_eq!(sendings(&pool(1), |second| second == 5)[..2], [(5, 1), (35, 1)]);
}

#[test]
fn a_flapping_path_causes_one_sending_in_thirty_seconds_p_7() {
    assert_eq!(sendings(&pool(1), |_| true), Vec::from_iter((1..=300).step_by(30).map(|second| (second, 1))));
}

#[test]
fn a_backlog_is_sent_only_to_a_new_uplink_whole_and_within_the_budget_p_7() {
    let pool = pool(3_000);
    assert_eq!(sendings(&pool, |_| false), []);
    let sent = sendings(&pool, |second| second == 5);
    assert_eq!(sent[..2], [(5, BURST_BYTES / PAYMENT_BYTES), (6, BYTES_PER_SECOND as usize / PAYMENT_BYTES)]);
    assert_eq!(sent.iter().map(|(_, count)| count).sum::<usize>(), pool.len());
}

#[test]
fn a_payment_with_a_certificate_is_not_sent_p_7() {
    let pool = pool(1);
    pool.iter_mut().for_each(|mut entry| entry.status = Status::Prepared);
    assert_eq!(sendings(&pool, |_| true), []);
}
