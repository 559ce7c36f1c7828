//! Finds the full logs that have an entry, without reading the others.
//!
//! The index is a buffered trie, as in a Bε-tree. Its lines are the hash of a name and the number of a log. New lines go
//! into the file `index-`, and a file that gets too long passes all its lines on to 16 others, by their next digit. So a
//! full log usually costs one write, and a search reads one short file for each digit: three at 100,000 payments.
//!
//! A file that has passed lines on says so in its first line. A lost file is then noticed, and hides no paid id.

use super::damaged;
use crate::Error;
use crate::codec::digest;
use crate::host::Host;
use std::path::{Path, PathBuf};

/// Size beyond which a file passes its lines on, in bytes. Tests reach it with a few payments.
const FILE_BYTES_MAX: usize = if cfg!(test) { 100 } else { 32 << 10 };
/// Number of digits at which the trie ends. The lines of a single name could never be divided.
const DEPTH_MAX: usize = 4;
/// Number of digits of a hash. A collision only costs the reading of a log.
const HASH_DIGITS: usize = 12;
/// The first line of a file that has all 16 others below it.
const SPLIT: &str = "split\n";

/// Returns the hash of a name in `done/`. All names in one directory share it, so that they can be listed.
pub(super) fn hash(name: &str) -> String {
    let mut hash = digest(&name.split('/').next().unwrap_or_default());
    hash.truncate(HASH_DIGITS);
    hash
}

/// Returns the files that may have a hash, those with the newest lines first.
pub(super) fn files<'a>(logs: &'a Path, hash: &'a str) -> impl Iterator<Item = PathBuf> + 'a {
    (0..=DEPTH_MAX).map(|depth| file(logs, hash.get(..depth).unwrap_or_default()))
}

fn file(logs: &Path, digits: &str) -> PathBuf {
    logs.join(format!("index-{digits}"))
}

/// Returns the numbers of the logs that may have a name, newest first. There must be a full log.
pub(super) async fn find(host: &dyn Host, logs: &Path, name: &str) -> Result<Vec<u64>, Error> {
    let hash = hash(name);
    let mut numbers = Vec::new();
    for file in files(logs, &hash) {
        let text = host.read(file.clone()).await?.ok_or_else(|| damaged(&file))?;
        let known = numbers.len();
        for rest in text.split(hash.as_str()).skip(1) {
            if let Some(Ok(number)) = rest.split('\n').next().map(|number| number.trim().parse())
                && numbers.get(known) != Some(&number)
            {
                numbers.insert(known, number);
            }
        }
        if !text.starts_with(SPLIT) {
            break;
        }
    }
    Ok(numbers)
}

/// Adds lines. Only one process may do so at a time, and repeating it is safe.
pub(super) async fn add(host: &dyn Host, logs: &Path, lines: String, is_first: bool) -> Result<(), Error> {
    let mut work = vec![(String::new(), lines, is_first)];
    let mut changed = Vec::new();
    while let Some((digits, lines, is_new)) = work.pop() {
        let path = file(logs, &digits);
        let old = if is_new { String::new() } else { host.read(path.clone()).await?.ok_or_else(|| damaged(&path))? };
        let is_split = old.starts_with(SPLIT);
        let mut text = old + &lines;
        if text.len() > FILE_BYTES_MAX && digits.len() < DEPTH_MAX {
            for digit in "0123456789abcdef".chars() {
                let longer = format!("{digits}{digit}");
                let mut share = String::new();
                text.split_inclusive('\n').filter(|line| line.starts_with(&longer)).for_each(|line| share += line);
                work.push((longer, share, !is_split));
            }
            SPLIT.clone_into(&mut text);
        }
        changed.push((path, text));
    }
    // A line reaches the lower file before it leaves the upper one, so neither a search nor a crash can miss it.
    while let Some((path, text)) = changed.pop() {
        host.write(path, text).await?;
    }
    Ok(())
}
