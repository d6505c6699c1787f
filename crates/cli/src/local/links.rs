//! The links of a local cluster to others on this machine, and their faults.
//!
//! A link reads the other directory's `cluster.json` for each call, so that cluster may start later. The faults are in
//! `DIR/faults.json`. A link obeys those of both ends, so one command cuts or delays both directions.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use dynamo_client::{Config, RegionLink};
use dynamo_files::{Readers, write_atomically};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::{control, layout::Layout};
use crate::{
    failure::Failure,
    replicator::{self, Link, Links},
};

/// What is wrong with the way between two regions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Nothing gets through.
    pub is_cut: bool,
    /// Each direction takes this much longer.
    pub delay_ms: u64,
}

fn faults_file(dir: &Path) -> PathBuf {
    dir.join("faults.json")
}

/// The faults of a directory's links. Each link of its cluster has an entry.
pub fn faults(dir: &Path) -> BTreeMap<String, Fault> {
    fs::read(faults_file(dir)).ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
}

/// Replaces them.
pub fn set_faults(dir: &Path, faults: &BTreeMap<String, Fault>) -> Result<(), Failure> {
    let path = faults_file(dir);
    let json = serde_json::to_vec(faults).expect("plain data can be written");
    write_atomically(&path, &json, Readers::All)
        .map_err(|error| Failure::file(format!("can't write {}", path.display()), &error))
}

struct LocalLink {
    /// The region and the directory of this end, and of the other one.
    ends: [(String, PathBuf); 2],
    open: Mutex<Option<(Vec<String>, Arc<RegionLink>)>>,
}

impl LocalLink {
    /// A message travels in one direction.
    async fn travel(&self) -> Result<(), String> {
        let [(own, here), (other, there)] = &self.ends;
        let both = || [faults(here).remove(other), faults(there).remove(own)].map(Option::unwrap_or_default);
        let delay_ms = both().iter().map(|fault| fault.delay_ms).max().unwrap_or(0);
        if delay_ms > 0 {
            sleep(Duration::from_millis(delay_ms)).await;
        }
        if both().iter().any(|fault| fault.is_cut) {
            Err("it is cut: `dynamo local link --heal` ends that".to_owned())
        } else {
            Ok(())
        }
    }

    fn connection(&self) -> Result<Arc<RegionLink>, String> {
        let dir = &self.ends[1].1;
        let running = Layout::existing(dir).ok().and_then(|layout| Some((control::running(&layout).ok()?, layout)));
        let (rows, layout) = running.ok_or_else(|| format!("no cluster is running in {}: start it", dir.display()))?;
        let endpoints = Vec::from_iter(rows.into_iter().map(|row| row.endpoint));
        let mut open = self.open.lock();
        if let Some((_, link)) = open.as_ref().filter(|(known, _)| *known == endpoints) {
            return Ok(link.clone());
        }
        let config = Config { tls: layout.caller_of_link(), ..Config::new(endpoints.clone()) };
        Ok(open.insert((endpoints, Arc::new(RegionLink::new(&config).map_err(|error| error.message)?))).1.clone())
    }
}

impl Link for LocalLink {
    fn call(&self, body: Bytes) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(async {
            self.travel().await?;
            let response = self.connection()?.call(body).await.map_err(|error| error.message)?;
            self.travel().await.map(|()| response)
        })
    }

    fn place(&self) -> String {
        self.ends[1].1.display().to_string()
    }
}

/// Runs the replicator of a local cluster that is a region, for as long as the cluster runs.
pub async fn run(
    layout: &Layout,
    endpoints: Vec<String>,
    region: Option<String>,
    others: &[(String, String)],
) -> Infallible {
    let Some(region) = region else { return std::future::pending().await };
    let link = |(name, dir): &(String, String)| {
        let ends = [(region.clone(), layout.dir().to_owned()), (name.clone(), PathBuf::from(dir))];
        (name.clone(), Box::new(LocalLink { ends, open: Mutex::default() }) as Box<dyn Link>)
    };
    let (links, own): (Links, _) =
        (others.iter().map(link).collect(), Config { tls: layout.caller(), ..Config::new(endpoints) });
    replicator::run(own, region, links, None, false, |sentence| dynamo_output::errln!("replicator: {sentence}")).await
}
