//! The names of validators, while they run and while they are missing (N-47).

use super::{LONG_EPOCH, key_of};
use serde_json::Value;
use timecoin_harness::http::fetch;
use timecoin_harness::{NetworkDirectory, Node, command, run, until};

const NAME: &str = "<b>\"Nord\" & `co`</b> שלום";
const CONTACT: &str = "ops@example.org";

#[test]
fn a_name_reaches_the_peers_stays_text_and_outlasts_an_outage_of_both_sides_n_47() {
    let network = NetworkDirectory::with_epochs(4, LONG_EPOCH);
    let key = key_of(&network, "node-4");
    let first = Node::start(&mut network.timed("node-1"));
    let [second, _third] = ["node-2", "node-3"].map(|name| first.join(network.timed(name)));
    let mut timed = network.timed("node-4");
    timed.env("TIMED_VALIDATOR__NAME", NAME).env("TIMED_VALIDATOR__CONTACT", CONTACT);
    let fourth = first.join(timed);
    let info = format!(
        "\ntimecoin_validator_info{{validator=\"{key}\",name=\"{}\",contact=\"{CONTACT}\"}} 1\n",
        NAME.replace('"', "\\\"")
    );
    until("the name", || [&first, &fourth].iter().all(|node| node.get("/metrics").contains(&info)));
    assert!(include_str!("../../../docs/METRICS.md").contains("`timecoin_validator_info{validator,name,contact}`"));
    let in_text = format!("{} \"<b>'Nord' & 'co'</b> שלום\"\u{200e} (contact \"{CONTACT}\")", &key[..12]);
    assert!(network.status("node-4", &fourth).contains(&format!("\nIts peers know it as {in_text}.\n")));
    assert_eq!(first.get("/metrics").matches("\ntimecoin_peer_versions{").count(), 1);

    fourth.stop("-TERM");
    first.stop("-TERM");
    let first = second.join(network.timed("node-1"));
    first.await_health(&format!("offline: {in_text}\n"));
    assert!(network.status("node-1", &first).contains(&in_text));
    assert!(first.get("/metrics").contains(&info));

    let mut list = command(env!("CARGO_BIN_EXE_time-cli"));
    list.args(["--json", "--rpc", first.rpc(), "--cookie"]).arg(network.path("node-1/data/rpc.cookie"));
    let list = run(list.arg("masternodelist")).ok().json();
    let claim = |entry: &Value| {
        Some([&entry["key"], &entry["name"], &entry["contact"]].map(|it| it.as_str().map(str::to_owned)))
    };
    let named: Vec<_> =
        list.as_array().unwrap().iter().filter(|entry| !entry["name"].is_null()).filter_map(claim).collect();
    assert_eq!(named, [[key.as_str(), NAME, CONTACT].map(|text| Some(text.to_owned()))]);

    for path in ["/".to_owned(), "/validators".to_owned(), format!("/validator/{key}")] {
        let page = fetch(&first.ready["web"], &format!("GET {path} HTTP/1.0"));
        assert!(page.contains("שלום") && page.contains("&#60;b&#62;") && !page.contains("<b>"), "{page}");
    }
}

#[test]
fn init_writes_a_name_once_and_refuses_one_that_peers_would_drop_n_47() {
    let home = tempfile::tempdir().unwrap();
    let timed = |arguments: &[&str]| {
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        run(timed.args(arguments).current_dir(&home).env("TIMED_CONFIG", "my-node/config.toml"))
    };
    let init = |name: &str| timed(&["init", "--dir", "my-node", "--name", name, "--contact", CONTACT]);
    let long = init(&"n".repeat(65));
    assert!(long.code == 2 && long.err.contains("at most 64 bytes") && !home.path().join("my-node").exists());
    for _ in 0..2 {
        init(NAME).ok();
    }
    let shown = timed(&["config", "show"]).ok().out;
    assert!(shown.contains("שלום") && shown.contains(CONTACT), "{shown}");
    // A second node must not borrow the keys of the first.
    assert!(!timed(&["config", "show", "--data-dir", "second"]).ok().out.contains(CONTACT));
    let other = init("Süd");
    assert!(other.code == 2 && other.err.contains("lacks the line name = \"Süd\""), "{}", other.err);
}
