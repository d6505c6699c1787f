//! `dynamo local link`: cuts, delays and heals the way to another region. The replicator uses these ways.

use std::time::Duration;

use clap::{ArgGroup, Args};
use dynamo_client::Config;
use dynamo_local_cluster::{
    layout::Layout,
    links::{self, Fault, LocalLink, Region},
};
use dynamo_replicator::{Links, Replicator};

use crate::{failure::Failure, output, timeout};

/// Cuts, delays or heals the way to another region, in both directions
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("fault").required(true)))]
pub struct Command {
    /// The other region
    region: String,
    /// Let nothing through
    #[arg(long, group = "fault")]
    cut: bool,
    /// Make each direction take this long, such as 100ms
    #[arg(long, group = "fault", value_name = "DURATION", value_parser = timeout::duration)]
    delay: Option<Duration>,
    /// End the cut and the delay that were made in this directory
    #[arg(long, group = "fault")]
    heal: bool,
    #[command(flatten)]
    dir: super::Dir,
}

impl Command {
    pub fn run(self) -> Result<(), Failure> {
        let layout = Layout::existing(&self.dir.dir)?;
        let region = &self.region;
        let mut faults = links::faults(layout.dir());
        let Some(fault) = faults.get_mut(region) else {
            let dir = layout.to_copy();
            return Err(Failure::usage(format!(
                "the cluster in {dir} has no link to {region}: nothing was changed. Start it with --link {region}=DIR"
            )));
        };
        *fault = Fault { is_cut: self.cut, delay_ms: self.delay.unwrap_or_default().as_millis() as u64 };
        let state = match *fault {
            Fault { is_cut: true, .. } => "is cut".to_owned(),
            Fault { delay_ms: 0, .. } => "is healed".to_owned(),
            Fault { delay_ms, .. } => format!("takes {delay_ms} ms in each direction"),
        };
        links::set_faults(layout.dir(), &faults)?;
        output::line(format!("the way to {region} {state}"))
    }
}

/// Runs the replicator for as long as the cluster runs, if the cluster is a region. `others` has the names and the
/// directories of the other regions.
pub async fn replicate(
    layout: &Layout,
    endpoints: Vec<String>,
    region: Option<String>,
    others: &[(String, String)],
) -> ! {
    let Some(region) = region else { std::future::pending().await };
    let own = Region { name: region.clone(), dir: layout.dir().to_owned() };
    let mut links = Links::new();
    for (name, dir) in others {
        let other = Region { name: name.clone(), dir: dir.into() };
        links.insert(name.clone(), Box::new(LocalLink::new(own.clone(), other)));
    }
    let cluster = Config { tls: layout.caller(), ..Config::new(endpoints) };
    let log = |sentence: &str| dynamo_output::errln!("replicator: {sentence}");
    Replicator { cluster, region, links, announced: None, may_stand_by: false, log }.run().await
}
