//! Leader election with a Lease, so that only one of several replicas works.
//!
//! Safety does not depend on this. An operator that lost the Lease may have slept and act late, and the disruption
//! slots protect against that (see the planner's `disruption_slot`). The Lease only avoids double work, so this code is
//! small. The Lease is taken and renewed by compare-and-set. An operator that does not hold it counts by its own clock
//! how long it has seen no renewal, so clocks of two machines are never compared.

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
    jiff::Timestamp,
};
use kube::{
    Api, Client, ResourceExt,
    api::{ObjectMeta, PostParams},
};
use tokio::time::{sleep, timeout};

/// How long a Lease is valid without a renewal.
const LEASE_DURATION: Duration = Duration::from_secs(15);
/// How often the Lease is renewed, or checked by the other replicas.
const RETRY_PERIOD: Duration = Duration::from_secs(3);
/// A leader that could not renew the Lease for this long stops, before another replica may begin.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);

/// The Lease that the operator's replicas compete for.
pub struct Leadership {
    api: Api<Lease>,
    name: String,
    identity: String,
    /// The Lease as this operator last wrote it. With it, a renewal does not have to read the Lease first.
    written: Mutex<Option<Lease>>,
}

/// The last observation of a Lease that another replica holds.
struct ObservedLease {
    version: Option<String>,
    since: Instant,
}

impl Leadership {
    /// The Lease of this name. `identity` is this replica's name.
    pub fn new(client: Client, namespace: &str, name: &str, identity: &str) -> Leadership {
        let api = Api::namespaced(client, namespace);
        Leadership { api, name: name.to_owned(), identity: identity.to_owned(), written: Mutex::default() }
    }

    /// Waits until this operator holds the Lease.
    pub async fn acquire(&self) {
        let mut observed: Option<ObservedLease> = None;
        loop {
            match timeout(RETRY_PERIOD, self.try_acquire(&mut observed)).await {
                Ok(Ok(true)) => {
                    tracing::info!(lease = self.name, identity = self.identity, "this operator works from now on");
                    return;
                }
                Ok(Ok(false)) => {}
                Ok(Err(error)) => tracing::warn!(lease = self.name, %error, "the Lease was not taken: trying again"),
                Err(_) => tracing::warn!(lease = self.name, "the API server does not answer: trying again"),
            }
            sleep(RETRY_PERIOD).await;
        }
    }

    /// Renews the Lease until it is lost, and returns why. The caller must stop working then.
    pub async fn hold(&self) -> String {
        let mut renewed = Instant::now();
        loop {
            sleep(RETRY_PERIOD).await;
            let began = Instant::now();
            let remaining = RENEW_DEADLINE.saturating_sub(renewed.elapsed());
            match timeout(remaining, self.renew()).await {
                // The time counts from the request: other replicas can't have seen the renewal before that.
                Ok(Ok(true)) => renewed = began,
                Ok(Ok(false)) => return "somebody else holds the Lease".to_owned(),
                Ok(Err(error)) => {
                    tracing::warn!(lease = self.name, %error, "the Lease was not renewed");
                    if renewed.elapsed() >= RENEW_DEADLINE {
                        return format!("the Lease was not renewed in time ({error})");
                    }
                }
                Err(_) => return "the Lease was not renewed in time".to_owned(),
            }
        }
    }

    /// Gives the Lease up, so that another replica can begin at once.
    pub async fn release(&self) {
        let released = timeout(RETRY_PERIOD, async {
            let Some(mut lease) = self.api.get_opt(&self.name).await? else { return Ok(()) };
            if holder(&lease) == Some(&self.identity) {
                lease.spec.get_or_insert_default().holder_identity = None;
                self.api.replace(&self.name, &PostParams::default(), &lease).await?;
            }
            Ok::<(), kube::Error>(())
        });
        if !matches!(released.await, Ok(Ok(()))) {
            tracing::debug!(lease = self.name, "the Lease was not released: it runs out by itself");
        }
    }

    async fn try_acquire(&self, observed: &mut Option<ObservedLease>) -> Result<bool, kube::Error> {
        let Some(lease) = self.api.get_opt(&self.name).await? else {
            let metadata = ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
            let lease = Lease { metadata, spec: Some(self.spec(0)) };
            return self.note_write(self.api.create(&PostParams::default(), &lease).await);
        };

        let is_free = holder(&lease).is_none_or(|holder| holder.is_empty() || *holder == self.identity);
        // Each renewal changes the version. A version that stays for the Lease's duration means that its holder is
        // gone.
        let version = lease.resource_version();
        let last = observed.get_or_insert_with(|| ObservedLease { version: version.clone(), since: Instant::now() });
        if last.version != version {
            *last = ObservedLease { version, since: Instant::now() };
        }

        if is_free || last.since.elapsed() >= LEASE_DURATION {
            let transitions = lease.spec.as_ref().and_then(|spec| spec.lease_transitions).unwrap_or_default();
            let lease = Lease { spec: Some(self.spec(transitions + 1)), ..lease };
            return self.note_write(self.api.replace(&self.name, &PostParams::default(), &lease).await);
        }
        Ok(false)
    }

    /// Renews the Lease with one write, based on the version that was written last. If that is refused, another
    /// replica wrote to the Lease, or a response was lost. Only then is the Lease read.
    async fn renew(&self) -> Result<bool, kube::Error> {
        if let Some(lease) = self.last_written()
            && self.renew_as(lease).await?
        {
            return Ok(true);
        }
        let lease = self.api.get(&self.name).await?;
        if holder(&lease) != Some(&self.identity) {
            return Ok(false);
        }
        self.renew_as(lease).await
    }

    async fn renew_as(&self, mut lease: Lease) -> Result<bool, kube::Error> {
        lease.spec.get_or_insert_default().renew_time = Some(MicroTime(Timestamp::now()));
        self.note_write(self.api.replace(&self.name, &PostParams::default(), &lease).await)
    }

    fn last_written(&self) -> Option<Lease> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Remembers the result of a write, and returns whether it took the Lease. If another replica was faster, that is
    /// no error.
    fn note_write(&self, written: Result<Lease, kube::Error>) -> Result<bool, kube::Error> {
        let lease = match written {
            Ok(lease) => Some(lease),
            Err(kube::Error::Api(status)) if status.is_conflict() || status.is_already_exists() => None,
            Err(error) => return Err(error),
        };
        let is_taken = lease.is_some();
        *self.written.lock().unwrap_or_else(PoisonError::into_inner) = lease;
        Ok(is_taken)
    }

    fn spec(&self, transitions: i32) -> LeaseSpec {
        let now = MicroTime(Timestamp::now());
        LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: i32::try_from(LEASE_DURATION.as_secs()).ok(),
            acquire_time: Some(now.clone()),
            renew_time: Some(now),
            lease_transitions: Some(transitions),
            ..LeaseSpec::default()
        }
    }
}

fn holder(lease: &Lease) -> Option<&String> {
    lease.spec.as_ref()?.holder_identity.as_ref()
}
