//! The ways from a replicator to the other regions: over the network, or to a cluster of `dynamo local`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_client::{CallerFiles, Config, Error, RegionLink};
use dynamo_local_cluster::links::LocalLink;
use futures_util::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;

/// The way to one other region.
pub trait Link: Send + Sync {
    /// Makes one call. The error is a sentence for people.
    fn call(&self, body: Bytes) -> BoxFuture<'_, Result<Bytes, String>>;
    /// What reports show as its endpoint.
    fn endpoint(&self) -> String;
    /// When its certificate expires, in seconds since 1970.
    fn not_after_s(&self) -> Option<i64> {
        None
    }
    /// Takes the certificates that the other region has announced.
    fn renew(&self, _pem: &str) {}
}

/// The links, by region.
pub type Links = BTreeMap<String, Box<dyn Link>>;

impl Link for LocalLink {
    fn call(&self, body: Bytes) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(LocalLink::call(self, body))
    }

    fn endpoint(&self) -> String {
        self.other_dir().display().to_string()
    }
}

/// A link whose credentials may appear later, or change. So one missing Secret stops no other link.
pub struct RemoteLink {
    endpoint: String,
    config: Config,
    /// Has the credentials. Without it, the link is plaintext.
    folder: Option<PathBuf>,
    open: Mutex<Option<OpenLink>>,
}

/// A link, and the files that it was opened with.
struct OpenLink {
    tls: Option<CallerFiles>,
    link: Arc<RegionLink>,
}

impl RemoteLink {
    /// Parses a list of `HOST:PORT`. It makes no connection yet.
    pub fn new(endpoint: String, folder: Option<PathBuf>) -> Result<Self, Error> {
        let config = Config::parse(&endpoint)?;
        Ok(Self { endpoint, config, folder, open: Mutex::default() })
    }

    /// Opens the link again if the folder has other files than before, or another server name.
    fn opened(&self) -> Result<Arc<RegionLink>, Error> {
        let tls = self.folder.as_deref().map(credentials);
        let mut open = self.open.lock();
        if let Some(open) = &*open
            && open.tls == tls
        {
            return Ok(open.link.clone());
        }
        let link = Arc::new(RegionLink::new(&Config { tls: tls.clone(), ..self.config.clone() })?);
        *open = Some(OpenLink { tls, link: link.clone() });
        Ok(link)
    }
}

impl Link for RemoteLink {
    fn call(&self, body: Bytes) -> BoxFuture<'_, Result<Bytes, String>> {
        async { self.opened()?.call(body).await }.map(|response| response.map_err(|error| error.message)).boxed()
    }

    fn endpoint(&self) -> String {
        self.endpoint.clone()
    }

    fn not_after_s(&self) -> Option<i64> {
        self.opened().ok()?.caller()?.not_after_s()
    }

    fn renew(&self, pem: &str) {
        if let Ok(link) = self.opened()
            && let Some(caller) = link.caller()
        {
            caller.renew(pem);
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
