//! Panels in situations that take hours, from made-up series.

use crate::dashboards::{as_sent, queries_of};
use crate::prometheus::has_prometheus;
use serde_json::{Value, json};
use timecoin_harness::{command, output};

/// The values of a series, one a minute, for ten hours.
const ALWAYS_0: &str = "0x600";
const ALWAYS_1: &str = "1x600";
/// The values of `up`, and of any other series, for a node that stops after ten minutes.
const GOES_DOWN: &str = "1x10 0x590";
const ENDS: &str = "1x10 stale";

fn series(metric: &str, instance: &str, labels: &str, values: &str) -> Value {
    json!({ "series": format!(r#"{metric}{{job="timed",instance="{instance}",{labels}}}"#), "values": values })
}

/// Returns the series that tell whether a node runs, and in which network.
fn node(instance: &str, genesis: &str, is_up: bool) -> Vec<Value> {
    let (up, info) = if is_up { (ALWAYS_1, ALWAYS_1) } else { (GOES_DOWN, ENDS) };
    let genesis = format!(r#"genesis_hash="{genesis}""#);
    vec![series("up", instance, "", up), series("timecoin_build_info", instance, &genesis, info)]
}

/// Checks the labels and values that a panel shows for the network `a` after ten hours.
fn assert_shows(dashboard: &str, title: &str, input: &[Value], expected: &[(&str, u64)]) {
    let samples: Vec<Value> =
        expected.iter().map(|(labels, value)| json!({ "labels": labels, "value": value })).collect();
    let query = as_sent(&queries_of(dashboard, title)[0], "a", 240);
    let case = json!({ "expr": query, "eval_time": "10h", "exp_samples": samples });
    let test = json!({ "interval": "1m", "input_series": input, "promql_expr_test": [case] });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({ "tests": [test] }).to_string()).unwrap();
    let ran = output(command("promtool").args(["test", "rules"]).arg(file.path()));
    let said = [ran.stdout, ran.stderr].concat();
    assert!(ran.status.success(), "{title}: {}", String::from_utf8_lossy(&said));
}

#[test]
fn a_node_that_is_down_for_hours_is_in_trouble_unless_it_is_of_another_network() {
    if !has_prometheus() {
        return;
    }
    let assert_count = |input: &[Value], count| assert_shows("network", "Nodes in trouble", input, &[("{}", count)]);
    let well = [node("well", "a", true), vec![series("timecoin_ready", "well", "", ALWAYS_1)]].concat();
    let foreign = node("foreign", "b", false);
    assert_count(&[well.clone(), foreign.clone()].concat(), 0);
    assert_count(&[well.clone(), node("down", "a", false)].concat(), 1);
    assert_count(&[well, vec![series("up", "never-seen", "", ALWAYS_0)]].concat(), 1);
    // A new network has taken over the names of an old one.
    let former = series("timecoin_build_info", "down", r#"genesis_hash="b""#, "1 stale");
    assert_count(&[node("down", "a", false), vec![former]].concat(), 1);
    for title in ["Nodes in trouble", "Late validators", "Margin", "Missing validators", "Last block"] {
        assert_shows("network", title, &foreign, &[]);
    }
}

/// Regression test: a warning about coming rules showed as "not ready", while `/readyz` said ok.
#[test]
fn readiness_is_that_of_readyz() {
    if !has_prometheus() {
        return;
    }
    let check = |name: &str, values| series("timecoin_health", "node-1", &format!(r#"check="{name}""#), values);
    let ready = |values| series("timecoin_ready", "node-1", "", values);
    for (health, is_ready) in [
        (vec![check("rules", ALWAYS_0), check("tip", ALWAYS_1), ready(ALWAYS_1)], 1),
        (vec![check("tip", ALWAYS_1), ready(ALWAYS_0)], 0),
    ] {
        let input = [node("node-1", "a", true), health].concat();
        assert_shows("my-node", "Ready", &input, &[("{}", is_ready)]);
        assert_shows("network", "Nodes in trouble", &input, &[("{}", 1 - is_ready)]);
    }
}

#[test]
fn missing_validators_are_those_of_the_best_connected_node_with_their_nodes() {
    if !has_prometheus() {
        return;
    }
    let missing = |instance, key: &str, name: &str| {
        series("timecoin_validator_missing", instance, &format!(r#"validator="{key}",name="{name}""#), ALWAYS_1)
    };
    let mut input = [node("best", "a", true), node("isolated", "a", true), node("down", "a", false)].concat();
    for (instance, heard) in [("best", "7x600"), ("isolated", ALWAYS_1)] {
        input.push(series("timecoin_heard_weight_units", instance, "", heard));
        input.push(series("timecoin_voting_weight_units", instance, "", "9x600"));
        input.push(series("timecoin_ready", instance, "", ALWAYS_1));
    }
    input.extend([
        missing("isolated", "k1", "k1"),
        series("timecoin_own_validator_info", "down", r#"validator="k2""#, ENDS),
    ]);
    assert_shows("network", "Missing validators", &input, &[(r#"{who="none"}"#, 0)]);
    input.extend([missing("best", "k2", "berlin"), missing("best", "333333333333ff", "333333333333")]);
    let watched = r#"{validator="k2",short="k2",name="berlin",instance="down",who="down berlin k2 "}"#;
    let unwatched = r#"{validator="333333333333ff",short="333333333333",who="  333333333333 "}"#;
    assert_shows("network", "Missing validators", &input, &[(watched, 1), (unwatched, 1)]);
}

#[test]
fn a_validator_is_shown_once_with_its_key_and_the_name_that_most_nodes_of_its_network_report() {
    if !has_prometheus() {
        return;
    }
    const NAME: &str = r#"<b>\"$1 {{name}} \u202eשלום"#;
    let mut input =
        [node("a1", "a", true), node("a2", "a", true), node("a3", "a", true), node("b1", "b", true)].concat();
    for metric in ["timecoin_heard_weight_units", "timecoin_voting_weight_units", "timecoin_ready"] {
        input.push(series(metric, "a1", "", ALWAYS_1));
    }
    for key in ["111111111111", "222222222222"] {
        let validator = format!(r#"validator="{key}ff""#);
        input.push(series("timecoin_validator_participation_ratio", "a1", &validator, ALWAYS_1));
        input.push(series("timecoin_validator_missing", "a1", &format!(r#"{validator},name="{key}""#), ALWAYS_1));
    }
    for (instance, key, name) in [
        ("a1", "111111111111", "old"),
        ("a2", "111111111111", NAME),
        ("a3", "111111111111", NAME),
        ("a1", "222222222222", ""),
        ("b1", "222222222222", "of another network"),
    ] {
        let labels = format!(r#"validator="{key}ff",name="{name}",contact="{instance}""#);
        input.push(series("timecoin_validator_info", instance, &labels, ALWAYS_1));
    }
    let named = format!(r#"validator="111111111111ff",short="111111111111",claim="“{NAME}”""#);
    let unnamed = r#"validator="222222222222ff",short="222222222222""#;
    let lines = [format!("{{{named}}}"), format!("{{{unnamed}}}")];
    assert_shows("network", "Blocks signed in time", &input, &[(&lines[0], 1), (&lines[1], 1)]);
    let tiles =
        [format!(r#"{{{named},who="  111111111111 “{NAME}”"}}"#), format!(r#"{{{unnamed},who="  222222222222 "}}"#)];
    assert_shows("network", "Missing validators", &input, &[(&tiles[0], 1), (&tiles[1], 1)]);
}

#[test]
fn a_node_that_lags_does_not_hide_the_age_of_the_last_block() {
    if !has_prometheus() {
        return;
    }
    let mut input = [node("level", "a", true), node("joining", "a", true)].concat();
    for (instance, height) in [("level", "90x600"), ("joining", ALWAYS_1)] {
        input.push(series("timecoin_block_height", instance, "", height));
    }
    for (instance, age) in [("level", "900x600"), ("joining", ALWAYS_1)] {
        input.push(series("timecoin_block_age_seconds", instance, "", age));
    }
    assert_shows("network", "Last block", &input, &[("{}", 900)]);
}

#[test]
fn a_node_that_is_not_ready_hides_neither_a_thin_margin_nor_a_halt() {
    if !has_prometheus() {
        return;
    }
    let state = |instance, margin, tip| {
        let checks = [("quorum", ALWAYS_1), ("margin", margin), ("tip", tip)];
        let checks =
            checks.map(|(name, values)| series("timecoin_health", instance, &format!(r#"check="{name}""#), values));
        [node(instance, "a", true), checks.to_vec(), vec![series("timecoin_ready", instance, "", tip)]].concat()
    };
    let behind = state("behind", ALWAYS_1, ALWAYS_0);
    for (margin, tip, shown) in [(ALWAYS_1, ALWAYS_1, 2), (ALWAYS_0, ALWAYS_1, 1), (ALWAYS_0, ALWAYS_0, 0)] {
        assert_shows("network", "Margin", &[behind.clone(), state("level", margin, tip)].concat(), &[("{}", shown)]);
    }
}
