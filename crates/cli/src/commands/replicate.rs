//! `dynamo replicate`: runs a cluster's replicator.

use std::path::PathBuf;

use clap::Args;
use dynamo_client::Config;
use dynamo_process::signals::Stop;
use dynamo_replicator::{Links, RemoteLink, Replicator, certificates_in};
use jiff::Timestamp;

use crate::{args, failure::Failure, region_flags};

const EXAMPLES: &str = "\
Examples:
  dynamo replicate --region eu --link us=us.example.com:7400 --credentials us=./us-link
  dynamo replicate --region eu --link us=10.0.0.7:7400,10.0.0.8:7400   # in plaintext

Each cluster runs one, with a link to each other region. The operator and `dynamo local` do that for you. It stores \
nothing, so it may be killed at any time: the cluster keeps the writes until they are sent. It needs the role \
`restore` in its own cluster, and `link` in the others.";

/// Sends the writes of global tables to the other regions
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The name of this cluster's region
    #[arg(long, value_name = "NAME", value_parser = region_flags::region_name)]
    region: String,
    /// Another region, and the clients' port of its cluster; may be given often
    #[arg(long = "link", value_name = "NAME=HOST:PORT", value_parser = region_flags::region_and_value)]
    links: Vec<(String, String)>,
    /// Use TLS for this link. The folder has ca.crt, and a token or else tls.crt and tls.key, and may have server-name
    #[arg(long, value_name = "NAME=FOLDER", value_parser = region_flags::region_and_value)]
    credentials: Vec<(String, String)>,
    /// A file with this cluster's authorities and the certificates of the links to it. The other regions renew their
    /// links from it
    #[arg(long, value_name = "FILE", env = "DYNAMO_ANNOUNCE")]
    announce: Option<PathBuf>,
    /// Stand by while another replicator with this flag works, and take over after 8 seconds of its silence, or of a
    /// link that works only from here
    #[arg(long, env = "DYNAMO_STANDBY")]
    standby: bool,
    #[command(flatten)]
    endpoint: args::Endpoint,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let links = self.links()?;
        let cluster = Config { routing: self.endpoint.routing(), ..self.endpoint.config()? };
        let mut stop = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        dynamo_output::in_background();

        // The file may appear later, so this is no reason to stop.
        let announced = self.announce.as_deref();
        if let Some(file) = announced
            && let Err(why) = certificates_in(file)
        {
            log(&format!("{} {why}, so the other regions can't renew their links.", file.display()));
        }

        let replicator = Replicator { cluster, region: self.region, links, announced, may_stand_by: self.standby, log };
        tokio::select! {
            never = replicator.run() => match never {},
            _ = stop.received() => Ok(()),
        }
    }

    /// Joins each `--link` with its `--credentials`.
    fn links(&self) -> Result<Links, Failure> {
        region_flags::check_links(&self.region, &self.links)?;
        for (name, _) in &self.credentials {
            if self.links.iter().all(|(region, _)| region != name) {
                let why = format!("--credentials {name}: there is no --link {name}. Nothing was started");
                return Err(Failure::usage(why));
            }
        }

        let mut links = Links::new();
        for (name, endpoint) in &self.links {
            let credentials = self.credentials.iter().find(|(region, _)| region == name);
            let folder = credentials.map(|(_, folder)| PathBuf::from(folder));
            links.insert(name.clone(), Box::new(RemoteLink::new(endpoint.clone(), folder)?));
        }
        Ok(links)
    }
}

fn log(sentence: &str) {
    dynamo_output::errln!("{:.0} {sentence}", Timestamp::now());
}
