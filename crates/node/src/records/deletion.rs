//! Finishes the deletion of a bucket that its client has left. A deletion needs all members, so the first one does it.
//!
//! It takes the steps of `dynamo bucket delete`. Each of them names the bucket's generation and can be repeated, so it
//! does no harm if that command is still at work.

use std::{collections::HashMap, sync::Arc, time::Duration};

use dynamo_admission::Kind;
use dynamo_bucket_requests::{Refused, buckets::BucketSettings};
use dynamo_maintenance::BucketChange;
use dynamo_wire::{
    generation_name,
    v1::{Bucket, Coverage, Dataset, ErrorCode, ScanRequest, StoreRequest, Task},
};
use tokio::{sync::watch, time::sleep};

use super::NodeRecords;
use crate::front::Permit;

/// The node checks once in each `timeouts.request_ms`. It leaves a deletion to its client for so many checks.
const CHECKS_BEFORE_TAKEOVER: u32 = 6;

/// How far a deletion is.
pub(super) struct Deletion {
    name: Arc<str>,
    partitions_done: u32,
    problem: Option<Refused>,
}

impl NodeRecords {
    /// Runs until `stop` turns true.
    pub async fn finish_deletions(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            () = self.watch_deletions() => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }
    }

    async fn watch_deletions(&self) {
        // For how many checks in a row each bucket was being deleted, by its name and its generation.
        let mut checks: HashMap<(Arc<str>, u64), u32> = HashMap::new();
        loop {
            sleep(self.pause()).await;
            let earlier_checks = std::mem::take(&mut checks);
            for bucket in self.buckets_to_finish() {
                let key = (bucket.name.clone(), bucket.generation);
                let count = earlier_checks.get(&key).copied().unwrap_or(0) + 1;
                checks.insert(key, count);
                if count > CHECKS_BEFORE_TAKEOVER {
                    self.finish(&bucket).await;
                }
            }
        }
    }

    /// The deletion as a line of `dynamo tasks`.
    pub fn deletion_task(&self) -> Option<Task> {
        let deletion = self.deletion.lock();
        let Deletion { name, partitions_done: done, problem } = deletion.as_ref()?;
        let left = self.node.cluster.view().ring().partitions().get() - done;
        let (state, note) = problem.as_ref().map_or(("working", ""), |refused| ("failing", &refused.message));
        Some(Task {
            kind: "delete-bucket".to_owned(),
            table: name.to_string(),
            state: state.to_owned(),
            done: (*done).into(),
            left: left.into(),
            unit: "partitions".to_owned(),
            note: note.to_owned(),
            seconds_left: 0,
        })
    }

    fn pause(&self) -> Duration {
        Duration::from_micros(self.node.requests.settings.deadline_us)
    }

    /// The buckets that are being deleted, if this node is the first member.
    fn buckets_to_finish(&self) -> Vec<Arc<BucketSettings>> {
        let first_member = self.node.cluster.view().ring().members().first().map(|member| member.id);
        if first_member != Some(self.node.cluster.me) {
            return Vec::new();
        }
        self.node.buckets.all().into_iter().filter(|bucket| bucket.deleting).collect()
    }

    /// Ends early if another deleter is faster.
    async fn finish(&self, bucket: &BucketSettings) {
        let permit = Permit::of_node(&self.node, "Buckets/FinishDeletion", Kind::Change, &bucket.name);
        let mut partitions_done = 0;
        // The audit log gets a line only if it is this node that finishes the deletion.
        permit.note_unchanged();
        while self.buckets_to_finish().iter().any(|settings| is_same(settings, bucket)) {
            let Err(problem) = self.delete(&permit, bucket, &mut partitions_done).await else { break };
            self.set_progress(bucket, partitions_done, Some(problem));
            sleep(self.pause()).await;
        }
        *self.deletion.lock() = None;
    }

    async fn delete(&self, permit: &Permit, bucket: &BucketSettings, partitions_done: &mut u32) -> Result<(), Refused> {
        let name = &*bucket.name;
        let generation = bucket.generation;
        // The client may have left before all members refused the bucket's writes.
        self.membership
            .change_buckets(permit, BucketChange::BeginDeletion { name: name.to_owned(), generation })
            .await?;

        let dataset = Dataset::from(Bucket { name: generation_name(name, generation), ..bucket.to_wire() });
        let scan = rand::random::<u64>().max(1);
        while *partitions_done < self.node.cluster.view().ring().partitions().get() {
            self.set_progress(bucket, *partitions_done, None);
            let request = ScanRequest {
                scan,
                partition: *partitions_done,
                datasets: vec![dataset.clone()],
                without_values: true,
                coverage: Coverage::AllNodes.into(),
                ..ScanRequest::default()
            };
            // A partition is done only when a whole scan of it has found nothing.
            if !self.delete_found(permit, request).await? {
                *partitions_done += 1;
            }
        }
        self.membership
            .change_buckets(permit, BucketChange::FinishDeletion { name: name.to_owned(), generation })
            .await?;
        permit.note_change(String::new());
        permit.note_result("ok");
        tracing::info!(target: "dynamo_node::membership", bucket = name, generation, "a bucket is deleted");
        Ok(())
    }

    /// Deletes what one scan of a partition finds. Returns whether it found anything.
    async fn delete_found(&self, permit: &Permit, mut request: ScanRequest) -> Result<bool, Refused> {
        let mut has_found = false;
        loop {
            let page = self.page(permit, request.clone()).await?;
            // A record without values deletes what its context covers.
            for records in page.records.chunks(super::store::RECORDS_MAX) {
                let dataset = request.datasets.first().cloned();
                let records = records.to_vec();
                let stored = self.store(permit, StoreRequest { dataset, records, keep_existing: false }).await?;
                if let Some(failure) = stored.results.into_iter().find_map(|result| result.failure) {
                    return Err(Refused::new(ErrorCode::NotReady, failure.message));
                }
                has_found = true;
            }
            if page.next.is_empty() {
                return Ok(has_found);
            }
            request.after = page.next;
        }
    }

    fn set_progress(&self, bucket: &BucketSettings, partitions_done: u32, problem: Option<Refused>) {
        *self.deletion.lock() = Some(Deletion { name: bucket.name.clone(), partitions_done, problem });
    }
}

fn is_same(one: &BucketSettings, other: &BucketSettings) -> bool {
    (&one.name, one.generation) == (&other.name, other.generation)
}
