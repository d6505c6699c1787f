//! The certificates of a cluster: its authorities, the rotation, and the operator's own credentials.
//!
//! Each cluster has its own authorities. The Secret `<cluster>-ca` has their keys and names the one that signs. No
//! pod mounts it. The ConfigMap `<cluster>-trust` has the trusted certificates, the signing one first. The planner
//! decides the next step of a rotation ([`dynamo_operator_planner::certificates`]). Each step is one write, which is
//! refused if the object has changed since it was read. The operator remembers nothing about a rotation.
//!
//! - `state`: the contents of the Secret and the ConfigMap, and how a step changes them. It is pure.
//! - `ca`: keys and certificates.
//! - `names`: whom a certificate identifies.
//! - `requester`: the pod that a token belongs to.
//! - [`signer`]: the endpoint where nodes get their certificates signed.
//! - `serving`: that endpoint's own certificate.
//! - `credentials`: what the operator shows to nodes.
//! - `connection`: the Secrets that applications connect with.
//! - `context_key`: the key that seals contexts.
//! - `access_keys`: the generated keys of the DynamoDB API.

mod access_keys;
mod ca;
mod connection;
mod context_key;
mod credentials;
mod limits;
mod names;
mod objects;
mod requester;
mod serving;
pub mod signer;
mod state;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use dynamo_crd::{DynamoCluster, TlsClient, TlsMode};
use dynamo_operator_planner::certificates::{Authorities, Step};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;

pub use ca::Unusable;
pub use connection::LABEL_CLIENT;
pub use credentials::Credentials;
pub use names::{any_node, uri};
pub use objects::{AuthorityError, Call, Watched};
pub use requester::AUDIENCE;
pub use serving::{Serving, wall_s};
pub use state::{CONTEXT_KEY, SIGNER_KEY, SIGNING_KEY, State, TRUST_KEY};
pub(crate) use {
    access_keys::DECLARED,
    connection::{DYNAMODB_ENDPOINT, TRUST},
    context_key::made as random_hex,
    objects::Kept,
};

/// Maintains the authorities of all clusters.
pub struct Authority {
    client: kube::Client,
    serving: Arc<Serving>,
    /// Caches to read from. `None`: read from the API server.
    watched: Option<Watched>,
    /// The operator's credentials, by the cluster's uid.
    shown: Mutex<BTreeMap<String, Arc<Credentials>>>,
}

/// What was observed of a cluster's authorities. Pass it to [`Authority::step`].
#[derive(Debug, Clone)]
pub struct Seen {
    /// `None`: the cluster uses no certificates, or the user's own.
    state: Option<State>,
}

impl Seen {
    /// The version of the ConfigMap with the trusted authorities, if the operator maintains it.
    pub fn trust_version(&self) -> Option<&str> {
        self.state.as_ref()?.trust_version.as_deref()
    }
}

/// What the operator shows to a cluster's nodes.
#[derive(Debug, Clone)]
pub enum Shown {
    /// Nothing: the nodes use plaintext.
    Plaintext,
    /// Nothing yet: no authority signs, or the cluster is not founded.
    NotYet,
    /// A certificate.
    Tls(Arc<Credentials>),
}

impl Authority {
    /// Creates it. The signer's certificate, `serving`, goes into every cluster's trust bundle.
    pub fn new(client: kube::Client, serving: Arc<Serving>) -> Self {
        Self { client, serving, watched: None, shown: Mutex::default() }
    }

    /// Reads from these caches. Before a repair, the objects are still read from the API server.
    pub fn watching(self, watched: Watched) -> Self {
        Self { watched: Some(watched), ..self }
    }

    /// Reads the cluster's authorities, and writes nothing.
    ///
    /// # Errors
    /// The API server refuses, or an object of this name belongs to something else.
    pub async fn reconcile(&self, cluster: &DynamoCluster) -> Result<Seen, AuthorityError> {
        if cluster.spec.tls.mode != TlsMode::OperatorCA {
            return Ok(Seen { state: None });
        }
        let state = objects::Objects::of(&self.client, cluster)?.watched(self.watched.clone()).read().await?;
        Ok(Seen { state: Some(state) })
    }

