//! Prompts for secrets without echo. Never prompts without a terminal.

use crate::Error;
use crate::keys::{Keystore, KeystoreError, Phrase, UnlockedWallet};
use crate::platform::{CTRL_C, without_echo};
use crate::text::{decode, read_bytes, read_text};
use std::fs::File;
use std::io::{BufRead, IsTerminal, Write, stderr, stdin};
use std::path::Path;
use zeroize::Zeroizing;

const FLAG: &str = "--passphrase-file";

/// Returns the passphrase for a new keystore: the first line of `file`, or typed twice.
pub fn new_passphrase(file: Option<&Path>) -> Result<Zeroizing<String>, Error> {
    chosen_passphrase(file, "passphrase", FLAG)
}

/// Returns a passphrase as [`new_passphrase`] does, with other words in prompts and errors.
pub fn chosen_passphrase(file: Option<&Path>, name: &str, flag: &str) -> Result<Zeroizing<String>, Error> {
    let passphrase = readings(file, name, flag)?.into_iter().next().unwrap_or_default();
    if passphrase.is_empty() {
        return Err(Error::input("the passphrase is empty; a keystore without one protects nothing"));
    }
    if file.is_none() && secret_line(&format!("{name} again"), flag)? != passphrase {
        return Err(Error::input("the two passphrases differ"));
    }
    Ok(Keystore::spelling(&passphrase))
}

/// Unlocks a keystore, and returns the wallet with the passphrase that opened it.
pub fn unlock(keystore: &Keystore, file: Option<&Path>) -> Result<(UnlockedWallet, Zeroizing<String>), Error> {
    for passphrase in readings(file, "passphrase", FLAG)? {
        match keystore.unlock(&passphrase) {
            Err(KeystoreError::Locked) => {}
            opened => return Ok((opened?, passphrase)),
        }
    }
    Err(KeystoreError::Locked.into())
}

/// Returns the passphrases that a file may stand for. Version 0.1.0 took the bytes of the first
/// line as they were, so its keystores may be encrypted with a byte-order mark.
fn readings(file: Option<&Path>, name: &str, flag: &str) -> Result<Vec<Zeroizing<String>>, Error> {
    let Some(file) = file else { return Ok(vec![secret_line(name, flag)?]) };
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

/// Returns whether a person can be asked.
pub fn is_interactive() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Asks a question at the terminal. Without a terminal the answer is no.
pub fn confirm(question: &str) -> bool {
    let mut answer = String::new();
    is_interactive()
        && write!(stderr(), "{question} [y/N] ").and_then(|()| stdin().read_line(&mut answer)).is_ok()
        && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}

/// Returns the error for a summary that was not confirmed.
pub fn unconfirmed() -> Error {
    let advice = if is_interactive() { "" } else { "; confirm the summary at a terminal, or add --yes" };
    Error::input(format!("nothing was signed{advice}"))
}

fn secret_lines(name: &str, flag: &str, is_whole: fn(&str) -> bool) -> Result<Zeroizing<String>, Error> {
    if !is_interactive() {
        return Err(Error::input(format!(
            "a {name} is needed and there is no terminal to ask at; give it with {flag}"
        )));
    }
    let mut shown = stderr();
    // The prompt comes second, so that an instant answer is neither shown nor discarded.
    let text = without_echo(|| {
        let _ = write!(shown, "{name}: ");
        read_lines(stdin().lock(), is_whole)
    });
    let _ = writeln!(shown);
    text.map_err(Error::io("read", "the terminal"))
}

/// Reads lines until the text is whole or a line is blank. Removes the last line ending.
fn read_lines(mut input: impl BufRead, is_whole: fn(&str) -> bool) -> std::io::Result<Zeroizing<String>> {
    let mut text = Zeroizing::new(String::new());
    loop {
        let start = text.len();
        if input.fill_buf()?.last() == Some(&CTRL_C) {
            return Err(std::io::ErrorKind::Interrupted.into());
        }
        input.read_line(&mut text)?;
        if text.split_at(start).1.trim().is_empty() || is_whole(&text) {
            return Ok(Zeroizing::new(text.trim_end_matches(['\r', '\n']).to_owned()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blank_line_ends_a_phrase_with_any_line_ending() {
        for (typed, read) in
            [("a\nb\n\nc\n", "a\nb"), ("a\r\nb\r\n\r\nc\r\n", "a\r\nb"), ("a\n \nc\n", "a\n "), ("a", "a")]
        {
            assert_eq!(*read_lines(typed.as_bytes(), |_| false).unwrap(), read);
        }
    }

    #[test]
    fn a_passphrase_keeps_its_blanks_but_not_its_line_ending() {
        assert_eq!(*read_lines(&b" two words \r\nnext\r\n"[..], |_| true).unwrap(), " two words ");
    }
}
