//! The certificate of the signer's own port, which comes from an authority of the operator's own.
//!
//! The authority's keys are in one Secret in the operator's namespace, and all replicas of the operator read it. The
//! port's certificate is only in memory. Every cluster's trust ConfigMap has the authority's certificate. After two
//! thirds of an authority's life, the operator creates the next one. That one signs once it is a day old, because by
//! then the kubelets have brought it to every node. A node that does not know it yet asks again.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use arc_swap::ArcSwapOption;
use dynamo_crd::names;
use dynamo_operator_planner::certificates::Lifetime;
use k8s_openapi::{api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::{Api, ResourceExt, api::PostParams};

use rustls::{
    ServerConfig,
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
    version::{TLS12, TLS13},
};

use super::{
    ca::{Ca, Leaf, Unusable, common_name, generate_key},
    credentials::{chain_of, key_of, provider},
    objects::{AuthorityError, Call, DataObject},
    state::Data,
};
use crate::api_errors::is_conflict;

/// The name of the Secret in the operator's namespace.
pub const SECRET: &str = "dynamo-operator-signer";
const DAY_S: u64 = 86_400;
const AUTHORITY_LIFETIME_S: u64 = 3650 * DAY_S;
const CERTIFICATE_LIFETIME_S: u64 = 30 * DAY_S;
/// The age at which an authority begins to sign, if there is an older one.
const DISTRIBUTED_S: u64 = DAY_S;
/// How often the Secret is read.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// The pause after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The signer's certificate.
pub struct Serving {
    client: kube::Client,
    namespace: String,
    host: String,
    loaded: ArcSwapOption<Loaded>,
}

struct Loaded {
    bundle: String,
    signed_by: String,
    renew_at_s: u64,
    certified: Arc<CertifiedKey>,
}

/// Leaves out the keys.
impl std::fmt::Debug for Serving {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Serving").field("host", &self.host).finish_non_exhaustive()
    }
}

impl ResolvesServerCert for Serving {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.loaded.load().as_ref().map(|loaded| loaded.certified.clone())
    }
}

impl Serving {
    /// Creates it, for the host name by which nodes reach the signer.
    pub fn new(client: kube::Client, namespace: &str, host: &str) -> Arc<Serving> {
        let loaded = ArcSwapOption::empty();
        Arc::new(Serving { client, namespace: namespace.to_owned(), host: host.to_owned(), loaded })
    }

    /// The certificates of the authorities that may have signed the port's certificate. Empty until they have been
    /// read.
    pub fn bundle(&self) -> String {
        self.loaded.load().as_ref().map(|loaded| loaded.bundle.clone()).unwrap_or_default()
    }

    /// Whether there is a certificate to serve with.
    pub fn is_ready(&self) -> bool {
        self.loaded.load().is_some()
    }

    /// The TLS configuration of the port. Nodes use TLS 1.3, but other clients may use 1.2.
    ///
    /// # Errors
    /// rustls refuses the configuration.
    pub fn config(self: &Arc<Self>) -> Result<Arc<ServerConfig>, rustls::Error> {
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13, &TLS12])?
            .with_no_client_auth()
            .with_cert_resolver(self.clone());
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }

    /// Reads and renews the authorities for ever. Errors are logged and tried again, while the present certificate
    /// stays in use.
    pub async fn run(self: Arc<Self>) {
        loop {
            let wait = match self.ensure(wall_s()).await {
                Ok(()) => CHECK_INTERVAL,
                Err(error) => {
                    tracing::error!("the signer's certificate could not be checked or renewed: {error}");
                    RETRY_INTERVAL
                }
            };
            tokio::time::sleep(wait).await;
        }
    }

    /// Creates an authority if one is missing or due, and loads the result.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn ensure(&self, now_s: u64) -> Result<(), AuthorityError> {
        let found = self.read().await?;
        let data = found.as_ref().map(DataObject::data).unwrap_or_default();
        if let Some(wanted) = next_data(&data, &self.namespace, now_s)? {
            self.write(found, wanted).await?;
            // Read it again, because another replica may have been faster.
            let data = self.read().await?.as_ref().map(DataObject::data).unwrap_or_default();
            return self.load(&data, now_s);
        }
        self.load(&data, now_s)
    }

    async fn read(&self) -> Result<Option<Secret>, AuthorityError> {
        self.api().get_opt(SECRET).await.map_err(|source| self.refused("get", source))
    }

    async fn write(&self, found: Option<Secret>, data: Data) -> Result<(), AuthorityError> {
        let params = PostParams { field_manager: Some(names::FIELD_MANAGER.to_owned()), ..PostParams::default() };
        let (verb, written) = match found {
            None => {
                let labels = BTreeMap::from([
                    ("app.kubernetes.io/name".to_owned(), names::FIELD_MANAGER.to_owned()),
                    ("app.kubernetes.io/component".to_owned(), "signer".to_owned()),
                ]);
                let metadata =
                    ObjectMeta { name: Some(SECRET.to_owned()), labels: Some(labels), ..ObjectMeta::default() };
                let mut secret = Secret::empty(metadata);
                secret.set(data);
                ("create", self.api().create(&params, &secret).await)
            }
            Some(mut secret) => {
                secret.set(data);
                ("update", self.api().replace(&secret.name_any(), &params, &secret).await)
            }
        };
        match written {
            // Another replica was faster.
            Err(error) if is_conflict(&error) => Ok(()),
            Err(error) => Err(self.refused(verb, error)),
            Ok(_) => Ok(()),
        }
    }

    /// Issues the port's certificate, unless the present one is still right for these authorities.
    fn load(&self, data: &Data, now_s: u64) -> Result<(), AuthorityError> {
        let authorities = authorities(data);
        let signer = signer(&authorities, now_s).ok_or_else(|| Unusable("the signer has no authority".to_owned()))?;
        let bundle: String = authorities.iter().map(|ca| ca.anchor.certificate.as_str()).collect();
        if let Some(loaded) = self.loaded.load().as_ref()
            && loaded.signed_by == signer.anchor.fingerprint
            && now_s < loaded.renew_at_s
            && loaded.bundle == bundle
        {
            return Ok(());
        }

        let key = generate_key()?;
        let hosts = vec![self.host.clone()];
        let leaf =
            Leaf { uri: None, common_name: names::FIELD_MANAGER.to_owned(), hosts, seconds: CERTIFICATE_LIFETIME_S };
        let certificate = signer.sign(&key, &leaf, now_s)?;
        let certified = CertifiedKey::from_der(chain_of(&certificate)?, key_of(&key.serialize_pem())?, &provider());
        let certified = Arc::new(certified.map_err(|error| Unusable(error.to_string()))?);
        let signed_by = signer.anchor.fingerprint.clone();
        self.loaded.store(Some(Arc::new(Loaded {
            bundle,
            signed_by,
            renew_at_s: now_s + CERTIFICATE_LIFETIME_S / 2,
            certified,
        })));
        Ok(())
    }

    fn api(&self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    fn refused(&self, verb: &'static str, source: kube::Error) -> AuthorityError {
        let call = Call { verb, resource: "secrets", namespace: self.namespace.clone(), name: SECRET.to_owned() };
        AuthorityError::Api { call: Box::new(call), source }
    }
}

