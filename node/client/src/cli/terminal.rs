//! Prompts for secrets without echo. Never prompts without a terminal.

use crate::Error;
use crate::text::{decode, read_bytes, read_text};
use crate::wallet::{Keystore, KeystoreError, Phrase, UnlockedWallet};
use std::fs::File;
use std::io::{BufRead, IsTerminal, Write, stderr, stdin};
use std::path::Path;
use zeroize::Zeroizing;

const FLAG: &str = "--passphrase-file";

/// Returns the passphrase for a new keystore: the first line of `file`, or typed twice.
pub fn new_passphrase(file: Option<&Path>) -> Result<Zeroizing<String>, Error> {
    let passphrase = readings(file)?.into_iter().next().unwrap_or_default();
    if passphrase.is_empty() {
        return Err(Error::input("the passphrase is empty; a keystore without one protects nothing"));
    }
    if file.is_none() && secret_line("passphrase again", FLAG)? != passphrase {
        return Err(Error::input("the two passphrases differ"));
    }
    Ok(passphrase)
}

/// Unlocks a keystore, and returns the wallet with the passphrase that opened it.
pub fn unlock(keystore: &Keystore, file: Option<&Path>) -> Result<(UnlockedWallet, Zeroizing<String>), Error> {
    for passphrase in readings(file)? {
        match keystore.unlock(&passphrase) {
            Err(KeystoreError::Locked) => {}
            opened => return Ok((opened?, passphrase)),
        }
    }
    Err(KeystoreError::Locked.into())
}

/// Returns the passphrases that a file may stand for. Version 0.1.0 took the bytes of the first
/// line as they were, so its keystores may be encrypted with a byte-order mark.
fn readings(file: Option<&Path>) -> Result<Vec<Zeroizing<String>>, Error> {
    let Some(file) = file else { return Ok(vec![secret_line("passphrase", FLAG)?]) };
    let bytes = File::open(file).and_then(read_bytes).map_err(Error::io("read", file))?;
    let first_line = |text: &str| Zeroizing::new(text.lines().next().unwrap_or_default().to_owned());
    let mut readings = vec![first_line(&decode(&bytes).map_err(Error::io("read", file))?)];
    readings.extend(std::str::from_utf8(&bytes).map(first_line));
    readings.dedup();
    Ok(readings)
}

/// Reads a recovery phrase from all lines of a file.
pub fn read_phrase(file: &Path) -> Result<Phrase, Error> {
    Ok(Phrase::parse(&Zeroizing::new(read_text(file).map_err(Error::io("read", file))?))?)
}

/// Reads one line from the terminal without echo.
fn secret_line(name: &str, flag: &str) -> Result<Zeroizing<String>, Error> {
    secret_lines(name, flag, |_| true)
}

/// Asks for a recovery phrase. The first of two pasted lines may be a valid phrase by itself, so
/// only 24 words or an empty line end it.
pub fn typed_phrase() -> Result<Phrase, Error> {
    let is_whole = |text: &str| text.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty()).count() >= 24;
    Ok(Phrase::parse(&secret_lines(
        "recovery phrase (24 words, or fewer and an empty line)",
        "--phrase-file",
        is_whole,
    )?)?)
}

/// Asks a question at the terminal. Without a terminal the answer is no.
pub fn confirm(question: &str) -> bool {
    let mut answer = String::new();
    stdin().is_terminal()
        && write!(stderr(), "{question} [y/N] ").and_then(|()| stdin().read_line(&mut answer)).is_ok()
        && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}

fn secret_lines(name: &str, flag: &str, is_whole: fn(&str) -> bool) -> Result<Zeroizing<String>, Error> {
    if !stdin().is_terminal() || !stderr().is_terminal() {
        return Err(Error::input(format!(
            "a {name} is needed and there is no terminal to ask at; give it with {flag}"
        )));
    }
    let mut shown = stderr();
    let _ = write!(shown, "{name}: ");
    let line = without_echo(|| {
        let mut line = Zeroizing::new(String::new());
        while stdin().lock().read_line(&mut line)? > 1 && !is_whole(&line) {}
        Ok(line)
    });
    let _ = writeln!(shown);
    line.map(|line| Zeroizing::new(line.trim_end_matches(['\r', '\n']).to_owned()))
        .map_err(Error::io("read", "the terminal"))
}

#[cfg(unix)]
fn without_echo<T>(read: impl FnOnce() -> std::io::Result<T>) -> std::io::Result<T> {
    use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
    let before = tcgetattr(stdin())?;
    let mut silent = before.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    tcsetattr(stdin(), OptionalActions::Flush, &silent)?;
    let result = read();
    tcsetattr(stdin(), OptionalActions::Flush, &before)?;
    result
}

#[cfg(not(unix))]
fn without_echo<T>(read: impl FnOnce() -> std::io::Result<T>) -> std::io::Result<T> {
    read()
}
