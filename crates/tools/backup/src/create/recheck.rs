//! Reads back a share of the parts that a new backup takes over from earlier ones.
//!
//! A listing shows missing and shortened objects, but no flipped bit. Without these reads, such damage would pass from
//! each backup into the next.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use crate::{
    Phase, Repository,
    error::Result,
    format::{Corruption, manifest::Group, part::Part},
    progress::Meter,
    tasks::{LARGE, concurrently},
};

/// So many backups in a row read each part that they share.
const CYCLE: u64 = 7;

/// A damaged object of a part.
pub(super) struct Finding {
    pub part: String,
    pub object: String,
    pub corruption: Corruption,
}

impl Repository {
    /// Reads the parts of these groups that are due, and marks the damaged objects.
    pub(super) async fn recheck(&self, groups: &[Group]) -> Result<Vec<Finding>> {
        let parts = due(groups, self.limits.recheck_bytes);
        if parts.is_empty() {
            return Ok(Vec::new());
        }
        let meter = Meter::start(&self.listener, Phase::Verify, parts.iter().map(|part| part.bytes).sum());
        let findings = concurrently(LARGE, parts.into_iter().map(|part| self.recheck_part(part, &meter))).await?;
        Ok(findings.into_iter().flatten().collect())
    }

    async fn recheck_part(&self, part: &Part, meter: &Meter) -> Result<Vec<Finding>> {
        let corruptions = [self.read_values(part).await?.err(), self.read_index(part).await?.err()];
        let mut findings = Vec::new();
        for ((object, _), corruption) in part.objects().into_iter().zip(corruptions) {
            if let Some(corruption) = corruption {
                self.mark(&object, corruption).await;
                findings.push(Finding { part: part.name.clone(), object, corruption });
            }
        }
        meter.add(part.bytes, part.records.into(), part.bytes);
        Ok(findings)
    }
}

/// The parts that are due in this generation, and then those that are due next, until they make a seventh of all and
/// `bytes_min`.
fn due(groups: &[Group], bytes_min: u64) -> Vec<&Part> {
    // By the number of backups until the part is due. A part's name gives it a fixed slot in the cycle.
    let mut queue = BTreeMap::new();
    for group in groups {
        for layer in group.layers() {
            let slot = xxh3_64(layer.part.name.as_bytes()) % CYCLE;
            let wait = (slot + CYCLE - group.generation % CYCLE) % CYCLE;
            queue.insert((wait, &layer.part.name), &layer.part);
        }
    }
    let all_bytes: u64 = queue.values().map(|part| part.stored_bytes()).sum();
    let wanted_bytes = all_bytes.div_ceil(CYCLE).max(bytes_min);
    let mut parts = Vec::new();
    let mut bytes = 0;
    for ((wait, _), part) in queue {
        if wait > 0 && bytes >= wanted_bytes {
            break;
        }
        bytes += part.stored_bytes();
        parts.push(part);
    }
    parts
}
