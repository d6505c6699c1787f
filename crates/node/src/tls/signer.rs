//! Requests certificates for a node that creates its own key. The key never leaves the disk. The node sends a
//! certificate request to a signer, with a token that shows who asks. In Kubernetes this is a token of the pod's
//! service account, bound to the pod.
//!
//! The node needs the signer once, and again after two thirds of each certificate's validity. For a restart, the
//! certificate on the disk is enough. The node renews a certificate early if it was not signed by the first authority
//! in the bundle. In this way all nodes move to a new authority without further instructions. It also renews one that
//! lacks a host which the signer has listed in a file beside its own authorities.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, anyhow};
use backon::{BackoffBuilder, ExponentialBuilder, Retryable};
use bytes::Bytes;
use dynamo_tls::{Connector, Dial, Files, Material, Name, Role, Trust, client};
use http::{
    Request, StatusCode, Uri,
    header::{AUTHORIZATION, CONTENT_TYPE, HOST},
};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use metrics::{counter, describe_counter};
use rcgen::{CertificateParams, DnType, KeyPair, SanType, string::Ia5String};
use tokio::sync::watch;

use super::{NodeTls, TlsError, now_s, validity_problem};
use crate::config::Config;

/// A folder beside the store. Key and certificate are in one file, which is replaced as a whole. So a crash never
/// leaves a key with another key's certificate.
const DIR: &str = "tls";
const FILE: &str = "node.pem";
const NEW_FILE: &str = "node.pem.new";
/// Beside `tls.signer_trust_file`: hosts that the signer now puts into certificates, one a line. `{pod}` and `{zone}`
/// stand for the node's name and zone.
const HOSTS_FILE: &str = "signer.hosts";
/// The time limit for one request to the signer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The pauses between requests.
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_secs(1))
    .with_max_delay(Duration::from_secs(300))
    .without_max_times();
/// How often the clock is checked. It may be set in the meantime.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// No chain of certificates is nearly as large.
const RESPONSE_BYTES_MAX: usize = 256 << 10;

/// Gets certificates for this node from the signer.
pub struct Signer {
    dir: PathBuf,
    url: Uri,
    signer_trust: PathBuf,
    token: PathBuf,
    bundle: PathBuf,
    name: Name,
    zone: String,
    hosts: Vec<String>,
}

/// When a certificate should be renewed: after two thirds of its validity, and up to a twentieth of it later. `jitter`
/// is a random number for that delay, so that nodes that were started together do not all ask at once.
fn due_s(from_s: i64, until_s: i64, jitter: u16) -> i64 {
    let lifetime = until_s.saturating_sub(from_s).max(0);
    from_s + lifetime / 3 * 2 + lifetime / 20 * i64::from(jitter) / i64::from(u16::MAX)
}

impl Signer {
    /// Creates the signer's client from the configuration. `None` if the certificate is managed otherwise.
    pub(super) fn of(config: &Config) -> anyhow::Result<Option<Self>> {
        let tls = &config.tls;
        let Some(url) = &tls.signer_url else { return Ok(None) };
        let url: Uri = url.parse().with_context(|| format!("tls.signer_url: {url:?} is no address"))?;
        url.host().ok_or_else(|| anyhow!("tls.signer_url: {url} names no host"))?;
        let path = |path: &Option<PathBuf>| path.clone().unwrap_or_default();
        let node = config.this_node();
        let mut hosts: Vec<String> =
            [&node.address, &node.client_address].into_iter().filter_map(|address| host_of(address)).collect();
        hosts.sort();
        hosts.dedup();
        Ok(Some(Self {
            dir: config.node.data_dir.join(DIR),
            url,
            signer_trust: path(&tls.signer_trust_file),
            token: path(&tls.signer_token_file),
            bundle: path(&tls.trust_file),
            name: Name::new(&config.cluster.name, Role::Node, &node.name),
            zone: node.zone.clone(),
            hosts,
        }))
    }

    /// The files with key, certificate and trusted authorities.
    pub(super) fn files(&self) -> Files {
        self.files_at(FILE)
    }

    fn files_at(&self, name: &str) -> Files {
        let own = self.dir.join(name);
        Files { certificate: own.clone(), key: own, trust: self.bundle.clone() }
    }

    /// Waits until the disk has a valid certificate. If there is none, it asks the signer.
    pub(super) async fn until_signed(&self) -> anyhow::Result<()> {
        let attempt = || async {
            let now_s = now_s();
            let why = match Material::load(&self.files()) {
                Ok(material) if self.names_this_node(&material) && material.not_after_s > now_s => return Ok(()),
                Ok(_) => "the certificate on the disk has expired, or is another node's".to_owned(),
                Err(error) => error.to_string(),
            };
            tracing::info!(signer = %self.url, "asking for a certificate: {why}");
            self.renew().await
        };
        let log = |error: &anyhow::Error, _| {
            tracing::error!(signer = %self.url, "there is no certificate yet, and this node waits for it: {error:#}");
        };
        attempt.retry(PAUSES).notify(log).await
    }

