//! Stores another region's writes, and judges its expiries by this region's clock and settings (REGIONS.md, rules 2,
//! "Receiving", and 4, "Expiry").

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_item::{
    Action, Error, IndexKey, Item, Key, Mutation, Request, Response, partition_of,
    region::{Generation, RegionStep, Version},
};
use futures_util::{FutureExt, StreamExt, TryStreamExt, future::BoxFuture, stream};

use super::{
    partitions::{present, read_request, step_request},
    records::SKEW_MAX_MS,
};
use crate::{
    Backend, DatabaseError, TableSchema,
    backend::{CONCURRENCY, ResponseExt},
    definition::Table,
    error::Result,
    tasks::EXPIRY_AGE_MAX_SECONDS,
    transactions::request_past_locks,
};

/// The most versions that are written under one permit. A client's batch has as many items.
const PERMIT_VERSIONS: usize = 25;
const READS_IN_FLIGHT: usize = 8;

/// A version, with its keys in local indexes.
pub type PlacedVersion = (Version, Vec<IndexKey>);

/// Shares a node between a link and the clients.
pub trait LinkAdmission: Sync {
    /// Waits for a permit to write so many items and bytes to a table. The permit ends when it is dropped.
    fn admit<'a>(&'a self, table: &'a str, items: usize, bytes: usize) -> BoxFuture<'a, Result<Box<dyn Send>, Error>>;
}

/// For a node without a front end: each write begins at once.
pub struct AdmitAll;

impl LinkAdmission for AdmitAll {
    fn admit<'a>(&'a self, _: &'a str, _: usize, _: usize) -> BoxFuture<'a, Result<Box<dyn Send>, Error>> {
        Box::pin(async { Ok(Box::new(()) as Box<dyn Send>) })
    }
}

/// What has become of a batch that has not failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reception {
    /// The region has each version, or a later one.
    Whole,
    /// A revival has come after its tombstone was dropped. Only a copy can tell whether the item still exists.
    NeedsCopy,
}

/// Stores one batch.
pub struct Receiver<'a, S> {
    /// The receiving region's cluster.
    pub backend: &'a dyn Backend,
    /// Gives the writes their permits.
    pub admission: &'a dyn LinkAdmission,
    /// With its newest definition, if the batch has an expiry or a revival.
    pub table: &'a Table<S>,
    /// The generation under which the batch was read.
    pub generation: Generation,
    /// Whether this region's clock is far ahead of another region's.
    pub is_ahead: bool,
}

