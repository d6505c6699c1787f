//! The certificates of a cluster: its authorities, the rotation, and the operator's own credentials.
//!
//! Each cluster has its own authorities. The Secret `<cluster>-ca` has their keys and names the one that signs. No
//! pod mounts it. The ConfigMap `<cluster>-trust` has the trusted certificates, the signing one first. The planner
//! decides the next step of a rotation ([`dynamo_operator_planner::certificates`]). Each step is one write, which is
//! refused if the object has changed since it was read. The operator remembers nothing about a rotation.
//!
//! - `state`: the contents of the Secret and the ConfigMap, and how a step changes them. It is pure.
//! - `objects`: reads and writes these objects.
//! - `ca`: keys and certificates.
//! - `names`: whom a certificate identifies.
//! - `requester`: the pod that a token belongs to.
//! - [`signer`]: the endpoint where nodes get their certificates signed. `limits` has its rate limits.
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
    context_key::random_hex,
    objects::DataObject,
};

/// Maintains the authorities of all clusters.
pub struct Authority {
    client: kube::Client,
    serving: Arc<Serving>,
    /// Caches to read from. `None`: read from the API server.
    watched: Option<Watched>,
    /// The operator's credentials, by the cluster's uid.
    credentials_by_uid: Mutex<BTreeMap<String, Arc<Credentials>>>,
}

/// What was read of a cluster's authorities. Pass it to [`Authority::step`].
#[derive(Debug, Clone)]
pub struct ObservedAuthorities {
    /// `None`: the cluster uses no certificates, or the user's own.
    state: Option<State>,
}

impl ObservedAuthorities {
    /// The version of the ConfigMap with the trusted authorities, if the operator maintains it.
    pub fn trust_version(&self) -> Option<&str> {
        self.state.as_ref()?.trust_version.as_deref()
    }
}

