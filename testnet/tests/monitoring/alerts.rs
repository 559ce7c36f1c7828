//! Alerts, their explanations and their tests.

use crate::dashboards::directory;
use crate::prometheus::has_prometheus;
use std::fs::read_to_string;
use timecoin_harness::{command, output};

fn read(name: &str) -> String {
    read_to_string(directory().join(name)).unwrap()
}

/// Returns the file with all alerts.
pub fn rules() -> String {
    read("alerts.yml")
}

/// Returns the names of all alerts.
fn names() -> Vec<String> {
    let mut names: Vec<String> = alerts().into_iter().map(|(name, _)| name).collect();
    names.dedup();
    names
}

/// Returns the name and the text of each alerting rule.
pub fn alerts() -> Vec<(String, String)> {
    let parts = |alert: &str| alert.split_once('\n').map(|(name, text)| (name.to_owned(), text.to_owned()));
    rules().split("- alert: ").skip(1).filter_map(parts).collect()
}

#[test]
fn every_alert_is_explained_and_has_a_test_in_which_it_fires() {
    let (guide, tests, names) = (read("ALERTS.md"), read("alerts_test.yml"), names());
    assert!((10..=23).contains(&names.len()), "{} alerts: few enough to be taken seriously?", names.len());
    for name in &names {
        assert!(guide.contains(&format!("\n### {name}\n")), "ALERTS.md does not explain {name}");
        assert!(tests.contains(&format!("alertname=\"{name}\"")), "alerts_test.yml has no case in which {name} fires");
    }
    let explained = guide.lines().filter(|line| line.starts_with("### ")).count();
    assert_eq!(explained, names.len(), "ALERTS.md explains an alert that does not exist");
}

#[test]
fn every_critical_alert_has_its_times_and_is_in_the_fire_drill() {
    let (guide, drill) = (read("ALERTS.md"), include_str!("../containers/fire_drill/outages.rs"));
    for (name, text) in alerts() {
        let is_critical = text.contains("severity: critical");
        assert_eq!(guide.contains(&format!("\n### {name}\n\nCritical.")), is_critical, "{name}");
        assert_eq!(guide.contains(&format!("\n| {name} | ")), is_critical, "{name}");
        assert!(!is_critical || drill.contains(&format!("arrives(\"{name}\"")), "the drill does not cause {name}");
    }
}

/// Regression test: a remedy of DiskFault stood under ClockWrong.
#[test]
fn each_label_is_explained_under_an_alert_that_has_it() {
    let mut labels = 0;
    for section in read("ALERTS.md").split("\n### ").skip(1) {
        let name = section.lines().next().unwrap();
        let rules: String = alerts().into_iter().filter(|(alert, _)| alert == name).map(|(_, text)| text).collect();
        for label in section.split('`').filter(|code| code.starts_with("damaged=") || code.starts_with("cause=")) {
            assert!(rules.contains(&label.replace('=', ": ").replace('"', "")), "{name} has no label {label}");
            labels += 1;
        }
    }
    assert!(labels > 0);
}

/// Regression test: a healthy network hid the halt of another one.
#[test]
fn every_alert_about_nodes_is_per_network() {
    let without: Vec<String> =
        alerts().into_iter().filter(|(_, text)| !text.contains("timecoin:node")).map(|(name, _)| name).collect();
    assert_eq!(without, ["NotWatched"]);
}

#[test]
fn alerts_fire_when_they_should_and_only_then() {
    if !has_prometheus() {
        return;
    }
    for arguments in [["check", "rules", "alerts.yml"], ["test", "rules", "alerts_test.yml"]] {
        let run = output(command("promtool").args(arguments).current_dir(directory()));
        let said = [run.stdout, run.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
        assert!(run.status.success(), "promtool {}:\n{said}", arguments.join(" "));
    }
}
