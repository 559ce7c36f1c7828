//! The times and commands of `docker/monitoring/ALERTS.md`.

use std::time::Duration;

const PAGE: &str = include_str!("../../../../docker/monitoring/ALERTS.md");

/// Returns the time from an event to its alert, and from the remedy to the alert's end.
pub fn times(alert: &str) -> [Duration; 2] {
    let row = PAGE.lines().find(|line| line.starts_with(&format!("| {alert} | "))).unwrap();
    let cells: Vec<&str> = row.split(" | ").collect();
    [cells[1], cells[2]].map(|cell| match cell.split_once(' ').unwrap() {
        (seconds, "s") => Duration::from_secs(seconds.parse().unwrap()),
        (minutes, "min") => Duration::from_secs(60 * minutes.parse::<u64>().unwrap()),
        _ => panic!("{cell} is no time"),
    })
}

/// Returns the commands in the section of an alert.
pub fn commands(alert: &str) -> Vec<&'static str> {
    let (_, rest) = PAGE.split_once(&format!("\n### {alert}\n")).unwrap();
    let section = rest.split("\n##").next().unwrap();
    section.split("```sh\n").skip(1).flat_map(|block| block.split_once("```").unwrap().0.lines()).collect()
}

#[test]
fn the_drill_runs_the_commands_of_every_section() {
    let drill = include_str!("outages.rs");
    for alert in PAGE.lines().filter_map(|line| line.strip_prefix("### ")) {
        assert_eq!(drill.contains(&format!("follow(\"{alert}\")")), !commands(alert).is_empty(), "{alert}");
    }
}
