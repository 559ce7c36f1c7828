//! A quick look into the state directories of other wallets, which only the command line has.

use super::ids::id_name;
use super::index;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Length of a genesis hash, with which the name of a journal begins.
const HASH_CHARS: usize = 64;

/// Returns `false` if no wallet in a state directory can have used an id. It parses no file, since a service may have
/// thousands of such directories.
pub(crate) fn may_have_used(state: &Path, id: &str) -> bool {
    let name = id_name(id);
    let hash = index::hash(&name);
    // A record is a text in a line of JSON, and its facts are JSON too.
    let in_record = json!(format!(r#""id":{}"#, json!(id))).to_string();
    let in_record = in_record.trim_start_matches('"').strip_suffix('"').unwrap_or_default();
    let read = |file: PathBuf| std::fs::read(file).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let may_have = |journal: PathBuf| {
        let logs = journal.join("entries");
        let head: u64 = read(logs.join("head")).and_then(|text| text.trim().parse().ok()).unwrap_or_default();
        let mut current = (head..).map_while(|number| read(logs.join(number.to_string())));
        let mut files = journal.join("open").read_dir().into_iter().flatten().flatten();
        files.any(|file| !file.file_name().to_string_lossy().starts_with(super::log::FENCE))
            || journal.join("done").join(&name).is_file()
            || current.any(|text| text.contains(&name) || text.contains(in_record))
            || index::files(&logs, &hash).map_while(read).any(|text| text.contains(&hash))
    };
    let journals =
        state.read_dir().into_iter().flatten().flatten().filter(|entry| entry.file_name().len() > HASH_CHARS);
    journals.map(|entry| entry.path()).any(may_have)
}
