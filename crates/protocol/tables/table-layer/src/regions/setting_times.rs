//! The write timestamps of the settings that all regions of a table share (REGIONS.md, rule 7, "Settings"). Only the
//! API knows their values.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A deleted index keeps its entries, so their number needs a limit. This is room for over 100 names of indexes.
const NAMES_MAX: usize = 512;

/// When each setting last changed, in any region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingTimes {
    /// The time of each setting that has none of its own.
    base_us: u64,
    /// The later times, by the setting's name.
    changed_us: BTreeMap<String, u64>,
}

impl SettingTimes {
    /// All settings have this time.
    pub fn all_at(base_us: u64) -> Self {
        Self { base_us, changed_us: BTreeMap::new() }
    }

    /// The time of a setting.
    pub fn of(&self, name: &str) -> u64 {
        self.changed_us.get(name).copied().unwrap_or(self.base_us)
    }

    /// The time of the last change.
    pub fn newest_us(&self) -> u64 {
        self.changed_us.values().copied().fold(self.base_us, u64::max)
    }

    /// Dates a change. It beats the value that it replaces, even if the clock is behind.
    pub fn touch(&mut self, name: &str, now_us: u64) {
        self.changed_us.insert(name.to_owned(), now_us.max(self.of(name).saturating_add(1)));
        self.trim();
    }

    /// Takes the later time for each setting.
    pub fn unite(&mut self, other: &Self) {
        for (name, us) in &other.changed_us {
            self.changed_us.insert(name.clone(), self.of(name).max(*us));
        }
        self.base_us = self.base_us.max(other.base_us);
        self.trim();
    }

    /// Raises the base until few enough names are above it. No setting's time falls.
    fn trim(&mut self) {
        let mut times_us = Vec::from_iter(self.changed_us.values().copied());
        times_us.sort_unstable();
        self.base_us = self.base_us.max(times_us.into_iter().nth_back(NAMES_MAX).unwrap_or(0));
        self.changed_us.retain(|_, us| *us > self.base_us);
        assert!(self.changed_us.len() <= NAMES_MAX, "the base has passed the other times");
    }
}
