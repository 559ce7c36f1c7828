//! Compares an answer with its recording.

use serde_json::{Value, json};
use std::mem::discriminant;

/// Stands for every method in [`BY_TYPE`].
const ANY: &str = "";

/// Fields of which only the type must stay: a method, and the end of the field's path.
const BY_TYPE: &[(&str, &str)] = &[
    // Prose
    (ANY, "error.message"),
    (ANY, "hint"),
    ("explaintransaction", "summary"),
    ("explaintransaction", "text"),
    ("getblockchaininfo", "warnings"),
    ("help", "result"),
    ("masternodestatus", "signing_reason"),
    ("masternodestatus", "result.status"),
    ("stop", "result"),
    ("testmempoolaccept", "reject-details"),
    // Clocks
    (ANY, "admitted_ms"),
    ("explaintransaction", "time_ms"),
    ("getblockchaininfo", "now_ms"),
    ("getmempoolentry", "time"),
    ("getmempoolentry", "time_ms"),
    ("getpeerinfo", "connected_at"),
    ("getpeerinfo", "ping_us"),
    ("getrawmempool", "time"),
    ("getrawmempool", "time_ms"),
    ("masternodelist", "announced_ms"),
    ("uptime", "result"),
    // Ports and paths
    ("exportsnapshot", "file"),
    ("getnetworkinfo", "localaddresses"),
    ("getpeerinfo", "address"),
    ("masternodelist", "addresses"),
    // Versions
    ("getnetworkinfo", "commit"),
    ("getnetworkinfo", "subversion"),
    ("getnetworkinfo", "version"),
    ("getpeerinfo", "agent"),
    ("getvalidatortable", "version"),
];

/// Returns the recorded fields that are missing or changed in the answer to `method`.
pub fn differences(method: &str, recorded: &Value, answer: &Value) -> Vec<String> {
    at("", method, recorded, answer)
}

fn at(path: &str, method: &str, recorded: &Value, answer: &Value) -> Vec<String> {
    let is_listed = |(owner, end): &(&str, &str)| [ANY, method].contains(owner) && path.ends_with(&format!(".{end}"));
    if BY_TYPE.iter().any(is_listed) && discriminant(recorded) == discriminant(answer) {
        return Vec::new();
    }
    match (recorded, answer) {
        (Value::Object(recorded), Value::Object(answer)) => {
            let field = |(name, recorded): (&String, &Value)| match answer.get(name) {
                Some(answer) => at(&format!("{path}.{name}"), method, recorded, answer),
                None => {
                    vec![format!("{path}.{name} is missing, and was {recorded:.200}", recorded = recorded.to_string())]
                }
            };
            recorded.iter().flat_map(field).collect()
        }
        (Value::Array(recorded), Value::Array(answer)) if recorded.len() == answer.len() => {
            let pairs = recorded.iter().zip(answer).enumerate();
            pairs
                .flat_map(|(index, (recorded, answer))| at(&format!("{path}[{index}]"), method, recorded, answer))
                .collect()
        }
        _ if recorded == answer => Vec::new(),
        _ => vec![format!("{path} is {:.300}, and was {:.300}", answer.to_string(), recorded.to_string())],
    }
}

#[test]
fn only_additions_and_listed_fields_may_differ() {
    let recorded = json!({"result": {"fee": 1, "conflict": null, "depends": ["a"], "time": 5}});
    let count = |method, result| differences(method, &recorded, &json!({"result": result})).len();
    assert_eq!(count("getmempoolentry", json!({"fee": 1, "conflict": null, "depends": ["a"], "time": 6, "new": 1})), 0);
    assert_eq!(count("getblock", json!({"fee": 1, "conflict": null, "depends": ["a"], "time": 6})), 1);
    assert_eq!(count("getmempoolentry", json!({"fee": 1.0, "depends": ["a", "b"], "time": "5"})), 4);
}
