//! Runs a [replicator](dynamo_table_layer::regions::replicator) with real connections.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_client::{Client, Config, Records};
use dynamo_item::codec::Codec;
use dynamo_table_layer::regions::{
    REGIONS_MAX,
    calls::{LinkCall, LocalCall},
    check_region_name,
    replicator::{Route, Settings, Surroundings, replicate},
};
use futures_util::{FutureExt, future::BoxFuture};
use tokio::time::sleep;

use crate::failure::Failure;

/// The pause while its own cluster can't be reached.
const PAUSE: Duration = Duration::from_secs(1);

/// The way to one other region.
pub trait Link: Send + Sync {
    /// Makes one call. The error is a sentence for people.
    fn call(&self, body: Bytes) -> BoxFuture<'_, Result<Bytes, String>>;
    /// What reports show as its endpoint.
    fn place(&self) -> String;
    /// When its certificate expires, in seconds since 1970.
    fn not_after_s(&self) -> Option<i64> {
        None
    }
    /// Takes the certificates that the other region has announced.
    fn renew(&self, _pem: &str) {}
}

/// The links, by region.
pub type Links = BTreeMap<String, Box<dyn Link>>;

/// Parses a region's name.
pub fn region_name(text: &str) -> Result<String, String> {
    check_region_name(text).map(|()| text.to_owned())
}

/// Parses `NAME=PLACE`.
pub fn named_place(text: &str) -> Result<(String, String), String> {
    let (name, place) =
        text.split_once('=').filter(|(_, place)| !place.is_empty()).ok_or("give a region, = and a place")?;
    Ok((region_name(name)?, place.to_owned()))
}

/// Refuses links that can't all work.
pub fn check_links(region: &str, links: &[(String, String)]) -> Result<(), Failure> {
    let refuse = |why: String| Err(Failure::usage(format!("{why}. Nothing was started")));
    for (number, (name, _)) in links.iter().enumerate() {
        if name == region {
            return refuse(format!(
                "--link {name}: that is this cluster's own name, and each region needs another one"
            ));
        }
        if links[..number].iter().any(|(earlier, _)| earlier == name) {
            return refuse(format!("--link {name} is given twice"));
        }
    }
    if links.len() < REGIONS_MAX { Ok(()) } else { refuse(format!("a region has at most {} links", REGIONS_MAX - 1)) }
}

/// The certificates in a file, without any key. The error says why there are none, and follows the file's name.
pub fn certificates_in(file: &Path) -> Result<String, String> {
    let none = || "has no certificate yet".to_owned();
    let bytes = std::fs::read(file).map_err(|_| none())?;
    let text = dynamo_text::decode(bytes).map_err(|error| format!("can't be read ({error})"))?;
    Some(dynamo_tls::only_certificates(&text)).filter(|pem| !pem.is_empty()).ok_or_else(none)
}

struct Connections<'a> {
    records: Records,
    links: &'a Links,
    announced: Option<&'a Path>,
    began: Instant,
    tell: fn(&str),
}

/// Runs until it is dropped. `tell` gets what a person should know.
pub async fn run(
    own: Config,
    region: String,
    links: Links,
    announced: Option<&Path>,
    may_stand_by: bool,
    tell: fn(&str),
) -> Infallible {
    let places = links.iter().map(|(name, link)| (name.clone(), link.place())).collect();
    let settings = Settings { process: may_stand_by.then(rand::random), ..Settings::new(region, places) };
    let mut told = String::new();
    loop {
        match Client::connect(own.clone()).await {
            Ok(client) => {
                let records = client.records().with_patience(Duration::ZERO);
                replicate(&settings, &Connections { records, links: &links, announced, began: Instant::now(), tell })
                    .await;
            }
            Err(error) if error.message != told => {
                tell(&format!("This cluster fails: {}", error.message));
                told = error.message;
            }
            Err(_) => sleep(PAUSE).await,
        }
    }
}

impl Surroundings for Connections<'_> {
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
        self.links[region].call(call.encode())
    }

    fn nodes(&self) -> usize {
        self.records.nodes()
    }

    fn expires_ms(&self, region: &str) -> Option<u64> {
        let not_after_s = self.links.get(region)?.not_after_s()?;
        u64::try_from(not_after_s).ok().map(|seconds| seconds * 1000)
    }

    fn certificates(&self) -> Option<String> {
        certificates_in(self.announced?).ok()
    }

    fn on_certificates(&self, region: &str, pem: &str) {
        self.links.get(region).inspect(|link| link.renew(pem));
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        sleep(Duration::from_millis(ms)).boxed()
    }

    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    fn tell(&self, sentence: &str) {
        (self.tell)(sentence);
    }
}
