//! The TimeCoin node; see `timed --help`.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

/// The target of a log message, which `tracing` takes from the macro of this name. As in `timecoin-core`, it begins
/// with the package that operators know, so that one filter covers the node and its commands.
macro_rules! module_path {
    () => {
        const_str::replace!(std::module_path!(), "timed::cli", "timecoin_node::cli")
    };
}

mod cli;
mod wallet_pages;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // A build without a repository, such as that of the image, can set TIMECOIN_COMMIT.
    let given = option_env!("TIMECOIN_COMMIT").filter(|commit| !commit.is_empty());
    let found = git_version::git_version!(args = ["--always", "--dirty", "--exclude=*"], fallback = "unknown");
    timecoin_core::version::set_commit(given.unwrap_or(found));
    wallet_pages::hand_to_core();
    cli::main()
}
