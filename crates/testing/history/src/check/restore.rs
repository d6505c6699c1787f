//! In a strict bucket with R + W > N, a restore replaces each value that was acknowledged before it began. The values
//! that it writes are ordinary writes, so `acknowledged` and `latest` check that no older state hides them.

use super::{Evidence, Violation};
use crate::history::{Restored, WriteId};

pub fn check(evidence: &Evidence<'_>) -> Option<Violation> {
    let history = evidence.history;
    let has_overlapping_quorums = |restored: &&Restored| {
        let bucket = evidence.bucket(restored.key);
        let n = evidence.terms.replication;
        let (r, w) = bucket.quorums(n);
        bucket.strict && r + w > n && !evidence.terms.may_lose
    };
    history.restored.iter().filter(has_overlapping_quorums).find_map(|&Restored { key, began_us, ended_us }| {
        let later_reads = history.reads.iter().filter(|read| read.key == key && read.began_us > ended_us);
        let mut shown = later_reads.flat_map(|read| read.found.iter()).chain(&evidence.ending(key).survivors);
        let is_old = |write: &&WriteId| {
            let write = history.write(**write);
            !write.delete && write.is_acknowledged_before(began_us)
        };
        let what = format!("write {} has outlived the restore at {:.3} s", shown.find(is_old)?, began_us as f64 / 1e6);
        Some(Violation::new("restore", Some(key), what))
    })
}
