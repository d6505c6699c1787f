//! Gives the plain writes that a lock has blocked their turn before the next lock (docs/internals/TABLES.md,
//! "Transactions", rule 5).
//!
//! A blocked write asks again and again, and so do the transactions that want the same item. Without a turn, the write
//! would be one among all of them each time that the item is free.
//!
//! Only the leader's memory has the turns. They delay locks and decide nothing else, so losing them does no harm.

use std::collections::BTreeMap;

use super::Locked;
use crate::{Key, TableId};

/// How long new locks wait for a blocked write to ask again. It must be well under the second after which a waiter
/// resolves a lock.
const RETURN_US: u64 = 250_000;
/// How long they wait for further writes after the first one has passed. It was found by trying.
const OTHERS_US: u64 = 3000;
/// The most items of a partition that have a turn. The writes to further ones compete with the transactions.
const ITEMS_MAX: usize = 64;

/// The items of one partition for which plain writes wait.
#[derive(Debug, Default)]
pub struct WriteTurns(BTreeMap<(TableId, Key), Turn>);

#[derive(Debug)]
struct Turn {
    /// The last lock that has blocked a write.
    lock: Locked,
    until_us: u64,
}

impl WriteTurns {
    /// This lock has blocked a write.
    pub(crate) fn note_blocked(&mut self, lock: &Locked, now_us: u64) {
        self.expire(now_us);
        let item = (lock.table, lock.key.clone());
        if self.0.len() < ITEMS_MAX || self.0.contains_key(&item) {
            self.0.insert(item, Turn { lock: lock.clone(), until_us: now_us + RETURN_US });
        }
    }

    /// A write has found the item free. Further writes do not prolong the turn, so they can't starve transactions.
    pub(crate) fn note_passed(&mut self, table: TableId, key: &Key, now_us: u64) {
        if let Some(turn) = self.turn_of(table, key, now_us) {
            turn.until_us = turn.until_us.min(now_us + OTHERS_US);
        }
    }

    /// The ended lock whose blocked writes still have their turn. A new lock is refused as if that one were still
    /// there, so its coordinator gives way and asks again.
    pub(crate) fn ended_lock(&mut self, table: TableId, key: &Key, now_us: u64) -> Option<Locked> {
        self.turn_of(table, key, now_us).map(|turn| turn.lock.clone())
    }

    fn turn_of(&mut self, table: TableId, key: &Key, now_us: u64) -> Option<&mut Turn> {
        if self.0.is_empty() {
            return None;
        }
        self.expire(now_us);
        self.0.get_mut(&(table, key.clone()))
    }

    /// A turn also ends if the clock has gone far back.
    fn expire(&mut self, now_us: u64) {
        self.0.retain(|_, turn| now_us < turn.until_us && turn.until_us <= now_us + 2 * RETURN_US);
    }
}
