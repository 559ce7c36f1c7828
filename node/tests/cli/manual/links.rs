//! The links between the pages of the repository.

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
