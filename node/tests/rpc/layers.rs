//! The files of RPC, of the operator's status, and of the wallet's payer and command line depend on each
//! other without a circle.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

type Module = Vec<String>;

/// Returns the source of each module below a directory, without tests and comments.
fn sources(dir: &Path, module: Module, found: &mut BTreeMap<Module, String>) {
    for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        let is_root = name == "mod" || name == "lib";
        let inner = if is_root { module.clone() } else { [module.clone(), vec![name.clone()]].concat() };
        if name == "tests" {
            continue;
        }
        if path.is_dir() {
            sources(&path, inner, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let lines = text.lines().take_while(|line| *line != "#[cfg(test)]");
            found.insert(
                inner,
                lines.filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n"),
            );
        }
    }
}

/// Returns the modules that one names through `crate::` or `super::`, and its children.
fn dependencies(module: &Module, all: &BTreeMap<Module, String>) -> BTreeSet<Module> {
    let mut found: BTreeSet<_> =
        all.keys().filter(|other| other.len() > module.len() && other.starts_with(module)).cloned().collect();
    let text = &all[module].replace("(in crate::", "(in ");
    for (at, _) in text.match_indices("crate::").chain(text.match_indices("super::")) {
        let rest = &text[at..];
        let (path, rest) = rest.split_at(rest.find(|c: char| !c.is_alphanumeric() && !"_:".contains(c)).unwrap());
        let group =
            rest.strip_prefix('{').filter(|_| path.ends_with("::")).map_or("", |rest| rest.split('}').next().unwrap());
        for last in group.trim().trim_end_matches(',').split(',') {
            let mut named = module.clone();
            for part in format!("{path}{}", last.trim()).split("::") {
                match part {
                    "crate" => named.clear(),
                    "super" => drop(named.pop()),
                    part => named.push(part.to_owned()),
                }
            }
            let file =
                (0..=named.len()).rev().map(|length| named[..length].to_vec()).find(|path| all.contains_key(path));
            found.extend(file.filter(|file| file != module));
        }
    }
    found
}

/// Returns the modules that lie on a circle, or depend on one.
fn entangled(all: &BTreeMap<Module, String>) -> Vec<Module> {
    let mut open: BTreeMap<_, _> = all.keys().map(|module| (module.clone(), dependencies(module, all))).collect();
    while let Some(leaf) = open.iter().find(|(_, needs)| needs.iter().all(|need| !open.contains_key(need))) {
        open.remove(&leaf.0.clone());
    }
    open.into_keys().collect()
}

fn read(dirs: &[(&str, &[&str])]) -> BTreeMap<Module, String> {
    let mut all = BTreeMap::new();
    for (dir, module) in dirs {
        let module = module.iter().map(ToString::to_string).collect();
        sources(&PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(dir), module, &mut all);
    }
    all
}

#[test]
fn rpc_and_its_shared_types_have_no_circle() {
    let mut node = read(&[("core/src/rpc", &["rpc"]), ("core/src/query", &["query"])]);
    assert_eq!(entangled(&node), [] as [Module; 0]);
    assert_eq!(entangled(&read(&[("api/src", &[])])), [] as [Module; 0]);
    node.get_mut(&["rpc", "context"].map(String::from)[..]).unwrap().push_str("use super::{bounds, method::Args};");
    assert!(!entangled(&node).is_empty(), "a circle is noticed");
}

#[test]
fn the_status_and_the_wallet_have_no_circle() {
    assert_eq!(entangled(&read(&[("core/src/status", &["status"])])), [] as [Module; 0]);
    let wallet = read(&[("client/src/payments/payer", &["payments", "payer"]), ("client/src/cli", &["cli"])]);
    assert_eq!(entangled(&wallet), [] as [Module; 0]);
}

#[test]
fn queries_pages_and_metrics_do_not_use_rpc() {
    for (module, text) in
        read(&[("core/src/query", &["query"]), ("core/src/web", &["web"]), ("core/src/metrics", &["metrics"])])
    {
        assert!(!text.contains("rpc::"), "{module:?}");
    }
}
