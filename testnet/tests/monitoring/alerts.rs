//! Alerts, their explanations and their tests.

use crate::dashboards::directory;
use crate::prometheus::has_prometheus;
use crate::support::output;
use std::fs::read_to_string;
use std::process::Command;

fn read(name: &str) -> String {
    read_to_string(directory().join(name)).unwrap()
}

/// Returns the file with all alerts.
pub fn rules() -> String {
    read("alerts.yml")
}

/// Returns the names of all alerts.
pub fn names() -> Vec<String> {
    rules().lines().filter_map(|line| line.trim().strip_prefix("- alert: ").map(str::to_owned)).collect()
}

#[test]
fn every_alert_is_explained_and_has_a_test_in_which_it_fires() {
    let (guide, tests, names) = (read("ALERTS.md"), read("alerts_test.yml"), names());
    assert!((10..=16).contains(&names.len()), "{} alerts: few enough to be taken seriously?", names.len());
    for name in &names {
        assert!(guide.contains(&format!("\n### {name}\n")), "ALERTS.md does not explain {name}");
        assert!(tests.contains(&format!("alertname=\"{name}\"")), "alerts_test.yml has no case in which {name} fires");
    }
    let explained = guide.lines().filter(|line| line.starts_with("### ")).count();
    assert_eq!(explained, names.len(), "ALERTS.md explains an alert that does not exist");
}

#[test]
fn alerts_fire_when_they_should_and_only_then() {
    if !has_prometheus() {
        return;
    }
    for arguments in [["check", "rules", "alerts.yml"], ["test", "rules", "alerts_test.yml"]] {
        let run = output(Command::new("promtool").args(arguments).current_dir(directory()));
        let said = [run.stdout, run.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
        assert!(run.status.success(), "promtool {}:\n{said}", arguments.join(" "));
    }
}