impl<S: TableSchema> Receiver<'_, S> {
    /// A partition that fails keeps no other one from getting its share.
    pub async fn receive(&self, versions: Vec<PlacedVersion>) -> Result<Reception> {
        let mut shares = BTreeMap::<u16, Vec<PlacedVersion>>::new();
        for (version, index_keys) in versions {
            if !self.refuses_revival(&version)? {
                let partition = partition_of(self.backend.partitions(), &version.key.partition_key);
                shares.entry(partition).or_default().push((version, index_keys));
            }
        }
        let shares = stream::iter(shares).map(|(partition, share)| self.receive_share(partition, share).boxed());
        let results: Vec<_> = shares.buffer_unordered(2 * CONCURRENCY).boxed().collect().await;
        let mut worst = Reception::Whole;
        for result in results {
            worst = worst.max(result?);
        }
        Ok(worst)
    }

    /// A region whose clock is behind must not bring back expired items. Between equal clocks, such a revival only
    /// shows that a change of TTL is on its way.
    fn refuses_revival(&self, version: &Version) -> Result<bool> {
        match &version.value {
            Some(value) if self.is_ahead && version.is_revival() => Ok(self.lifetime_left_ms(value)? == Some(0)),
            _ => Ok(false),
        }
    }

    /// Stores the versions of one partition.
    async fn receive_share(&self, partition: u16, share: Vec<PlacedVersion>) -> Result<Reception> {
        // The expiries come last, because their items may be in the same batch.
        let (expiries, writes): (Vec<_>, Vec<_>) = share.into_iter().partition(|(version, _)| version.is_expiry());
        let mut reception = Reception::Whole;
        for group in writes.chunks(PERMIT_VERSIONS) {
            let _permit = self.permit(group).await?;
            self.store(partition, group).await?;
            for (version, _) in group {
                if !version.is_revival() {
                    continue;
                }
                // The partition has neither the item nor a tombstone, so it has ignored the revival.
                if present(self.backend, self.table.id, partition, version.key.clone()).await?.is_none() {
                    reception = Reception::NeedsCopy;
                }
            }
        }
        for group in expiries.chunks(PERMIT_VERSIONS) {
            self.receive_expiries(partition, group).await?;
        }
        Ok(reception)
    }

    /// Expires the items whose time has come here too. The partition gets the other expiries, and keeps their items.
    async fn receive_expiries(&self, partition: u16, expiries: &[PlacedVersion]) -> Result<()> {
        let mut permit = self.permit(expiries).await?;
        let items = self.items(partition, expiries.iter().map(|(version, _)| version.key.clone()).collect()).await?;
        assert_eq!(items.len(), expiries.len(), "each key was read");

        let mut due = BTreeMap::new();
        let mut others = Vec::new();
        let mut wait_ms = 0;
        for ((version, _), item) in expiries.iter().zip(items) {
            assert!(version.is_expiry(), "the other versions are stored already");
            // An expiry is due if it is meant for the present item, and that has expired here too or is about to.
            if let Some(item) = item.filter(|item| item.write_timestamp_us.max(1) == version.write_timestamp.us)
                && let Some(left_ms) = self.lifetime_left_ms(&item.value)?.filter(|ms| *ms <= SKEW_MAX_MS)
            {
                wait_ms = wait_ms.max(left_ms);
                due.insert(version.key.clone(), Mutation::Expire(item.version));
            } else {
                others.push((version.clone(), Vec::new()));
            }
        }

        if wait_ms > 0 {
            // The sender's clock is only a little ahead, so this region waits for its own. Otherwise it would revive
            // the item, which would show in the sender's stream. Clients may use the permit meanwhile.
            drop(permit);
            self.backend.sleep(wait_ms).await;
            permit = self.permit(expiries).await?;
        }

        if !due.is_empty() {
            let action = Action::WriteMany(due.into_iter().collect());
            match self.backend.request(Request { partition, table: self.table.id, consistent: true, action }).await {
                // A region that leaves has closed its partitions.
                Ok(Response::WrittenMany(_)) | Err(Error::Dropped) => {}
                Ok(_) => return Err(DatabaseError::StrangeResponse),
                Err(error) => return Err(error.into()),
            }
        }
        self.store(partition, &others).await?;
        drop(permit);
        Ok(())
    }

    /// How long an item has to live in this region. `None` if it does not expire here.
    fn lifetime_left_ms(&self, value: &Bytes) -> Result<Option<u64>> {
        let Some(attribute) = &self.table.definition.ttl_attribute else { return Ok(None) };
        let now_ms = self.backend.cluster_ms().ok_or(Error::NotReady)?;
        let is_plausible = |seconds: &u64| (now_ms / 1000).saturating_sub(*seconds) <= EXPIRY_AGE_MAX_SECONDS;
        let seconds = S::seconds_in(value, attribute).filter(is_plausible);
        Ok(seconds.map(|seconds| seconds.saturating_mul(1000).saturating_sub(now_ms)))
    }

    async fn permit(&self, group: &[PlacedVersion]) -> Result<Box<dyn Send>, Error> {
        let bytes = group.iter().map(|(version, _)| version.bytes()).sum();
        self.admission.admit(&self.table.name, group.len(), bytes).await
    }

    async fn items(&self, partition: u16, keys: Vec<Key>) -> Result<Vec<Option<Item>>> {
        let get = |key| self.backend.request(read_request(partition, self.table.id, Action::Get(key)));
        stream::iter(keys).map(get).buffered(READS_IN_FLIGHT).map(ResponseExt::item).boxed().try_collect().await
    }

    /// Writes versions to their partition. The leader may take only some of them in one write.
    async fn store(&self, partition: u16, mut left: &[PlacedVersion]) -> Result<()> {
        while !left.is_empty() {
            let receive = RegionStep::Receive { generation: self.generation, versions: left.to_vec() };
            let response = request_past_locks(self.backend, step_request(partition, self.table.id, receive)).await?;
            let Response::Received(taken @ 1..) = response else { return Err(DatabaseError::StrangeResponse) };
            left = left.get(taken as usize..).ok_or(DatabaseError::StrangeResponse)?;
        }
        Ok(())
    }
}
