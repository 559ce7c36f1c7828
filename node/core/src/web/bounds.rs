//! All limits of the block explorer, with units in their names, and what happens when each is
//! reached.

/// Maximum number of concurrent database reads for pages; others wait. RPC has a separate limit, so
/// that visitors do not delay wallets.
pub(crate) const STORAGE_READS_MAX: usize = 4;
/// Maximum number of concurrent long polls. Further ones are told to retry later.
pub(crate) const WAITING_MAX: usize = 512;
/// Timeout of a long poll, in milliseconds. Proxies close connections that are silent for a minute.
pub const WAIT_MS_MAX: u64 = 25_000;
/// Time for which events gather before pages learn of them, in milliseconds.
pub(crate) const GATHER_MS: u64 = 10;
/// Minimum interval between page updates, in milliseconds.
pub(crate) const BEAT_MS: u64 = 50;
/// Extra interval per waiting browser, in milliseconds. Limits updates to 500 pages per second in
/// total.
pub(crate) const BEAT_MS_PER_BROWSER: u64 = 2;
/// Number of transactions per block or address page.
pub(crate) const PAGE_TRANSACTIONS_MAX: usize = 50;
/// Maximum number of inputs, and of outputs, listed on a payment's page. The rest are only counted.
/// Also the number of bonds per validator page.
pub(crate) const PAGE_OUTPUTS_MAX: usize = 50;
/// Number of validators or peers per page.
pub(crate) const PAGE_MEMBERS_MAX: usize = 100;
/// Maximum number of outputs summed for a balance, largest first. The page notes if there are more.
pub(crate) const BALANCE_OUTPUTS_MAX: usize = 10_000;
/// Maximum number of output lookups per history page, for payments with several signers. Beyond
/// this, their spent amounts are omitted.
pub(crate) const HISTORY_OUTPUTS_MAX: usize = 200;
/// Number of transactions in the blocks that a history page reads for its labels. Beyond this, only
/// unspent bonds and withdrawals are labelled.
pub(crate) const LABEL_TRANSACTIONS_MAX: usize = 2_000;
/// Largest version of a QR code: 117 modules on each side. Longer payment requests are refused;
/// their page would have more than 50 kB.
pub(crate) const QR_CODE_VERSION_MAX: u8 = 25;
/// Number of recent final payments remembered for the overview.
pub(crate) const RECENT_PAYMENTS_MAX: usize = 64;
/// Maximum number of finality times kept per span of the plot, sampled at random.
pub(crate) const SPAN_SAMPLES_MAX: usize = 256;
/// Blocks that are searched at the start for payments to show on the overview.
pub(crate) const RECALLED_BLOCKS_MAX: usize = 4_096;
/// Maximum number of `../` in a link, so that a long path cannot inflate the "not found" page. Real
/// pages need two.
pub(crate) const PATH_DEPTH_MAX: usize = 16;
