//! Generates Grafana's JSON from the short panel descriptions in `docker/monitoring/dashboards`.
//! Settings common to all panels are here.

use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::read_to_string;
use std::path::{Path, PathBuf};

/// File names of the dashboards.
pub const NAMES: [&str; 2] = ["network", "my-node"];
/// Columns of Grafana's grid.
const COLUMNS: usize = 24;

/// Name, label and query of each selector. Each depends on the one before.
pub const SELECTORS: [(&str, &str, &str); 3] = [
    ("network", "Network", "label_values(timecoin_build_info, network)"),
    ("genesis", "Genesis", r#"label_values(timecoin_build_info{network="$network"}, genesis_hash)"#),
    ("node", "Node", r#"label_values(timecoin_build_info{genesis_hash="$genesis"}, instance)"#),
];
/// Keeps the series of the nodes that run in the selected network.
const IN_NETWORK: &str = r#"and on (instance) timecoin_build_info{genesis_hash="$genesis"}"#;
/// Color of a missing value.
const GRAY: &str = "#808080";

/// The description of a dashboard.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Dashboard {
    uid: String,
    title: String,
    about: String,
    /// Whether it shows a single node, selected at the top.
    #[serde(default)]
    node: bool,
    pub rows: Vec<Row>,
}

/// Panels beside one another, under a heading.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Row {
    title: String,
    /// Height in Grafana grid units.
    height: usize,
    pub panels: Vec<Panel>,
}

/// Appearance of a panel.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    /// Lines over time; with `steps`, one large value.
    #[default]
    Auto,
    /// The legend of each series in place of its value.
    Names,
    StateTimeline,
    /// A row for each series. The legend lists the columns as `label=Heading`, where `Value` is the value.
    Table,
}

/// One panel.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Panel {
    pub title: String,
    /// Description: the meaning of the values, and what to do when they look bad.
    pub about: String,
    #[serde(default)]
    kind: Kind,
    unit: Option<String>,
    decimals: Option<u8>,
    max: Option<f64>,
    /// PromQL with placeholders, and legend of each query.
    queries: Vec<(String, String)>,
    /// Color thresholds.
    steps: Option<Vec<(String, f64)>>,
    /// Labels that replace numeric values.
    #[serde(default)]
    words: BTreeMap<String, String>,
    /// Text in place of a missing value.
    none: Option<String>,
    /// Color of a missing value, if it is worse than unknown.
    none_color: Option<String>,
    #[serde(default)]
    stack: bool,
    /// Fixed colors of series by their legend.
    #[serde(default)]
    colors: BTreeMap<String, String>,
}

/// Returns the directory with everything for monitoring.
pub fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docker/monitoring")
}

