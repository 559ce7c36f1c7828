use super::*;
use crate::view::PoolEntry;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::Admitted;
use timecoin_protocol::transaction::TransactionBody;

const PAYMENT_BYTES: usize = 256;

/// Returns a pool of pending payments that were admitted at time zero.
fn pool(count: usize) -> Payments {
    let entry = |number: usize| {
        let memo = number.to_le_bytes().to_vec();
        let body = TransactionBody { inputs: Vec::new(), outputs: Vec::new(), memo, signers: Vec::new() };
        let transaction = Arc::new(Transaction::new(body, Vec::new()));
        let admitted = Admitted { txid: transaction.txid(), fee: Amount::ZERO, bytes: PAYMENT_BYTES, conflict: None };
        let status = Status::Pending;
        PoolEntry { transaction, admitted, admitted_at: Time(1), status, prepared_at: None, final_at: None }
    };
    let mut payments = Payments::default();
    (0..count).for_each(|number| payments.admit(entry(number), None));
    payments
}

/// Returns the seconds of five minutes at which payments are sent, each with their number. The node has an uplink
/// from the start, and gains a new one at each second that passes `gains`.
fn sendings(pool: &Payments, gains: impl Fn(u64) -> bool) -> Vec<(u64, usize)> {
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
fn an_uplink_that_lasts_a_second_delays_a_payment_no_longer_than_that_p_7() {
    assert_eq!(sendings(&pool(1), |second| second == 5 || second == 7)[..2], [(5, 1), (7, 1)]);
}

#[test]
fn a_path_that_keeps_flapping_causes_one_sending_in_thirty_seconds_p_7() {
    let seconds = [1, 2, 4, 8, 16].into_iter().chain((32..=300).step_by(30));
    assert_eq!(sendings(&pool(1), |_| true), Vec::from_iter(seconds.map(|second| (second, 1))));
}

#[test]
fn a_payment_that_is_submitted_again_overtakes_a_backlog_p_7() {
    let pool = pool(10_000);
    let last = pool.pool().map(|entry| entry.admitted.txid).max().unwrap();
    let first_burst = |is_urged: bool| {
        let mut stranded = Stranded::default();
        if is_urged {
            stranded.urge(last);
        }
        stranded.due(Time(0).plus_ms(5_000), Instant::now(), &pool).iter().position(|it| it.txid() == last)
    };
    assert_eq!([false, true].map(first_burst), [None, Some(0)]);
}

#[test]
fn a_backlog_is_sent_only_to_a_new_uplink_whole_and_within_the_budget_p_7() {
    let pool = pool(10_000);
    assert_eq!(sendings(&pool, |_| false), []);
    let sent = sendings(&pool, |second| second == 5);
    assert_eq!(sent[..2], [(5, BURST_BYTES / PAYMENT_BYTES), (6, BYTES_PER_SECOND as usize / PAYMENT_BYTES)]);
    assert_eq!(sent.iter().map(|(_, count)| count).sum::<usize>(), pool.pool().len());
    assert!(sent.iter().all(|(second, _)| *second <= 5 + 6), "{sent:?}");
}

#[test]
fn a_payment_with_a_certificate_is_not_sent_p_7() {
    let mut pool = pool(1);
    let txid = pool.pool().next().unwrap().admitted.txid;
    pool.edit(&txid).unwrap().0.status = Status::Prepared;
    assert_eq!(sendings(&pool, |_| true), []);
}
