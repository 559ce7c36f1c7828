//! Helpers that run the two programs and capture their output.
#![allow(dead_code, unused_imports, reason = "each test binary uses its own part")]

#[path = "../process_support/mod.rs"]
mod process_support;

#[cfg(unix)]
pub use process_support::let_children_hang_up;
pub use process_support::skipping::{is_installed, skip};
pub use process_support::{PATIENCE, Process, build_beside};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use tokio::net::TcpSocket;

/// The result of running a program.
pub struct Ran {
    /// Exit code.
    pub code: i32,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl Ran {
    /// Standard output as JSON.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {} {}", self.out, self.err))
    }
}

/// Returns a command with no terminal and no configuration in its environment.
pub fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        if name.starts_with("TIMED_") || name.starts_with("TIME_CLI_") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null()).env("TIME_CLI_STATE_DIR", env!("CARGO_TARGET_TMPDIR"));
    command
}

/// Runs a command to completion.
pub fn run(command: &mut Command) -> Ran {
    let Output { status, stdout, stderr } = process_support::output(command);
    Ran {
        code: status.code().unwrap(),
        out: String::from_utf8(stdout).unwrap(),
        err: String::from_utf8(stderr).unwrap(),
    }
}

/// Returns a path as an argument.
pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// A reserved TCP port on 127.0.0.1. While it is held, the OS does not assign it elsewhere, but a
/// node can bind it explicitly.
pub struct Port(TcpSocket);

impl Port {
    /// Reserves a free port.
    pub fn reserve() -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        Self(socket)
    }

    /// Returns the address with the port.
    pub fn address(&self) -> SocketAddr {
        self.0.local_addr().unwrap()
    }

    /// Returns the address as a multiaddr.
    pub fn listen(&self) -> String {
        format!("/ip4/127.0.0.1/tcp/{}", self.address().port())
    }
}
