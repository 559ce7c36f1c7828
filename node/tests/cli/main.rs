//! End-to-end tests of the command lines.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod db;
mod dev;
mod example;
mod first_hour;
mod genesis;
mod history;
mod init;
mod json_log;
mod misread;
mod operating;
mod operator;
mod outages;
mod page;
mod receipts;
mod recovery_page;
mod relaunch;
mod release;
mod remedies;
mod replay;
mod run;
mod stopped_node;
mod stored_files;
mod support;
mod timed;
mod validators_page;
mod wallet;
mod watch;
#[path = "../wire/mod.rs"]
mod wire;
