//! Command output: human-readable text (colored on a terminal), or one JSON value.

use crate::exit::Exit;
use crate::rpc::unproven::Network;
use anstyle::{AnsiColor, Style};
use serde_json::{Value, json};
use std::fmt::Display;
use std::io::{ErrorKind, IsTerminal, Write, stdout};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Headings and prompts.
pub const BOLD: Style = Style::new().bold();
/// Success messages.
pub const GOOD: Style = AnsiColor::Green.on_default().bold();
/// Warnings.
pub const WARN: Style = AnsiColor::Yellow.on_default().bold();
/// Errors.
pub const BAD: Style = AnsiColor::Red.on_default().bold();
/// Secondary details.
pub const DIM: Style = Style::new().dimmed();

/// Applies a style to text. The style is dropped if the output is not a terminal.
pub fn styled(style: Style, text: &str) -> String {
    format!("{style}{text}{style:#}")
}

/// Interval between redraws of the status line on a terminal.
const REDRAW_PERIOD: Duration = Duration::from_millis(500);
/// Interval between status lines when the output is not a terminal.
const PRINT_PERIOD: Duration = Duration::from_secs(10);

/// Set once a line could not be written to standard output.
static IS_LOST: AtomicBool = AtomicBool::new(false);

/// Prints a line on standard output. The first failure is reported on standard error, unless the
/// reader has closed the pipe, as `head` does.
pub fn print(line: &str) {
    if let Err(error) = write_line(line)
        && error.kind() != ErrorKind::BrokenPipe
        && !IS_LOST.swap(true, Ordering::AcqRel)
    {
        print_error(&format!("{} cannot write to standard output: {error}", styled(BAD, "error:")));
    }
}

/// Prints a line on standard error, and ignores a failure.
pub(crate) fn print_error(line: &str) {
    let _ = anstream::stderr().write_all(format!("{line}\n").as_bytes());
}

fn write_line(line: &str) -> std::io::Result<()> {
    let mut out = anstream::stdout().lock();
    out.write_all(format!("{line}\n").as_bytes()).and_then(|()| out.flush())
}

/// Turns success into failure if [`print()`] has lost a line.
pub fn checked(exit: Exit) -> Exit {
    if exit == Exit::Ok && IS_LOST.load(Ordering::Acquire) { Exit::Runtime } else { exit }
}

/// The output format of a command.
#[derive(Clone, Copy, Debug, Default)]
pub struct Output {
    /// JSON instead of text.
    pub json: bool,
}

impl Output {
    /// Prints one result: `value` in JSON mode, `text` otherwise.
    pub fn result(self, value: &Value, text: impl FnOnce() -> String) {
        print(&if self.json { value.to_string() } else { text() });
    }

    /// Prints the result of a payment. If that fails, the result goes to standard error and the
    /// exit code stays 0: a script would otherwise pay again.
    pub(crate) fn payment(self, value: &Value, text: &str) {
        if let Err(error) = write_line(&if self.json { value.to_string() } else { text.to_owned() }) {
            let warning = format!("the payment was made, but its output was lost: {error}");
            self.announce(&json!({"warning": warning, "result": value}), &format!("{warning}\n{text}"));
        }
    }

    /// Returns whether lines can be redrawn, which requires text mode and a terminal.
    pub fn is_live(self) -> bool {
        !self.json && stdout().is_terminal()
    }

    /// Returns the interval between progress updates, which is shorter if lines can be redrawn.
    pub fn update_period(self) -> Duration {
        if self.is_live() { REDRAW_PERIOD } else { PRINT_PERIOD }
    }

    /// Prints a note on standard error, except in JSON mode.
    pub fn note(self, text: &str) {
        if !self.json {
            print_error(&format!("{} {text}", styled(WARN, "note:")));
        }
    }

    /// Prints a remark on standard error that programs need too.
    pub fn warn(self, text: &str) {
        if self.json { print_error(&json!({"warning": text}).to_string()) } else { self.note(text) }
    }

    /// Prints a detail on standard error, except in JSON mode.
    pub fn detail(self, text: &str) {
        if !self.json {
            print_error(&styled(DIM, text));
        }
    }

    /// Announces the next action on standard error: `value` in JSON mode, `text` otherwise.
    pub fn announce(self, value: &Value, text: &str) {
        if self.json {
            print_error(&value.to_string());
        } else {
            self.detail(text);
        }
    }

    /// Prints why a command failed, on standard error.
    pub fn failure(self, failure: &dyn Display, exit: Exit, hint: Option<String>) -> ExitCode {
        if self.json {
            let error = json!({"kind": exit, "exit": exit.code(), "message": failure.to_string(), "hint": hint});
            print_error(&json!({"error": error}).to_string());
        } else {
            let hint = hint.map_or_else(String::new, |hint| format!("; {hint}"));
            print_error(&format!("{} {failure}{hint}", styled(BAD, "error:")));
        }
        exit.into()
    }
}

impl Network {
    /// Warns that balances may be incomplete if the node is catching up.
    pub fn warn_if_behind(&self, output: Output) {
        if self.is_behind {
            output.note(&format!(
                "this node is still catching up with the network, or cut off from it, at block {}: it may not know later payments",
                self.blocks
            ));
        }
    }
}

/// Formats a borderless table with a heading.
pub fn table(heading: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = comfy_table::Table::new();
    table.load_style(comfy_table::presets::NOTHING).set_header(heading);
    for row in rows {
        table.add_row(row);
    }
    table.column_iter_mut().for_each(|column| {
        column.set_padding((0, 2));
    });
    let lines: Vec<String> = table.to_string().lines().map(|line| line.trim_end().to_owned()).collect();
    lines.join("\n")
}
