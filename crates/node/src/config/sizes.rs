//! Derives the default sizes of caches, memtables and thread pools from the limits of the process.
//!
//! A node without limits may share its machine with other nodes, so it uses modest sizes.

use super::{Config, MEMORY_MIB};
use crate::system::cgroup_limits::Machine;

/// The part of the memory limit that a cache or a buffer gets.
#[derive(Clone, Copy)]
struct Share {
    divisor: u64,
    min_mib: u64,
    max_mib: u64,
    /// The size if there is no memory limit.
    unlimited_mib: u64,
}

const CACHE: Share = Share { divisor: 8, min_mib: 16, max_mib: 4096, unlimited_mib: 16 };
const RECORDS: Share = Share { divisor: 8, min_mib: 16, max_mib: 4096, unlimited_mib: 128 };
const MEMTABLE: Share = Share { divisor: 64, min_mib: 4, max_mib: 64, unlimited_mib: 16 };
const REQUESTS: Share = Share { divisor: 6, min_mib: 16, max_mib: 4096, unlimited_mib: MEMORY_MIB };
/// The engine alone holds about ten copies of a record that is written again and again.
const SIBLINGS: Share = Share { divisor: 40, min_mib: 4, max_mib: 4096, unlimited_mib: 0 };
const DYNAMODB_REQUESTS: Share = Share { divisor: 4, min_mib: 16, max_mib: 4096, unlimited_mib: 256 };

/// The connections of the DynamoDB API, if there is no memory limit.
const DYNAMODB_CONNECTIONS: u64 = 4096;
/// The reading threads, if there is no processor limit.
const READERS: usize = 2;
/// The upper bound of `runtime.threads`.
const THREADS_MAX: usize = 1024;

/// A key that was not set, and the value chosen for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DerivedValue {
    /// `section.key`
    pub key: &'static str,
    /// The chosen value.
    pub value: u64,
    /// Why, in words.
    pub why: String,
}

impl Config {
    /// Derives the keys that are still 0 from the limits. Returns each value with its reason.
    pub fn fit(&mut self, machine: &Machine) -> Vec<DerivedValue> {
        let mut sizer = Sizer { memory_limit_mib: machine.memory.map(|bytes| bytes >> 20), taken: Vec::new() };
        self.fit_memory(&mut sizer);
        self.fit_threads(&mut sizer, machine);
        sizer.taken
    }

    fn fit_memory(&mut self, sizer: &mut Sizer) {
        let Self { storage, limits, dynamodb, .. } = self;
        sizer.fill("storage.cache_mib", &mut storage.cache_mib, CACHE);
        sizer.fill("storage.records_mib", &mut storage.records_mib, RECORDS);
        sizer.fill("storage.memtable_mib", &mut storage.memtable_mib, MEMTABLE);
        sizer.fill("limits.memory_mib", &mut limits.memory_mib, REQUESTS);
        if sizer.memory_limit_mib.is_some() {
            sizer.fill("limits.siblings_mib", &mut limits.siblings_mib, SIBLINGS);
        }
        if dynamodb.listen.is_none() {
            return;
        }
        sizer.fill("dynamodb.memory_mib", &mut dynamodb.memory_mib, DYNAMODB_REQUESTS);
        if dynamodb.connections == 0 {
            let value = sizer.memory_limit_mib.map_or(DYNAMODB_CONNECTIONS, |mib| (2 * mib).clamp(128, 16_384));
            let why = format!("2 for each MiB of a memory limit, 128 to 16384, or {DYNAMODB_CONNECTIONS} without one");
            dynamodb.connections = sizer.take("dynamodb.connections", value, why) as usize;
        }
    }