/// What the operator presents to a cluster's nodes.
#[derive(Debug, Clone)]
pub enum ClientAuthentication {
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
        Self { client, serving, watched: None, credentials_by_uid: Mutex::default() }
    }

    /// Reads from these caches. Before a repair, the objects are still read from the API server.
    pub fn watching(self, watched: Watched) -> Self {
        Self { watched: Some(watched), ..self }
    }

    /// Reads the cluster's authorities, and writes nothing.
    ///
    /// # Errors
    /// The API server refuses, or an object of this name belongs to something else.
    pub async fn observe(&self, cluster: &DynamoCluster) -> Result<ObservedAuthorities, AuthorityError> {
        if cluster.spec.tls.mode != TlsMode::OperatorCA {
            return Ok(ObservedAuthorities { state: None });
        }
        let state = objects::Objects::of(&self.client, cluster)?.watched(self.watched.clone()).read().await?;
        Ok(ObservedAuthorities { state: Some(state) })
    }

    /// Restores what was deleted or edited by hand, and creates the key that seals contexts. Returns whether it wrote
    /// anything of the authority. The caller then has to observe again.
    ///
    /// # Errors
    /// The API server refuses, or an object of this name belongs to something else.
    pub async fn repair(
        &self,
        cluster: &DynamoCluster,
        authorities: &ObservedAuthorities,
    ) -> Result<bool, AuthorityError> {
        let objects = objects::Objects::of(&self.client, cluster)?;
        let cached = objects::Objects::of(&self.client, cluster)?.watched(self.watched.clone());

        if !context_key::is_intact(&cached).await? {
            // No key is created for a resource that is being deleted. A user who has just deleted its Secrets would
            // see them come back.
            if !objects.are_wanted(cluster).await? {
                return Ok(false);
            }
            if context_key::ensure(&objects).await? {
                return Ok(true);
            }
        }

        let Some(state) = &authorities.state else { return Ok(false) };
        let bundle = self.serving.bundle();
        if !state.trust_has_wrong_owner && state.repair_write(&bundle).is_none() {
            return Ok(false);
        }
        if !objects.are_wanted(cluster).await? {
            return Ok(false);
        }

        // The observation may be old, so read the objects again before the repair.
        let state = objects.read().await?;
        if state.trust_has_wrong_owner && objects.correct_trust_owners().await? {
            return Ok(true);
        }
        let Some(write) = state.repair_write(&bundle) else { return Ok(false) };
        objects.write(&state, write).await?;
        Ok(true)
    }

    /// Calls [`Authority::observe`] and [`Authority::repair`] until there is nothing left to repair.
    ///
    /// # Errors
    /// As these two.
    pub async fn ensure(&self, cluster: &DynamoCluster) -> Result<ObservedAuthorities, AuthorityError> {
        loop {
            let authorities = self.observe(cluster).await?;
            if !self.repair(cluster, &authorities).await? {
                return Ok(authorities);
            }
        }
    }

    /// The authorities as the planner needs them.
    pub fn observed(
        &self,
        cluster: &DynamoCluster,
        authorities: &ObservedAuthorities,
        wall_s: u64,
    ) -> Option<Authorities> {
        authorities.state.as_ref().map(|state| state.observed(cluster, wall_s))
    }

    /// Takes a step that the planner decided on.
    ///
    /// # Errors
    /// The API server refuses, or the objects have changed since they were observed. Start again from
    /// [`Authority::observe`].
    pub async fn step(
        &self,
        cluster: &DynamoCluster,
        authorities: &ObservedAuthorities,
        step: &Step,
        wall_s: u64,
    ) -> Result<(), AuthorityError> {
        let Some(state) = &authorities.state else { return Ok(()) };
        let objects = objects::Objects::of(&self.client, cluster)?;
        match state.write_for_step(cluster, step, wall_s)? {
            Some(write) => objects.write(state, write).await,
            None => Ok(()),
        }
    }

    /// The operator's credentials for a cluster. `cluster_name` is `None` if the cluster is not founded yet. The
    /// operator never makes a name up: nodes would refuse a certificate for another cluster.
    ///
    /// # Errors
    /// The Secret that the resource names is missing or can't be used.
    pub async fn credentials(
        &self,
        cluster: &DynamoCluster,
        cluster_name: Option<&str>,
        authorities: &ObservedAuthorities,
        wall_s: u64,
    ) -> Result<ClientAuthentication, AuthorityError> {
        let uid = cluster.uid().unwrap_or_default();
        let Some(cluster_name) = cluster_name else { return Ok(ClientAuthentication::NotYet) };
        let of_user = match cluster.spec.tls.mode {
            TlsMode::Plaintext => return Ok(ClientAuthentication::Plaintext),
            TlsMode::Secret => Some(credentials::of_secret(&self.client, cluster, cluster_name).await?),
            TlsMode::OperatorCA => None,
        };

        // Return the same `Arc` while nothing has changed, because connections are kept as long as it stays the same.
        let mut by_uid = self.credentials_by_uid.lock().unwrap_or_else(PoisonError::into_inner);
        let current = match (of_user, &authorities.state, by_uid.get(&uid)) {
            (Some(of_user), _, Some(former)) if former.is_same_as(&of_user) => former.clone(),
            (Some(of_user), ..) => Arc::new(of_user),
            (None, Some(state), Some(former)) if former.is_current(state, wall_s) => former.clone(),
            (None, Some(state), _) => match credentials::issue(cluster_name, state, wall_s)? {
                Some(issued) => Arc::new(issued),
                None => return Ok(ClientAuthentication::NotYet),
            },
            (None, None, _) => return Ok(ClientAuthentication::NotYet),
        };
        by_uid.insert(uid, current.clone());
        Ok(ClientAuthentication::Tls(current))
    }

    /// Maintains the Secrets that applications connect with.
    ///
    /// # Errors
    /// The API server refuses, or the Secret of a listed client or of the generated keys belongs to something else.
    pub async fn ensure_client_secrets(
        &self,
        cluster: &DynamoCluster,
        cluster_name: &str,
        authorities: &ObservedAuthorities,
        wall_s: u64,
    ) -> Result<(), AuthorityError> {
        let objects = objects::Objects::of(&self.client, cluster)?.watched(self.watched.clone());
        let access_key = access_keys::ensure(&objects, cluster).await?;
        if authorities.trust_version().is_some() {
            list_hosts(&objects, cluster).await?;
        }

        let trust = match (cluster.spec.tls.mode, &authorities.state) {
            (TlsMode::Plaintext, _) => None,
            (_, Some(state)) => Some(state.bundle()),
            // The trust bundle that the user's Secret had when the nodes were last asked.
            (_, None) => {
                let by_uid = self.credentials_by_uid.lock().unwrap_or_else(PoisonError::into_inner);
                let credentials = by_uid.get(&cluster.uid().unwrap_or_default());
                Some(credentials.map(|credentials| credentials.trust.clone()).unwrap_or_default())
            }
        };
        if trust.as_ref().is_some_and(String::is_empty) {
            // There is no authority yet. Pods that mount the Secret wait for it.
            return Ok(());
        }

        let signer =
            authorities.state.as_ref().and_then(State::signer).filter(|ca| ca.anchor.lifetime.until_s > wall_s);
        let objects = objects.deleted_with_resource();
        connection::SecretInputs { cluster, cluster_name, trust: trust.as_deref(), signer, access_key, wall_s }
            .ensure(&objects)
            .await
    }

    /// The files `ca.crt`, `tls.crt` and `tls.key` for a client that the spec does not list, such as a backup's Job.
    /// The certificate in `present` stays as long as it is good.
    ///
    /// # Errors
    /// The API server refuses, or no authority signs.
    pub async fn certify(
        &self,
        cluster: &DynamoCluster,
        cluster_name: &str,
        client: &TlsClient,
        present: &BTreeMap<String, String>,
        wall_s: u64,
    ) -> Result<BTreeMap<String, String>, AuthorityError> {
        let unsigned = || Unusable("waiting until the cluster has a certificate authority that signs".to_owned());
        let state = self.observe(cluster).await?.state.ok_or_else(unsigned)?;
        let signer = state.signer().filter(|ca| ca.anchor.lifetime.until_s > wall_s);
        let inputs = connection::SecretInputs { cluster, cluster_name, trust: None, signer, access_key: None, wall_s };
        let (certificate, key) = inputs.key_pair(client, present)?.ok_or_else(unsigned)?;
        let files = [("ca.crt", state.bundle()), ("tls.crt", certificate), ("tls.key", key)];
        Ok(files.map(|(name, text)| (name.to_owned(), text)).into())
    }

    /// Forgets a cluster that was deleted.
    pub fn forget(&self, uid: &str) {
        self.credentials_by_uid.lock().unwrap_or_else(PoisonError::into_inner).remove(uid);
    }
}

/// Lists the spec's hosts beside the signer's authorities. A node whose certificate lacks one asks for another.
async fn list_hosts(objects: &objects::Objects, cluster: &DynamoCluster) -> Result<(), AuthorityError> {
    const HOSTS_KEY: &str = "signer.hosts";
    let name = dynamo_crd::names::trust(&objects.cluster);
    let Some(trust) = objects.get::<ConfigMap>(&name).await? else { return Ok(()) };
    let hosts = names::of_spec(cluster, "{pod}", "{zone}").join("\n");
    // `None` removes the entry.
    let hosts = if hosts.is_empty() { None } else { Some(hosts) };
    if trust.data.as_ref().and_then(|data| data.get(HOSTS_KEY)) == hosts.as_ref() {
        return Ok(());
    }
    let entries = [(HOSTS_KEY.to_owned(), hosts)].into();
    objects.put::<ConfigMap>(&name, trust.resource_version().as_deref(), entries).await
}
