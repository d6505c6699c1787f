//! The state of a cluster's authorities, as stored in `<cluster>-ca` and `<cluster>-trust`, and how each step of a
//! rotation changes it. This module is pure, so that tests can stop it between any two writes.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_crd::DynamoCluster;
use dynamo_operator_planner::certificates::{Authorities, Lifetime, Step};
use kube::ResourceExt;

use super::ca::{self, Anchor, Ca, Unusable};
use crate::render;

/// The ConfigMap's entry with the authorities that nodes and clients trust, the signing one first.
pub const TRUST_KEY: &str = render::TRUST_KEY;
/// The ConfigMap's entry with the authorities of the signer's own port.
pub const SIGNER_KEY: &str = render::SIGNER_TRUST_KEY;
/// The Secret's entry that names the signing authority.
pub const SIGNING_KEY: &str = "signing";
/// The Secret's entry with a copy of the key that seals contexts.
pub const CONTEXT_KEY: &str = "context-key";

const DAY_S: u64 = 86_400;

/// The data of a Secret or a ConfigMap.
pub type Data = BTreeMap<String, String>;

/// A write to one object. Entries that it does not name stay as they are.
#[derive(Clone, PartialEq, Eq)]
pub enum Write {
    /// Entries of the Secret. `None` deletes an entry.
    Secret(BTreeMap<String, Option<String>>),
    /// Entries of the ConfigMap.
    Trust(Data),
}

/// A cluster's authorities, as they were read.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct State {
    /// The authorities whose keys exist.
    keys: BTreeMap<String, Ca>,
    /// The signing authority that the Secret names.
    signing: Option<String>,
    /// The trusted certificates.
    trusted: Vec<Anchor>,
    /// The ConfigMap's data.
    trust: Data,
    /// The versions that were read. `None`: the object does not exist.
    pub(super) secret_version: Option<String>,
    pub(super) trust_version: Option<String>,
    /// Whether the ConfigMap's owner is wrong, so that it would be deleted, or kept, against the spec.
    pub(super) trust_has_wrong_owner: bool,
}

/// Leaves out the keys.
impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State")
            .field("keys", &self.keys.keys())
            .field("signing", &self.signing)
            .field("trusted", &self.trusted.iter().map(|anchor| &anchor.fingerprint).collect::<Vec<_>>())
            .finish_non_exhaustive()
    }
}

impl State {
    /// Reads the objects' data. An entry that can't be read was edited by hand, and is ignored. Another authority
    /// then takes its place.
    pub fn read(secret: &Data, trust: &Data) -> State {
        let mut keys = BTreeMap::new();
        for (name, certificate) in secret {
            let Some(name) = name.strip_suffix(".crt") else { continue };
            let key = secret.get(&key_entry(name)).map(String::as_str).unwrap_or_default();
            match Ca::read(certificate, key) {
                Ok(ca) if ca.anchor.fingerprint == name => {
                    keys.insert(name.to_owned(), ca);
                }
                Ok(_) => {
                    tracing::warn!(entry = name, "a certificate authority is stored under the wrong name: not used")
                }
                Err(why) => tracing::warn!(entry = name, "a certificate authority is not used: {why}"),
            }
        }
        let signing = secret.get(SIGNING_KEY).cloned();
        let trusted = Anchor::all_of(trust.get(TRUST_KEY).map(String::as_str).unwrap_or_default());
        State { keys, signing, trusted, trust: trust.clone(), ..State::default() }
    }

    /// The authority that signs. If the Secret was lost, this is the first one in the trust bundle. The nodes'
    /// certificates are from it, and they change to another only when all nodes trust that one.
    fn signing(&self) -> Option<String> {
        let named = self.signing.clone().filter(|name| self.keys.contains_key(name) || self.trusts(name));
        named.or_else(|| self.trusted.first().map(|anchor| anchor.fingerprint.clone()))
    }

    fn trusts(&self, name: &str) -> bool {
        self.trusted.iter().any(|anchor| anchor.fingerprint == name)
    }

    /// The authority that signs, if its key exists.
    pub fn signer(&self) -> Option<&Ca> {
        self.keys.get(&self.signing()?).filter(|ca| self.trusts(&ca.anchor.fingerprint))
    }

    /// The authority that signs the operator's own certificate. This is the signing authority, or, if that one has
    /// expired or lost its key, the newest that nodes should trust. A node that has not loaded that one yet refuses
    /// the operator.
    pub fn operator_signer(&self, wall_s: u64) -> Option<&Ca> {
        let is_valid = |ca: &&Ca| ca.anchor.lifetime.until_s > wall_s;
        let trusted = self.keys.values().filter(|ca| self.trusts(&ca.anchor.fingerprint)).filter(is_valid);
        let newest = || trusted.max_by_key(|ca| (ca.anchor.lifetime.from_s, ca.anchor.fingerprint.clone()));
        self.signer().filter(is_valid).or_else(newest)
    }

    /// The trust bundle, in PEM.
    pub fn bundle(&self) -> String {
        self.trusted.iter().map(|anchor| anchor.certificate.as_str()).collect()
    }

    /// The trusted authorities, the signing one first.
    pub fn anchors(&self) -> &[Anchor] {
        &self.trusted
    }

