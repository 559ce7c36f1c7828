//! Every bound of the block explorer, with its unit in its name, and what happens when it is reached.

/// Pages that read the database at once; further ones wait their turn. Readers of RPC are counted apart, so that visitors do not
/// keep wallets waiting.
pub const STORAGE_READS_MAX: usize = 4;
/// Requests that wait until their page changes. The next one is told to come back later.
pub const WAITING_MAX: usize = 512;
/// Longest that such a request waits, in milliseconds. Proxies close connections that are silent for a minute.
pub const WAIT_MS_MAX: u64 = 25_000;
/// Least time between two changes of a page that browsers hear of, in milliseconds.
pub const BEAT_MS: u64 = 50;
/// Addition to that time for each browser that waits, in milliseconds: all of them together get 500 pages a second at most.
pub const BEAT_MS_PER_BROWSER: u64 = 2;
/// Transactions on a page of a block or an address.
pub const PAGE_TRANSACTIONS_MAX: usize = 50;
/// Inputs, and likewise outputs, on a payment's page. The rest is counted.
pub const PAGE_OUTPUTS_MAX: usize = 50;
/// Validators or peers on one page.
pub const PAGE_MEMBERS_MAX: usize = 100;
/// Outputs that are read for the balance of an address, the largest first. Of an address with more, the page says so.
pub const BALANCE_OUTPUTS_MAX: usize = 10_000;
/// Outputs that are looked up for the history of an address, where several owners signed one payment. What such a payment took from
/// the address is left out after that.
pub const HISTORY_OUTPUTS_MAX: usize = 200;
/// Largest version of a QR code: 117 modules on each side. Longer payment requests are refused; their page would have more than 50 kB.
pub const QR_CODE_VERSION_MAX: u8 = 25;
/// Payments that became final last and that are remembered for the overview.
pub const RECENT_PAYMENTS_MAX: usize = 64;
/// Finality times that are remembered for each span of the plot. Of more payments they are a random sample.
pub const SPAN_SAMPLES_MAX: usize = 256;
/// Blocks that are searched at the start for payments to show on the overview.
pub const RECALLED_BLOCKS_MAX: usize = 4_096;
