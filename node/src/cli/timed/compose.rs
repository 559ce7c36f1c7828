//! `timed init --compose`: generates the Compose file for a development network of any size, using
//! the four-validator `docker/cluster.yaml` as a template.

use super::init::VALIDATORS;

const CLUSTER: &str = include_str!("../../../../docker/cluster.yaml");
/// Published RPC port of the first validator in [`CLUSTER`]. Its web port is two higher.
const FIRST_PORT: u16 = 24_121;
/// Distance between the published ports of two validators.
const PORT_STEP: u16 = 10;

/// Returns the Compose file. `None` stands for the default of a new network.
pub fn file(validators: Option<u8>, block_time_ms: Option<u64>, epoch_blocks: Option<u64>) -> String {
    let validators = validators.unwrap_or(VALIDATORS);
    let (head, rest) = split(CLUSTER, "  node-1:\n");
    let (first, _) = split(rest, "  node-2:\n");
    let (_, tail) = split(rest, "  # The blocks of a follower");

    let mut flags = format!("--validators {validators}\n");
    for (flag, value) in [("--block-time", block_time_ms), ("--epoch-blocks", epoch_blocks)] {
        if let Some(value) = value {
            flags.insert_str(0, &format!("{flag} {value} "));
        }
    }
    let interval = |validators: u8| format!("interval: {}s", validators / 2 + 1);
    let mut text = head.replace(&format!("--validators {VALIDATORS}\n"), &flags);
    text = text.replace(&interval(VALIDATORS), &interval(validators));
    for (number, port) in (1..=validators).zip((FIRST_PORT..).step_by(PORT_STEP.into())) {
        let service = first.replace("node-1", &format!("node-{number}"));
        let service = service.replace("_PORT_1:", &format!("_PORT_{number}:"));
        let service = service.replace(&FIRST_PORT.to_string(), &port.to_string());
        text.push_str(&service.replace(&(FIRST_PORT + 2).to_string(), &(port + 2).to_string()));
    }
    text + &tail.replace(&watched(VALIDATORS), &watched(validators))
}

/// Returns the mounts that name the validators to Prometheus.
fn watched(validators: u8) -> String {
    let mount = |number| format!("      - ./monitoring/node.yml:/etc/prometheus/nodes/node-{number}.yml:ro,z\n");
    (1..=validators).map(mount).collect::<Vec<String>>().concat()
}

/// Splits `text` before `mark`.
fn split<'a>(text: &'a str, mark: &str) -> (&'a str, &'a str) {
    text.find(mark).and_then(|at| text.split_at_checked(at)).unwrap_or((text, ""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_core::config::{KEYS, Key};

    #[test]
    fn the_file_for_four_validators_is_that_of_the_repository() {
        assert_eq!(file(None, None, None), CLUSTER);
        assert_eq!(file(Some(4), None, None), CLUSTER);
    }

    #[test]
    fn each_validator_has_a_service_with_its_own_name_configuration_data_and_port() {
        let text = file(Some(100), Some(200), Some(20));
        assert!(text.contains("--separate-hosts --epoch-blocks 20 --block-time 200 --validators 100\n"));
        for (number, port) in [(1, 24_121), (5, 24_161), (100, 25_111)] {
            let service = format!(
                "\n  node-{number}:\n    <<: *node\n    command: run --config /keys/cluster/node-{number}/config.toml\n    \
                 environment:\n      <<: *public\n      TIMED_VALIDATOR__NAME: node-{number}\n      \
                 TIMED_NODE__DATA_DIR: /data/node-{number}\n      TIME_CLI_COOKIE: /data/node-{number}/rpc.cookie\n    ports:\n      \
                 - ${{TIMECOIN_ADDRESS:-127.0.0.1}}:${{TIMECOIN_RPC_PORT_{number}:-{port}}}:24101\n      \
                 - ${{TIMECOIN_ADDRESS:-127.0.0.1}}:${{TIMECOIN_WEB_PORT_{number}:-{}}}:24103\n",
                port + 2
            );
            assert_eq!(text.matches(&service).count(), 1, "node {number}");
        }
        assert!(
            text.contains("healthcheck: {interval: 51s}"),
            "the checks of many nodes would cost more than the nodes"
        );
        assert_eq!(text.matches("<<: *node").count(), 101, "100 validators and the follower");
        assert_eq!(text.matches("/etc/prometheus/nodes/").count(), 100);
        assert!(!file(Some(1), None, None).contains("node-2"));
    }

    /// Regression test: `TIMED_LOG__LEVEL` was silently ignored.
    #[test]
    fn every_setting_reaches_the_single_node_unless_its_container_fixes_it() {
        let files = [include_str!("../../../../docker/settings.yaml"), include_str!("../../../../docker/compose.yaml")];
        let is_passed = |key: &&Key| files.iter().any(|file| file.contains(&format!(" {}:\n", key.variable())));
        let fixed: Vec<&str> = KEYS.iter().filter(|key| !is_passed(key)).map(|key| key.name).collect();
        let is_fixed =
            |name: &str| ["_dir", "genesis", "_file", "listen", "enabled"].iter().any(|end| name.ends_with(end));
        assert!(fixed.iter().all(|name| is_fixed(name)), "add these to docker/settings.yaml: {fixed:?}");
    }
}
