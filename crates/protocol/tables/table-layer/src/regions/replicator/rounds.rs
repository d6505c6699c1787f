//! The loop that makes rounds. A round writes to one partition: it moves the cursors and the low watermark, and finds
//! the end of the log. It also deletes the entries that the cursors have passed.

use std::collections::BTreeMap;

use dynamo_item::region::{Round, RoundResponse};
use futures_util::{StreamExt, stream};

use super::{FollowedId, Replicator, Route, State, followed::RoundPeriods};
use crate::regions::calls::LocalCall;

const ENDED: &str = "the generation has ended";
const ROUNDS_IN_FLIGHT: usize = 16;
/// So many tables get their rounds in one period. With more tables the period is longer.
const TABLES_PER_PERIOD: u64 = 5;
/// Deleting so few entries costs about as much as the round itself.
const FREE_ENTRIES: u64 = 16;
/// Rounds delete further entries at this rate, as long as that takes at most half of their period.
const ENTRIES_PER_MS: u64 = 4;

struct DueRound {
    id: FollowedId,
    partition: u16,
    round: Round,
    /// Whether this region was leaving when the round became due.
    was_leaving: bool,
    /// About how many entries it deletes, beyond [`FREE_ENTRIES`].
    entries: u64,
}

/// The pause before each round, given the entries that it deletes.
fn pauses_ms(entries: &[u64], period_ms: u64) -> Vec<u64> {
    let per_ms = (2 * entries.iter().sum::<u64>()).div_ceil(period_ms).max(ENTRIES_PER_MS);
    // Among thousands of logs, no single one is worth a millisecond. So each passes its remainder on.
    let mut unpaid = 0;
    let pause_ms = |entries: &u64| {
        let owed = unpaid + entries;
        unpaid = owed % per_ms;
        owed / per_ms
    };
    entries.iter().map(pause_ms).collect()
}

impl Replicator<'_> {
    /// The loop that makes rounds. They need no permit at the front end, so it paces them itself. All at once, they
    /// would put the deletions for a whole period of writes in front of the clients.
    pub(super) async fn make_rounds(&self) {
        loop {
            let due = self.due_rounds();
            let pauses = pauses_ms(&Vec::from_iter(due.iter().map(|due| due.entries)), self.settings.round_ms);
            let paced = stream::iter(due.into_iter().zip(pauses)).then(|(due, pause_ms)| async move {
                if pause_ms > 0 {
                    self.host.sleep(pause_ms).await;
                }
                due
            });
            let rounds = paced.map(|due| self.make_round(due));
            rounds.buffer_unordered(ROUNDS_IN_FLIGHT).boxed().count().await;
            self.idle().await;
        }
    }

    /// The time between two rounds of a partition without news.
    pub(super) fn round_ms(&self, state: &State) -> u64 {
        self.settings.round_ms * (state.tables.len() as u64).div_ceil(TABLES_PER_PERIOD)
    }

    fn due_rounds(&self) -> Vec<DueRound> {
        let now_ms = self.host.now_ms();
        let state = &mut *self.state.lock();
        let periods = RoundPeriods { full_ms: self.round_ms(state), cursors_ms: self.settings.round_ms };
        let mut due = Vec::new();
        for (id, table) in &mut state.tables {
            table.review();
            for (partition, round) in table.rounds(now_ms, periods, state.clock.closed_timestamp_us, &state.peers) {
                let entries = table.passed_entries(partition).saturating_sub(FREE_ENTRIES);
                due.push(DueRound { id: *id, partition, round, was_leaving: table.is_leaving(), entries });
            }
        }
        due
    }

    /// Makes a round, and judges the age of the partition's disks by it. Also returns the round's closed timestamp.
    async fn call_round(&self, id: FollowedId, partition: u16, round: &Round) -> Result<(RoundResponse, u64), String> {
        let reported_us = self.with_table(id, |table| table.own_low_watermark_us).ok_or(ENDED)?;
        let call = LocalCall::Round { table: id.table, partition, round: round.clone() };
        let (response, closed_timestamp_us): (RoundResponse, u64) =
            self.local(Route::Partition(partition), call).await?;
        let found_us = response.found.forgotten_us;
        let left_us = if round.applies_to(&response.found) { found_us.max(round.low_watermark_us) } else { found_us };
        self.with_table(id, |table| table.disk_age.on_round(partition, found_us, left_us, reported_us));
        Ok((response, closed_timestamp_us))
    }

    /// Fails if a page that was just read may come from old disks. They can appear between two rounds.
    pub(super) async fn check_disks(&self, id: FollowedId, partition: u16) -> Result<(), String> {
        let probe = self.with_table(id, |table| table.probe(partition)).ok_or(ENDED)?;
        self.call_round(id, partition, &probe).await?;
        let may_send = self.with_table(id, |table| table.may_send(partition)).ok_or(ENDED)?;
        if may_send { Ok(()) } else { Err("its disks may be too old".to_owned()) }
    }

    /// After a failure, the partition's entries and reports wait for a later round.
    async fn make_round(&self, DueRound { id, partition, round, was_leaving, .. }: DueRound) {
        // The other clocks have shown these times before the round, so the round sees each write from before them.
        let clocks_us: BTreeMap<String, u64> = self.state.lock().clocks_us.clone();
        let Ok((response, closed_timestamp_us)) = self.call_round(id, partition, &round).await else { return };
        let round = Round { closed_timestamp_us, ..round };
        self.with_table(id, |table| table.on_rounded(partition, &round, was_leaving, &response, self.host.now_ms()));

        // A transaction may be acknowledged before its locks end, and only their end logs its writes.
        let last = if response.has_locks {
            self.local(Route::Partition(partition), LocalCall::OutlastLocks { table: id.table, partition }).await
        } else {
            Ok(response.state.head.last)
        };
        if let Ok(last) = last {
            self.with_table(id, |table| table.on_log_end(partition, last, &clocks_us, self.host.now_ms()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rounds_of_few_logs_and_of_thousands_spread_over_half_of_their_period() {
        for logs in [50, 20_000] {
            let pauses = pauses_ms(&vec![1_000_000 / logs as u64; logs], 10_000);
            assert_eq!(pauses.iter().sum::<u64>(), 5_000);
            assert_eq!(pauses[..logs / 2].iter().sum::<u64>(), 2_500);
        }
    }
}
