//! Runs the load under Callgrind, prints its counts, and compares them with those in `BENCHMARKS.md`.
#![expect(clippy::print_stdout, reason = "the counts are the result")]
#![expect(clippy::disallowed_methods, reason = "this test runs only on request, and a missing program fails it")]

use super::meter::Stage;
use std::path::Path;
use std::process::Command;
use timecoin_harness::text;

const PAYMENTS: usize = 4_096;
/// The variable that makes the test the measured child. It holds the number of validators.
const CHILD: &str = "TIMECOIN_COST_VALIDATORS";
/// The rise of a count, in percent, from which the test fails.
const RISE_PERCENT_MAX: f64 = 3.0;
const BENCHMARKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testnet/BENCHMARKS.md");
const HEADING: &str = "\n## Cost of a payment\n";

/// Instructions, allocations and allocated bytes for each payment and node.
type Counts = [f64; 3];

/// Runs the load in this process, and prints each stage's allocations.
fn be_measured(validators: usize) {
    // Callgrind is much faster while it does not count, which shortens the preparations.
    let begin =
        || drop(output(Command::new("callgrind_control").args(["--instr=on", &std::process::id().to_string()])));
    let meter = super::run(validators, PAYMENTS, begin);
    for stage in Stage::ALL {
        let allocated = meter.allocated(stage);
        println!("\nallocated {} {} {}", stage.name(), allocated.count, allocated.bytes);
    }
}

/// Returns the output of a program, however long it takes.
fn output(program: &mut Command) -> String {
    let output = program.output().unwrap();
    assert!(output.status.success(), "{program:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the counts of each stage. The whole profile stays in the file `profile`.
fn measure(validators: usize, profile: &Path) -> [Counts; Stage::ALL.len()] {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--instr-atstart=no", &format!("--callgrind-out-file={}", text(profile))]);
    valgrind.arg(std::env::current_exe().unwrap()).args(["--ignored", "--nocapture", "cost::callgrind"]);
    let allocations = output(valgrind.env(CHILD, validators.to_string()));
    let functions =
        output(Command::new("callgrind_annotate").args(["--inclusive=yes", "--threshold=100"]).arg(profile));
    Stage::ALL.map(|stage| {
        let function = format!("::cost::meter::{} ", stage.name());
        let instructions = functions.lines().find(|line| line.contains(&function)).unwrap().split_whitespace().next();
        let start = format!("allocated {} ", stage.name());
        let allocated = allocations.lines().find_map(|line| line.strip_prefix(&start)).unwrap();
        let (count, bytes) = allocated.split_once(' ').unwrap();
        [instructions.unwrap(), count, bytes].map(|total| number(total) / (PAYMENTS * validators) as f64)
    })
}

fn number(text: &str) -> f64 {
    text.trim().replace(',', "").parse().unwrap()
}

/// Returns the rows of the table: each stage, and their sum before the bare signature.
fn rows(stages: &[Counts; Stage::ALL.len()]) -> Vec<(&'static str, Counts)> {
    let mut rows: Vec<_> = Stage::ALL.iter().map(|stage| stage.name()).zip(*stages).collect();
    let path = &stages[..Stage::Signature as usize];
    rows.insert(path.len(), ("all stages", [0, 1, 2].map(|at| path.iter().map(|counts| counts[at]).sum())));
    rows
}

#[test]
#[ignore = "takes minutes, and needs Valgrind and the release profile; `.ci/long cost` runs it"]
fn no_count_has_risen_above_its_stated_value() {
    if let Ok(validators) = std::env::var(CHILD) {
        return be_measured(validators.parse().unwrap());
    }
    let profile = |validators| std::env::current_exe().unwrap().with_file_name(format!("cost-{validators}.callgrind"));
    let [one, four] = [1, 4].map(|validators| rows(&measure(validators, &profile(validators))));
    println!("profiles: {} and {}", profile(1).display(), profile(4).display());
    let page = std::fs::read_to_string(BENCHMARKS).unwrap();
    let section = page.split_once(HEADING).unwrap_or_default().1;
    let mut risen = Vec::new();
    for ((name, one), (_, four)) in one.into_iter().zip(four) {
        let cells =
            [one, four].map(|[instructions, count, bytes]| format!("{instructions:.0} | {count:.1} | {bytes:.0}"));
        println!("| {name} | {} |", cells.join(" | "));
        let stated = section.lines().find_map(|line| line.strip_prefix(&format!("| {name} |"))?.strip_suffix('|'));
        let stated: Vec<f64> = stated.map_or(vec![0.0; 6], |cells| cells.split('|').map(number).collect());
        // Half of the last digit allows for the rounding of small counts.
        let has_risen = |(found, stated): (&f64, f64)| *found > stated * (1.0 + RISE_PERCENT_MAX / 100.0) + 0.05;
        if one.iter().chain(&four).zip(stated).any(has_risen) {
            risen.push(name);
        }
    }
    assert!(risen.is_empty(), "these rows are over {RISE_PERCENT_MAX} % above those in BENCHMARKS.md: {risen:?}");
}
