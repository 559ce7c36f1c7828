//! A shell script at a terminal, whose user types passphrases and Ctrl-C.

use std::io::{Read, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Instant;
use timecoin_harness::WAIT_TIMEOUT;

/// Text that a command shows, and the user's answer.
const ANSWERS: [(&str, &str); 3] =
    [("passphrase: ", "correct horse\n"), ("passphrase again: ", "correct horse\n"), ("payment of 1 TIME", "\x03")];

/// Returns the command that runs `script` at a terminal.
pub fn at_terminal(script: &str) -> Command {
    let mut command = Command::new("script");
    command.args(["--quiet", "--return", "--command", &format!("set -eu\n{script}"), "/dev/null"]);
    command.env("SHELL", "/bin/sh").env("TERM", "dumb").env("COMPOSE_PROGRESS", "plain");
    command
}

/// Runs a command of [`at_terminal`], and returns what it showed. It must succeed.
pub fn attend(command: &mut Command) -> String {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut keyboard, mut screen) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let (sender, chunks) = channel();
    std::thread::spawn(move || {
        let mut chunk = [0; 4096];
        while let Ok(count @ 1..) = screen.read(&mut chunk) {
            let _ = sender.send(String::from_utf8_lossy(&chunk[..count]).into_owned());
        }
    });
    let deadline = Instant::now() + WAIT_TIMEOUT;
    let (mut shown, mut answered) = (String::new(), 0);
    loop {
        match chunks.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(chunk) => shown.push_str(&chunk),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => break child.kill().unwrap(),
        }
        if let Some((_, answer)) = ANSWERS.iter().find(|(prompt, _)| shown[answered..].contains(prompt)) {
            keyboard.write_all(answer.as_bytes()).unwrap();
            answered = shown.len();
        }
    }
    let status = child.wait().unwrap();
    assert!(status.success(), "{command:?}: {status}\n{shown}");
    shown
}
