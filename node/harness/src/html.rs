//! Follows the links of the block explorer's pages.

/// Returns the URLs of a page's links, forms and files, except payment URIs and anchors.
pub fn links(html: &str) -> Vec<String> {
    let after = html.split([' ', '\n']).filter_map(|word| {
        let (name, rest) = word.split_once("=\"")?;
        ["href", "src", "action", "data-script", "data-module"]
            .contains(&name)
            .then(|| rest.split('"').next().unwrap().to_owned())
    });
    after.filter(|link| !link.starts_with("timecoin:") && !link.starts_with('#')).collect()
}

/// Returns the path and query of a link on the page `from`. The link must be relative, and must not
/// lead above the root: under a sub-path it would leave the explorer.
pub fn resolve(from: &str, link: &str) -> String {
    assert!(link.starts_with("./") || link.starts_with("../"), "{from} has the link {link}");
    let mut directory = from.split('?').next().unwrap().rsplit_once('/').unwrap().0;
    let mut rest = link.split('#').next().unwrap().trim_start_matches("./");
    while let Some(below) = rest.strip_prefix("../") {
        directory = directory.rsplit_once('/').unwrap_or_else(|| panic!("{link} on {from} leads above the root")).0;
        rest = below;
    }
    format!("{directory}/{rest}")
}
