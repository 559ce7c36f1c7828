//! Runs the commands of the pages in `docker/` in order, at a terminal.

use crate::containers::engine::run;
use crate::containers::reader::{REMOVE_SINGLE, Reader, blocks};
use std::path::Path;
use std::process::Command;
use timecoin_harness::poll;

const GUIDE: &str = include_str!("../../../docker/CLUSTER.md");
/// The reference pages. The single node joins the guide's cluster, which the second page stops in the end.
const PAGE: &str = concat!(include_str!("../../../docker/NODE.md"), include_str!("../../../docker/README.md"));

/// Parts of commands, and what their blocks must show.
const EXPECTED: [(&str, &str); 8] = [
    ("curl -d", "TIME sent to"),
    ("time-cli bond", "final"),
    ("validator status", "epoch"),
    ("db verify", "all files are in order"),
    ("history export", "the vote history is in /tmp/moved.history"),
    ("history import", "/keys/moved.history is removed"),
    ("cluster renew", "all four are new, and so are the alerts"),
    ("timecoin dev", "final in"),
];

/// The command of the page that needs a registry's image.
const NEEDS_IMAGE: &str = "docker compose build\n";

/// Returns a block's script, with the waits of a reader, and with the cluster as the operators'
/// network.
fn prepare(block: &str) -> String {
    if let Some(status) = block.lines().find(|line| line.ends_with("validator status")) {
        // The answer names an epoch once a block holds the bond.
        let status = status.replace("exec", "exec -T");
        return format!("{block}until {status} | grep 'epoch [0-9]'; do sleep 0.2; done");
    }
    if block.contains("cluster renew") {
        return rolling_restarts(&block.replace(NEEDS_IMAGE, ""));
    }
    if !block.contains("$MULTIADDR") {
        return with_checks_of_the_key(block);
    }
    let ask = "docker/compose cluster exec -T node-1 time-cli";
    let published = format!(
        "HASH=$({ask} getblockhash 0); MULTIADDR=/dns4/node-1/tcp/24100/p2p/$({ask} masternodestatus | grep -o '12D3[[:alnum:]]*')"
    );
    if block.starts_with("docker run") {
        let block = block.replace("docker run", "docker run --network timecoin-cluster_default");
        return format!("{published}\n{}\n{REMOVE_SINGLE}", upgrades_of_single(&block));
    }
    format!(
        "{published}\nexport TIMECOIN_NETWORK=timecoin-cluster_default\n{block}\
             docker/compose node logs | grep 'has the pinned hash'\ndocker/compose node down --volumes; rm docker/.env"
    )
}

/// Returns a script in which `block` restarts no validator while one is off, and otherwise all, and Prometheus.
///
/// Regression test: Prometheus kept its old alerts.
fn rolling_restarts(block: &str) -> String {
    let ids = "docker compose ps --all --quiet node-1 node-2 node-3 node-4";
    // Like git, `sed` replaces the file.
    format!(
        "old=$({ids})
        docker compose --profile monitoring up -d; docker compose stop node-4
        ! ({block}) || exit 1
        test \"$({ids})\" = \"$old\"
        docker compose up -d --wait
        sed -i 's/alert: UpgradeNeeded/&Now/' docker/monitoring/alerts.yml
        {block}
        until curl -s http://127.0.0.1:9090/api/v1/rules | grep -q UpgradeNeededNow; do sleep 0.2; done
        {ids} | grep -vFc \"$old\" | grep -x 4 && echo all four are new, and so are the alerts"
    )
}

