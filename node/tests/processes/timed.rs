//! The output and exit codes of `timed`.

use std::io::{Read, Write};
use std::path::Path;
use timecoin_harness::{command, run, text};

/// Runs `timed` to completion.
pub fn timed(arguments: &[&str]) -> timecoin_harness::Ran {
    run(command(env!("CARGO_BIN_EXE_timed")).args(arguments))
}

#[test]
fn help_ends_well_and_shows_examples() {
    for arguments in [["--help"].as_slice(), &["init", "--help"], &["dev", "--help"]] {
        let ran = timed(arguments);
        assert_eq!(ran.code, 0);
        assert!(ran.out.contains("Examples:"), "{}", ran.out);
    }
}

#[test]
fn a_wrong_command_line_ends_with_2() {
    for arguments in
        [["--no-such-flag"].as_slice(), &["runn"], &[], &["run", "--set", "no-equals-sign"], &["--config", "x", "keys"]]
    {
        assert_eq!(timed(arguments).code, 2, "{arguments:?}");
    }
}

#[test]
fn a_missing_configuration_file_is_named() {
    let ran = timed(&["--config", "/nonexistent/config.toml"]);
    assert_eq!(ran.code, 2);
    assert!(ran.err.contains("cannot read the configuration file /nonexistent/config.toml"), "{}", ran.err);
}

#[test]
fn errors_are_json_objects_if_asked_for() {
    let ran = timed(&["--json", "config", "check", "/nonexistent/config.toml"]);
    let error: serde_json::Value = serde_json::from_str(&ran.err).unwrap();
    assert_eq!((ran.code, &error["error"]["exit"], &error["error"]["kind"]), (2, &2.into(), &"usage".into()));
    assert!(error["error"]["message"].as_str().unwrap().contains("/nonexistent/config.toml"));
    assert_eq!(ran.out, "");
}

#[test]
fn a_mistyped_key_is_refused_with_a_suggestion() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("config.toml");
    std::fs::write(&file, "[rpc]\nlissten = \"127.0.0.1:1\"\n").unwrap();
    let ran = timed(&["config", "check", text(&file)]);
    assert_eq!(ran.code, 2);
    assert!(ran.err.contains("config.toml:2: unknown key rpc.lissten; did you mean rpc.listen?"), "{}", ran.err);
}

#[test]
fn a_missing_genesis_file_is_mentioned_by_check_and_fatal_to_run() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("config.toml");
    std::fs::write(&file, "[node]\ngenesis = \"not-there.toml\"\n").unwrap();
    let checked = timed(&["config", "check", text(&file)]);
    assert_eq!(checked.code, 0, "{}", checked.err);
    assert!(checked.err.contains("not-there.toml does not exist; get it from the network's operators"));
    assert_eq!(timed(&["config", "check", "--files", text(&file)]).code, 2);
    let ran = timed(&["--config", text(&file)]);
    assert_eq!(ran.code, 2);
    assert!(ran.err.contains("not-there.toml does not exist"), "{}", ran.err);
}

#[test]
fn show_tells_where_each_value_came_from() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("config.toml");
    std::fs::write(&file, "[log]\nlevel = \"warn\"\n").unwrap();
    let mut show = command(env!("CARGO_BIN_EXE_timed"));
    show.args(["--json", "config", "show", "--config", text(&file), "--rpc-listen", "127.0.0.1:9"]);
    let shown = run(show.env("TIMED_METRICS__LISTEN", "127.0.0.1:8")).json();
    let value = |key: &str| (shown[key]["value"].clone(), shown[key]["origin"]["from"].clone());
    assert_eq!(value("log.level"), ("warn".into(), "file".into()));
    assert_eq!(shown["log.level"]["origin"]["line"], 2);
    assert_eq!(value("metrics.listen"), ("127.0.0.1:8".into(), "environment".into()));
    assert_eq!(value("rpc.listen"), ("127.0.0.1:9".into(), "flag".into()));
    assert_eq!(value("consensus.vote_interval_ms"), (40.into(), "default".into()));

    let mut show = command(env!("CARGO_BIN_EXE_timed"));
    let plain = run(show.args(["config", "show", "--config", text(&file)]));
    let line = plain.out.lines().find(|line| line.starts_with("log.level")).unwrap();
    assert!(line.contains("\"warn\"") && line.contains("config.toml:2"), "{line}");
}

#[test]
fn default_prints_the_file_of_the_repository() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../config/default.toml");
    assert_eq!(timed(&["config", "default"]).out, std::fs::read_to_string(file).unwrap());
}

/// Checks that only the owner can read a file.
#[cfg(unix)]
pub fn private(path: &Path) {
    use std::os::unix::fs::PermissionsExt;
    assert_eq!(std::fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600, "{}", path.display());
}

#[cfg(not(unix))]
pub fn private(_: &Path) {}

#[test]
fn keys_are_generated_once_and_shown_without_their_secret() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("validator.key");
    let missing = timed(&["keys", "--validator-key", text(&file)]);
    assert_eq!(missing.code, 2);
    assert!(missing.err.contains("validator.key does not exist"), "{}", missing.err);
    let first = timed(&["--json", "keys", "--validator-key", text(&file), "--generate"]).json();
    let second = timed(&["--json", "keys", "--validator-key", text(&file), "--generate"]);
    assert_eq!(first, second.json());
    let secret = std::fs::read_to_string(&file).unwrap();
    assert!(!second.out.contains(secret.trim()));
    private(&file);
}

/// Starts a server that answers one HTTP request with `status`. Returns its URL.
fn health_server(status: &'static str) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/readyz", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = [0; 512];
        let read = stream.read(&mut request).unwrap();
        assert!(request[..read].starts_with(b"GET /readyz HTTP/1.0\r\n"));
        stream.write_all(format!("HTTP/1.1 {status}\r\ncontent-length: 5\r\n\r\nhello").as_bytes()).unwrap();
    });
    url
}

#[test]
fn healthcheck_ends_with_0_1_or_5() {
    assert_eq!(timed(&["healthcheck", "--url", &health_server("200 OK")]).code, 0);
    let sick = timed(&["--json", "healthcheck", "--url", &health_server("503 Service Unavailable")]);
    assert_eq!((sick.code, &sick.json()["answer"]), (1, &"hello".into()));
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let gone = timed(&["healthcheck", "--url", &format!("http://{free}/readyz")]);
    assert_eq!(gone.code, 5);
    assert!(gone.err.contains("does not answer"), "{}", gone.err);
    assert_eq!(timed(&["healthcheck", "--url", "ftp://x"]).code, 2);
}

#[test]
fn completions_are_there_for_every_shell() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = timed(&["completions", shell]);
        assert!(script.code == 0 && script.out.contains("healthcheck"), "{shell}");
    }
}

#[test]
fn what_is_missing_is_named_with_what_to_do() {
    let directory = tempfile::tempdir().unwrap();
    let key = directory.path().join("node.key");
    let ran = timed(&["keys", "--node-key", text(&key)]);
    assert_eq!(ran.code, 2);
    assert!(ran.err.contains("--generate"), "{}", ran.err);
    let ran = timed(&["init"]);
    assert_eq!(ran.code, 2);
    assert!(ran.err.contains("--dir <DIR>|--output <DIR>|--compose"), "{}", ran.err);
}
