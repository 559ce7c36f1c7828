//! The TimeCoin node; see `timed --help`.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // A build without a repository, such as that of the image, can set TIMECOIN_COMMIT.
    let given = option_env!("TIMECOIN_COMMIT").filter(|commit| !commit.is_empty());
    let found = git_version::git_version!(args = ["--always", "--dirty", "--exclude=*"], fallback = "unknown");
    timecoin_node::version::set_commit(given.unwrap_or(found));
    timecoin_node::cli::timed_main()
}
