//! Asks maintenance to change the buckets in the ring configuration, and turns its errors into messages
//! (docs/internals/BUCKETS.md, "Agreeing on buckets"). Before the first change in a cluster of an earlier release, it
//! collects the tables that the members have stored.
//!
//! A bucket's keys are not deleted here: the client does that between the two steps of a deletion, or
//! `records::deletion` if the client has left.

use std::{sync::Arc, time::Duration};

use dynamo_bucket_requests::{Refused, buckets::BucketSettings};
use dynamo_gossip::{BUCKETS_MAX, BucketMode, Disk, Founding, Message, PeerState};
use dynamo_maintenance::{BucketChange, BucketError};
use dynamo_ring::{Member, NodeId};
use dynamo_wire::{
    PEER_PROTOCOL_AGREED_BUCKETS,
    v1::{ErrorCode, bucket_sync_client::BucketSyncClient},
};
use futures_util::future::join_all;
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, sleep},
};
use tonic::Status;

use super::{
    features::{members, names},
    gossip_wire::{bucket_from_wire, id_from_wire},
    membership::Membership,
};
use crate::{
    front::Permit,
    maintenance::{self, AdminRequest, MaintenanceEvent},
};

/// How long a member may take to send its table. A client waits a little longer for this node.
const SYNC_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the import is tried. Nodes that have just started need a moment to hear of each other.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(3);
const IMPORT_PAUSE: Duration = Duration::from_millis(100);
/// How often a cluster with counters tries the import by itself.
const COUNTERS_PAUSE: Duration = Duration::from_secs(1);

impl Membership {
    /// Makes a change, and returns whether the buckets are different now.
    pub async fn change_buckets(self: &Arc<Self>, permit: &Permit, change: BucketChange) -> Result<bool, Refused> {
        self.prepare_buckets(permit).await?;
        let has_changed = self.submit_bucket_change(change).await?;
        // Nodes that have left or wait to join serve clients, too.
        self.spread().await;
        Ok(has_changed)
    }

    /// Returns once the ring configuration has the buckets, or gets them with its first change.
    pub async fn prepare_buckets(self: &Arc<Self>, _: &Permit) -> Result<(), Refused> {
        let until = Instant::now() + IMPORT_TIMEOUT;
        while self.node.cluster.view().config.buckets().is_none() && self.founding() != Founding::Due {
            match self.import_buckets().await {
                Ok(()) => break,
                Err(refused) if refused.code == ErrorCode::InvalidArgument || Instant::now() >= until => {
                    return Err(refused);
                }
                Err(_) => sleep(IMPORT_PAUSE).await,
            }
        }
        Ok(())
    }

    /// Imports the buckets of a cluster with counters as soon as all members are upgraded, because only then is the
    /// deletion of a counter exact. Runs until the ring configuration has the buckets, or `stop` turns true.
    pub async fn import_for_counters(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        while self.node.cluster.view().config.buckets().is_none() {
            if self.with_gossip(|gossip| gossip.buckets().iter().any(|bucket| bucket.mode == BucketMode::Counter)) {
                // It fails while a member is down or not upgraded.
                let _ = self.import_buckets().await;
            }
            tokio::select! {
                () = sleep(COUNTERS_PAUSE) => {}
                _ = stop.wait_for(|stop| *stop) => return,
            }
        }
    }

    /// Refuses a deletion that could not be finished now, as far as gossip can tell.
    pub fn check_deletion(&self) -> Result<(), Refused> {
        self.check_all_members("deleting a bucket")?;
        let view = self.node.cluster.view();
        let failing = self.with_gossip(|gossip| {
            let fails = |member: &&Member| gossip.info(member.id).is_some_and(|info| info.disk == Disk::Failing);
            names(members(&view.config).filter(fails))
        });
        let Some(failing) = failing else { return Ok(()) };
        let why = format!(
            "deleting keys writes to the disks, and those of {failing} are failing: nothing was changed; replace them \
             first"
        );
        Err(Refused::new(ErrorCode::DiskFull, why))
    }

    /// Refuses while a member is down, or would change its own table without a vote.
    fn check_all_members(&self, occasion: &str) -> Result<(), Refused> {
        let view = self.node.cluster.view();
        self.with_gossip(|gossip| {
            let gossiped_info = |member: &Member| gossip.info(member.id).filter(|info| info.incarnation != 0);
            let is_old = |member: &&Member| {
                gossiped_info(member).is_some_and(|info| info.protocol < PEER_PROTOCOL_AGREED_BUCKETS)
            };
            if let Some(old) = names(members(&view.config).filter(is_old)) {
                let why = format!(
                    "some nodes run a release that does not vote on buckets: nothing was changed; upgrade {old} first"
                );
                return Err(Refused::new(ErrorCode::InvalidArgument, why));
            }

            let is_down =
                |member: &&Member| gossiped_info(member).is_none() || gossip.state(member.id) != PeerState::Up;
            let Some(down) = names(members(&view.config).filter(is_down)) else { return Ok(()) };
            let why = format!(
                "{occasion} needs all nodes, and there is no answer from {down}: nothing was changed; try again when \
                 all are up, or remove a lost node from the ring"
            );
            Err(Refused::new(ErrorCode::NotEnoughReplicas, why))
        })
    }

