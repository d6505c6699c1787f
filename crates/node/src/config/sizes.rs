//! Derives the default sizes of caches, memtables and thread pools from the limits of the process.
//!
//! A node without limits may share its machine with other nodes, so it uses modest sizes.

use super::{Config, MEMORY_MIB};
use crate::system::cgroup_limits::Machine;

/// The defaults without limits: MiB of block cache, record cache and one memtable, and the number of reading threads.
const CACHE_MIB: u64 = 16;
const RECORDS_MIB: u64 = 128;
const MEMTABLE_MIB: u64 = 16;
const READERS: usize = 2;
/// The same for the DynamoDB API: MiB for requests, and connections.
const DYNAMODB_MIB: u64 = 256;
const DYNAMODB_CONNECTIONS: u64 = 4096;

/// A key that was not set, and the value chosen for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Taken {
    /// `section.key`
    pub key: &'static str,
    /// The chosen value.
    pub value: u64,
    /// Why, in words.
    pub why: String,
}

impl Config {
    /// Derives the keys that are still 0 from the limits. Returns each value with its reason.
    pub fn fit(&mut self, machine: &Machine) -> Vec<Taken> {
        let mut taken = Vec::new();
        let mut take = |key, value: u64, why: String| {
            taken.push(Taken { key, value, why });
            value
        };
        let mib = machine.memory.map(|bytes| bytes >> 20);
        let part = |of: u64, least: u64, most: u64, else_: u64| match mib {
            Some(mib) => {
                ((mib / of).clamp(least, most), format!("1/{of} of {mib} MiB, its memory limit, {least} to {most}"))
            }
            None => (else_, "it has no memory limit below what the machine has".to_owned()),
        };
        let storage = &mut self.storage;
        if storage.cache_mib == 0 {
            let (value, why) = part(8, 16, 4096, CACHE_MIB);
            storage.cache_mib = take("storage.cache_mib", value, why);
        }
        if storage.records_mib == 0 {
            let (value, why) = part(8, 16, 4096, RECORDS_MIB);
            storage.records_mib = take("storage.records_mib", value, why);
        }
        if storage.memtable_mib == 0 {
            let (value, why) = part(64, 4, 64, MEMTABLE_MIB);
            storage.memtable_mib = take("storage.memtable_mib", value, why);
        }
        let limits = &mut self.limits;
        if limits.memory_mib == 0 {
            let (value, why) = part(6, 16, 4096, MEMORY_MIB);
            limits.memory_mib = take("limits.memory_mib", value, why);
        }
        // The engine alone holds about ten copies of a record that is written again and again.
        if limits.siblings_mib == 0 && mib.is_some() {
            let (value, why) = part(40, 4, 4096, 0);
            limits.siblings_mib = take("limits.siblings_mib", value, why);
        }
        let dynamodb = &mut self.dynamodb;
        if dynamodb.listen.is_some() && dynamodb.memory_mib == 0 {
            let (value, why) = part(4, 16, 4096, DYNAMODB_MIB);
            dynamodb.memory_mib = take("dynamodb.memory_mib", value, why);
        }
        if dynamodb.listen.is_some() && dynamodb.connections == 0 {
            let value = mib.map_or(DYNAMODB_CONNECTIONS, |mib| (2 * mib).clamp(128, 16_384));
            let why = format!("2 for each MiB of a memory limit, 128 to 16384, or {DYNAMODB_CONNECTIONS} without one");
            dynamodb.connections = take("dynamodb.connections", value, why) as usize;
        }
        let limit = |processors: usize| format!("{processors} processors are its limit");
        if storage.readers == 0 {
            let (value, why) = match machine.processors {
                Some(processors) => (processors.clamp(2, 8), format!("{}, 2 to 8", limit(processors))),
                None => (READERS, "it has no processor limit below what the machine has".to_owned()),
            };
            storage.readers = take("storage.readers", value as u64, why) as usize;
        }
        if self.runtime.threads == 0 {
            let (value, why) = match machine.processors {
                Some(processors) => (processors, limit(processors)),
                None => (machine.there.max(1), "as many as there are processors".to_owned()),
            };
            self.runtime.threads = take("runtime.threads", value.min(1024) as u64, why) as usize;
        }
        taken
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
        let limited =
            |mib: u64, processors| Machine { memory: Some(mib << 20), processors: Some(processors), there: 64 };
        assert_eq!(fitted(limited(2048, 4)), [256, 256, 32, 4, 4]);
        assert_eq!(fitted(limited(64, 1)), [16, 16, 4, 2, 1]);
        assert_eq!(fitted(limited(1 << 20, 60)), [4096, 4096, 64, 8, 60]);
    }

    #[test]
    fn without_limits_sizes_are_modest_and_threads_as_many_as_processors() {
        assert_eq!(fitted(Machine { there: 16, ..Machine::default() }), [16, 128, 16, 2, 16]);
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
