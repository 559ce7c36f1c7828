//! End-to-end tests of the command lines.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod db;
mod dev;
mod genesis;
mod history;
mod init;
mod misread;
mod operating;
mod receipts;
mod run;
mod stopped_node;
mod support;
mod timed;
mod validators_page;
mod wallet;
mod watch;
