//! Finishes the deletion of a bucket that its client has left. A deletion needs all members, so the first one does it.
//!
//! It takes the steps of `dynamo bucket delete`. Each of them names the bucket's generation and can be repeated, so it
//! does no harm if that command is still at work.

use std::{sync::Arc, time::Duration};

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

/// The node looks once in each `timeouts.request_ms`. The client has so many of these for itself.
const LOOKS_BEFORE: u32 = 6;

/// How far a deletion is.
pub(super) struct Deletion {
    name: Arc<str>,
    partitions_done: u32,
    problem: Option<Refused>,
}

impl NodeRecords {
    /// Runs until `stop` turns true.
    pub async fn finish_deletions(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let work = async {
            let mut seen: Vec<(Arc<BucketSettings>, u32)> = Vec::new();
            loop {
                sleep(self.pause()).await;
                let looks = |bucket: &BucketSettings| {
                    seen.iter().find(|(settings, _)| is_same(settings, bucket)).map_or(0, |its| its.1)
                };
                seen = self.to_finish().into_iter().map(|bucket| (bucket.clone(), looks(&bucket) + 1)).collect();
                for (bucket, _) in seen.iter().filter(|(_, looks)| *looks > LOOKS_BEFORE) {
                    self.finish(bucket).await;
                }
            }
        };
        tokio::select! {
            () = work => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }
    }

    /// The deletion as a line of `dynamo tasks`.
    pub fn deletion_task(&self) -> Option<Task> {
        let deletion = self.deletion.lock();
        let Deletion { name, partitions_done: done, problem } = deletion.as_ref()?;
        let left = self.node.cluster.view().ring().partitions().get() - done;
        let (state, note) = problem.as_ref().map_or(("working", ""), |refused| ("failing", &refused.message));
        let [kind, table, state, unit, note] = ["delete-bucket", name, state, "partitions", note].map(String::from);
        Some(Task { kind, table, state, done: (*done).into(), left: left.into(), unit, note, seconds_left: 0 })
    }

    fn pause(&self) -> Duration {
        Duration::from_micros(self.node.requests.settings.deadline_us)
    }

    fn to_finish(&self) -> Vec<Arc<BucketSettings>> {
        let is_first =
            self.node.cluster.view().ring().members().first().is_some_and(|member| member.id == self.node.cluster.me);
        let mut buckets = self.node.buckets.all();
        buckets.retain(|bucket| is_first && bucket.deleting);
        buckets
    }

    /// Ends early if another deleter is faster.
    async fn finish(&self, bucket: &BucketSettings) {
        let permit = Permit::of_node(&self.node, "Buckets/FinishDeletion", Kind::Change, &bucket.name);
        let mut partitions_done = 0;
        permit.note_unchanged();
        while self.to_finish().iter().any(|settings| is_same(settings, bucket)) {
            let Err(problem) = self.delete(&permit, bucket, &mut partitions_done).await else { break };
            self.show(bucket, partitions_done, Some(problem));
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
            self.show(bucket, *partitions_done, None);
            let request = ScanRequest {
                scan,
                partition: *partitions_done,
                datasets: vec![dataset.clone()],
                without_values: true,
                coverage: Coverage::AllNodes.into(),
                ..ScanRequest::default()
            };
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

    fn show(&self, bucket: &BucketSettings, partitions_done: u32, problem: Option<Refused>) {
        *self.deletion.lock() = Some(Deletion { name: bucket.name.clone(), partitions_done, problem });
    }
}

fn is_same(one: &BucketSettings, other: &BucketSettings) -> bool {
    (&one.name, one.generation) == (&other.name, other.generation)
}