    /// Restores what was deleted or edited by hand, and creates the key that seals contexts. Returns whether it wrote
    /// anything of the authority. The caller then has to look again.
    ///
    /// # Errors
    /// The API server refuses, or an object of this name belongs to something else.
    pub async fn mend(&self, cluster: &DynamoCluster, seen: &Seen) -> Result<bool, AuthorityError> {
        let objects = objects::Objects::of(&self.client, cluster)?;
        let heard = objects::Objects::of(&self.client, cluster)?.watched(self.watched.clone());
        if !context_key::is_kept(&heard).await? {
            // No key is created for a resource that is being deleted. A user who has just deleted its Secrets would
            // see them come back.
            if !objects.are_wanted(cluster).await? {
                return Ok(false);
            }
            if context_key::keep(&objects).await? {
                return Ok(true);
            }
        }
        let Some(state) = &seen.state else { return Ok(false) };
        let bundle = self.serving.bundle();
        if !state.trust_misowned && state.tidy(&bundle).is_none() {
            return Ok(false);
        }
        if !objects.are_wanted(cluster).await? {
            return Ok(false);
        }
        // The observation may be old, so read the objects again before the repair.
        let state = objects.read().await?;
        if state.trust_misowned && objects.own_trust().await? {
            return Ok(true);
        }
        let Some(write) = state.tidy(&bundle) else { return Ok(false) };
        objects.write(&state, write).await?;
        Ok(true)
    }

    /// Calls [`Authority::reconcile`] and [`Authority::mend`] until there is nothing left to repair.
    ///
    /// # Errors
    /// As these two.
    pub async fn keep(&self, cluster: &DynamoCluster) -> Result<Seen, AuthorityError> {
        loop {
            let seen = self.reconcile(cluster).await?;
            if !self.mend(cluster, &seen).await? {
                return Ok(seen);
            }
        }
    }

    /// The authorities as the planner needs them.
    pub fn observed(&self, cluster: &DynamoCluster, seen: &Seen, wall_s: u64) -> Option<Authorities> {
        seen.state.as_ref().map(|state| state.observed(cluster, wall_s))
    }

    /// Takes a step that the planner decided on.
    ///
    /// # Errors
    /// The API server refuses, or the objects have changed since they were observed. Start again from
    /// [`Authority::reconcile`].
    pub async fn step(
        &self,
        cluster: &DynamoCluster,
        seen: &Seen,
        step: &Step,
        wall_s: u64,
    ) -> Result<(), AuthorityError> {
        let Some(state) = &seen.state else { return Ok(()) };
        let objects = objects::Objects::of(&self.client, cluster)?;
        match state.after(cluster, step, wall_s)? {
            Some(write) => objects.write(state, write).await,
            None => Ok(()),
        }
    }

    /// The operator's credentials for a cluster. `called` is the nodes' name for their cluster, or `None` if it is
    /// not founded yet. The operator never makes a name up: nodes would refuse a certificate for another cluster.
    ///
    /// # Errors
    /// The Secret that the resource names is missing or can't be used.
    pub async fn credentials(
        &self,
        (cluster, called): (&DynamoCluster, Option<&str>),
        seen: &Seen,
        wall_s: u64,
    ) -> Result<Shown, AuthorityError> {
        let uid = cluster.uid().unwrap_or_default();
        let Some(called) = called else { return Ok(Shown::NotYet) };
        let secret = match cluster.spec.tls.mode {
            TlsMode::Plaintext => return Ok(Shown::Plaintext),
            TlsMode::Secret => Some(credentials::of_secret(&self.client, cluster, called).await?),
            TlsMode::OperatorCA => None,
        };
        // Return the same object while nothing has changed, because connections are kept as long as it stays the
        // same.
        let mut shown = self.shown.lock().unwrap_or_else(PoisonError::into_inner);
        let made = match (secret, &seen.state) {
            (Some(secret), _) => match shown.get(&uid).filter(|former| former.is_same_as(&secret)) {
                Some(former) => former.clone(),
                None => Arc::new(secret),
            },
            (None, None) => return Ok(Shown::NotYet),
            (None, Some(state)) => match shown.get(&uid).filter(|former| former.is_good(state, wall_s)) {
                Some(former) => former.clone(),
                None => match credentials::issue(called, state, wall_s)? {
                    Some(issued) => Arc::new(issued),
                    None => return Ok(Shown::NotYet),
                },
            },
        };
        shown.insert(uid, made.clone());
        Ok(Shown::Tls(made))
    }

