//! The known-bad variants of the catalog, of expiry, of global indexes and of transactions. Each falsifies requests or
//! their results.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_item::{
    Action, Condition, Error, Key, Mutation, Read, Request, Response, Stamp, TableId,
    log::LogAction,
    transaction::{Decided, Step, Verdict},
};

use crate::known_bad::{BadTable, KnownBad};

#[derive(Default)]
pub(super) struct Tamper {
    /// The open requests whose results are of interest.
    watched: BTreeSet<u64>,
    /// The value that each item had in the last scan for a copy.
    scanned: BTreeMap<Key, Bytes>,
    /// Such values, for the open requests that read the items again.
    stale: BTreeMap<u64, Bytes>,
    /// What a falsified decision says, by request.
    wishes: BTreeMap<u64, Decided>,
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
            (BadTable::ReadsIgnoreLocks, action @ Action::Get(_)) if request.table.is_dynamodb() => {
                *action = Action::PastLocks(Box::new(Read::new(action.clone()).expect("it is a read")));
            }
            (BadTable::OneReading, Action::Get(_)) if request.table.is_dynamodb() => _ = self.watched.insert(number),
            (BadTable::ResolverDecidesAlone | BadTable::CoordinatorDecidesAlone, Action::Transact(step)) => {
                let Step::Decide(wish) = &**step else { return };
                let is_resolver = wish.verdict == Verdict::Abort(Vec::new());
                if is_resolver == (variant == BadTable::ResolverDecidesAlone) {
                    self.wishes.insert(number, wish.clone());
                }
            }
            (BadTable::IndexSkipsFailed, Action::Deliver { .. }) => _ = self.watched.insert(number),
            (BadTable::IndexStaleCopy, Action::Get(key)) if request.table.is_dynamodb() => {
                self.stale.extend(self.scanned.remove(key).map(|value| (number, value)));
            }
            (BadTable::IndexStaleCopy, Action::Scan { size, .. }) if size.items == 512 => {
                _ = self.watched.insert(number)
            }
            _ => {}
        }
    }

    pub fn result(&mut self, known_bad: Option<KnownBad>, number: u64, result: &mut Result<Response, Error>) {
        let Some(KnownBad::Table(variant)) = known_bad else { return };
        if let Some(wish) = self.wishes.remove(&number) {
            *result = Ok(Response::Decided(Some(Box::new(wish))));
        }
        if let (Some(value), Ok(Response::Item(Some(item)))) = (self.stale.remove(&number), &mut *result) {
            item.value = value;
        }
        match (variant, self.watched.remove(&number), result) {
            (BadTable::OneReading, true, Ok(Response::Item(Some(item)))) => item.version = Stamp::default(),
            (BadTable::IndexSkipsFailed, true, result) => *result = Ok(Response::Delivered),
            (BadTable::IndexStaleCopy, true, Ok(Response::Page { items, .. })) => {
                self.scanned.extend(items.iter().map(|(key, item)| (key.clone(), item.value.clone())));
            }
            _ => {}
        }
    }
}
