//! `dynamo local link`: cuts, delays and heals the way to another region.

use std::time::Duration;

use clap::{ArgGroup, Args};

use crate::{
    failure::Failure,
    local::{
        layout::Layout,
        links::{self, Fault},
    },
    output, timeout,
};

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
