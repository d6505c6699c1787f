//! Delivers the records of one shard in their order. A batch that fails holds up only its own shard.
//!
//! The position passes a record only when the handler has taken it, no filter wants it, or it is a dead letter.

use std::{cell::Cell, time::Duration};

use tokio::time::{Instant, sleep};

use super::{
    Trigger,
    filter::Pattern,
    handler::{Event, Verdict, fitting},
    store::Store,
    tell,
};
use crate::{
    failure::Failure,
    progress::counted,
    tables::reading::{Shard, now_ms},
};

const PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(10)];

/// Those of Lambda's settings that make batches. `None` means no limit.
pub struct Settings {
    pub batch_size: usize,
    pub window: Duration,
    pub retries: Option<u64>,
    pub age_s: Option<u64>,
    pub bisects: bool,
    pub filters: Vec<Pattern>,
}

/// What all shards share while the process has the lease.
pub struct Delivery<'a> {
    trigger: &'a Trigger,
    store: &'a Store,
    pub held_until: Cell<Instant>,
    pub delivered: Cell<u64>,
}

impl<'a> Delivery<'a> {
    pub fn new(trigger: &'a Trigger, store: &'a Store, held_until: Instant, delivered: u64) -> Self {
        Self { trigger, store, held_until: Cell::new(held_until), delivered: Cell::new(delivered) }
    }

    /// Returns when all records of the shard are settled.
    pub async fn deliver(&self, mut shard: Shard<'_>) -> Result<(), Failure> {
        let Settings { batch_size, window, filters, .. } = &self.trigger.settings;
        let (mut waiting, mut due, mut has_ended) = (Vec::new(), Instant::now(), false);
        while !has_ended || !waiting.is_empty() {
            let count = fitting(&waiting, *batch_size);
            if count > 0 && (has_ended || count == *batch_size || count < waiting.len() || due <= Instant::now()) {
                self.settle(&shard, &mut waiting, count).await?;
                continue;
            }
            let page = shard.next().await?;
            has_ended = page.is_none();
            if waiting.is_empty() {
                due = Instant::now() + *window;
            }
            for mut record in page.unwrap_or_default() {
                Event::reshape(&mut record, &shard.stream);
                if filters.is_empty() || filters.iter().any(|pattern| pattern.matches(Some(&record))) {
                    waiting.push(Event::of(&record));
                }
            }
            pass(&shard, &mut waiting, 0);
        }
        Ok(())
    }

    /// Settles the first `count` records.
    async fn settle(&self, shard: &Shard<'_>, waiting: &mut Vec<Event>, count: usize) -> Result<(), Failure> {
        let Trigger { settings, handler, problems, .. } = self.trigger;
        // The lengths of the batch's parts, the last one first, and how often each has failed.
        let (mut parts, mut pause) = (vec![(count, 0)], PAUSES[0]);
        while let Some((count, failures)) = parts.pop() {
            let is_old = |event: &&Event| settings.age_s.is_some_and(|age_s| event.time_ms + age_s * 1000 < now_ms());
            let old = waiting[..count].iter().take_while(is_old).count();
            self.discard(shard, waiting, old, "they are older than MaximumRecordAgeInSeconds").await?;
            let count = count - old;
            if count == 0 {
                continue;
            }
            let verdict = handler.post(&waiting[..count], || Instant::now() < self.held_until.get()).await;
            let handled = match verdict {
                Verdict::Handled => count,
                Verdict::Away(_) => 0,
                Verdict::Failed(handled, _) => handled,
            };
            self.delivered.set(self.delivered.get() + handled as u64);
            pass(shard, waiting, handled);
            // The record that is first now has failed for the first time.
            let (count, failures) = (count - handled, if handled > 0 { 0 } else { failures });
            pause = if handled > 0 { PAUSES[0] } else { pause };
            let why = match verdict {
                Verdict::Handled => continue,
                Verdict::Failed(..) if settings.bisects && count > 1 => {
                    parts.extend([(count - count / 2, failures), (count / 2, failures)]);
                    continue;
                }
                Verdict::Failed(_, why) if settings.retries.is_some_and(|retries| failures >= retries) => {
                    self.discard(shard, waiting, count, &why).await?;
                    pause = PAUSES[0];
                    continue;
                }
                Verdict::Failed(_, why) => {
                    parts.push((count, failures + 1));
                    why
                }
                Verdict::Away(why) => {
                    parts.push((count, failures));
                    why
                }
            };
            problems.set(&shard.id, &why);
            sleep(pause).await;
            pause = PAUSES[1].min(2 * pause);
        }
        problems.clear(&shard.id);
        Ok(())
    }

    async fn discard(
        &self,
        shard: &Shard<'_>,
        waiting: &mut Vec<Event>,
        count: usize,
        why: &str,
    ) -> Result<(), Failure> {
        if count > 0 {
            self.store.bury(&waiting[..count], why).await?;
            tell(format_args!("stored {}: {why}", counted(count as u64, "dead letter")));
            pass(shard, waiting, count);
        }
        Ok(())
    }
}

/// Moves the position behind so many of the waiting records.
fn pass(shard: &Shard<'_>, waiting: &mut Vec<Event>, count: usize) {
    waiting.drain(..count);
    shard.advance(waiting.first().map(|event| (event.sequence.as_str(), event.time_ms)));
}