    fn fit_threads(&mut self, sizer: &mut Sizer, machine: &Machine) {
        let limit = |processors: usize| format!("{processors} processors are its limit");
        if self.storage.readers == 0 {
            let (value, why) = match machine.processors {
                Some(processors) => (processors.clamp(2, 8), format!("{}, 2 to 8", limit(processors))),
                None => (READERS, "it has no processor limit below what the machine has".to_owned()),
            };
            self.storage.readers = sizer.take("storage.readers", value as u64, why) as usize;
        }
        if self.runtime.threads == 0 {
            let (value, why) = match machine.processors {
                Some(processors) => (processors, limit(processors)),
                None => (machine.processors_total.max(1), "as many as there are processors".to_owned()),
            };
            self.runtime.threads = sizer.take("runtime.threads", value.min(THREADS_MAX) as u64, why) as usize;
        }
    }
}

/// Chooses values, and records each with its reason.
struct Sizer {
    memory_limit_mib: Option<u64>,
    taken: Vec<DerivedValue>,
}

impl Sizer {
    /// Gives a size that is still 0 its share of the memory limit.
    fn fill(&mut self, key: &'static str, size_mib: &mut u64, share: Share) {
        if *size_mib != 0 {
            return;
        }
        let Share { divisor, min_mib, max_mib, unlimited_mib } = share;
        *size_mib = match self.memory_limit_mib {
            Some(limit) => {
                let why = format!("1/{divisor} of {limit} MiB, its memory limit, {min_mib} to {max_mib}");
                self.take(key, (limit / divisor).clamp(min_mib, max_mib), why)
            }
            None => self.take(key, unlimited_mib, "it has no memory limit below what the machine has".to_owned()),
        };
    }

    /// Records a value, and returns it.
    fn take(&mut self, key: &'static str, value: u64, why: String) -> u64 {
        self.taken.push(DerivedValue { key, value, why });
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::StorageConfig;

    fn fitted(machine: Machine) -> [u64; 5] {
        let mut config = Config::default();
        let mut taken = config.fit(&machine);
        taken.retain(|taken| !taken.key.starts_with("limits."));
        assert_eq!(taken.len(), 5);
        let Config { storage, runtime, .. } = &config;
        let StorageConfig { cache_mib, records_mib, memtable_mib, readers, .. } = *storage;
        let values = [cache_mib, records_mib, memtable_mib, readers as u64, runtime.threads as u64];
        assert_eq!(taken.iter().map(|taken| taken.value).collect::<Vec<_>>(), values);
        assert!(config.fit(&machine).is_empty(), "what is set stays");
        values
    }

    #[test]
    fn sizes_follow_the_limits_within_bounds() {
        let limited = |mib: u64, processors| Machine {
            memory: Some(mib << 20),
            processors: Some(processors),
            processors_total: 64,
        };
        assert_eq!(fitted(limited(2048, 4)), [256, 256, 32, 4, 4]);
        assert_eq!(fitted(limited(64, 1)), [16, 16, 4, 2, 1]);
        assert_eq!(fitted(limited(1 << 20, 60)), [4096, 4096, 64, 8, 60]);
    }

    #[test]
    fn without_limits_sizes_are_modest_and_threads_as_many_as_processors() {
        assert_eq!(fitted(Machine { processors_total: 16, ..Machine::default() }), [16, 128, 16, 2, 16]);
        assert_eq!(fitted(Machine::default()), [16, 128, 16, 2, 1]);
    }

    #[test]
    fn what_was_set_is_not_touched() {
        let mut config = Config::default();
        config.storage.cache_mib = 7;
        config.runtime.threads = 3;
        let taken = config.fit(&Machine::default());
        assert_eq!((config.storage.cache_mib, config.runtime.threads, taken.len()), (7, 3, 4));
    }

    #[test]
    fn the_default_number_of_the_largest_siblings_fits_from_4_gib_on_and_without_a_limit() {
        let limits = |memory| {
            let mut config = Config::default();
            config.fit(&Machine { memory, ..Machine::default() });
            (config.limits.memory_mib, config.limits.siblings_mib)
        };
        assert_eq!([Some(1 << 30), Some(4 << 30), None].map(limits), [(170, 25), (682, 102), (1024, 0)]);
    }
}
