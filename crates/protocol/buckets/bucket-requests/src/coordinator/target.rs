//! The key that a request is about: checks bucket, key and quorum, and addresses the key's record.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_quorum::Found;
use dynamo_ring::{NodeId, Position};
use dynamo_store::{Op, RecordKey};
use dynamo_version::Mode;
use dynamo_wire::v1::{ErrorCode, ReplicaWrite, replica_request::Request};

use crate::{NodeContext, Refused, buckets::BucketSettings};

/// A valid key in a bucket that exists.
pub(super) struct Target {
    pub bucket: Arc<BucketSettings>,
    pub key: Bytes,
    pub record: RecordKey,
}

impl Target {
    pub fn new(bucket: &str, key: &Bytes, node: &impl NodeContext) -> Result<Self, Refused> {
        let invalid = |message| Refused::new(ErrorCode::InvalidArgument, message);
        let bucket = node.bucket(bucket)?;
        if bucket.table {
            return Err(is_table(&bucket.name));
        }
        node.settings().check_key(key)?;
        let partition = node.ring().partitions().partition_of(Position::of(key));
        let record = RecordKey::new(partition, bucket.stored_name().as_bytes(), key, None)
            .map_err(|error| invalid(format!("{error}: nothing was read or written")))?;
        Ok(Self { bucket, key: key.clone(), record })
    }

    /// The operation that merges a state into this node's record, or into its hint for a replica.
    pub fn merge_here(&self, state: Found, hint_for: Option<NodeId>, sync: bool, epoch: u64) -> Op {
        let key = self.record.clone();
        let mode = self.bucket.mode;
        Op::Merge { key, set: state.encoded, digest: state.digest, mode, hint_for, epoch, sync }
    }

    /// The message that makes a peer do the same.
    pub fn merge_there(&self, state: Found, hint_for: Option<NodeId>, sync: bool) -> Request {
        Request::Write(ReplicaWrite {
            bucket: self.bucket.stored_name().to_owned(),
            key: self.key.clone(),
            set: state.encoded,
            digest: state.digest,
            last_write_wins: self.bucket.mode == Mode::LastWriteWins,
            hint_for: hint_for.map_or_else(Bytes::new, |replica| Bytes::copy_from_slice(&replica.0.to_be_bytes())),
            sync,
        })
    }
}

/// A peer may still take a table for another bucket that was created with the same name at the same time.
#[cold]
fn is_table(name: &str) -> Refused {
    let message = format!(
        "bucket {name:?} is a table, and the node that was asked took it for another kind: nothing was read or \
         written; try again"
    );
    Refused::new(ErrorCode::BucketConflict, message)
}

/// The R or W of a request. If the request names none, the bucket's value is used, or else a majority of N.
pub fn quorum(letter: char, requested: u32, bucket: Option<u8>, n: u8) -> Result<u8, Refused> {
    match u8::try_from(requested) {
        Ok(0) => Ok(bucket.unwrap_or(n / 2 + 1).min(n)),
        Ok(requested) if requested <= n => Ok(requested),
        _ => Err(Refused::new(
            ErrorCode::InvalidArgument,
            format!(
                "{letter} = {requested} is more than the N = {n} replicas of a key: nothing was read or written; \
                 choose {letter} from 1 to {n}"
            ),
        )),
    }
}
