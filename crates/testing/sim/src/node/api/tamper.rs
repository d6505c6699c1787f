//! The known-bad variants of the catalog, of expiry and of global indexes. Each falsifies requests or their results.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_item::{
    Action, Condition, Error, Key, Mutation, Request, Response, TableId,
    codec::Codec,
    log::{Entry, LogAction},
};

use crate::known_bad::{BadTable, KnownBad};

#[derive(Default)]
pub(super) struct Tamper {
    /// The open requests whose results are of interest.
    watched: BTreeSet<u64>,
    /// The value that each item had in the last scan for a copy.
    scanned: BTreeMap<Key, Bytes>,
}

impl Tamper {
    pub fn request(&mut self, known_bad: Option<KnownBad>, number: u64, request: &mut Request, now_us: u64) {
        let Some(KnownBad::Table(variant)) = known_bad else { return };
        match (variant, &mut request.action) {
            (BadTable::ExpiryUnconditional, Action::WriteMany(writes)) => {
                writes.iter_mut().for_each(|(_, mutation)| *mutation = Mutation::Delete(Condition::Always));
            }
            (BadTable::NoDropMarkers, _) if request.table.marks().is_some() => {
                request.table = TableId::of_bucket("elsewhere");
            }
            (BadTable::IndexTakesRepeats, Action::Deliver { shipments, .. }) => {
                shipments.iter_mut().zip(now_us << 16..).for_each(|(shipment, position)| shipment.position = position);
            }
            (BadTable::IndexCursorAhead, Action::Log(action)) => {
                if let LogAction::Advance(positions) = &mut **action {
                    positions.iter_mut().for_each(|(_, position)| *position = u64::MAX);
                }
            }
            (BadTable::IndexSkipsFailed, Action::Deliver { .. }) => _ = self.watched.insert(number),
            (BadTable::IndexStaleCopy, Action::Scan { size, .. }) if size.items == 1024 => {
                _ = self.watched.insert(number)
            }
            _ => {}
        }
    }

    pub fn result(&mut self, known_bad: Option<KnownBad>, number: u64, result: &mut Result<Response, Error>) {
        let Some(KnownBad::Table(variant)) = known_bad else { return };
        match (variant, self.watched.remove(&number), result) {
            (BadTable::IndexSkipsFailed, true, result) => *result = Ok(Response::Delivered),
            (BadTable::IndexStaleCopy, true, Ok(Response::Page { items, .. })) => {
                self.scanned.extend(items.iter().map(|(key, item)| (key.clone(), item.value.clone())));
            }
            (BadTable::IndexStaleCopy, false, Ok(Response::Page { items, .. })) => {
                for (_, record) in items {
                    if let Some(Entry::Copied { consumer, key, value, suspect: None }) =
                        Entry::decode(record.value.clone())
                    {
                        let value = self.scanned.get(&key).cloned().or(value);
                        record.value = Entry::Copied { consumer, key, value, suspect: None }.encode();
                    }
                }
            }
            _ => {}
        }
    }
}
