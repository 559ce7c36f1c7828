//! Runs the tests of the JavaScript package on its packed tarball, installed outside the checkout.
#![cfg(unix)]

use std::path::Path;
use timecoin_harness::{Process, command, has_programs, heavy, output, run, skip};

const PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/client/js");

fn passes(name: &str) {
    passes_with(&[], name);
}

fn passes_with(programs: &[&str], name: &str) {
    output_of(programs, name, &[]);
}

/// Installs the package with its README's command, and runs `test/NAME.test.js`, which starts `programs`. Returns its
/// lines, or `None` if a program is missing.
pub fn output_of(programs: &[&str], name: &str, variables: &[(&str, &str)]) -> Option<Vec<String>> {
    if !has_programs(&[&["node", "npm"], programs].concat()) {
        return None;
    }
    let project = tempfile::tempdir().unwrap();
    let readme = std::fs::read_to_string(Path::new(PACKAGE).join("README.md")).unwrap();
    let install = readme.lines().find(|line| line.starts_with("npm install")).unwrap();
    let script = format!(
        r#"echo '{{"type": "module"}}' > package.json
        {}
        cp -R "$0/test" .
        exec node --test-reporter=spec test/{name}.test.js 2>&1"#,
        install.replace("CLONE/node/client/js", r#""$0""#)
    );
    let mut shell = command("sh");
    shell.args(["-ec", &script, PACKAGE]).current_dir(&project).envs(variables.iter().copied());
    shell.env("npm_config_cache", project.path().join(".npm")).env("npm_config_offline", "true");
    // Node.js would parse these certificates at each of hundreds of starts, which triples their time.
    shell.env_remove("NODE_EXTRA_CA_CERTS");
    shell.env("TIMED", env!("CARGO_BIN_EXE_timed")).env("TIME_CLI", env!("CARGO_BIN_EXE_time-cli"));
    // Each line shows progress, so a slow machine is not taken for a hang.
    let mut tests = Process::start(&mut shell);
    let lines: Vec<String> = std::iter::from_fn(|| tests.line()).inspect(|line| println!("{line}")).collect();
    let failures = lines.rsplit(|line| line.contains("failing tests:")).next().unwrap().join("\n");
    assert!(tests.wait().success() && lines.iter().any(|line| line.ends_with(" fail 0")), "{failures}");
    Some(lines)
}

#[test]
fn the_package_has_the_version_of_the_programs() {
    let manifest: serde_json::Value = serde_json::from_str(include_str!("../../client/js/package.json")).unwrap();
    assert_eq!(manifest["version"], env!("CARGO_PKG_VERSION"));
}

/// npm packs no symbolic links, so the package has copies.
#[test]
fn the_package_has_the_licences_of_the_project() {
    assert_eq!(include_str!("../../client/js/LICENSE-MIT"), include_str!("../../../LICENSE-MIT"));
    assert_eq!(include_str!("../../client/js/LICENSE-APACHE"), include_str!("../../../LICENSE-APACHE"));
}

#[test]
fn the_readme_and_the_shop_work() {
    passes("readme");
}

#[test]
fn payments_requests_and_refunds_work() {
    passes("paying");
}

#[test]
fn functions_without_a_node_work() {
    let _permit = heavy();
    passes("offline");
}

#[test]
fn all_kinds_of_nodes_serve_the_package() {
    passes("nodes");
}

#[test]
fn no_lie_is_believed() {
    passes("lies");
}

#[test]
fn records_outlast_kills() {
    let _permit = heavy();
    passes("records");
}

#[test]
fn a_browser_that_does_not_answer_fails_its_test() {
    passes_with(&["chromium"], "chromium");
}

#[test]
fn tabs_share_their_records() {
    let _permit = heavy();
    passes_with(&["chromium"], "browser");
}

#[test]
fn the_wallet_page_pays_once_whatever_happens() {
    let _permit = heavy();
    passes_with(&["chromium", "zbarimg"], "wallet");
}

#[test]
fn the_wallet_page_serves_as_a_till() {
    let _permit = heavy();
    passes_with(&["chromium"], "till");
}

#[test]
fn no_status_rests_on_a_clock() {
    passes("clocks");
}

#[test]
fn the_wallet_page_is_small_and_any_host_serves_it() {
    let _permit = heavy();
    passes_with(&["chromium"], "hosting");
}

#[test]
fn the_checkout_says_what_was_paid() {
    let _permit = heavy();
    passes_with(&["chromium", "zbarimg"], "checkout");
}

#[test]
fn vouchers_carry_money_and_nodes_serve_the_pages() {
    passes("vouchers");
}

#[test]
fn one_payment_buys_one_answer() {
    let _permit = heavy();
    passes("x402");
}

#[test]
fn the_stock_middleware_of_x402_sells_through_the_facilitator() {
    if !has_programs(&["python3"]) {
        return;
    }
    // The link on the test's path would start Python outside of its virtual environment.
    let found = output(command("python3").args(["-c", "import flask, httpx, sys, x402; print(sys.executable)"]));
    if !found.status.success() {
        return skip("needs Python's x402 (pip install --requirement node/client/js/test/requirements.txt)");
    }
    output_of(&[], "x402-python", &[("PYTHON", String::from_utf8_lossy(&found.stdout).trim())]);
}

#[test]
fn the_verifier_in_the_repository_gives_the_same_answers_in_javascript() {
    if !has_programs(&["node"]) {
        return;
    }
    run(command("node").arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../protocol/verifier/tests/vectors.mjs"))).ok();
}