    /// Renews the certificate when it is time, until `stop` turns true. A new one is loaded at once.
    pub async fn run(self, tls: Arc<NodeTls>, mut stop: watch::Receiver<bool>) {
        describe_counter!("dynamo_tls_renewals_total", "Certificate requests, by outcome");
        let mut jitter = rand::random();
        let mut pauses = PAUSES.with_jitter().build();
        let mut pause = Duration::ZERO;
        loop {
            let wait = match self.due_in_s(&tls, jitter) {
                0 => pause,
                seconds => POLL_INTERVAL.min(Duration::from_secs(seconds)),
            };
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                () = tokio::time::sleep(wait) => {}
            }
            if self.due_in_s(&tls, jitter) > 0 {
                continue;
            }
            match self.renew().await {
                Ok(()) => {
                    counter!("dynamo_tls_renewals_total", "outcome" => "renewed").increment(1);
                    tls.set_error(TlsError::Renewal, "");
                    let reader = tls.clone();
                    let _ = tokio::task::spawn_blocking(move || reader.reload_files()).await;
                }
                Err(error) => {
                    counter!("dynamo_tls_renewals_total", "outcome" => "failed").increment(1);
                    tracing::warn!(
                        signer = %self.url,
                        "the certificate could not be renewed, and is good until it expires: {error:#}"
                    );
                    tls.set_error(TlsError::Renewal, &format!("the certificate could not be renewed: {error:#}"));
                }
            }
            jitter = rand::random();
            // Even a new certificate may be due for renewal: the signer has not switched to the first authority in the
            // bundle yet.
            if self.due_in_s(&tls, jitter) == 0 {
                pause = pauses.next().expect("the pauses have no end");
            } else {
                pauses = PAUSES.with_jitter().build();
                pause = Duration::ZERO;
            }
        }
    }

    /// The seconds until the loaded certificate should be renewed.
    fn due_in_s(&self, tls: &NodeTls, jitter: u16) -> u64 {
        let loaded = tls.loaded.load();
        let material = &loaded.material;
        if material.signed_by != material.trust.first()
            || !self.listed_hosts().iter().all(|host| material.lists_host(host))
        {
            return 0;
        }
        let due_s = due_s(material.not_before_s, material.not_after_s, jitter);
        u64::try_from(due_s - now_s()).unwrap_or_default()
    }

    /// The hosts in [`HOSTS_FILE`], which may be missing.
    fn listed_hosts(&self) -> Vec<String> {
        let text = fs::read_to_string(self.signer_trust.with_file_name(HOSTS_FILE)).unwrap_or_default();
        let text = text.replace("{pod}", &self.name.name).replace("{zone}", &self.zone);
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn names_this_node(&self, material: &Material) -> bool {
        material.names.contains(&self.name)
    }

    /// Creates a new key, gets a certificate for it, and writes both to the disk.
    async fn renew(&self) -> anyhow::Result<()> {
        let key = KeyPair::generate().context("making a key")?;
        let request = self.request(&key)?;
        let signed = tokio::time::timeout(REQUEST_TIMEOUT, self.send(request)).await;
        let signed = signed.map_err(|_| anyhow!("the signer did not answer in time"))??;
        self.install(&key.serialize_pem(), &signed)
    }

    /// The certificate request. The signer decides by the token what it signs. The names in the request are only a
    /// proposal.
    fn request(&self, key: &KeyPair) -> anyhow::Result<String> {
        let hosts = [self.hosts.clone(), self.listed_hosts()].concat();
        let mut params = CertificateParams::new(hosts).context("the node's host names")?;
        let uri = Ia5String::try_from(self.name.to_string()).context("the node's name")?;
        params.subject_alt_names.push(SanType::URI(uri));
        params.distinguished_name.push(DnType::CommonName, self.name.name.as_str());
        params.serialize_request(key).and_then(|request| request.pem()).context("making a request")
    }

    /// Sends the request as PEM in a `POST`, with the token. Returns the chain as PEM.
    async fn send(&self, request: String) -> anyhow::Result<String> {
        let host = self.url.host().unwrap_or_default();
        let port = self.url.port_u16().unwrap_or(443);
        let trust = fs::read(&self.signer_trust).with_context(|| self.signer_trust.display().to_string())?;
        let trust = Trust::read(&self.signer_trust, &trust)?;
        let mut config = client::of_client(&trust, None).map_err(|why| anyhow!("{why}"))?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let config = Arc::new(config);
        // Read each time, because bound tokens are replaced on the disk from time to time.
        let token = fs::read_to_string(&self.token).with_context(|| self.token.display().to_string())?;
        let connector = Connector::new(move || Ok(config.clone()), Dial::Host(None));
        let unbracketed_host = host.trim_start_matches('[').trim_end_matches(']');
        let stream = connector.connect(unbracketed_host, port).await.map_err(|error| {
            anyhow!("the signer can't be reached: {}", dynamo_tls::refusal(&error).unwrap_or_else(|| error.to_string()))
        })?;

        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.context("the signer")?;
        let connection_task = tokio::spawn(connection);
        let path = self.url.path_and_query().map_or("/", |path| path.as_str());
        let request = Request::post(path)
            .header(HOST, format!("{host}:{port}"))
            .header(AUTHORIZATION, format!("Bearer {}", token.trim()))
            .header(CONTENT_TYPE, "application/x-pem-file")
            .body(Full::new(Bytes::from(request)))
            .context("the token can't be sent")?;
        let response = sender.send_request(request).await.context("the signer was lost")?;
        let status = response.status();
        let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
        connection_task.abort();

        let body = body.map_err(|error| anyhow!("the signer's answer: {error}"))?.to_bytes();
        let text = String::from_utf8_lossy(&body).into_owned();
        match status {
            StatusCode::OK => Ok(text),
            status => {
                Err(anyhow!("the signer refuses ({status}): {}", text.trim().chars().take(300).collect::<String>()))
            }
        }
    }

    /// Checks the new certificate, and replaces the old file.
    fn install(&self, key: &str, chain: &str) -> anyhow::Result<()> {
        let new = self.dir.join(NEW_FILE);
        let failed = || new.display().to_string();
        write(&self.dir, &new, &format!("{key}{chain}")).with_context(failed)?;
        let material =
            Material::load(&self.files_at(NEW_FILE)).context("the certificate from the signer can't be used")?;
        if !self.names_this_node(&material) {
            return Err(anyhow!("the signer gave a certificate for {:?}, not for {}", material.names, self.name));
        }
        if let Some(why) = validity_problem(&material, now_s()) {
            return Err(anyhow!(
                "the certificate from the signer can't be used now: {why}; a signer dates certificates back by some \
                 minutes, for clocks that differ"
            ));
        }
        if material.signed_by.is_empty() {
            return Err(anyhow!(
                "the signer gave a certificate of an authority that is not in {} yet",
                self.bundle.display()
            ));
        }

        fs::rename(&new, self.dir.join(FILE)).with_context(failed)?;
        File::open(&self.dir).and_then(|dir| dir.sync_all()).with_context(failed)
    }
}

