//! Tests the pages in a real browser: they fit a phone screen, log no errors, and show new payments
//! at once. Skipped if Chromium is not installed.
//!
//! `TIMECOIN_WRITE_SCREENSHOTS=DIRECTORY cargo test --workspace --test cli web::browser` writes pictures
//! of the pages.
#![cfg(unix)]

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use timecoin_harness::{Dev, WAIT_TIMEOUT, command, has_programs, run};

/// Width of a small phone screen, in pixels.
const NARROW: u32 = 360;

/// A browser controlled over a pipe with the DevTools protocol.
pub struct Browser {
    process: Child,
    input: ChildStdin,
    messages: Receiver<Value>,
    session: Option<String>,
    calls: u64,
    /// Console errors and content security policy violations.
    pub complaints: Vec<String>,
    loaded: u64,
    _home: tempfile::TempDir,
}

impl Browser {
    /// Starts a browser, or returns `None` if it is not installed.
    pub fn start() -> Option<Self> {
        if !has_programs(&["chromium"]) {
            return None;
        }
        let home = tempfile::tempdir().unwrap();
        // Chromium reads from descriptor 3 and writes to 4.
        let line = "exec chromium --headless=new --no-sandbox --disable-gpu --no-first-run --disable-background-networking \
                    --disable-component-update --disable-sync --hide-scrollbars --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' \
                    --user-data-dir=\"$0\" --remote-debugging-pipe 3<&0 4>&1 2>/dev/null";
        let mut command = command("sh");
        command.args(["-c", line]).arg(home.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().unwrap();
        let (input, answers) = (process.stdin.take().unwrap(), process.stdout.take().unwrap());
        let (sender, messages) = channel();
        std::thread::spawn(move || {
            for message in BufReader::new(answers).split(0).map_while(Result::ok) {
                if sender.send(serde_json::from_slice(&message).unwrap()).is_err() {
                    return;
                }
            }
        });
        let (session, complaints) = (None, Vec::new());
        let mut browser = Self { process, input, messages, session, calls: 0, complaints, loaded: 0, _home: home };
        let target = browser.call("Target.createTarget", json!({"url": "about:blank"}))["targetId"].clone();
        let attached = browser.call("Target.attachToTarget", json!({"targetId": target, "flatten": true}));
        browser.session = attached["sessionId"].as_str().map(str::to_owned);
        for domain in ["Page.enable", "Runtime.enable", "Log.enable"] {
            browser.call(domain, json!({}));
        }
        Some(browser)
    }

    pub fn call(&mut self, method: &str, params: Value) -> Value {
        self.calls += 1;
        let mut call = json!({"id": self.calls, "method": method, "params": params});
        if let Some(session) = &self.session {
            call["sessionId"] = json!(session);
        }
        self.input.write_all(format!("{call}\0").as_bytes()).unwrap();
        loop {
            let message = self.next(method);
            if message["id"] == self.calls {
                assert!(message.get("error").is_none(), "{method}: {message}");
                return message["result"].clone();
            }
        }
    }

    /// Returns the next message, recording any errors in it.
    fn next(&mut self, awaited: &str) -> Value {
        let message = self.messages.recv_timeout(WAIT_TIMEOUT).unwrap_or_else(|error| panic!("{awaited}: {error}"));
        let params = &message["params"];
        match message["method"].as_str() {
            Some("Page.loadEventFired") => self.loaded += 1,
            Some("Runtime.exceptionThrown") => self.complaints.push(params.to_string()),
            Some("Log.entryAdded") if params["entry"]["level"] == "error" => self.complaints.push(params.to_string()),
            Some("Runtime.consoleAPICalled") if params["type"] == "error" => self.complaints.push(params.to_string()),
            _ => {}
        }
        message
    }

    /// Opens a page and waits until it has loaded.
    pub fn open(&mut self, url: &str) {
        let before = self.loaded;
        self.call("Page.navigate", json!({"url": url}));
        while self.loaded == before {
            self.next("the page");
        }
    }

    fn look(&mut self, width: u32, height: u32, is_dark: bool) {
        let size = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600});
        self.call("Emulation.setDeviceMetricsOverride", size);
        let scheme = if is_dark { "dark" } else { "light" };
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.call("Emulation.setEmulatedMedia", features);
    }

    /// Evaluates an expression, awaiting it if it is a promise.
    pub fn evaluate(&mut self, expression: &str) -> Value {
        let params = json!({"expression": expression, "awaitPromise": true, "returnByValue": true});
        let result = self.call("Runtime.evaluate", params);
        assert!(result.get("exceptionDetails").is_none(), "{expression}: {result}");
        result["result"]["value"].clone()
    }

    fn picture(&mut self, file: &Path) {
        let picture = self.call("Page.captureScreenshot", json!({"format": "png"}));
        std::fs::write(file, BASE64_STANDARD.decode(picture["data"].as_str().unwrap()).unwrap()).unwrap();
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Its child processes exit with it.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A script that lists the elements that overflow the right edge.
const TOO_WIDE: &str = "[...document.querySelectorAll('body *')].filter((part) => !part.matches('.skip, .hidden') && \
    part.getBoundingClientRect().right > innerWidth + 0.5).map((part) => part.outerHTML.slice(0, 200))";

/// Resolves with the time at which the latest payment was shown.
const SHOWN: &str = "new Promise((resolve) => new MutationObserver(() => resolve(Date.now())).observe(\
    document.getElementById('payments'), {childList: true, subtree: true}))";

/// Taps the page's identifier, and resolves with the text that is handed to the clipboard.
const COPIED: &str = "new Promise((resolve) => { navigator.clipboard.writeText = async (text) => resolve(text); \
    document.querySelector('[data-copy]').click(); })";

/// An address that only receives.
pub const PAYEE: &str = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";

/// A development network with some payments.
struct Demo {
    _network: Dev,
    web: String,
    rpc: String,
}

impl Demo {
    fn start() -> Self {
        let mut network = Dev::start(&[]);
        let endpoints = network.event("ready")["endpoints"].clone();
        network.event("payment");
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let (web, rpc) = (text(&endpoints["nodes"][0]["web"]), text(&endpoints["nodes"][0]["rpc"]));
        Self { web, rpc, _network: network }
    }

    fn client(&self, arguments: &[&str]) -> Value {
        let mut client = command(env!("CARGO_BIN_EXE_time-cli"));
        run(client.args(["--json", "--rpc", &self.rpc, "--dev"]).args(arguments)).ok().json()
    }

    /// Sends occasional payments to fill the plot.
    fn pay_for(&self, time: Duration) {
        let (begin, mut number) = (Instant::now(), 0_u64);
        while begin.elapsed() < time {
            number += 1;
            self.pay(&format!("{}.{:02}", number * number % 487, number * 7 % 100));
            std::thread::sleep(Duration::from_millis(number * 397 % 3_000));
        }
    }

    fn pay(&self, amount: &str) -> String {
        self.client(&["send", PAYEE, amount])["txid"].as_str().unwrap().to_owned()
    }
}

#[test]
fn pages_fit_a_telephone_and_show_a_payment_at_once() {
    let Some(mut browser) = Browser::start() else { return };
    let dev = Demo::start();
    let paid = ["1.5", "250", "0.42", "12400.25", "3"].map(|amount| dev.pay(amount));
    let paths = [
        String::new(),
        format!("payment/{}", paid[0]),
        format!("address/{PAYEE}"),
        format!("address/{PAYEE}/request?amount=12.5&reference=order-17&label=Tea%20shop"),
        "block/1".to_owned(),
        "validators".to_owned(),
        format!("validator/{}", dev.client(&["masternodelist"])[0]["key"].as_str().unwrap()),
        "network".to_owned(),
        "search?q=nothing".to_owned(),
    ];
    for path in &paths {
        for (width, is_dark) in [(NARROW, true), (1_200, false)] {
            browser.look(width, 800, is_dark);
            browser.open(&format!("{}{path}", dev.web));
            assert_eq!(browser.evaluate(TOO_WIDE), json!([]), "/{path} at {width} pixels");
            let scrolled = browser.evaluate("document.documentElement.scrollWidth").as_u64().unwrap();
            assert!(scrolled <= width.into(), "/{path} is {scrolled} pixels wide");
        }
    }

    dev.client(&["send", PAYEE, "1", "--memo", "<b>tea</b>"]);
    browser.open(&format!("{}address/{PAYEE}", dev.web));
    assert_eq!(browser.evaluate("document.querySelector('.memo').textContent"), "Memo: <b>tea</b>");
    assert_eq!(browser.evaluate(COPIED), PAYEE);
    browser.open(&format!("{}payment/{}", dev.web, paid[0]));
    let text = browser.evaluate("document.body.innerText").as_str().unwrap().to_owned();
    let took = text.split_once("Final in ").unwrap().1.split_once(':').unwrap().0;
    assert!(text.contains(&format!("after {took}")), "{text}");

    browser.open(&dev.web);
    browser.evaluate(&format!("window.shown = {SHOWN}; 0"));
    let txid = dev.pay("7");
    let shown_ms = browser.evaluate("shown").as_u64().unwrap();
    let final_ms = dev.client(&["explaintransaction", &txid])["final_ms"].as_u64().unwrap();
    let late_ms = shown_ms.saturating_sub(final_ms);
    println!("a payment is shown {late_ms} ms after it is final");
    assert!(browser.evaluate("document.getElementById('payments').innerHTML").as_str().unwrap().contains(&txid));
    assert!(late_ms < 2_000, "the page did not follow: {late_ms} ms");

    if let Ok(directory) = std::env::var("TIMECOIN_WRITE_SCREENSHOTS") {
        dev.pay_for(Duration::from_secs(300));
        for (name, path) in
            ["overview", "payment", "address", "request", "block", "validators", "validator", "network", "missing"]
                .iter()
                .zip(&paths)
        {
            for (kind, width, height, is_dark) in [("", 1_000, 1_150, false), ("-small", NARROW, 1_400, true)] {
                browser.look(width, height, is_dark);
                browser.open(&format!("{}{path}", dev.web));
                browser.picture(&Path::new(&directory).join(format!("{name}{kind}.png")));
            }
        }
    }
    // The last page is meant to be not found.
    browser.complaints.retain(|complaint| !complaint.contains("/search"));
    assert!(browser.complaints.is_empty(), "{:#?}", browser.complaints);
}

/// A script that resolves with the milliseconds from page load to receipt verification.
pub const CHECKED: &str = "new Promise((resolve) => { const look = () => { const after = document.documentElement.dataset.checkedAfter; \
    after ? resolve(Number(after)) : setTimeout(look, 2); }; look(); })";

/// A script that corrupts every 13th character of the receipt in turn, and counts the texts that
/// are still accepted.
const DAMAGED: &str = "(() => { const field = document.getElementById('receipt'), text = field.value; let taken = 0; \
    for (let at = 0; at < text.length; at += 13) { \
    field.value = text.slice(0, at) + String.fromCharCode(text.charCodeAt(at) ^ 1) + text.slice(at + 1); \
    field.dispatchEvent(new Event('input')); \
    if (document.getElementById('result').textContent.includes('Paid')) taken += 1; } \
    field.value = text; field.dispatchEvent(new Event('input')); return taken; })()";

#[test]
fn a_receipt_is_checked_by_the_browser_also_without_a_connection() {
    let Some(mut browser) = Browser::start() else { return };
    let dev = Demo::start();
    let txid = dev.pay("1.5");
    let page = format!("{}receipt?payment={txid}", dev.web);
    browser.open(&page);
    browser.evaluate(CHECKED);
    browser.open(&page);
    println!("opened and checked within {} ms", browser.evaluate(CHECKED));
    let result = "document.getElementById('result').textContent";
    let shown = browser.evaluate(result);
    let shown = shown.as_str().unwrap();
    assert!(shown.starts_with("Paid, final1.5 TIMEto ") && shown.contains(&txid), "{shown}");
    drop(dev);
    assert_eq!(browser.evaluate(DAMAGED), 0, "a damaged receipt proves nothing");
    assert_eq!(browser.evaluate(result), shown, "the node is gone, and the page still checks");
    assert!(browser.complaints.is_empty(), "{:#?}", browser.complaints);
}
