//! Clients that edit: they read a key, reconcile its versions, think, and write with the context that they read, as
//! the paper's shopping cart does (§4.4, 6.3). If two edit one key at once, they make two versions. The next write
//! replaces both.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Result;
use bytes::Bytes;
use dynamo_history::ledger::Ledger;
use dynamo_load_generator::{Popularity, Random};
use tokio::task::JoinSet;

use crate::{drivers::ours::Ours, workload::draw::Values};

/// The numbers of versions that are counted separately. Higher numbers count as the last one.
pub const VERSIONS: usize = 10;
/// How long an editor waits after a failed request.
const PAUSE: Duration = Duration::from_millis(10);

/// A store that reports versions.
pub trait Versions: Clone + Send + Sync + 'static {
    /// The number of a key's versions, and the context that replaces them.
    fn read(&self, key: u64) -> impl Future<Output = Result<(usize, Bytes)>> + Send;
    /// Writes after a read. Returns the number of versions afterwards.
    fn write(&self, key: u64, value: Bytes, context: Bytes) -> impl Future<Output = Result<usize>> + Send;
}

impl Versions for Ours {
    async fn read(&self, key: u64) -> Result<(usize, Bytes)> {
        let found = Ours::read(self, key).await?;
        Ok((found.values.len(), found.context))
    }

    async fn write(&self, key: u64, value: Bytes, context: Bytes) -> Result<usize> {
        Ok(self.put_after(key, value, context).await?.siblings as usize)
    }
}

/// Shared by all editors of a run.
pub struct Editing<V> {
    /// Where the editors read and write their versions.
    pub store: V,
    /// The acknowledged writes of all runs.
    pub ledger: Arc<Ledger>,
    /// The values to write.
    pub values: Values,
    /// How often each key is edited.
    pub popularity: Popularity,
    /// How many of a hundred edits only read.
    pub read_percent: u32,
    /// The time between a read and its write.
    pub think: Duration,
}

/// The results of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counts {
    /// How many reads found one version, two, and so on.
    pub reads: [u64; VERSIONS],
    /// How many writes left one version, two, and so on.
    pub writes: [u64; VERSIONS],
    /// The most versions that any request reported.
    pub most: usize,
    /// Requests that failed, and reads that found nothing although all keys were written before.
    pub errors: u64,
    /// One error as an example.
    pub example: Option<String>,
}

impl Counts {
    /// Reads that found something.
    pub fn all_reads(&self) -> u64 {
        self.reads.iter().sum()
    }

    fn count(&mut self, versions: usize, histogram: fn(&mut Self) -> &mut [u64; VERSIONS]) {
        match versions {
            0 => self.errors += 1,
            _ => histogram(self)[versions.min(VERSIONS) - 1] += 1,
        }
        self.most = self.most.max(versions);
    }

    fn fail(&mut self, error: &anyhow::Error) {
        self.errors += 1;
        self.example.get_or_insert_with(|| format!("{error:#}"));
    }

    fn add(&mut self, other: Self) {
        add_counts(&mut self.reads, &other.reads);
        add_counts(&mut self.writes, &other.writes);
        self.most = self.most.max(other.most);
        self.errors += other.errors;
        self.example = self.example.take().or(other.example);
    }
}

/// Adds counts by the number of versions.
pub fn add_counts(sums: &mut [u64; VERSIONS], counts: &[u64; VERSIONS]) {
    for (sum, count) in sums.iter_mut().zip(counts) {
        *sum += count;
    }
}

/// Lets this many editors work for a time.
///
/// # Errors
/// An editor panicked.
pub async fn run<V: Versions>(editing: Arc<Editing<V>>, editors: usize, time: Duration, seed: u64) -> Result<Counts> {
    let deadline = Instant::now() + time;
    let mut all = JoinSet::new();
    for number in 0..editors as u64 {
        let editing = editing.clone();
        let random = Random::new((seed << 32) + number);
        all.spawn(async move { editing.edit(random, deadline).await });
    }
    let mut counts = Counts::default();
    while let Some(ended) = all.join_next().await {
        counts.add(ended?);
    }
    Ok(counts)
}

