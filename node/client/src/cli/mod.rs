//! The `time-cli` command line: wallet commands and RPC methods.

mod address;
mod balance;
mod bonds;
pub mod completions;
mod definition;
mod deliver;
mod draft_file;
mod draft_ids;
pub mod endpoints;
mod group;
mod history;
mod id_status;
mod keystore;
mod list_file;
mod method;
mod node_args;
mod offline;
pub mod output;
mod parts;
mod paying;
mod period;
pub mod program;
mod publish;
mod receipt;
mod request;
mod row_files;
mod search;
mod send;
mod send_many;
mod signer;
mod source;
mod state;
mod stop_list;
mod succession;
mod summary;
mod terminal;
mod unfinished;
mod voucher;
mod wallet_file;
mod watch;

// For the commands of `timed`.
pub use {receipt::qr_code, terminal::confirm};

use crate::Error;
use crate::text::{clean_path, clean_text};
use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{CommandFactory, Parser, Subcommand};
use completions::Completions;
use node_args::NodeArgs;
use output::Output;
use source::WalletSource;
use std::any::TypeId;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

/// TimeCoin's wallet and RPC client.
#[derive(Debug, Parser)]
#[command(
    name = "time-cli",
    version,
    about = "TimeCoin's wallet, and a client for a node's JSON-RPC",
    after_help = "Amounts are exact decimal TIME (1.5) or whole units with a u (150000000u).\n\n\
        Examples:\n  \
        time-cli wallet create --network testnet       a new wallet; write its recovery phrase down\n  \
        time-cli send ttime1… 2.5                      pay, and wait until the payment is final\n  \
        time-cli --dev balance                         the accounts of `timed dev`\n  \
        time-cli receipt TXID --output paid.txt        proof of a payment, for `time-cli verify`\n  \
        time-cli getblockcount                         any RPC method by its name\n  \
        time-cli rpc getblock 12 2                     the same, with parameters (JSON where it is JSON)\n  \
        time-cli rpc help getblock                     what the node says about a method\n\n\
        Exit codes: 0 ok, 1 failed or refused, 2 wrong command line, wallet or access, 5 node unreachable,\n\
        6 not paid (`status --id`, `--wait` or `--exit-code`), 7 id used and its outcome unknown."
)]
struct TimeCli {
    #[command(flatten)]
    node: NodeArgs,
    #[command(flatten)]
    wallet: WalletSource,
    /// Print JSON: results on standard output, errors on standard error.
    #[arg(long, global = true, help_heading = "Output")]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Create, import, show, export or move the wallet.
    #[command(subcommand)]
    Wallet(keystore::WalletCommand),
    /// Show the newest address, or make a new one.
    Address(address::AddressArgs),
    /// Show the balance of the wallet or of any address.
    Balance(balance::BalanceArgs),
    /// Pay, and wait until the payment is final.
    Send(send::SendArgs),
    /// Pay the payees of a CSV file.
    SendMany(send_many::SendManyArgs),
    /// Pay a received payment back to an address that paid it, once.
    Refund(send::RefundArgs),
    /// Pay a payment request once, and wait until the payment is final.
    Pay(request::PayArgs),
    /// Send money by a link, to a person without a wallet.
    #[command(subcommand)]
    Voucher(voucher::VoucherCommand),
    /// List the payments whose outcome is unknown or was never printed, and the lists with unpaid rows.
    Unfinished,
    /// Stop a payment that is not final, or close an id for good.
    Cancel(unfinished::CancelArgs),
    /// Show and sign a file of --unsigned, without a node.
    Sign(offline::SignArgs),
    /// Send a signed file, and wait until the payment is final.
    Submit(offline::SubmitArgs),
    /// Make a payment request: a link, or a QR code.
    Request(request::RequestArgs),
    /// Show whether a payment request is open, paid, underpaid, overpaid, late or expired, or the state of an id.
    Status(request::StatusArgs),
    /// Show or export the payments of the wallet.
    History(history::HistoryArgs),
    /// Get and check the proof that a payment is final, as text to hand to others.
    Receipt(receipt::ReceiptArgs),
    /// Check a receipt, without a node.
    Verify(receipt::VerifyArgs),
    /// Call a program or a webhook for each payment to the wallet or to an address.
    Watch(watch::WatchArgs),
    /// Bond money for a validator.
    Bond(bonds::BondArgs),
    /// Withdraw bonds; the money can be spent after the unbonding time.
    Unbond(bonds::UnbondArgs),
    /// Call an RPC method with parameters.
    Rpc(method::RpcArgs),
    /// Print a completion script for a shell.
    Completions(Completions),
    /// Any RPC method by its name.
    #[command(external_subcommand)]
    Method(Vec<String>),
}

