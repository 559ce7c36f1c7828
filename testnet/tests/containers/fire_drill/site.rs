//! A cluster with the profile `monitoring`, and its operator's pager.

use super::guide;
use super::pager::{Page, Pager};
use crate::containers::cluster::{Cluster, PERIOD};
use crate::containers::engine::{edit, run};
use crate::containers::stand_ins::StandIns;
use crate::support::timed;
use std::process::Command;
use std::time::{Duration, Instant};
use timecoin_harness::{WAIT_TIMEOUT, output};

/// Interval between queries to Prometheus.
const QUERY_PERIOD: Duration = Duration::from_secs(1);

pub struct Site {
    pub cluster: Cluster,
    pager: Pager,
    /// Dropped after the cluster, whose containers use them.
    _images: StandIns,
}

impl Site {
    /// Starts the shipped cluster and its monitoring.
    pub async fn start() -> Self {
        let site = Self::create(&[]).await;
        site.up().await;
        site
    }

    /// Creates the containers, and starts none. `flags` are those of `timed init --compose`.
    pub async fn create(flags: &[&str]) -> Self {
        let cluster = Cluster::new(timed().parent().unwrap());
        let images = StandIns::import(&cluster.path(""), &cluster.project);
        if !flags.is_empty() {
            let file = run(Command::new(timed()).args(["init", "--compose"]).args(flags));
            std::fs::write(cluster.path("docker/cluster.yaml"), file).unwrap();
        }
        cluster.compose(&["--profile", "monitoring", "create"]);
        let pager = Pager::listen(&cluster.gateway()).await;
        edit(
            &cluster.path("docker/monitoring/alertmanager.yml"),
            "# webhook_configs:\n    #   - url: https://example.org/alerts",
            &format!("webhook_configs:\n      - url: http://{}/alerts", pager.address),
        );
        Self { cluster, pager, _images: images }
    }

    /// Starts all containers, and waits until Prometheus sees four validators sign.
    pub async fn up(&self) {
        self.compose("--profile monitoring up -d");
        self.until(r#"count(timecoin_own_signing{state="enabled", instance=~"node-.*"} == 1) == 4"#, WAIT_TIMEOUT)
            .await;
    }

    /// Runs `docker/compose cluster` with arguments that are separated by spaces.
    pub fn compose(&self, arguments: &str) -> String {
        self.cluster.compose(&arguments.split(' ').collect::<Vec<_>>())
    }

    /// Waits until a query has a result, and returns it.
    pub async fn until(&self, query: &str, limit: Duration) -> String {
        let (deadline, url) = (Instant::now() + limit, format!("http://{}:9090", self.cluster.address));
        loop {
            let answer = output(Command::new("promtool").args(["query", "instant", &url, query]));
            let result = String::from_utf8_lossy(&answer.stdout).trim().to_owned();
            if !result.is_empty() {
                return result;
            }
            assert!(Instant::now() < deadline, "no result for {query}: {answer:?}");
            tokio::time::sleep(QUERY_PERIOD).await;
        }
    }

    /// Runs the commands of an alert's section, and returns their output. A health check may fail.
    pub fn follow(&self, alert: &str) -> String {
        let run = |line: &str| {
            let ran = output(self.cluster.command("sh").args(["-c", line]));
            assert!(ran.status.success() || line.ends_with("timed healthcheck"), "{line}: {ran:?}");
            String::from_utf8(ran.stdout).unwrap()
        };
        guide::commands(alert).into_iter().map(run).collect()
    }

    /// Waits for an alert that names `culprit`, for the stated time after `event`.
    pub async fn arrives(&self, alert: &str, culprit: &str, event: Instant) -> Page {
        let is_wanted = |page: &Page| page.is_firing() && page.alert() == alert && page.culprits().contains(culprit);
        let [limit, _] = guide::times(alert);
        let page = self.page(is_wanted, event, limit, &format!("{alert} arrives")).await;
        eprintln!("    {}: {}", page.labels["severity"], page.culprits());
        page
    }

    /// Waits for the end of an alert, for the stated time after `remedy`. It must not have ended before.
    pub async fn ends(&self, page: &Page, remedy: Instant) {
        let is_end = |later: &Page| !later.is_firing() && later.labels == page.labels;
        let [_, limit] = guide::times(page.alert());
        self.page(is_end, remedy, limit, &format!("{} ends", page.alert())).await;
    }

    async fn page(&self, is_wanted: impl Fn(&Page) -> bool, since: Instant, limit: Duration, what: &str) -> Page {
        loop {
            let is_late = since.elapsed() > limit;
            if let Some(page) = self.pager.pages().into_iter().find(&is_wanted) {
                let time = page.arrived.checked_duration_since(since).unwrap_or_else(|| panic!("{what} too early"));
                assert!(time <= limit, "{what} after {time:?}");
                eprintln!("{what} after {} s of {} s", time.as_secs(), limit.as_secs());
                return page;
            }
            assert!(!is_late, "not within {limit:?}: {what}; the pager has {:#?}", self.pager.pages());
            tokio::time::sleep(PERIOD).await;
        }
    }

    /// Returns all pages so far, oldest first.
    pub fn pages(&self) -> Vec<Page> {
        self.pager.pages()
    }

    /// Asserts that no other critical alert has arrived. An entry is an alert's name, followed by its
    /// node if it has one.
    pub fn assert_only(&self, expected: &[&str]) {
        let mut others = self.pager.pages();
        others.retain(|page| {
            let node = page.labels.get("instance").map(|node| format!(" {node}")).unwrap_or_default();
            page.labels["severity"] == "critical" && !expected.contains(&format!("{}{node}", page.alert()).as_str())
        });
        assert!(others.is_empty(), "{others:#?}");
    }
}
