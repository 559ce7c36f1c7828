//! The table of validators, in the terminal, the explorer and the metrics.

use super::{LONG_EPOCH, key_of};
use timecoin_harness::http::fetch;
use timecoin_harness::{NetworkDirectory, Node, command, run, until};

/// Returns the lines of `timed validator list` at the first node, with single spaces.
fn list(network: &NetworkDirectory, node: &Node) -> Vec<String> {
    let mut list = command(env!("CARGO_BIN_EXE_timed"));
    list.args(["validator", "list"]).env("TIMED_CONFIG", network.path("node-1/config.toml"));
    let said = run(list.env("TIMED_RPC__LISTEN", node.rpc().trim_start_matches("http://"))).ok().out;
    said.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

/// Regression test: validators that listed only later sets were not counted as ready for the next one.
#[test]
fn all_places_show_who_is_ready_for_each_coming_set_and_nothing_of_one_that_is_off_u_4() {
    let network =
        NetworkDirectory::with_flags(&format!("--validators 4 --block-time 200 --rules 2 --epoch-blocks {LONG_EPOCH}"));
    let named = |number: u8| {
        let mut timed = network.timed(&format!("node-{number}"));
        timed.env("TIMED_VALIDATOR__NAME", format!("Harbor {number}"));
        timed.env("TIMED_VALIDATOR__CONTACT", format!("ops-{number}@example.org"));
        timed.env("TIMED_CONSENSUS__RULES_MAX", if number == 3 { "4" } else { "5" });
        timed
    };
    let first = Node::start(&mut named(1));
    let [_second, _third, fourth] = [2, 3, 4].map(|number| first.join(named(number)));
    let [late, off] = ["node-3", "node-4"].map(|name| key_of(&network, name));
    let version = env!("CARGO_PKG_VERSION");
    let shows = |lines: &[String]| {
        until("the table", || {
            let shown = list(&network, &first);
            lines.iter().all(|line| shown.iter().any(|it| it.starts_with(line)))
        });
    };
    shows(&[
        format!("{} 25 % online {version} set 4 Harbor 3", &late[..12]),
        format!("{} 25 % online {version} set 5 Harbor 4", &off[..12]),
        "100 % of the weight is online".to_owned(),
        format!("{} ops-3@example.org", &late[..12]),
    ]);
    let totals = || list(&network, &first).into_iter().filter(|line| line.contains("ready for it"));
    assert_eq!(totals().map(|line| line[..3].to_owned()).collect::<Vec<_>>(), ["100", "100", "75 "]);

    fourth.stop("-TERM");
    shows(&[
        format!("{} 25 % offline unknown unknown Harbor 4", &off[..12]),
        "Readiness is unknown for 25 %".to_owned(),
        format!("{} ops-4@example.org", &off[..12]),
    ]);
    let sample = format!(
        "{{validator=\"{late}\",ready=\"set 4\",presence=\"online\",name=\"Harbor 3\",version=\"{version}\"}} 0.25\n"
    );
    assert!(first.get("/metrics").contains(&sample));
    let page = |path: &str| fetch(&first.ready["web"], &format!("GET {path} HTTP/1.0"));
    assert!(page("/").contains("Rule set 5 is coming. 50 % of the weight is ready for it"));
    assert!(page("/validators").contains(&format!("<td>{version}<small>set 4</small>")));

    let (start, end) = (&late[..12], &late[58..]);
    let texts =
        ["harbor+3", &start.to_uppercase(), &format!("{start}+%22Harbor%22"), &format!("{start}%E2%80%A6{end}")];
    assert!(page("/search?q=%22").contains("Nothing found"));
    for text in texts {
        assert!(page(&format!("/search?q={text}")).contains(&format!("validator/{late}\r\n")), "{text}");
    }
    assert!(
        page("/search?q=Harbor").contains("4 validators match") && page("/search?q=Hill").contains("Nothing found")
    );
}