/// Writes a file that only this user can read, and syncs it to disk.
fn write(dir: &Path, file: &Path, text: &str) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(file)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// The host of `host:port`, unless it stands for all addresses.
fn host_of(address: &str) -> Option<String> {
    let (host, _) = address.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let is_any = host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified());
    if host.is_empty() || is_any { None } else { Some(host.to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_renewed_after_two_thirds_of_its_lifetime_and_not_by_all_at_once() {
        let day = 24 * 3600;
        let until = 1000 + 30 * day;
        assert_eq!(due_s(1000, until, 0), 1000 + 20 * day);
        let last = due_s(1000, until, u16::MAX);
        assert_eq!(last, 1000 + 20 * day + 30 * day / 20);
        assert!(
            (0..u16::MAX)
                .step_by(997)
                .all(|jitter| (due_s(1000, until, 0)..=last).contains(&due_s(1000, until, jitter)))
        );
        // This is long before it expires, so there is time for more attempts.
        assert!(until - last > 8 * day);
    }

    #[test]
    fn a_lifetime_that_makes_no_sense_is_over_and_none_overflows() {
        assert_eq!(due_s(500, 400, 7), 500);
        assert_eq!(due_s(500, 500, u16::MAX), 500);
        let four_thousand = 4096 * 366 * 24 * 3600;
        assert!(due_s(0, four_thousand, u16::MAX) < four_thousand);
    }

    #[test]
    fn hosts_are_asked_for_without_port_brackets_and_wildcards() {
        assert_eq!(host_of("a-0.shop:8400").as_deref(), Some("a-0.shop"));
        assert_eq!(host_of("[fd00::1]:8400").as_deref(), Some("fd00::1"));
        for nothing in ["0.0.0.0:8400", "[::]:8400", "", ":1"] {
            assert_eq!(host_of(nothing), None, "{nothing}");
        }
    }
}
