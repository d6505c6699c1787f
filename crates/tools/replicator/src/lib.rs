//! Runs a [replicator](dynamo_table_layer::regions::replicator) with real connections, for `dynamo replicate` and
//! `dynamo local`. The table layer decides what is sent. This crate only carries the calls, and stores nothing.

mod links;

use std::{
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_client::{Client, Config, Records};
use dynamo_item::codec::Codec;
use dynamo_table_layer::regions::{
    calls::{LinkCall, LocalCall},
    replicator::{ReplicatorHost, Route, Settings, replicate},
};
use futures_util::{FutureExt, future::BoxFuture};
use tokio::time::sleep;

pub use self::links::{Link, Links, RemoteLink};

/// The pause while its own cluster can't be reached.
const PAUSE: Duration = Duration::from_secs(1);

/// The replicator of one region.
pub struct Replicator<'a> {
    /// Reaches the region's own cluster.
    pub cluster: Config,
    /// The region's name.
    pub region: String,
    /// The ways to the other regions.
    pub links: Links,
    /// A file with the certificates that the other regions renew their links from.
    pub announced: Option<&'a Path>,
    /// Whether it stands by while another replicator of the region works.
    pub may_stand_by: bool,
    /// Gets each sentence that a user should read.
    pub log: fn(&str),
}

impl Replicator<'_> {
    /// Runs until it is dropped.
    pub async fn run(self) -> ! {
        let endpoints = self.links.iter().map(|(name, link)| (name.clone(), link.endpoint())).collect();
        let process = self.may_stand_by.then(rand::random);
        let settings = Settings { process, ..Settings::new(self.region.clone(), endpoints) };
        let mut last_error = String::new();
        loop {
            match Client::connect(self.cluster.clone()).await {
                Ok(client) => {
                    let records = client.records().with_patience(Duration::ZERO);
                    replicate(&settings, &Connections { replicator: &self, records, began: Instant::now() }).await;
                }
                // An outage fills the log only as far as its error changes.
                Err(error) if error.message != last_error => {
                    (self.log)(&format!("This cluster fails: {}", error.message));
                    last_error = error.message;
                }
                Err(_) => sleep(PAUSE).await,
            }
        }
    }
}

/// The certificates in a file, without any key. The error says why there are none, and follows the file's name.
pub fn certificates_in(file: &Path) -> Result<String, String> {
    const NO_CERTIFICATE: &str = "has no certificate yet";
    let bytes = std::fs::read(file).map_err(|_| NO_CERTIFICATE)?;
    let text = dynamo_text::decode(bytes).map_err(|error| format!("can't be read ({error})"))?;
    let pem = dynamo_tls::only_certificates(&text);
    if pem.is_empty() { Err(NO_CERTIFICATE.to_owned()) } else { Ok(pem) }
}

/// A replicator that has reached its own cluster.
struct Connections<'a> {
    replicator: &'a Replicator<'a>,
    records: Records,
    began: Instant,
}

impl ReplicatorHost for Connections<'_> {
    fn local(&self, route: Route, call: LocalCall) -> BoxFuture<'_, Result<Bytes, String>> {
        let response = async move {
            match route {
                Route::Any => self.records.replicate(call.encode(), None).await,
                Route::Partition(partition) => self.records.replicate(call.encode(), Some(partition)).await,
                Route::Node(node) => self.records.replicate_at(call.encode(), node).await,
            }
        };
        response.map(|response| response.map_err(|error| error.message)).boxed()
    }

    fn remote(&self, region: &str, call: LinkCall) -> BoxFuture<'_, Result<Bytes, String>> {
        self.replicator.links[region].call(call.encode())
    }

    fn nodes(&self) -> usize {
        self.records.nodes()
    }

    fn expires_ms(&self, region: &str) -> Option<u64> {
        let not_after_s = self.replicator.links.get(region)?.not_after_s()?;
        u64::try_from(not_after_s).ok().map(|seconds| seconds * 1000)
    }

    fn certificates(&self) -> Option<String> {
        certificates_in(self.replicator.announced?).ok()
    }

    fn on_certificates(&self, region: &str, pem: &str) {
        if let Some(link) = self.replicator.links.get(region) {
            link.renew(pem);
        }
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        sleep(Duration::from_millis(ms)).boxed()
    }

    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    fn log(&self, sentence: &str) {
        (self.replicator.log)(sentence);
    }
}
