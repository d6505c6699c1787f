//! What one pass has counted, written and found damaged.

use std::collections::BTreeMap;

use dynamo_client::Stored;
use dynamo_wire::v1::Record;

use crate::{
    Counts, Label, Restored,
    dataset::{item_format, show_key},
    format::Corruption,
    restore::target::{Requirements, Target},
};

#[derive(Default)]
pub(in crate::restore) struct Tally {
    /// For each target.
    pub counts: Vec<Counts>,
    /// The size of all keys and values of the state to restore.
    pub bytes: u64,
    pub needs: Requirements,
    pub restored: Restored,
    /// The missing items whose TTL has passed.
    pub expired: u64,
    /// The keys that the cluster has refused.
    pub failures: u64,
    /// The first of them, with the reason.
    pub first_failure: Option<String>,
    /// The damaged objects that the pass has met.
    pub corruptions: BTreeMap<String, Corruption>,
    /// The parts that have lost both objects, with the number of their live keys.
    pub unreadable_parts: BTreeMap<String, u64>,
}

impl Tally {
    /// So many of a target's missing items have expired, and no longer count as missing.
    pub(super) fn excuse_expired(&mut self, target: usize, items: u64) {
        self.counts[target].deleted -= items;
        self.expired += items;
    }

    pub(super) fn count_write(
        &mut self,
        target: &Target,
        record: &Record,
        result: Result<Stored, dynamo_client::Error>,
    ) {
        match result {
            Ok(Stored::Kept) => self.restored.kept += 1,
            Ok(_) if record.values.is_empty() => self.restored.deleted += 1,
            Ok(_) => {
                self.restored.keys += 1;
                self.restored.bytes += record.bytes() as u64;
            }
            Err(error) => {
                self.failures += 1;
                self.first_failure.get_or_insert_with(|| {
                    let key = show_key(item_format(&target.dataset).as_ref(), &record.key, &record.sort_key);
                    format!("{key} in the {} ({error})", Label::of(&target.dataset))
                });
            }
        }
    }

    pub fn damage_warning(&self) -> Option<String> {
        let (object, corruption) = self.corruptions.first_key_value()?;
        let outcome = match self.restored.lost {
            0 => "the restore can do without it".to_owned(),
            lost => format!("the restore leaves out {lost} of its keys"),
        };
        Some(format!(
            "the backup is damaged ({object} {corruption}): {outcome}; `dynamo backup verify` shows all damage"
        ))
    }
}
