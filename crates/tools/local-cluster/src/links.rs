//! The links of a local cluster to others on this machine, and their faults.
//!
//! A link reads the other directory's `cluster.json` for each call, so that cluster may start later. The faults are in
//! `DIR/faults.json`. A link obeys those of both ends, so one command cuts or delays both directions.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use dynamo_client::{Config, RegionLink};
use dynamo_files::{Readers, write_atomically};
use dynamo_terminal::failure::Failure;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::{control, layout::Layout};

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

/// A local cluster that is a region.
#[derive(Debug, Clone)]
pub struct Region {
    /// The region's name.
    pub name: String,
    /// The cluster's directory.
    pub dir: PathBuf,
}

/// The way from one local region to another one.
pub struct LocalLink {
    own: Region,
    other: Region,
    connection: Mutex<Option<Connection>>,
}

struct Connection {
    /// The other region's nodes when the connection was made.
    endpoints: Vec<String>,
    link: Arc<RegionLink>,
}

impl LocalLink {
    /// It connects only when it is called.
    pub fn new(own: Region, other: Region) -> Self {
        Self { own, other, connection: Mutex::default() }
    }

    /// The directory of the other region.
    pub fn other_dir(&self) -> &Path {
        &self.other.dir
    }

    /// Calls the other region. A fault can hit the request or the response.
    ///
    /// # Errors
    /// The link is cut, or the other region does not answer. The error is a sentence for people.
    pub async fn call(&self, body: Bytes) -> Result<Bytes, String> {
        self.travel().await?;
        let response = self.connect()?.call(body).await.map_err(|error| error.message)?;
        self.travel().await?;
        Ok(response)
    }

    /// Applies the faults to a message that travels in one direction.
    async fn travel(&self) -> Result<(), String> {
        let delay_ms = self.fault().delay_ms;
        if delay_ms > 0 {
            sleep(Duration::from_millis(delay_ms)).await;
        }
        // The faults are read again, so that a cut also hits the messages that are under way.
        if self.fault().is_cut {
            return Err("it is cut: `dynamo local link --heal` ends that".to_owned());
        }
        Ok(())
    }

    /// The worse of the faults that both ends have set.
    fn fault(&self) -> Fault {
        let here = faults(&self.own.dir).remove(&self.other.name).unwrap_or_default();
        let there = faults(&self.other.dir).remove(&self.own.name).unwrap_or_default();
        Fault { is_cut: here.is_cut || there.is_cut, delay_ms: here.delay_ms.max(there.delay_ms) }
    }

    /// Keeps the connection for as long as the other region has the same nodes.
    fn connect(&self) -> Result<Arc<RegionLink>, String> {
        let not_running = || format!("no cluster is running in {}: start it", self.other.dir.display());
        let layout = Layout::existing(&self.other.dir).map_err(|_| not_running())?;
        let rows = control::running(&layout).map_err(|_| not_running())?;
        let endpoints: Vec<String> = rows.into_iter().map(|row| row.endpoint).collect();

        let mut connection = self.connection.lock();
        if let Some(open) = &*connection
            && open.endpoints == endpoints
        {
            return Ok(open.link.clone());
        }
        let config = Config { tls: layout.caller_of_link(), ..Config::new(endpoints.clone()) };
        let link = Arc::new(RegionLink::new(&config).map_err(|error| error.message)?);
        *connection = Some(Connection { endpoints, link: link.clone() });
        Ok(link)
    }
}
