//! The ways to a page: links between pages, the index of the guides, and what the programs cite.

use std::path::{Path, PathBuf};

/// Returns the pages in a directory and below it.
fn pages(directory: &Path) -> Vec<PathBuf> {
    let entries = directory.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let is_ours =
        |path: &PathBuf| !path.file_name().unwrap().to_str().unwrap().starts_with('.') && !path.ends_with("target");
    let found = entries.filter(is_ours).flat_map(|path| if path.is_dir() { pages(&path) } else { vec![path] });
    found.filter(|path| path.extension().is_some_and(|extension| extension == "md")).collect()
}

fn has_heading(page: &Path, anchor: &str) -> bool {
    let text = std::fs::read_to_string(page).unwrap();
    let is_kept = |letter: &char| letter.is_alphanumeric() || " -_".contains(*letter);
    text.lines().filter(|line| line.starts_with('#')).any(|line| {
        let title: String = line.chars().filter(is_kept).collect();
        title.trim().to_lowercase().replace(' ', "-") == anchor
    })
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let mut links = 0;
    let mut broken = Vec::new();
    for page in pages(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")) {
        let text = std::fs::read_to_string(&page).unwrap();
        for link in
            text.split("](").skip(1).filter_map(|rest| rest.split(')').next()).filter(|link| !link.contains([':', ' ']))
        {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.parent().unwrap().join(file) };
            links += 1;
            if !target.exists() || !anchor.is_empty() && !has_heading(&target, anchor) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty() && links > 300, "of {links} links: {broken:#?}");
}

fn manual(page: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs").join(page)).expect(page)
}

/// Messages and configuration files send the reader to these pages for these answers.
#[test]
fn the_pages_that_the_programs_cite_lead_to_their_answers() {
    let cited: [(&str, &[&str]); 7] = [
        ("CHECKPOINTS.md", &["checkpoints = "]),
        ("KEYS.md", &["# Change the validator key", "# A leaked validator key"]),
        ("NETWORK.md", &["network.external", "reserved_only", "peers_max"]),
        ("RECOVERY.md", &["# Signing is disabled", "# A testnet is reset", "# A wrong date"]),
        ("RELAUNCH.md", &["# Wallets"]),
        ("SYNC.md", &["round trip", "backup", "16 MiB"]),
        ("UPGRADES.md", &["To postpone a change"]),
    ];
    for (page, answers) in cited {
        let text = manual(page).replace('\n', " ");
        assert!(answers.iter().all(|answer| text.contains(answer)), "{page} lacks one of {answers:?}");
    }
}

#[test]
fn the_index_leads_to_short_guides_that_begin_with_needs_and_end_with_a_check() {
    let index = manual("README.md");
    let listed = index.split("\n## ").find(|part| part.starts_with("Guides")).unwrap();
    let guides: Vec<&str> = listed.lines().filter_map(|line| line.split_once("](")?.1.strip_suffix(')')).collect();
    assert_eq!(guides.len(), 7);
    for guide in guides {
        let text = manual(guide);
        let headings: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("## ")).collect();
        assert!(matches!(headings[..], ["What you need", .., "Check that it worked"]), "{guide}: {headings:?}");
        assert!(text.split_whitespace().count() <= 800, "{guide} is too long");
    }
}
