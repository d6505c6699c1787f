//! The life of one archiver process: it claims the cluster, and then runs one [session](crate::session) after another.
//!
//! The archiver keeps all lasting state in the archive and in the cluster. After a failure it begins a new session,
//! which reads both again.

use std::time::Duration;

use dynamo_table_layer::archive::{
    mailbox::ArchiverState,
    orders::{ArchiverRole, Orders, Report},
};
use futures_util::future::{Either, select};

use crate::{ClusterIdentity, Event, Host, Reporter, Severity, session::Session};

/// The time between two reports of an archiver that has nothing to do.
pub(crate) const TICK: Duration = Duration::from_secs(1);
/// The pause before a new session.
pub(crate) const SESSION_RETRY: Duration = Duration::from_secs(3);

/// How an archiver works.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The place to which it writes, as the cluster shows it to users.
    pub location: String,
    /// Gives way to any other archiver.
    pub is_fallback: bool,
    /// Archives all tables, and not only those that have asked for it.
    pub all_tables: bool,
    /// How far back the tables that have not asked for it can be restored.
    pub keep: Duration,
    /// The time between two rounds.
    pub round_every: Duration,
    /// The time between two bases of a table.
    pub base_every: Duration,
    /// A round stores a segment as soon as it holds so many bytes of changes.
    pub segment_bytes: usize,
}

/// Why an archiver has stopped. In all cases, what it has stored stays.
#[derive(Debug)]
pub enum Failure<E> {
    /// The host has failed.
    Host(E),
    /// A user has ended the cluster's archive.
    ArchiveEnded,
    /// Another archiver has the cluster's claim, and writes to this location.
    OtherArchiver(String),
    /// Another cluster's archiver has taken the location over. `None` if the cluster is not known.
    OtherCluster(Option<ClusterIdentity>),
    /// The object of a live recovery window is gone.
    WindowLost {
        /// The name of the window's table.
        table: String,
    },
}

impl<E> From<E> for Failure<E> {
    fn from(error: E) -> Self {
        Self::Host(error)
    }
}

/// The result of work that uses the host `H`.
pub(crate) type Result<T, H> = std::result::Result<T, Failure<<H as Reporter>::Error>>;

/// What one archiver process remembers from session to session.
pub struct Archiver {
    pub(crate) settings: Settings,
    /// Tells this process from other archivers.
    id: u64,
    /// Whether it has ever been the cluster's archiver.
    has_claim: bool,
    /// The other cluster whose history it may end.
    pub(crate) replaces: Option<ClusterIdentity>,
    /// Whether an earlier session has failed.
    pub(crate) has_failed: bool,
}

impl Archiver {
    /// `id` is a random number.
    pub fn new(id: u64, settings: Settings) -> Self {
        Self { settings, id, has_claim: false, replaces: None, has_failed: false }
    }

    /// Waits until the cluster needs an archiver, and becomes it.
    pub async fn claim<H: Reporter>(&mut self, host: &H) -> Result<Orders, H> {
        loop {
            let orders = send_report(host, &self.empty_report()).await?;
            if orders.role == ArchiverRole::Holder {
                self.has_claim = true;
                return Ok(orders);
            }
            host.sleep(TICK).await;
        }
    }

    /// Works until another archiver takes over, or until the host is stopping. In the second case it first stores all
    /// changes so far, and waits for the cluster as long as that takes.
    ///
    /// `replaces` is the other cluster that has archived to the location last, if the user lets this one take over.
    pub async fn run<H: Host>(mut self, host: &H, replaces: Option<ClusterIdentity>) -> Result<(), H> {
        self.replaces = replaces;
        loop {
            match Box::pin(self.run_session(host)).await {
                Err(Failure::Host(error)) if self.retries(host.severity(&error)) => {
                    host.observe(Event::SessionFailed(&error));
                    self.has_failed = true;
                }
                result => return result,
            }
            host.sleep(SESSION_RETRY).await;
        }
    }

    fn retries(&self, severity: Severity) -> bool {
        match severity {
            Severity::Transient => true,
            Severity::Refusal => self.has_claim,
            Severity::Fatal => false,
        }
    }

    async fn run_session<H: Host>(&mut self, host: &H) -> Result<(), H> {
        // The claim comes before the archive is read. An earlier archiver confirms no log segment that it stores later.
        let Some(orders) = self.claim_unless_stopping(host).await? else { return Ok(()) };

        // Another cluster of the same name may have taken the place of the first while the archiver waited.
        let cluster = host.identify_cluster().await?;
        host.remove_backup_locks().await?;
        let contents = host.read_contents().await?;
        Session::new(host, self, cluster, orders.partitions, contents).run().await
    }

    /// `None` if the archiver has to stop before it has ever had the claim. Then it has no changes to store.
    async fn claim_unless_stopping<H: Host>(&mut self, host: &H) -> Result<Option<Orders>, H> {
        if self.has_claim {
            return Ok(Some(self.claim(host).await?));
        }
        match select(Box::pin(self.claim(host)), host.stopping()).await {
            Either::Left((orders, _)) => Ok(Some(orders?)),
            Either::Right(_) => Ok(None),
        }
    }

    /// A report that says only who this archiver is.
    pub(crate) fn empty_report(&self) -> Report {
        let state = ArchiverState {
            id: self.id,
            location: self.settings.location.clone(),
            is_fallback: self.settings.is_fallback,
            has_transfers: true,
            ..ArchiverState::default()
        };
        Report { state, has_claim: self.has_claim, wants_all: self.settings.all_tables, ..Report::default() }
    }
}

/// Fails if the orders say that this archiver can't be the cluster's.
pub(crate) async fn send_report<H: Reporter>(host: &H, report: &Report) -> Result<Orders, H> {
    let orders = host.report(report).await?;
    match &orders.role {
        ArchiverRole::Other(location) if location.is_empty() => Err(Failure::ArchiveEnded),
        ArchiverRole::Other(location) => Err(Failure::OtherArchiver(location.clone())),
        ArchiverRole::Idle | ArchiverRole::Holder => Ok(orders),
    }
}