    /// A single member may know a bucket with acknowledged writes, so the import needs the tables of all.
    async fn import_buckets(self: &Arc<Self>) -> Result<(), Refused> {
        let occasion = "the first change of a bucket after a founding or an upgrade";
        // Gossip names a version only after the view has it. So the members below are not older than this.
        let version = self.with_gossip(|gossip| gossip.info(self.me()).map_or(0, |me| me.ring_version));
        self.check_all_members(occasion)?;

        let config = self.node.cluster.view().config.clone();
        let others = Vec::from_iter(members(&config).filter(|member| member.id != self.me()));
        let results = join_all(others.iter().map(|member| self.fetch_buckets(member.id))).await;
        for (member, result) in others.iter().zip(results) {
            if let Err(status) = result {
                let why = format!(
                    "{occasion} needs all nodes, and there is no answer from {} ({}): nothing was changed; try again \
                     when all are up",
                    member.name,
                    status.message()
                );
                return Err(Refused::new(ErrorCode::NotEnoughReplicas, why));
            }
        }

        let merged = self.with_gossip(|gossip| gossip.buckets().clone());
        self.submit_bucket_change(BucketChange::Import { merged, version }).await?;
        Ok(())
    }

    /// Merges a member's table of buckets into this node's.
    async fn fetch_buckets(self: &Arc<Self>, id: NodeId) -> Result<(), Status> {
        let envelope = self.envelope(self.my_address(), Message::Buckets(Vec::new()));
        let mut peer = BucketSyncClient::new(self.channel(&self.address(id), Some(id))?);
        let response = tokio::time::timeout(SYNC_TIMEOUT, peer.sync_buckets(envelope)).await;
        let reply = response.map_err(|_| Status::deadline_exceeded("no answer in time"))??.into_inner();
        if id_from_wire(&reply.from) != Some(id) {
            return Err(Status::unavailable("another node has its address"));
        }
        let theirs = reply.table.unwrap_or_default().buckets;
        self.merge_buckets(theirs.into_iter().filter_map(bucket_from_wire).collect());
        Ok(())
    }

    async fn submit_bucket_change(&self, change: BucketChange) -> Result<bool, Refused> {
        let (reply, result) = oneshot::channel();
        self.node.maintenance.send(MaintenanceEvent::Admin(AdminRequest::ChangeBuckets { change, reply }));
        result.await.unwrap_or(Err(BucketError::Unknown)).map_err(|error| self.bucket_refusal(error))
    }

    fn bucket_refusal(&self, error: BucketError) -> Refused {
        let (code, why) = match error {
            BucketError::Conflict(existing) => return conflict(&BucketSettings::from(&existing)),
            BucketError::Deleting(name) => (
                ErrorCode::BucketConflict,
                format!(
                    "bucket {name:?} is being deleted: nothing was created; finish that first (dynamo bucket delete \
                     {name})"
                ),
            ),
            BucketError::Full => (
                ErrorCode::Overloaded,
                format!("the cluster has {BUCKETS_MAX} buckets, its limit: nothing was created; delete one first"),
            ),
            BucketError::NotImported => {
                (ErrorCode::NotReady, "the ring has just changed: nothing was changed; try again".to_owned())
            }
            BucketError::Unable(why) => (ErrorCode::NotReady, format!("{why}: nothing was changed; ask another node")),
            BucketError::NoMajority => (
                ErrorCode::NotEnoughReplicas,
                format!(
                    "no majority of the members votes on the bucket: nothing was changed; {}",
                    self.advice_for_majority()
                ),
            ),
            BucketError::Unknown => (
                ErrorCode::NotEnoughReplicas,
                format!(
                    "the vote on the bucket has not ended in time: it may still be changed; {}, and repeat the call",
                    self.advice_for_majority()
                ),
            ),
            BucketError::Unconfirmed(silent) => {
                let view = self.node.cluster.view();
                let silent = Vec::from_iter(silent.into_iter().map(|id| maintenance::name(&view.config, id)));
                let why = format!(
                    "deleting a bucket needs all nodes, and there is no answer from {}: the step may or may not be \
                     made; repeat the call when all are up",
                    silent.join(", ")
                );
                (ErrorCode::NotEnoughReplicas, why)
            }
        };
        Refused::new(code, why)
    }

    /// What an administrator can do to give the register a majority again.
    fn advice_for_majority(&self) -> &'static str {
        if self.node.losses.is_ring_frozen() {
            "accept the possible loss first (dynamo accept-loss)"
        } else {
            "start the nodes that are down"
        }
    }
}

/// The refusal to create a bucket that exists with these other settings.
pub(super) fn conflict(bucket @ BucketSettings { name, r, w, strict, .. }: &BucketSettings) -> Refused {
    let mode = bucket.to_wire().mode_name();
    let quorum = if *strict { "strict" } else { "sloppy" };
    let [r, w] = [r, w].map(|value| value.map_or("majority".to_owned(), |value| value.to_string()));
    let message = format!(
        "bucket {name:?} exists with other settings ({mode}, R {r}, W {w}, {quorum}): nothing was changed; use it as \
         it is, or choose another name"
    );
    Refused::new(ErrorCode::BucketConflict, message)
}
