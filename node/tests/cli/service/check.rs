//! `timed config check --files`, which is run before a restart.

use crate::remedies::site::{START, Site};

const CHECK: &str = "timed config check --files my-node/config.toml";

/// Regression test: the check passed, and the service stayed down after its restart.
#[test]
fn the_check_refuses_what_the_start_refuses_even_while_the_node_runs() {
    let mut site = Site::solo();
    site.run("timed init --output other --validators 1; cp -a my-node intact");
    for (mistake, error) in [
        ("chmod 644 my-node/node.key", "node.key is readable by others"),
        (": > my-node/node.key", "node.key does not hold"),
        ("cat other/node-1/validator.key > my-node/validator.key", "validator.key.history"),
        ("cat other/genesis.toml > my-node/genesis.toml", "choose the right genesis file"),
        ("sed -i '/^key_file = .validator.key/d' my-node/config.toml", "no validator key is configured"),
    ] {
        site.start("my-node");
        site.run(&format!("{CHECK}; {mistake}"));
        site.refused(CHECK, 2, &[error]);
        site.stop("my-node");
        site.refused(CHECK, 2, &[error]);
        site.refused(START, 2, &[error]);
        site.run("cp -p intact/*.key intact/*.toml my-node/");
    }
    site.damage("my-node/validator.key.history", 0);
    assert_eq!(site.refused(CHECK, 4, &[]), site.refused(START, 4, &[]));
}

#[test]
fn the_check_accepts_a_node_key_that_the_start_would_create_and_creates_nothing() {
    let mut site = Site::solo();
    site.run("rm -r my-node/node.key my-node/data");
    site.run(&format!("{CHECK}; test ! -e my-node/node.key; test ! -e my-node/data"));
}