    /// The authorities as the planner needs them.
    pub fn observed(&self, cluster: &DynamoCluster, wall_s: u64) -> Authorities {
        let lifetimes: BTreeMap<String, Lifetime> =
            self.keys.iter().map(|(name, ca)| (name.clone(), ca.anchor.lifetime)).collect();
        let trusted: BTreeSet<String> = self.trusted.iter().map(|anchor| anchor.fingerprint.clone()).collect();
        let mut authorities = Authorities { lifetimes, wall_s, trusted, signing: self.signing(), rotate: None };
        // A request for a rotation is fulfilled by an authority that was created after it.
        if let Some(requested_s) = requested_s(cluster)
            && let Some(newest) = authorities.newest()
            && authorities.lifetimes[newest].from_s < requested_s
        {
            authorities.rotate = Some(newest.clone());
        }
        authorities
    }

    /// The write that repairs the objects, if one is needed: the bundle's order, the name of the signing authority,
    /// or entries that were deleted or edited by hand.
    pub fn repair_write(&self, signer_bundle: &str) -> Option<Write> {
        let mut wanted = Data::new();
        let bundle = self.ordered_bundle();
        if !bundle.is_empty() && self.trust.get(TRUST_KEY) != Some(&bundle) {
            wanted.insert(TRUST_KEY.to_owned(), bundle);
        }
        if !signer_bundle.is_empty() && self.trust.get(SIGNER_KEY).map(String::as_str) != Some(signer_bundle) {
            wanted.insert(SIGNER_KEY.to_owned(), signer_bundle.to_owned());
        }
        if !wanted.is_empty() {
            return Some(Write::Trust(wanted));
        }

        // Record the signing authority in the Secret, so that it is known even if the bundle is lost.
        let signing = self.signing().filter(|name| self.signing.as_ref() != Some(name))?;
        Some(Write::Secret([(SIGNING_KEY.to_owned(), Some(signing))].into()))
    }

    /// The trust bundle as it should be. A bundle that was lost gets all authorities whose keys exist, because the
    /// nodes' certificates are from these.
    fn ordered_bundle(&self) -> String {
        let mut anchors: Vec<Anchor> = if self.trusted.is_empty() {
            self.keys.values().map(|ca| ca.anchor.clone()).collect()
        } else {
            self.trusted.clone()
        };
        let first = self.signing();
        anchors.sort_by_key(|anchor| (Some(&anchor.fingerprint) != first.as_ref(), anchor.fingerprint.clone()));
        anchors.into_iter().map(|anchor| anchor.certificate).collect()
    }

    /// The write that carries out a step. `None`: the step is already done.
    ///
    /// # Errors
    /// No key can be made, or the step's authority does not exist any more.
    pub fn write_for_step(&self, cluster: &DynamoCluster, step: &Step, wall_s: u64) -> Result<Option<Write>, Unusable> {
        match step {
            Step::Make => {
                let authority = Ca::generate(&common_name(cluster), self.next_lifetime(cluster, wall_s))?;
                let name = &authority.anchor.fingerprint;
                let entries =
                    [(certificate_entry(name), authority.anchor.certificate.clone()), (key_entry(name), authority.key)];
                let entries = entries.into_iter().map(|(entry, text)| (entry, Some(text)));
                Ok(Some(Write::Secret(entries.collect())))
            }
            Step::Trust(name) if self.trusts(name) => Ok(None),
            Step::Trust(name) => {
                let gone = || Unusable(format!("authority {name} is not there any more"));
                let certificate = &self.keys.get(name).ok_or_else(gone)?.anchor.certificate;
                Ok(Some(self.write_bundle(format!("{}{certificate}", self.bundle()))))
            }
            Step::Sign(name) if self.signing.as_ref() == Some(name) => Ok(None),
            Step::Sign(name) => Ok(Some(Write::Secret([(SIGNING_KEY.to_owned(), Some(name.clone()))].into()))),
            Step::Distrust(name) => {
                let remaining = self.trusted.iter().filter(|anchor| anchor.fingerprint != *name);
                Ok(Some(self.write_bundle(remaining.map(|anchor| anchor.certificate.as_str()).collect())))
            }
            Step::Forget(name) => {
                Ok(Some(Write::Secret([(certificate_entry(name), None), (key_entry(name), None)].into())))
            }
        }
    }

    fn write_bundle(&self, bundle: String) -> Write {
        Write::Trust([(TRUST_KEY.to_owned(), bundle)].into())
    }

    /// The life of the next authority. It starts later than that of all others, even if this machine's clock is
    /// behind.
    fn next_lifetime(&self, cluster: &DynamoCluster, wall_s: u64) -> Lifetime {
        let latest = self.keys.values().map(|ca| ca.anchor.lifetime.from_s + 1).max();
        let from_s = latest.unwrap_or_default().max(wall_s);
        Lifetime { from_s, until_s: from_s + u64::from(cluster.spec.tls.ca_days) * DAY_S }
    }
}

/// When a person last asked for another authority. A person who asks for new certificates for all nodes gets one,
/// too, because nodes ask for another certificate when the authority changes.
fn requested_s(cluster: &DynamoCluster) -> Option<u64> {
    let maintenance = &cluster.spec.maintenance;
    let requested = [&maintenance.ca_requested_at, &maintenance.certificates_requested_at];
    requested.into_iter().flatten().filter_map(|time| u64::try_from(time.0.as_second()).ok()).max()
}

fn common_name(cluster: &DynamoCluster) -> String {
    ca::common_name(&format!("dynamo {}/{}", cluster.namespace().unwrap_or_default(), cluster.name_any()))
}

fn certificate_entry(name: &str) -> String {
    format!("{name}.crt")
}

fn key_entry(name: &str) -> String {
    format!("{name}.key")
}

#[cfg(test)]
mod tests;
