//! Hints of RPC errors that name a setting or a command. `tests/node/hints.rs` has those about payments.

use super::site::{Site, command_in, word_after};
use crate::page::{scripts, section};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use timecoin_harness::socket::body as request;
use timecoin_harness::{Port, Process, block_on, http};

const REFERENCE: &str = include_str!("../../../docs/RPC.md");
const CLI: &str = "time-cli --cookie my-node/data/rpc.cookie";
const LOCAL: &str = "Host: localhost";
const PAGE: &str = "Host: localhost\r\nOrigin: https://wallet.example";

/// Posts a request with the node's password and these header lines, and returns the answer.
fn post(site: &mut Site, headers: &str, body: &str) -> Value {
    let url = site.output("echo $TIME_CLI_RPC # my-node/config.toml");
    let password = BASE64_STANDARD.encode(site.output("cat my-node/data/rpc.cookie"));
    let rest = format!("Authorization: Basic {password}\r\nConnection: close\r\nContent-Length: {}", body.len());
    let request = format!("POST / HTTP/1.1\r\n{headers}\r\n{rest}\r\n\r\n{body}");
    block_on(http::send(url.trim_start_matches("http://").parse().unwrap(), &request)).json()
}

fn hint(answer: &Value) -> &str {
    answer["error"]["data"]["hint"].as_str().unwrap_or_else(|| panic!("no hint in {answer}"))
}

/// Regression test: two hints named no setting, and two advised what the node refuses too.
#[test]
fn a_refused_call_is_served_after_the_setting_in_its_hint() {
    let mut site = Site::solo();
    site.set("my-node", "rpc.allowed_origins", vec!["https://wallet.example"]);
    site.start("my-node");
    let (count, send) = (request("getblockcount", json!([])), request("sendrawtransaction", json!(["00"])));
    let refused = post(&mut site, "Host: node.example", &count);
    let setting = word_after(refused["error"]["message"].as_str().unwrap(), "add it to ");
    site.set("my-node", setting, vec!["node.example"]);
    let refused = post(&mut site, PAGE, &send);
    site.set("my-node", word_after(hint(&refused), "allow it with "), true);
    let unsafe_call = format!("{CLI} setnetworkactive true");
    let said = site.refused(&unsafe_call, 1, &["unsafe method"]);
    site.set("my-node", word_after(&said, "allow it with "), true);
    site.stop("my-node");

    site.start("my-node");
    assert!(post(&mut site, "Host: node.example", &count)["result"].is_u64());
    assert_eq!(post(&mut site, PAGE, &send)["error"]["data"]["reason"], "malformed", "it got as far as the decoder");
    let refused = post(&mut site, PAGE, &request("setnetworkactive", json!([true])));
    assert!(hint(&refused).contains("from a program that has the node's cookie file"), "{refused}");
    assert_eq!(site.output(&unsafe_call), "true");
}

#[test]
fn a_wrong_call_is_put_right_by_its_hint() {
    let mut site = Site::solo();
    site.start("my-node");
    site.run("export TIME_CLI_COOKIE=my-node/data/rpc.cookie");
    let refused = post(&mut site, LOCAL, &request("getblokcount", json!([])));
    let meant = word_after(hint(&refused), "did you mean ").trim_end_matches('?');
    assert!(site.ask("my-node", meant).is_u64());
    assert!(site.output(&command_in(hint(&refused), "time-cli")).contains(meant));

    for wrong in [json!([]), json!(["one"]), json!([u64::MAX >> 1])] {
        let refused = post(&mut site, LOCAL, &request("getblockhash", wrong));
        let help = site.output(&command_in(hint(&refused), "time-cli").replace("METHOD", "getblockhash"));
        assert!(help.contains(refused["error"]["data"]["parameter"].as_str().unwrap()), "{refused} {help}");
    }

    let refused = post(&mut site, LOCAL, "hello");
    assert!(post(&mut site, LOCAL, hint(&refused).strip_prefix("send ").unwrap()).get("result").is_some());

    let batch = |calls| format!("[{}]", vec![request("getblockcount", json!([])); calls].join(","));
    let refused = post(&mut site, LOCAL, &batch(1_001));
    assert_eq!(hint(&refused), "ask for less at once");
    let limit = word_after(refused["error"]["message"].as_str().unwrap(), "the limit is ").parse().unwrap();
    assert!(post(&mut site, LOCAL, &batch(limit))[limit - 1]["result"].is_u64());
}