/// Runs the command line of this process.
#[must_use]
pub fn main() -> ExitCode {
    crate::platform::forbid_core_dumps();
    let mut words: Vec<OsString> = std::env::args_os().collect();
    watch::exec_last(&mut words, TimeCli::command);
    let line: TimeCli = parse_from(words);
    let output = Output { json: line.json };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.map_err(Error::io("start", "time-cli")).and_then(|runtime| {
        let result = runtime.block_on(Box::pin(dispatch(line, output)));
        // A blocking call that still runs must not keep the process alive.
        runtime.shutdown_background();
        result
    });
    match result {
        Ok(code) => code,
        Err(error) => match error.hint() {
            Some(remedy) if matches!(error, Error::Usage { .. }) => {
                output.failure(&format!("{error}; {remedy}"), error.exit(), None)
            }
            Some(step) if !output.json && !matches!(error, Error::Rpc(_)) => {
                output.failure(&format!("{error}\nnext: {step}"), error.exit(), None)
            }
            hint => output.failure(&error, error.exit(), hint),
        },
    }
}

/// Parses the command line of this process by the rules of [`tidy`], or exits.
#[must_use]
pub fn parse<T: Parser>() -> T {
    parse_from(std::env::args_os().collect())
}

fn parse_from<T: Parser>(words: Vec<OsString>) -> T {
    T::from_arg_matches(&tidy(T::command()).get_matches_from(words)).unwrap_or_else(|error| error.exit())
}

/// Makes a command clean all its paths with [`clean_path`] and ignore empty environment variables.
#[must_use]
pub(crate) fn tidy(command: clap::Command) -> clap::Command {
    command.mut_subcommands(tidy).mut_args(|mut arg| {
        if arg.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
            arg = arg.value_parser(OsStringValueParser::new().try_map(clean_path));
        }
        let value = arg.get_env().and_then(|name| std::env::var(name).ok());
        if value.is_some_and(|value| clean_text(&value).is_empty()) { arg.env(None) } else { arg }
    })
}

async fn dispatch(line: TimeCli, output: Output) -> Result<ExitCode, Error> {
    let TimeCli { node, wallet, command, .. } = line;
    let exit = match command {
        Command::Wallet(command) => command.run(&node, &wallet, output).await,
        Command::Address(args) => args.run(&node, &wallet, output).await,
        Command::Balance(args) => args.run(&node, &wallet, output).await,
        Command::Send(args) => args.run(&node, &wallet, output).await,
        Command::SendMany(args) => args.run(&node, &wallet, output).await,
        Command::Refund(args) => args.run(&node, &wallet, output).await,
        Command::Voucher(command) => command.run(&node, &wallet, output).await,
        Command::Status(args) => return args.run(&node, &wallet, output).await,
        Command::Unfinished => unfinished::list(&node, &wallet, output).await,
        Command::Cancel(args) => Box::pin(args.run(&node, &wallet, output)).await,
        Command::Sign(args) => args.run(&node, &wallet, output).await,
        Command::Submit(args) => args.run(&node, &wallet, output).await,
        Command::Pay(args) => args.run(&node, &wallet, output).await,
        Command::Request(args) => args.run(&node, &wallet, output).await,
        Command::History(args) => args.run(&node, &wallet, output).await,
        Command::Receipt(args) => args.run(&node, &wallet, output).await,
        Command::Verify(args) => args.run(&node, output),
        Command::Watch(args) => args.run(&node, &wallet, TimeCli::command, output).await,
        Command::Bond(args) => args.run(&node, &wallet, output).await,
        Command::Unbond(args) => args.run(&node, &wallet, output).await,
        Command::Rpc(args) => args.run(&node, output).await,
        Command::Completions(args) => Ok(args.run::<TimeCli>()),
        Command::Method(words) => {
            let call = method::RpcArgs::of_words(words);
            call.run(&node, output).await.inspect_err(|_| call.suggest(&TimeCli::command(), output))
        }
    };
    exit.map(|exit| output::checked(exit).into())
}