/// Reads the description of a dashboard.
pub fn read(name: &str) -> Dashboard {
    let path = directory().join(format!("dashboards/{name}.toml"));
    let text = read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    toml::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the queries of the panel with this title.
pub fn queries_of(dashboard: &str, title: &str) -> Vec<String> {
    let mut panels = read(dashboard).rows.into_iter().flat_map(|row| row.panels);
    panels.find(|panel| panel.title == title).unwrap_or_else(|| panic!("no panel {title}")).queries()
}

/// Returns a query as Grafana sends it for a network, its node `node-1`, and a rate interval.
pub fn as_sent(query: &str, genesis: &str, rate_interval_s: u64) -> String {
    let query = query.replace("$__rate_interval", &format!("{rate_interval_s}s"));
    query.replace("$genesis", genesis).replace("$node", "node-1")
}

/// Puts a query on one line, and replaces `IN_NETWORK` and `RATE(selector)`.
///
/// A rate falls back to the last two samples if Grafana's interval holds fewer, as it does when the
/// data source assumes a shorter scrape interval than Prometheus has.
fn expanded(query: &str) -> String {
    let query = query.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut parts = query.split("RATE(");
    let start = parts.next().unwrap().to_owned();
    let rates = parts.map(|part| {
        let (selector, rest) = part.split_once(')').unwrap();
        format!("((rate({selector}[$__rate_interval]) or irate({selector}[5m])) IN_NETWORK){rest}")
    });
    (start + &rates.collect::<String>()).replace("IN_NETWORK", IN_NETWORK)
}

impl Dashboard {
    /// Returns the dashboard in Grafana's format.
    fn model(&self) -> Value {
        let (mut panels, mut id, mut y) = (Vec::new(), 0, 0);
        let mut next = || {
            id += 1;
            id
        };
        for row in &self.rows {
            let place = json!({ "x": 0, "y": y, "w": COLUMNS, "h": 1 });
            panels.push(json!({
                "id": next(), "type": "row", "title": row.title, "collapsed": false, "gridPos": place, "panels": [],
            }));
            let width = COLUMNS / row.panels.len();
            for (at, panel) in row.panels.iter().enumerate() {
                let place = json!({ "x": at * width, "y": y + 1, "w": width, "h": row.height });
                panels.push(panel.model(next(), &place));
            }
            y += 1 + row.height;
        }
        let links = json!([{
            "type": "dashboards", "tags": ["timecoin"], "title": "", "keepTime": true, "icon": "external link",
            "asDropdown": false, "includeVars": true, "targetBlank": false, "tooltip": "", "url": "",
        }]);
        json!({
            "uid": self.uid,
            "title": self.title,
            "description": self.about,
            "tags": ["timecoin"],
            "schemaVersion": 41,
            "editable": true,
            "graphTooltip": 1,
            "refresh": "10s",
            "time": { "from": "now-1h", "to": "now" },
            "timezone": "browser",
            "links": links,
            "templating": { "list": self.variables() },
            "panels": panels,
        })
    }

    fn variables(&self) -> Vec<Value> {
        let mut variables = vec![json!({
            "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus",
        })];
        for (name, label, query) in SELECTORS.into_iter().filter(|(name, ..)| self.node || *name != "node") {
            variables.push(json!({
                "name": name, "label": label, "type": "query", "datasource": datasource(),
                "query": { "query": query, "refId": name }, "refresh": 2, "sort": 7,
            }));
        }
        variables
    }
}

fn datasource() -> Value {
    json!({ "type": "prometheus", "uid": "${datasource}" })
}

impl Panel {
    /// Returns the PromQL of each query.
    pub fn queries(&self) -> Vec<String> {
        self.queries.iter().map(|(query, _)| expanded(query)).collect()
    }

    fn type_name(&self) -> &'static str {
        match (self.kind, &self.steps) {
            (Kind::StateTimeline, _) => "state-timeline",
            (Kind::Table, _) => "table",
            (Kind::Names, _) | (Kind::Auto, Some(_)) => "stat",
            (Kind::Auto, None) => "timeseries",
        }
    }

    fn model(&self, id: usize, place: &Value) -> Value {
        let is_instant = ["stat", "table"].contains(&self.type_name());
        let targets = self.queries.iter().zip('A'..).map(|((query, legend), name)| {
            json!({
                "refId": name, "datasource": datasource(), "expr": expanded(query), "legendFormat": legend,
                "editorMode": "code", "instant": is_instant, "range": !is_instant,
            })
        });
        let mut model = json!({
            "id": id,
            "type": self.type_name(),
            "title": self.title,
            "description": self.about,
            "datasource": datasource(),
            "gridPos": place,
            "targets": targets.collect::<Vec<_>>(),
            "fieldConfig": { "defaults": self.defaults(), "overrides": self.overrides() },
            "options": self.options(),
        });
        if self.kind == Kind::Table {
            model["targets"][0]["format"] = "table".into();
            model["targets"][0]["legendFormat"] = "".into();
            model["transformations"] = json!([{ "id": "organize", "options": self.columns() }]);
        }
        model
    }

    /// Returns the order and the headings of a table's columns.
    fn columns(&self) -> Value {
        let columns = || self.queries[0].1.split(", ").map(|column| column.split_once('=').unwrap());
        let order: Value = columns().zip(0..).map(|((label, _), at)| (label, at)).collect();
        json!({ "excludeByName": { "Time": true }, "indexByName": order, "renameByName": columns().collect::<Value>() })
    }

    fn defaults(&self) -> Value {
        let color = match self.type_name() {
            "stat" => json!({ "mode": "thresholds" }),
            // With thresholds, a timeline names its states "< 1" and "1+", whatever its words.
            "state-timeline" => json!({ "mode": "fixed", "fixedColor": GRAY }),
            _ => json!({ "mode": "palette-classic" }),
        };
        let mut defaults = json!({
            "unit": self.unit.as_deref().unwrap_or("short"),
            "color": color,
            "thresholds": { "mode": "absolute", "steps": self.thresholds() },
            "custom": self.style(),
        });
        let fields = defaults.as_object_mut().unwrap();
        if let Some(decimals) = self.decimals {
            fields.insert("decimals".into(), decimals.into());
        }
        if let Some(max) = self.max {
            fields.insert("min".into(), 0.into());
            fields.insert("max".into(), max.into());
        }
        fields.insert("mappings".into(), self.mappings().into());
        defaults
    }

    fn mappings(&self) -> Vec<Value> {
        let mut mappings = Vec::new();
        if !self.words.is_empty() {
            let words = self.words.iter().map(|(value, text)| (value.clone(), self.word(value.parse().unwrap(), text)));
            mappings.push(json!({ "type": "value", "options": words.collect::<Value>() }));
        }
        // Otherwise a missing value has the color of the first threshold, which may be green.
        if self.type_name() == "stat" {
            let text = self.none.as_deref().unwrap_or("no data");
            let result = json!({ "text": text, "color": self.none_color.as_deref().unwrap_or(GRAY) });
            mappings.push(json!({ "type": "special", "options": { "match": "null+nan", "result": result } }));
        }
        mappings
    }

    /// Returns the mapping of a value, with the color of its threshold.
    fn word(&self, value: f64, text: &str) -> Value {
        match self.steps.iter().flatten().rfind(|(_, from)| *from <= value) {
            Some((color, _)) if self.kind == Kind::StateTimeline => json!({ "text": text, "color": color }),
            _ => json!({ "text": text }),
        }
    }

    /// Returns the thresholds. The first applies to all values below the second.
    fn thresholds(&self) -> Vec<Value> {
        let steps = self.steps.iter().flatten().enumerate();
        let step = |(at, (color, from)): (usize, &(String, f64))| {
            let from = if at == 0 { Value::Null } else { json!(from) };
            json!({ "color": color, "value": from })
        };
        let steps: Vec<Value> = steps.map(step).collect();
        if steps.is_empty() { vec![json!({ "color": "green", "value": null })] } else { steps }
    }

    fn style(&self) -> Value {
        match self.type_name() {
            "timeseries" => json!({
                "drawStyle": "line",
                "lineWidth": if self.stack { 1 } else { 2 },
                "fillOpacity": if self.stack { 40 } else { 0 },
                "showPoints": "never",
                "stacking": { "mode": if self.stack { "normal" } else { "none" }, "group": "A" },
            }),
            "state-timeline" => json!({ "fillOpacity": 80, "lineWidth": 0 }),
            _ => json!({}),
        }
    }

    fn overrides(&self) -> Vec<Value> {
        let color = |(name, color): (&String, &String)| {
            json!({
                "matcher": { "id": "byName", "options": name },
                "properties": [{ "id": "color", "value": { "mode": "fixed", "fixedColor": color } }],
            })
        };
        self.colors.iter().map(color).collect()
    }

    fn text_mode(&self) -> &'static str {
        match self.kind {
            Kind::Names => "name",
            _ if self.queries.iter().any(|(_, legend)| !legend.is_empty()) => "value_and_name",
            _ => "value",
        }
    }

    fn options(&self) -> Value {
        let legend = json!({ "displayMode": "list", "placement": "bottom", "showLegend": true, "calcs": [] });
        let tooltip = json!({ "mode": "multi", "sort": "desc" });
        match self.type_name() {
            "stat" => json!({
                "reduceOptions": { "calcs": ["lastNotNull"], "fields": "", "values": false },
                "colorMode": "background",
                "graphMode": "none",
                "justifyMode": "center",
                "orientation": "auto",
                "textMode": self.text_mode(),
            }),
            "state-timeline" => json!({
                "mergeValues": true, "showValue": "never", "rowHeight": 0.8, "legend": legend, "tooltip": tooltip,
            }),
            "table" => json!({ "cellHeight": "sm", "sortBy": [{ "displayName": "Share", "desc": true }] }),
            _ => json!({ "legend": legend, "tooltip": tooltip }),
        }
    }
}

