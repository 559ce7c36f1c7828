//! Runs a test file of the JavaScript package on its packed tarball, installed outside the checkout.
#![cfg(unix)]

use std::path::Path;
use timecoin_harness::{Process, command, has_programs};

const PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/client/js");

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
