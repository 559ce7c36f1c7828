//! A webhook that records the notifications of Alertmanager.

use axum::Router;
use axum::routing::post;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;
use tokio::net::TcpListener;

/// One alert in a notification.
#[derive(Clone, Debug, Deserialize)]
pub struct Page {
    status: String,
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    #[serde(skip, default = "Instant::now")]
    pub arrived: Instant,
}

impl Page {
    pub fn alert(&self) -> &str {
        &self.labels["alertname"]
    }

    pub fn is_firing(&self) -> bool {
        self.status == "firing"
    }

    /// Returns the text that names the culprit: the missing validators, or else the summary.
    pub fn culprits(&self) -> &str {
        self.annotations.get("missing").unwrap_or(&self.annotations["summary"])
    }
}

#[derive(Deserialize)]
struct Notification {
    alerts: Vec<Page>,
}

/// The webhook. It ends with the runtime.
pub struct Pager {
    pub address: SocketAddr,
    pages: Arc<Mutex<Vec<Page>>>,
}

impl Pager {
    pub async fn listen(ip: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).await.unwrap();
        let pager = Self { address: listener.local_addr().unwrap(), pages: Arc::default() };
        let pages = Arc::clone(&pager.pages);
        let record = move |body: String| {
            pages.lock().unwrap().extend(serde_json::from_str::<Notification>(&body).unwrap().alerts);
            std::future::ready(())
        };
        tokio::spawn(axum::serve(listener, Router::new().route("/alerts", post(record))).into_future());
        pager
    }

    /// Returns all pages so far, oldest first.
    pub fn pages(&self) -> Vec<Page> {
        self.pages.lock().unwrap().clone()
    }
}