/// Adds checks to the blocks that copy or move the validator key. Other blocks stay as they are.
fn with_checks_of_the_key(block: &str) -> String {
    let node = "docker compose -f docker/node.yaml";
    let public = "grep -o '[0-9a-f]\\{64\\}'";
    let is_same_key = format!(
        "{node} exec -T my-node timed keys | grep \"$(timed keys --validator-key validator.key | {public} || echo no key)\""
    );
    if block.contains("cp my-node:/keys/validator.key .") {
        return format!(
            "{block}{is_same_key}; test $(stat -c %a validator.key) = 600; rm validator.key
            {node} exec -T my-node timed config show | grep -c 'Berlin\\|ops@example.org' | grep -x 2"
        );
    }
    if block.contains("history export") {
        return format!("{block}{node} run --rm -T my-node history show | grep 'it was exported'");
    }
    if block.contains("history import") {
        // Without its history, a validator would sign too, but only after an epoch.
        let start = format!("{node} up");
        let show = format!("{node} run --rm -T my-node history show | grep 'signing  *enabled'");
        let block = block.replace(&start, &format!("{show}\n{start}"));
        // New volumes stand for another machine.
        return format!(
            "{node} down --volumes; sed -i /TIMED_VALIDATOR__/d docker/.env; {node} up -d --wait
            {block}{is_same_key}; test ! -e moved.history
            until {node} exec -T my-node timed validator status | grep 'epoch [0-9]\\|This node votes'; do sleep 0.2; done"
        );
    }
    block.to_owned()
}

/// Returns a script that recreates the container of `run_line` twice, and compares its wallet and validator key. The
/// first container has no volume for them, so the manual's commands have to carry them over.
fn upgrades_of_single(run_line: &str) -> String {
    let page = include_str!("../../../node/docs/UPGRADES.md");
    let in_page = |start: &str| page.split('`').find(|command| command.starts_with(start)).unwrap();
    let (save, restore) = (in_page("(umask 077; docker cp"), in_page("docker cp - "));
    let restart = in_page("docker restart");
    let without_volume = run_line.replace("-v timecoin-single-keys:/keys", "");
    let exec = "docker exec timecoin-single";
    let keys = "timed keys --validator-key /keys/validator.key";
    format!(
        "{without_volume}
        {exec} {keys} --generate
        docker exec -it timecoin-single time-cli wallet create --network devnet
        secrets() {{ {exec} time-cli address && {exec} {keys}; }}
        before=$(secrets)
        docker stop timecoin-single; {save}; docker rm --volumes timecoin-single
        {run_line}
        {restore}; {restart}
        docker stop timecoin-single; docker rm --volumes timecoin-single
        {run_line}
        until {exec} timed healthcheck; do sleep 0.2; done
        test \"$(secrets)\" = \"$before\""
    )
}

/// Returns the arguments in the table of the cluster's tasks.
fn tasks() -> impl Iterator<Item = &'static str> {
    let (_, table) = GUIDE.split_once("| Task | `docker compose …` |").unwrap();
    table.split_once("\n\n").unwrap().0.split('`').skip(1).step_by(2)
}

/// Runs the guide's blocks, each of which must show the parts of the output below it. The final checks may be repeated.
fn follow_guide(reader: &Reader) {
    let (steps, checks) = GUIDE.split_once("## Check that it worked").unwrap();
    for (text, may_repeat) in [(steps, false), (checks, true)] {
        for rest in text.split("```sh\n").skip(1) {
            let (block, below) = rest.split_once("```").unwrap();
            let output = below.strip_prefix("\n\n```text\n").map_or("", |text| text.split_once("\n```").unwrap().0);
            poll(|| {
                let shown =
                    reader.run(&if may_repeat { format!("{} || true", block.trim_end()) } else { block.to_owned() });
                // Colours may stand between the parts of a line.
                if output.split(['…', ',']).all(|part| shown.contains(part)) {
                    return Ok(());
                }
                let difference = format!("{block}\nshows: {shown}\nand not: {output}");
                assert!(may_repeat, "{difference}");
                Err(difference)
            });
        }
    }
}