/// `TIMECOIN_WRITE_DASHBOARDS=1` regenerates the dashboards.
#[test]
fn the_dashboards_are_those_that_are_described() {
    for name in NAMES {
        let path = directory().join(format!("grafana/dashboards/{name}.json"));
        let model = serde_json::to_string_pretty(&read(name).model()).unwrap() + "\n";
        if std::env::var_os("TIMECOIN_WRITE_DASHBOARDS").is_some() {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, &model).unwrap();
        }
        let written = read_to_string(&path).unwrap_or_default();
        assert!(written == model, "{name}.json is old; write it with TIMECOIN_WRITE_DASHBOARDS=1 and this test");
    }
}

#[test]
fn every_panel_says_what_it_shows_and_what_to_do() {
    let panels: Vec<Panel> = NAMES.iter().flat_map(|name| read(name).rows).flat_map(|row| row.panels).collect();
    for panel in &panels {
        assert!(panel.about.len() > 60 && panel.about.ends_with('.'), "{}: {}", panel.title, panel.about);
        assert!(!panel.queries.is_empty(), "{}", panel.title);
    }
    assert!((35..=49).contains(&panels.len()), "{} panels: readable at a glance?", panels.len());
}

#[test]
fn every_query_is_limited_to_the_selected_network_or_node_and_has_no_short_fixed_window() {
    for (name, limit) in [("network", IN_NETWORK), ("my-node", r#"instance="$node""#)] {
        for panel in read(name).rows.iter().flat_map(|row| &row.panels) {
            for query in panel.queries() {
                assert!(query.contains(limit), "{}: {query}", panel.title);
            }
            let has_own_rate = panel.queries.iter().any(|(query, _)| query.contains("rate("));
            assert!(!has_own_rate, "{}: write RATE(selector), which works at any scrape interval", panel.title);
        }
    }
}

#[test]
fn the_timeline_of_checks_takes_names_and_colors_from_its_words() {
    let model = read("my-node").model();
    let panel = model["panels"].as_array().unwrap().iter().find(|panel| panel["title"] == "Checks").unwrap();
    let defaults = &panel["fieldConfig"]["defaults"];
    assert_ne!(defaults["color"]["mode"], "thresholds");
    let words = json!({ "0": { "text": "failed", "color": "red" }, "1": { "text": "passed", "color": "green" } });
    assert_eq!(defaults["mappings"][0]["options"], words);
}

#[test]
fn no_panel_is_green_without_data() {
    let models = NAMES.map(|name| read(name).model());
    let panels = models.iter().flat_map(|model| model["panels"].as_array().unwrap());
    for panel in panels.filter(|panel| panel["type"] == "stat") {
        let missing = &panel["fieldConfig"]["defaults"]["mappings"].as_array().unwrap().last().unwrap()["options"];
        assert_eq!(missing["match"], "null+nan", "{panel}");
        assert!([GRAY, "red"].contains(&missing["result"]["color"].as_str().unwrap()), "{panel}");
        // A range query would show an old value, and a constant would hide that there is none.
        for target in panel["targets"].as_array().unwrap() {
            assert!(target["instant"] == true && !target["expr"].as_str().unwrap().contains("vector("), "{panel}");
        }
    }
}
