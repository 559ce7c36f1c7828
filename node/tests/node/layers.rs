//! Modules use only those that the table in their parent's introduction lists before them.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};

const WALLET: &str = "client/src/lib.rs";

/// Returns the source files of a module, each with the number of `super::` that lead to the module's parent.
fn sources(path: PathBuf, depth: usize) -> Vec<(PathBuf, usize)> {
    match path.read_dir() {
        Ok(entries) => entries.flat_map(|entry| sources(entry.unwrap().path(), depth + 1)).collect(),
        Err(_) => vec![(path.clone(), depth - usize::from(path.ends_with("mod.rs")))],
    }
}

/// Returns the names that follow `prefix` in `code`, alone or in braces.
fn names_after<'a>(code: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let list = |rest: &'a str| {
        rest.strip_prefix('{').map_or(vec![rest], |all| all.split(';').next().unwrap().split(',').collect())
    };
    let paths = code.split(prefix).skip(1).flat_map(list);
    paths.filter_map(|path| path.trim().split(|it: char| !it.is_alphanumeric() && it != '_').next())
}

/// Returns the module from which a parent re-exports `name`, or else `name`. The wallet's layers share its errors.
fn origin<'a>(parent: &'a str, name: &'a str) -> &'a str {
    let exports = parent.lines().filter_map(|line| line.strip_prefix("pub use ")?.split_once("::"));
    let mut homes = exports
        .filter(|(_, rest)| rest.rsplit("::").next().unwrap().split(['{', '}', ',', ' ', ';']).any(|it| it == name));
    match homes.next() {
        Some((module, _)) if !["Error", "Remedy", "RpcFailure"].contains(&name) => module,
        _ => name,
    }
}

#[test]
fn no_module_uses_one_of_a_later_layer() {
    for (parent, prefix) in [("core/src/lib.rs", "crate::"), ("src/cli/mod.rs", "crate::cli::"), (WALLET, "crate::")] {
        let text = read_to_string(parent).unwrap();
        let rows = text.lines().skip_while(|line| !line.contains("| layer |")).take_while(|line| line.contains('|'));
        let order: Vec<&str> = rows.flat_map(|row| row.split('`').skip(1).step_by(2)).collect();
        for module in text.lines().filter_map(|line| line.split_once("mod ")?.1.strip_suffix(';')) {
            let place =
                order.iter().position(|name| *name == module).unwrap_or_else(|| panic!("{module} has no layer"));
            let path = Path::new(parent).with_file_name(module);
            for (file, depth) in sources(if path.is_dir() { path } else { path.with_extension("rs") }, 1) {
                // Comments may point anywhere, and unit tests may share fixtures.
                let source = read_to_string(&file).unwrap();
                let lines = source.lines().take_while(|line| !line.ends_with("mod tests {"));
                let code: String = lines.filter(|line| !line.trim().starts_with("//")).collect();
                for name in names_after(&code, prefix).chain(names_after(&code, &"super::".repeat(depth))) {
                    let home = if parent == WALLET { origin(&text, name) } else { name };
                    assert!(!order[place + 1..].contains(&home), "{} uses {name}", file.display());
                }
            }
        }
    }
}