#[test]
#[ignore = "takes minutes, and needs a container engine; .ci/run runs it"]
fn every_command_of_the_docker_pages_works() {
    let reader = Reader::new();
    follow_guide(&reader);
    // The step for old volumes has a test of its own. As it stands, it would use this machine's project `docker`.
    for block in blocks(PAGE).filter(|block| !block.contains("COMPOSE_PROJECT_NAME=docker")) {
        let shown = reader.run(&prepare(block));
        for (_, expected) in EXPECTED.iter().filter(|(command, _)| block.contains(command)) {
            assert!(shown.contains(expected), "{block}\nshows: {shown}\nand not: {expected}");
        }
    }
    assert!(EXPECTED.iter().all(|(command, _)| blocks(PAGE).any(|block| block.contains(command))));

    let refused = reader.run("! docker/compose node up -d && docker/compose node run --rm my-node db verify");
    assert!(refused.contains("start its cluster"), "{refused}");
    // The node was in an earlier network of the same name.
    reader.run("docker/compose cluster up -d; docker/compose node up -d; docker/compose node stop");
    reader.run("docker/compose cluster down; docker/compose cluster up -d; docker/compose node up -d --wait");
    let again = PAGE.split('`').find(|command| command.contains("--force-recreate")).unwrap();
    reader.run(&format!("docker/compose node stop; docker compose down; docker compose up -d; {again}"));
    let targets = "promtool query instant http://127.0.0.1:9090 'up == 1'";
    reader.run(&format!(
        "docker/compose node --profile monitoring up -d; until {targets} | grep my-node; do sleep 1; done"
    ));
    reader.run("docker/compose node down; ! docker/compose cluster renew --help");

    for task in tasks() {
        // Without `-f` the log ends.
        reader.run(&format!("docker compose {}", task.replace("logs -f", "logs")));
    }
    assert_eq!(reader.run("docker volume ls --quiet --filter name=timecoin-cluster"), "");
}

#[test]
#[ignore = "needs a container engine, and the programs of a release: testnet/upgrade-test --compose"]
fn long_a_cluster_of_the_last_release_is_upgraded_by_the_page() {
    let [old, commit] = ["TIMECOIN_OLD_PROGRAMS", "TIMECOIN_OLD_COMMIT"].map(|name| std::env::var(name).expect(name));
    let project = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let files = ["cluster.yaml", "settings.yaml", "monitoring/alerts.yml", "monitoring/prometheus.yml"];
    let reader = Reader::new();
    reader.install(Path::new(&old), &files, |file| {
        run(Command::new("git").current_dir(&project).args(["show", &format!("{commit}:{file}")])).into_bytes()
    });
    reader.run(
        "docker compose --profile monitoring up -d --scale traffic=1; docker compose up -d --wait --no-deps node-1",
    );

    reader
        .install(crate::support::timed().parent().unwrap(), &files, |file| std::fs::read(project.join(file)).unwrap());
    reader.run("sed -i 's/alert: UpgradeNeeded/&Now/' docker/monitoring/alerts.yml");
    let block = blocks(PAGE).find(|block| block.contains("cluster renew")).unwrap();
    reader.run(&block.replace(NEEDS_IMAGE, ""));
    let api = "curl -s http://127.0.0.1:9090/api/v1";
    // The reader's shell replaces the project's name, which begins the names of the metrics.
    let rows = r#"count({__name__=~".*_validator_share_ratio", ready!="unknown", presence="online"}) == 16"#;
    reader.run(&format!("until {api}/query --data-urlencode 'query={rows}' | grep -q value; do sleep 0.5; done"));
    assert!(reader.run(&format!("{api}/rules")).contains("UpgradeNeededNow"));
    reader.run("docker compose ps --status running --services | grep -x traffic");
}

/// Regression test: the image's `TIME_CLI_COOKIE` named a file that `timed dev` does not write.
#[test]
#[ignore = "needs a container engine; .ci/run runs it"]
fn the_payment_command_that_dev_prints_works_in_its_container() {
    let reader = Reader::new();
    let run_line = blocks(PAGE).find(|block| block.contains("timecoin dev")).unwrap();
    reader.run(&run_line.replace("--rm -it", "--detach --name timecoin-dev"));
    reader.run("until docker logs timecoin-dev | grep -q 'final in'; do sleep 0.2; done");
    let paid = reader.run("docker exec timecoin-dev $(docker logs timecoin-dev | grep 'time-cli .* send ')");
    assert!(paid.contains("final"), "{paid}");
}

#[test]
#[ignore = "needs Compose; .ci/run runs it"]
fn only_one_service_builds_the_image() {
    let mut compose = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docker/compose"));
    let config: serde_json::Value =
        serde_json::from_str(&run(compose.args(["cluster", "config", "--format", "json"]))).unwrap();
    let services = config["services"].as_object().unwrap();
    let builders: Vec<&String> = services.keys().filter(|name| services[*name].get("build").is_some()).collect();
    assert_eq!(builders, ["init"]);
}
