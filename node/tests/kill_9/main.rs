//! Storage tests that kill a child process. They are a separate binary because a new child briefly
//! inherits all open files, including locks that concurrent tests expect to be free.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod crash;
#[path = "../node/store/support/mod.rs"]
mod support;