impl<V: Versions> Editing<V> {
    async fn edit(&self, mut random: Random, deadline: Instant) -> Counts {
        let mut counts = Counts::default();
        while Instant::now() < deadline {
            if let Err(error) = self.edit_once(&mut random, &mut counts).await {
                counts.fail(&error);
                tokio::time::sleep(PAUSE).await;
            }
        }
        counts
    }

    async fn edit_once(&self, random: &mut Random, counts: &mut Counts) -> Result<()> {
        let key = self.popularity.next(random);
        let only_reads = random.below(100) < u64::from(self.read_percent);
        let (versions, context) = self.store.read(key).await?;
        counts.count(versions, |counts| &mut counts.reads);
        if only_reads {
            return Ok(());
        }
        tokio::time::sleep(self.think).await;
        // The write begins after its read. So everything that the context covers had begun before it.
        let write = self.ledger.begin(key);
        let value = self.values.stamped(random, key, write.timestamp());
        let versions = self.store.write(key, value, context).await?;
        self.ledger.acknowledged(write);
        counts.count(versions, |counts| &mut counts.writes);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    /// For each key, the numbers of its versions. A context lists the numbers that it covers.
    #[derive(Clone)]
    struct Memory(Arc<Mutex<(u8, Vec<Vec<u8>>)>>);

    impl Versions for Memory {
        async fn read(&self, key: u64) -> Result<(usize, Bytes)> {
            let versions = self.0.lock().1[key as usize].clone();
            Ok((versions.len(), versions.into()))
        }

        async fn write(&self, key: u64, _: Bytes, context: Bytes) -> Result<usize> {
            let mut state = self.0.lock();
            state.0 = state.0.wrapping_add(1);
            let number = state.0;
            let versions = &mut state.1[key as usize];
            versions.retain(|version| !context.contains(version));
            versions.push(number);
            Ok(versions.len())
        }
    }

    async fn edited(keys: u64, editors: usize, read_percent: u32, written: bool) -> Counts {
        let versions = (0..keys).map(|_| if written { vec![0] } else { Vec::new() }).collect();
        let editing = Editing {
            store: Memory(Arc::new(Mutex::new((0, versions)))),
            ledger: Arc::new(Ledger::new(keys)),
            values: Values::new(16),
            popularity: Popularity::zipf(keys, 0.0),
            read_percent,
            think: Duration::from_millis(2),
        };
        run(Arc::new(editing), editors, Duration::from_secs(1), 1).await.unwrap()
    }

    #[tokio::test]
    async fn who_edits_alone_never_sees_two_versions() {
        let counts = edited(3, 1, 0, true).await;
        assert!(counts.reads[0] > 1 && counts.reads[0] == counts.all_reads(), "{counts:?}");
        assert_eq!((counts.writes[0], counts.most, counts.errors), (counts.reads[0], 1, 0));
    }

    #[tokio::test]
    async fn those_who_edit_one_key_at_once_make_versions_for_each_other_and_no_more_than_they_are() {
        let counts = edited(1, 4, 0, true).await;
        assert!(counts.reads[1..].iter().sum::<u64>() > 0, "{counts:?}");
        assert!((2..=4).contains(&counts.most), "{counts:?}");
    }

    #[tokio::test]
    async fn a_key_without_any_version_is_an_error_and_who_only_reads_writes_nothing() {
        let counts = edited(1, 1, 100, false).await;
        assert!(counts.errors > 0 && counts.all_reads() == 0, "{counts:?}");
        assert_eq!(counts.writes, [0; VERSIONS]);
    }

    #[test]
    fn more_versions_than_are_told_apart_count_with_the_last() {
        let mut counts = Counts::default();
        counts.count(VERSIONS + 5, |counts| &mut counts.reads);
        counts.count(2, |counts| &mut counts.reads);
        assert_eq!((counts.reads[VERSIONS - 1], counts.reads[1], counts.most), (1, 1, VERSIONS + 5));
    }
}
