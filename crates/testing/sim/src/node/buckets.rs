//! Creates and deletes buckets for the plan's administrators, as `node/src/cluster/bucket_changes.rs` does in a real
//! node. The buckets of the plan are on all disks from the start, as after an upgrade.

use dynamo_gossip::{Bucket, BucketMode, BucketState};
use dynamo_maintenance::{BucketChange, BucketError, BucketResult};
use dynamo_node_drivers::maintenance::AdminRequest;

use super::Node;
use crate::{
    coverage::cover,
    world::{Kernel, say},
};

/// Marks the number of a request that no administrator waits for.
const IMPORT: u64 = 1 << 40;
/// Marks the first step of a deletion.
const BEGIN: u64 = 1 << 41;

fn name_of(number: u8) -> String {
    format!("extra-{number}")
}

impl Node {
    /// Begins the creation of a bucket. If the members have not agreed on their buckets yet, it imports them first.
    pub(super) fn create_bucket(
        &mut self,
        request: u64,
        name: u8,
        last_write_wins: bool,
        kernel: &mut Kernel,
    ) -> Result<(), String> {
        if !self.gossip().are_buckets_agreed() {
            // All disks began with the same table, so a whole one is the merge of all.
            let table = self.gossip().buckets().clone();
            if table.iter().count() < self.shape.buckets.len() {
                return Err("it has not heard of the buckets".to_owned());
            }
            self.change_buckets(
                request | IMPORT,
                BucketChange::Import { merged: table, version: self.view.version },
                kernel,
            );
        }
        let bucket = Bucket {
            name: name_of(name),
            mode: if last_write_wins { BucketMode::LastWriteWins } else { BucketMode::Siblings },
            r: None,
            w: None,
            strict: false,
            created: (kernel.wall_ms(self.me), self.id()),
            generation: 0,
            state: BucketState::Live,
        };
        kernel.buckets.on_request(request, bucket.clone());
        self.change_buckets(request, BucketChange::Create(bucket), kernel);
        Ok(())
    }

    /// Takes the next of the two steps of a deletion.
    pub(super) fn delete_bucket(&mut self, request: u64, name: u8, kernel: &mut Kernel) -> Result<(), String> {
        let name = name_of(name);
        let Bucket { generation, state, .. } = *self.gossip().buckets().get(&name).ok_or("there is no such bucket")?;
        if state == BucketState::Live {
            self.change_buckets(request | BEGIN, BucketChange::BeginDeletion { name, generation }, kernel);
        } else {
            self.change_buckets(request, BucketChange::FinishDeletion { name, generation }, kernel);
        }
        Ok(())
    }

    fn change_buckets(&mut self, request: u64, change: BucketChange, kernel: &mut Kernel) {
        self.administer(request, AdminRequest::ChangeBuckets(change), kernel);
    }

    /// Takes the result of a change. The administrator repeats the request after a failure, and for the next step.
    pub(super) fn buckets_changed(&self, request: u64, result: &BucketResult, kernel: &mut Kernel) {
        say!(kernel, "node-{} has tried to change the buckets: {result:?}", self.me);
        if request & IMPORT != 0 {
            return;
        }
        if let Some(what) = kernel.buckets.on_response(request, result.is_ok()) {
            kernel.report_violation("buckets", what);
        }
        match result {
            Ok(_) if request & BEGIN != 0 => kernel.retry_request(request & !BEGIN),
            Ok(_) => cover!("buckets.changed"),
            Err(BucketError::Conflict(_)) => cover!("buckets.conflict"),
            Err(error) => {
                if *error == BucketError::NoMajority {
                    cover!("buckets.no_majority");
                }
                kernel.retry_request(request & !BEGIN);
            }
        }
    }
}
