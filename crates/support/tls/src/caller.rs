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

/// The credentials that new connections and requests use.
struct Loaded {
    config: Arc<ClientConfig>,
    token: Option<HeaderValue>,
    not_after_s: Option<i64>,
    /// Empty until [`Caller::renew`] gives one.
    renewal: String,
    /// The digest of the files, without the renewal.
    digest: [u8; 32],
    checked_at: Instant,
    /// See [`Caller::generation`].
    generation: u64,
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
        let parse = |name: &String| {
            ServerName::try_from(name.clone()).map_err(|error| format!("{name:?} is no name of a server: {error}"))
        };
        let server_name = files.server_name.as_ref().map(parse).transpose()?;
        let loaded = Mutex::new(load(&files, "", 0)?);
        Ok(Arc::new(Self { files, server_name, loaded }))
    }

    /// Opens connections with the credentials that are loaded at that time.
    pub fn connector(self: &Arc<Self>) -> Connector {
        let caller = self.clone();
        let current = move || Ok(caller.with_current(|loaded| loaded.config.clone()));
        Connector::new(current, Dial::Host(self.server_name.clone()))
    }

    /// The value of the `authorization` header.
    pub fn authorization(&self) -> Option<HeaderValue> {
        self.with_current(|loaded| loaded.token.clone())
    }

    /// Rises each time the credentials change. Connections that were opened under an earlier number should be opened
    /// again.
    pub fn generation(&self) -> u64 {
        self.with_current(|loaded| loaded.generation)
    }

    /// When the client's certificate expires, in seconds since 1970.
    pub fn not_after_s(&self) -> Option<i64> {
        self.with_current(|loaded| loaded.not_after_s)
    }

    /// Takes the cluster's present authorities and certificates, in PEM. Only new connections use them. An open one
    /// stays, because it may be the only way for a later renewal.
    pub fn renew(&self, renewal: &str) {
        let mut loaded = self.loaded.lock();
        if loaded.renewal != renewal
            && let Ok(newer) = load(&self.files, renewal, loaded.generation)
        {
            // A renewal alone keeps the generation, so that open connections stay.
            let have_files_changed = newer.digest != loaded.digest;
            *loaded = Loaded { generation: loaded.generation + u64::from(have_files_changed), ..newer };
        }
    }

    /// Checks the files from time to time, while a request waits: they are small, local and in the page cache. If they
    /// can't be used, the loaded credentials stay. The next check may find the files complete.
    fn with_current<T>(&self, read_field: impl FnOnce(&Loaded) -> T) -> T {
        let mut loaded = self.loaded.lock();
        if loaded.checked_at.elapsed() >= POLL_INTERVAL {
            loaded.checked_at = Instant::now();
            let next = loaded.generation + 1;
            if let Ok(newer) = load(&self.files, &loaded.renewal, next)
                && newer.digest != loaded.digest
            {
                *loaded = newer;
            }
        }
        read_field(&loaded)
    }
}

/// Reads the files, and applies the `renewal` to what they hold.
fn load(files: &CallerFiles, renewal: &str, generation: u64) -> Result<Loaded, String> {
    let message = |error: LoadError| error.to_string();
    let mut contents = Contents::read(files).map_err(message)?;
    // Before the renewal, so that the digest changes only with the files.
    let digest = contents.digest();
    renewal::apply(renewal, &mut contents.trust, contents.chain.as_mut());

    let mut identity = None;
    if let (Some((chain_file, key_file)), Some(chain), Some(key)) = (&files.certificate, &contents.chain, &contents.key)
    {
        let chain = certificates(chain_file, chain).map_err(message)?;
        identity = Some((chain, private_key(key_file, key).map_err(message)?));
    }
    let validity = identity.as_ref().and_then(|(chain, _)| validity(chain.first()?));

    let mut token = None;
    if let (Some(file), Some(text)) = (&files.token, &contents.token) {
        let header = bearer_header(text.trim_ascii());
        token = Some(header.ok_or_else(|| format!("{}: holds no token, or several", file.display()))?);
    }

    let trust = Trust::read(&files.trust, &contents.trust).map_err(message)?;
    Ok(Loaded {
        config: Arc::new(client::of_client(&trust, identity)?),
        token,
        not_after_s: validity.map(|validity| validity.not_after_s),
        renewal: renewal.to_owned(),
        digest,
        checked_at: Instant::now(),
        generation,
    })
}

/// The text of each file that the client has.
struct Contents {
    trust: Vec<u8>,
    chain: Option<Vec<u8>>,
    key: Option<Vec<u8>>,
    token: Option<Vec<u8>>,
}

impl Contents {
    fn read(files: &CallerFiles) -> Result<Self, LoadError> {
        Ok(Self {
            trust: read(&files.trust)?,
            chain: files.certificate.as_ref().map(|(chain, _)| read(chain)).transpose()?,
            key: files.certificate.as_ref().map(|(_, key)| read(key)).transpose()?,
            token: files.token.as_deref().map(read).transpose()?,
        })
    }

    fn digest(&self) -> [u8; 32] {
        let optional = [&self.chain, &self.key, &self.token].map(|text| text.as_deref().unwrap_or_default());
        digest_of(&[&[self.trust.as_slice()], &optional[..]].concat())
    }
}

/// `None` unless the text is exactly one token.
fn bearer_header(token: &[u8]) -> Option<HeaderValue> {
    if token.is_empty() || !token.iter().all(u8::is_ascii_graphic) {
        return None;
    }
    let mut value = HeaderValue::from_bytes(&[&b"Bearer "[..], token].concat()).ok()?;
    value.set_sensitive(true);
    Some(value)
}
