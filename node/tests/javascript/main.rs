//! Tests of the JavaScript package, the wallet page and the checkout.
//!
//! They are a test program of their own, so that the pool can leave room for them (`.config/nextest.toml`). Beside many
//! clusters, the browser is starved of CPU time, and a case can exceed the harness's timeout.
#![cfg(unix)]
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

mod package;

use package::output_of;
use timecoin_harness::{command, has_programs, heavy, output, run, skip};

fn passes(name: &str) {
    passes_with(&[], name);
}

fn passes_with(programs: &[&str], name: &str) {
    let _permit = heavy();
    output_of(programs, name, &[]);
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
    passes("records");
}

#[test]
fn a_browser_that_does_not_answer_fails_its_test() {
    passes_with(&["chromium"], "chromium");
}

#[test]
fn tabs_share_their_records() {
    passes_with(&["chromium"], "browser");
}

#[test]
fn the_wallet_page_pays_once_whatever_happens() {
    passes_with(&["chromium", "zbarimg"], "wallet");
}

#[test]
fn the_wallet_page_serves_as_a_till() {
    passes_with(&["chromium"], "till");
}

#[test]
fn no_status_rests_on_a_clock() {
    passes("clocks");
}

#[test]
fn the_wallet_page_is_small_and_any_host_serves_it() {
    passes_with(&["chromium"], "hosting");
}

#[test]
fn the_checkout_says_what_was_paid() {
    passes_with(&["chromium", "zbarimg"], "checkout");
}

#[test]
fn vouchers_carry_money_and_nodes_serve_the_pages() {
    passes("vouchers");
}

#[test]
fn one_payment_buys_one_answer() {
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
    let _permit = heavy();
    output_of(&[], "x402-python", &[("PYTHON", String::from_utf8_lossy(&found.stdout).trim())]);
}

#[test]
fn the_verifier_in_the_repository_gives_the_same_answers_in_javascript() {
    if !has_programs(&["node"]) {
        return;
    }
    run(command("node").arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../protocol/verifier/tests/vectors.mjs"))).ok();
}
