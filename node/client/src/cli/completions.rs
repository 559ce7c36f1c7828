//! Completion scripts for shells.

use crate::exit::Exit;
use clap::{Args, CommandFactory};
use clap_complete::Shell;

/// Arguments of `completions`.
#[derive(Clone, Debug, Args)]
pub struct Completions {
    /// The shell.
    shell: Shell,
}

impl Completions {
    /// Prints the script for the command line `C`.
    pub fn run<C: CommandFactory>(&self) -> Exit {
        let mut command = C::command();
        let name = command.get_name().to_owned();
        // The generator panics if a write fails.
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut command, name, &mut script);
        super::output::print(String::from_utf8_lossy(&script).trim_end());
        Exit::Ok
    }
}