/// The usable authorities, newest first.
fn authorities(data: &Data) -> Vec<Ca> {
    let read_authority = |(name, certificate): (&String, &String)| {
        let key = data.get(&format!("{}.key", name.strip_suffix(".crt")?))?;
        Ca::read(certificate, key).ok()
    };
    let mut found: Vec<Ca> = data.iter().filter_map(read_authority).collect();
    found.sort_by_key(|ca| std::cmp::Reverse((ca.anchor.lifetime.from_s, ca.anchor.fingerprint.clone())));
    found
}

/// The authority that signs: the newest that every node knows, or else the oldest.
fn signer(authorities: &[Ca], now_s: u64) -> Option<&Ca> {
    let known = authorities.iter().find(|ca| ca.anchor.lifetime.from_s + DISTRIBUTED_S <= now_s);
    known.or(authorities.last())
}

/// The data that the Secret should have. `None`: it is right as it is.
fn next_data(data: &Data, namespace: &str, now_s: u64) -> Result<Option<Data>, Unusable> {
    let found = authorities(data);
    let mut wanted = Data::new();
    let put = |wanted: &mut Data, ca: &Ca| {
        wanted.insert(format!("{}.crt", ca.anchor.fingerprint), ca.anchor.certificate.clone());
        wanted.insert(format!("{}.key", ca.anchor.fingerprint), ca.key.clone());
    };
    if found.first().is_none_or(|newest| newest.anchor.lifetime.followed_at_s() <= now_s) {
        let common_name: String = common_name(&format!("dynamo-operator {namespace}"));
        put(
            &mut wanted,
            &Ca::generate(&common_name, Lifetime { from_s: now_s, until_s: now_s + AUTHORITY_LIFETIME_S })?,
        );
    }
    for ca in found.iter().filter(|ca| ca.anchor.lifetime.until_s > now_s) {
        put(&mut wanted, ca);
    }
    // An entry is named after its fingerprint, so the names tell whether anything has changed.
    if wanted.keys().eq(data.keys()) { Ok(None) } else { Ok(Some(wanted)) }
}

/// The wall clock, in seconds.
pub fn wall_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map(|since| since.as_secs()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(data: &Data, now_s: u64) -> Data {
        next_data(data, "dynamo-system", now_s).unwrap().unwrap_or_else(|| data.clone())
    }

    #[test]
    fn the_first_authority_is_made_once_and_signs_at_once() {
        let made = written(&Data::new(), 1000);
        assert_eq!(made.len(), 2, "a certificate and its key");
        assert_eq!(next_data(&made, "dynamo-system", 1001).unwrap(), None);
        assert!(signer(&authorities(&made), 1000).is_some());
    }

    #[test]
    fn an_authority_is_followed_by_one_that_signs_when_nodes_know_it_and_goes_at_its_end() {
        let first = written(&Data::new(), 1000);
        let old = authorities(&first)[0].anchor.fingerprint.clone();
        let due = authorities(&first)[0].anchor.lifetime.followed_at_s();
        assert_eq!(written(&first, due - 1), first);
        let both = written(&first, due);
        assert_eq!(authorities(&both).len(), 2);
        let signs = |now_s| signer(&authorities(&both), now_s).unwrap().anchor.fingerprint.clone();
        assert_eq!(signs(due + DISTRIBUTED_S - 1), old);
        assert_ne!(signs(due + DISTRIBUTED_S), old);
        let later = written(&both, 1000 + AUTHORITY_LIFETIME_S);
        assert_eq!(authorities(&later).len(), 1);
        assert_ne!(authorities(&later)[0].anchor.fingerprint, old);
    }

    #[test]
    fn what_was_broken_by_hand_is_made_anew() {
        let mut data = written(&Data::new(), 1000);
        for (key, text) in &mut data {
            if key.ends_with(".key") {
                *text = "nonsense".to_owned();
            }
        }
        let repaired = written(&data, 1000);
        assert_eq!((authorities(&data).len(), authorities(&repaired).len(), repaired.len()), (0, 1, 2));
    }
}
