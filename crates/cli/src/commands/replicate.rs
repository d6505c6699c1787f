//! `dynamo replicate`: runs a cluster's replicator.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use clap::Args;
use dynamo_client::{CallerFiles, Config, RegionLink};
use dynamo_process::signals::Stop;
use futures_util::{FutureExt, future::BoxFuture};
use jiff::Timestamp;
use parking_lot::Mutex;

use crate::{
    args,
    failure::Failure,
    replicator::{self, Link, Links},
};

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
    #[arg(long, value_name = "NAME", value_parser = replicator::region_name)]
    region: String,
    /// Another region, and the clients' port of its cluster; may be given often
    #[arg(long = "link", value_name = "NAME=HOST:PORT", value_parser = replicator::named_place)]
    links: Vec<(String, String)>,
    /// Use TLS for this link. The folder has ca.crt, and a token or else tls.crt and tls.key, and may have server-name
    #[arg(long, value_name = "NAME=FOLDER", value_parser = replicator::named_place)]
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

/// A link whose credentials may appear later, or change. So one missing Secret stops no other link.
struct RemoteLink {
    place: String,
    config: Config,
    folder: Option<PathBuf>,
    open: Mutex<Option<(Option<CallerFiles>, Arc<RegionLink>)>>,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        replicator::check_links(&self.region, &self.links)?;
        if let Some((name, _)) = self.credentials.iter().find(|(name, _)| self.links.iter().all(|its| its.0 != *name)) {
            return Err(Failure::usage(format!(
                "--credentials {name}: there is no --link {name}. Nothing was started"
            )));
        }
        let mut links = Links::new();
        for (name, place) in self.links {
            let folder = self.credentials.iter().find(|its| its.0 == name).map(|(_, folder)| PathBuf::from(folder));
            let config = Config::parse(&place)?;
            links.insert(name, Box::new(RemoteLink { place, config, folder, open: Mutex::default() }));
        }
        let own = Config { routing: self.endpoint.routing(), ..self.endpoint.config()? };
        let mut stop = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        dynamo_output::in_background();
        let tell = |sentence: &str| dynamo_output::errln!("{:.0} {sentence}", Timestamp::now());
        if let Some(file) = &self.announce
            && let Err(why) = replicator::certificates_in(file)
        {
            tell(&format!("{} {why}, so the other regions can't renew their links.", file.display()));
        }
        let work = replicator::run(own, self.region, links, self.announce.as_deref(), self.standby, tell);
        tokio::select! {
            never = work => match never {},
            _ = stop.told() => Ok(()),
        }
    }
}

fn credentials(folder: &Path) -> CallerFiles {
    let file = |name: &str| Some(folder.join(name)).filter(|path| path.exists());
    let server_name = std::fs::read(folder.join("server-name")).ok().and_then(|bytes| dynamo_text::decode(bytes).ok());
    CallerFiles {
        trust: folder.join("ca.crt"),
        certificate: file("tls.crt").map(|certificate| (certificate, folder.join("tls.key"))),
        token: file("token"),
        server_name: server_name.map(|name| name.trim().to_owned()),
    }
}

impl RemoteLink {
    fn opened(&self) -> Result<Arc<RegionLink>, dynamo_client::Error> {
        let tls = self.folder.as_deref().map(credentials);
        let mut open = self.open.lock();
        if let Some((_, link)) = open.as_ref().filter(|(files, _)| *files == tls) {
            return Ok(link.clone());
        }
        let link = RegionLink::new(&Config { tls: tls.clone(), ..self.config.clone() })?;
        Ok(open.insert((tls, link.into())).1.clone())
    }
}

impl Link for RemoteLink {
    fn call(&self, body: Bytes) -> BoxFuture<'_, Result<Bytes, String>> {
        async { self.opened()?.call(body).await }.map(|response| response.map_err(|error| error.message)).boxed()
    }

    fn place(&self) -> String {
        self.place.clone()
    }

    fn not_after_s(&self) -> Option<i64> {
        self.opened().ok()?.caller()?.not_after_s()
    }

    fn renew(&self, pem: &str) {
        if let Ok(link) = self.opened() {
            link.caller().inspect(|caller| caller.renew(pem));
        }
    }
}
