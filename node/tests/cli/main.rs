//! End-to-end tests of the command lines, in the full tier.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod ci;
mod config_files;
mod db;
mod example;
mod history;
#[path = "../javascript/package.rs"]
mod javascript;
mod joining;
mod json_log;
mod manual;
mod misread;
mod operating;
mod operator;
mod outages;
mod overwriting;
mod page;
mod receipts;
mod relaunch;
mod release;
mod remedies;
mod replay;
mod run;
mod secrets;
mod service;
mod shop;
mod stopped_node;
mod stored_files;
mod web;
