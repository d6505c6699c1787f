//! A trigger's handler, for tables whose items have the key `k` and the text `v`.

use std::sync::{Arc, Mutex};

use axum::{Router, http::StatusCode, routing::post};
use serde_json::Value;
use tokio::{net::TcpListener, runtime::Runtime};

/// An HTTP server that remembers the records that it takes.
pub struct Handler {
    pub url: String,
    taken: Arc<Mutex<Vec<Value>>>,
}

impl Handler {
    pub fn start(runtime: &Runtime, refused_key: Option<&'static str>) -> Self {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let handler = Self { url: format!("http://{}/", listener.local_addr().unwrap()), taken: Arc::default() };
        let taken = handler.taken.clone();
        let take = move |body: String| async move {
            let event: Value = body.parse().unwrap();
            let records = event["Records"].as_array().unwrap();
            if records.iter().any(|record| record["dynamodb"]["Keys"]["k"]["S"].as_str() == refused_key) {
                return StatusCode::INTERNAL_SERVER_ERROR;
            }
            taken.lock().unwrap().extend_from_slice(records);
            StatusCode::OK
        };
        runtime.spawn(axum::serve(listener, Router::new().route("/", post(take))).into_future());
        handler
    }

    /// The texts of an item, in the order of their arrival.
    pub fn texts(&self, key: &str) -> Vec<String> {
        let taken = self.taken.lock().unwrap();
        let images = taken.iter().map(|record| key_and_text(&record["dynamodb"]["NewImage"]));
        images.filter(|(item_key, _)| item_key == key).map(|(_, text)| text).collect()
    }
}

pub fn key_and_text(item: &Value) -> (String, String) {
    ["k", "v"].map(|name| item[name]["S"].as_str().unwrap().to_owned()).into()
}
