//! The credentials of a client: the authorities that it trusts, its own certificate and its token. They are read again
//! when their files change.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use http::HeaderValue;
use parking_lot::Mutex;
use rustls::{ClientConfig, pki_types::ServerName};

use crate::{
    Connector, Dial, LoadError, Trust, client,
    material::{certificates, digest_of, private_key, read, validity},
    renewal,
};

/// The files are checked at most this often. A check happens when a connection is opened or a token is sent.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The files with a client's credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallerFiles {
    /// PEM: the trusted authorities.
    pub trust: PathBuf,
    /// PEM: the client's certificate and its key.
    pub certificate: Option<(PathBuf, PathBuf)>,
    /// The client's token.
    pub token: Option<PathBuf>,
    /// The name that the certificates of nodes must have, instead of the host that the client connects to.
    pub server_name: Option<String>,
}

struct Loaded {
    config: Arc<ClientConfig>,
    token: Option<HeaderValue>,
    not_after_s: Option<i64>,
    /// Empty until [`Caller::renew`] gives one.
    renewal: String,
    /// Of the files alone.
    digest: [u8; 32],
    looked: Instant,
    number: u64,
}

/// A client's credentials, read again when the files change.
pub struct Caller {
    files: CallerFiles,
    server_name: Option<ServerName<'static>>,
    loaded: Mutex<Loaded>,
}

impl Caller {
    /// Reads the files.
    ///
    /// # Errors
    /// One of them can't be used.
    pub fn open(files: CallerFiles) -> Result<Arc<Self>, String> {
        let name = |name: &String| {
            ServerName::try_from(name.clone()).map_err(|error| format!("{name:?} is no name of a server: {error}"))
        };
        let server_name = files.server_name.as_ref().map(name).transpose()?;
        let loaded = Mutex::new(load(&files, "", 0)?);
        Ok(Arc::new(Self { files, server_name, loaded }))
    }

    /// Opens connections with the credentials that are loaded at that time.
    pub fn connector(self: &Arc<Self>) -> Connector {
        let caller = self.clone();
        let current = move || Ok(caller.look(|loaded| loaded.config.clone()));
        Connector::new(current, Dial::Host(self.server_name.clone()))
    }

    /// The value of the `authorization` header.
    pub fn authorization(&self) -> Option<HeaderValue> {
        self.look(|loaded| loaded.token.clone())
    }

    /// Rises each time the credentials change. Connections that were opened under an earlier number should be opened
    /// again.
    pub fn number(&self) -> u64 {
        self.look(|loaded| loaded.number)
    }

    /// When the client's certificate expires, in seconds since 1970.
    pub fn not_after_s(&self) -> Option<i64> {
        self.look(|loaded| loaded.not_after_s)
    }

    /// Takes the cluster's present authorities and certificates, in PEM. Only new connections use them. An open one
    /// stays, because it may be the only way for a later renewal.
    pub fn renew(&self, renewal: &str) {
        let mut loaded = self.loaded.lock();
        if loaded.renewal != renewal
            && let Ok(newer) = load(&self.files, renewal, loaded.number)
        {
            *loaded = Loaded { number: loaded.number + u64::from(newer.digest != loaded.digest), ..newer };
        }
    }

    /// Checks the files from time to time, while a request waits: they are small, local and in the page cache. If they
    /// can't be used, the loaded credentials stay. The next check may find the files complete.
    fn look<T>(&self, take: impl FnOnce(&Loaded) -> T) -> T {
        let mut loaded = self.loaded.lock();
        if loaded.looked.elapsed() >= POLL_INTERVAL {
            loaded.looked = Instant::now();
            let next = loaded.number + 1;
            if let Ok(newer) = load(&self.files, &loaded.renewal, next)
                && newer.digest != loaded.digest
            {
                *loaded = newer;
            }
        }
        take(&loaded)
    }
}

fn load(files: &CallerFiles, renewal: &str, number: u64) -> Result<Loaded, String> {
    let words = |error: LoadError| error.to_string();
    let mut trust = read(&files.trust).map_err(words)?;
    let mut parts = vec![trust.clone()];
    let mut own = None;
    if let Some((certificate, key)) = &files.certificate {
        let mut chain = read(certificate).map_err(words)?;
        let pem = read(key).map_err(words)?;
        parts.extend([chain.clone(), pem.clone()]);
        renewal::apply(renewal, &mut trust, Some(&mut chain));
        own = Some((certificates(certificate, &chain).map_err(words)?, private_key(key, &pem).map_err(words)?));
    } else {
        renewal::apply(renewal, &mut trust, None);
    }
    let not_after_s = own.as_ref().and_then(|(chain, _)| validity(chain.first()?)).map(|(_, seconds)| seconds);
    let mut token = None;
    if let Some(file) = &files.token {
        let text = read(file).map_err(words)?;
        token =
            Some(header(text.trim_ascii()).ok_or_else(|| format!("{}: holds no token, or several", file.display()))?);
        parts.push(text);
    }
    let digest = digest_of(&parts.iter().map(Vec::as_slice).collect::<Vec<_>>());
    let config = client::of_client(&Trust::read(&files.trust, &trust).map_err(words)?, own)?;
    Ok(Loaded {
        config: Arc::new(config),
        token,
        not_after_s,
        renewal: renewal.to_owned(),
        digest,
        looked: Instant::now(),
        number,
    })
}

fn header(token: &[u8]) -> Option<HeaderValue> {
    let is_one = !token.is_empty() && token.iter().all(u8::is_ascii_graphic);
    let mut value = is_one.then(|| HeaderValue::from_bytes(&[&b"Bearer "[..], token].concat()).ok()).flatten()?;
    value.set_sensitive(true);
    Some(value)
}