/// Runs the commands of a section of the reference, with `port` in place of the public endpoint's.
fn follow(site: &mut Site, heading: &str, port: &Port) {
    let script = scripts(section(REFERENCE, heading))[0];
    let public = port.address().to_string();
    let script = script.replace("0.0.0.0:24104", &public).replace("127.0.0.1:24104", &public);
    for line in script.replace("http://127.0.0.1:24101", "$TIME_CLI_RPC").lines() {
        match line.strip_prefix("timed --config my-node/config.toml") {
            Some(more) => site.start_with("my-node", more),
            None => site.run(line),
        }
    }
    assert!(site.ran.out.trim().parse::<u64>().is_ok(), "{}", site.ran.out);
}

#[test]
fn fixed_credentials_outlast_restarts_beside_the_cookie() {
    let mut site = Site::solo();
    follow(&mut site, "Fixed credentials", &Port::reserve());
    site.run(&format!("{CLI} uptime"));
    site.run("echo shop:other > other");
    site.refused("time-cli --cookie other uptime", 2, &["refuses access"]);
    site.stop("my-node");

    site.set("my-node", "rpc.credentials_file", "../rpc.credentials");
    site.set("my-node", "rpc.cookie_file", "");
    site.start("my-node");
    site.run("time-cli --cookie rpc.credentials uptime");
    site.refused("time-cli uptime", 2, &["refuses access"]);
    site.stop("my-node");

    let check = "timed config check my-node/config.toml 2>&1";
    site.run("chmod 644 rpc.credentials");
    let said = site.output(check);
    let mut node = Process::start(&mut site.shell("exec timed --config my-node/config.toml --log-level warn 2> log"));
    site.until("time-cli --cookie rpc.credentials uptime && cat log", |log| log.contains("by others (mode 644)"));
    node.stop("-TERM");
    site.run(&command_in(&said, "chmod"));
    assert!(!site.output(check).contains("readable"));

    site.run("echo 'bank = secret' >> rpc.credentials");
    for command in ["timed config check my-node/config.toml", "timed --config my-node/config.toml"] {
        let said = site.refused(command, 2, &["rpc.credentials_file", "line 2 is not user:password"]);
        assert!(!said.contains("secret"), "{said}");
    }
}

#[test]
fn the_public_endpoint_serves_wallets_and_names_what_it_refuses() {
    let mut site = Site::solo();
    let port = Port::reserve();
    follow(&mut site, "Public endpoint", &port);
    let cli = format!("time-cli --rpc http://{}", port.address());
    site.refused(&format!("{cli} getpeerinfo"), 1, &["not offered on the public endpoint"]);
    assert!(site.output(&format!("{cli} rpc help")).contains("sendandwait("));
    site.stop("my-node");

    site.start_with("my-node", &format!("--set rpc.enabled=false --set rpc.public_listen={}", port.address()));
    site.refused(&format!("{cli} uptime"), 5, &["no node answers"]);
    site.stop("my-node");

    for (setting, cause) in [
        ("rpc.public_listen=24104", "not an IP address with a port"),
        ("rpc.public_listen=$TIMED_RPC__LISTEN", "overlaps with an address of rpc.listen"),
        ("rpc.public_proxies=nginx", "IP addresses or ranges"),
        ("rpc.allowed_origins='*'", "rpc.public_listen serves all origins"),
    ] {
        site.refused(&format!("timed --config my-node/config.toml --set {setting}"), 2, &[cause]);
    }
}

/// Regression test: `time-cli` dropped the first amount, which then became fee.
#[test]
fn an_address_that_is_typed_twice_is_refused_and_a_list_pays_it_twice() {
    let mut site = Site::solo();
    site.start("my-node");
    let payee = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";
    let create = |outputs: String| format!("{CLI} rpc createrawtransaction [] '{outputs}' []");
    site.refused(
        &create(format!(r#"{{"{payee}": 1000, "{payee}": 2000}}"#)),
        2,
        &["appears twice", "a list of objects"],
    );
    let made = site.output(&create(format!(r#"[{{"{payee}": 1000}}, {{"{payee}": 2000}}]"#)));
    let outputs = site.ask("my-node", &format!("decoderawtransaction {made}"))["vout"].take();
    assert_eq!([&outputs[0]["amount"], &outputs[1]["amount"]], [1000, 2000]);
}
