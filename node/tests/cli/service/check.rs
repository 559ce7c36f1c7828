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

/// Compose and Helm name the key in a variable, and releases up to 0.6.0 pass such a file.
#[test]
fn a_file_without_its_validators_key_passes_with_a_note() {
    let mut site = Site::solo();
    site.start("my-node");
    site.run("sed -i '/^key_file = .validator.key/d' my-node/config.toml");
    site.run(&format!("{CHECK} 2> notes; grep -q 'this file names no key' notes"));
    site.run("chmod 644 my-node/node.key; timed config check my-node/config.toml");
}

/// Regression test: the advice left `keep_epochs` beside `prune`, which `init` accepted and the start refused.
#[test]
fn init_names_the_settings_that_a_budget_replaces() {
    let mut site = Site::solo();
    let init = "timed init --dir my-node --prune 5GB";
    site.run(r"printf '[node]\nkeep_epochs = 12\n' > my-node/config.toml");
    site.refused(init, 2, &["in place of any other prune, keep_epochs or archive"]);
    site.run(r#"echo 'prune = "5GB"' >> my-node/config.toml"#);
    site.refused(init, 2, &["in place of any other prune, keep_epochs or archive"]);
    site.run(&format!("sed -i /keep_epochs/d my-node/config.toml; {init}"));
}

/// Regression test: nodes from the published line grew without limit, yet were no archives.
#[test]
fn init_writes_a_budget_that_the_other_limits_override_d_24() {
    let mut site = Site::solo();
    site.run(
        "timed init --dir new | grep 'prunes its oldest blocks beyond 5GB'; grep -x 'prune = .5GB.' new/config.toml",
    );
    site.run("timed init --dir whole --archive > said; ! grep prune said whole/config.toml");
    site.start("my-node");
    site.stop("my-node");
    site.run("mkdir -m 700 lost; cp -a my-node/data lost/; timed init --dir lost; ! grep prune lost/config.toml");
    site.set("my-node", "node.prune", "5GB");
    let prune = "timed db prune --config my-node/config.toml";
    site.run(&format!("{prune} | grep 'fit into 5'; {prune} --set node.keep_epochs=13 | grep 'the last 13 epochs'"));
    site.refused(&format!("{prune} --set node.archive=true"), 2, &["this node is an archive"]);
}