    /// Maintains the Secrets that applications connect with. `called` is the nodes' name for their cluster.
    ///
    /// # Errors
    /// The API server refuses, or the Secret of a listed client or of the generated keys belongs to something else.
    pub async fn connect(
        &self,
        (cluster, called): (&DynamoCluster, &str),
        seen: &Seen,
        wall_s: u64,
    ) -> Result<(), AuthorityError> {
        let objects = objects::Objects::of(&self.client, cluster)?.watched(self.watched.clone());
        let access_key = access_keys::keep(&objects, cluster).await?;
        if seen.trust_version().is_some() {
            list_hosts(&objects, cluster).await?;
        }
        let trust = match (cluster.spec.tls.mode, &seen.state) {
            (TlsMode::Plaintext, _) => None,
            (_, Some(state)) => Some(state.bundle()),
            // The trust bundle that the user's Secret had when the nodes were last asked.
            (_, None) => {
                let shown = self.shown.lock().unwrap_or_else(PoisonError::into_inner);
                Some(shown.get(&cluster.uid().unwrap_or_default()).map(|shown| shown.trust.clone()).unwrap_or_default())
            }
        };
        if trust.as_ref().is_some_and(String::is_empty) {
            // There is no authority yet. Pods that mount the Secret wait for it.
            return Ok(());
        }
        let signer = seen.state.as_ref().and_then(State::signer).filter(|ca| ca.anchor.lifetime.until_s > wall_s);
        let objects = objects.going();
        connection::Given { cluster, called, trust: trust.as_deref(), signer, access_key, wall_s }.keep(&objects).await
    }

    /// The files `ca.crt`, `tls.crt` and `tls.key` for a client that the spec does not list, such as a backup's Job.
    /// The certificate in `has` stays as long as it is good.
    ///
    /// # Errors
    /// The API server refuses, or no authority signs.
    pub async fn certify(
        &self,
        (cluster, called): (&DynamoCluster, &str),
        client: &TlsClient,
        has: &BTreeMap<String, String>,
        wall_s: u64,
    ) -> Result<BTreeMap<String, String>, AuthorityError> {
        let unsigned = || Unusable("waiting until the cluster has a certificate authority that signs".to_owned());
        let state = self.reconcile(cluster).await?.state.ok_or_else(unsigned)?;
        let signer = state.signer().filter(|ca| ca.anchor.lifetime.until_s > wall_s);
        let given = connection::Given { cluster, called, trust: None, signer, access_key: None, wall_s };
        let (certificate, key) = given.pair(client, has)?.ok_or_else(unsigned)?;
        let files = [("ca.crt", state.bundle()), ("tls.crt", certificate), ("tls.key", key)];
        Ok(files.map(|(name, text)| (name.to_owned(), text)).into())
    }

    /// Forgets a cluster that was deleted.
    pub fn forget(&self, uid: &str) {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner).remove(uid);
    }
}

/// Lists the spec's hosts beside the signer's authorities. A node whose certificate lacks one asks for another.
async fn list_hosts(objects: &objects::Objects, cluster: &DynamoCluster) -> Result<(), AuthorityError> {
    const HOSTS_KEY: &str = "signer.hosts";
    let name = dynamo_crd::names::trust(&objects.cluster);
    let Some(trust) = objects.get::<ConfigMap>(&name).await? else { return Ok(()) };
    let hosts = Some(names::of_spec(cluster, "{pod}", "{zone}").join("\n")).filter(|hosts| !hosts.is_empty());
    if trust.data.as_ref().and_then(|data| data.get(HOSTS_KEY)) == hosts.as_ref() {
        return Ok(());
    }
    let entries = [(HOSTS_KEY.to_owned(), hosts)].into();
    objects.put::<ConfigMap>(&name, trust.resource_version().as_deref(), entries).await
}
