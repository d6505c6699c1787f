//! The comparison of two table definitions.
//!
//! It only says what differs. `dynamo table apply`, a copy and the operator each decide which differences they mend,
//! and in which order.

use std::collections::BTreeMap;

use super::{Definition, Index, Key, Throughput};

/// A setting that differs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changed<T> {
    /// What the table has.
    pub from: T,
    /// What it should have.
    pub to: T,
}

/// How a table differs from the wanted one. The default is no difference. Indexes keep the order of their definitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "a field without a comment has the name of a setting of `Definition`")]
pub struct Diff {
    /// Only a new table can have another key.
    pub key: Option<Changed<Key>>,
    /// The table's indexes that are not wanted. An index that has to change its shape is both removed and added.
    pub removed_indexes: Vec<Index>,
    /// The wanted indexes that the table lacks.
    pub added_indexes: Vec<Index>,
    pub throughput: Option<Changed<Throughput>>,
    /// For the indexes that stay, by their names.
    pub index_throughputs: Vec<(String, Changed<Throughput>)>,
    pub stream: Option<Changed<Option<String>>>,
    pub ttl: Option<Changed<Option<String>>>,
    pub recovery_days: Option<Changed<Option<u64>>>,
    pub deletion_protection_enabled: Option<Changed<bool>>,
    pub class: Option<Changed<String>>,
    /// The keys of the tags that are not wanted.
    pub removed_tags: Vec<String>,
    /// The tags that are missing, or have another value.
    pub set_tags: BTreeMap<String, String>,
    /// Two texts with the same JSON do not differ.
    pub policy: Option<Changed<Option<String>>>,
    pub removed_replicas: Vec<String>,
    pub added_replicas: Vec<String>,
}

/// Compares a table with the definition that it should have.
pub fn diff(current: &Definition, wanted: &Definition) -> Diff {
    // Without `..`, so that the compiler asks for each new setting.
    let Definition {
        key,
        indexes,
        throughput,
        stream,
        ttl,
        recovery_days,
        deletion_protection_enabled,
        class,
        tags,
        policy,
        replicas,
    } = wanted;
    let mut diff = Diff {
        key: changed(&current.key, key),
        throughput: changed(&current.throughput, throughput),
        stream: changed(&current.stream, stream),
        ttl: changed(&current.ttl, ttl),
        recovery_days: changed(&current.recovery_days, recovery_days),
        deletion_protection_enabled: changed(&current.deletion_protection_enabled, deletion_protection_enabled),
        class: changed(&current.class, class),
        policy: changed(&current.policy, policy).filter(|Changed { from, to }| !is_same_json(from, to)),
        ..Diff::default()
    };

    for index in &current.indexes {
        if !indexes.iter().any(|other| other.is_like(index)) {
            diff.removed_indexes.push(index.clone());
        }
    }
    for index in indexes {
        let Some(existing) = current.indexes.iter().find(|other| other.is_like(index)) else {
            diff.added_indexes.push(index.clone());
            continue;
        };
        if let Some(throughput) = changed(&existing.throughput, &index.throughput) {
            diff.index_throughputs.push((index.name.clone(), throughput));
        }
    }

    diff.removed_tags = current.tags.keys().filter(|key| !tags.contains_key(*key)).cloned().collect();
    diff.set_tags = tags.clone();
    diff.set_tags.retain(|key, value| current.tags.get(key) != Some(value));

    if let (Some(current), Some(wanted)) = (&current.replicas, replicas) {
        diff.removed_replicas = current.difference(wanted).cloned().collect();
        diff.added_replicas = wanted.difference(current).cloned().collect();
    }
    diff
}

fn changed<T: PartialEq + Clone>(from: &T, to: &T) -> Option<Changed<T>> {
    (from != to).then(|| Changed { from: from.clone(), to: to.clone() })
}

fn is_same_json(one: &Option<String>, other: &Option<String>) -> bool {
    let read = |text: &Option<String>| serde_json::from_str::<serde_json::Value>(text.as_deref()?).ok();
    read(one).is_some_and(|one| Some(one) == read(other))
}

impl Diff {
    /// Whether the local indexes differ. Only a new table can have other ones.
    pub fn changes_local_indexes(&self) -> bool {
        self.removed_indexes.iter().chain(&self.added_indexes).any(|index| !index.is_global)
    }
}

/// A part of a definition for which some format has no words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "a variant without a comment has the name of a setting of `Definition`")]
pub enum Setting {
    GlobalIndexes,
    LocalIndexes,
    /// That the table is billed by capacity, and its units.
    Provisioning,
    /// The limits of a table that is billed by request.
    Limits,
    /// The units or the limits of the global indexes.
    IndexThroughput,
    Stream,
    Ttl,
    Recovery,
    DeletionProtection,
    Class,
    Tags,
}

impl Setting {
    /// Those for which the spec of a DynamoTable has no fields.
    pub const NOT_IN_DYNAMO_TABLE: [Self; 3] = [Self::Provisioning, Self::IndexThroughput, Self::Class];
}

impl Definition {
    /// Takes from the present table the settings that this definition's source can't state. Otherwise their absence
    /// would switch them off.
    pub fn inherit(&mut self, current: &Self, unstated: &[Setting]) {
        // Without `..`, so that the compiler asks for each new setting. Every source states the key. Regions that it
        // does not list are not compared, and a description has a policy only if its reader has asked for that.
        let Self {
            key: _,
            indexes,
            throughput,
            stream,
            ttl,
            recovery_days,
            deletion_protection_enabled,
            class,
            tags,
            policy: _,
            replicas: _,
        } = current;
        let indexes = |is_global: bool| indexes.iter().filter(move |index| index.is_global == is_global);
        for setting in unstated {
            match setting {
                Setting::GlobalIndexes => self.indexes.extend(indexes(true).cloned()),
                Setting::LocalIndexes => self.indexes.extend(indexes(false).cloned()),
                Setting::Provisioning => {
                    // A source with limits does say that the table is billed by request.
                    if throughput.is_provisioned() && self.throughput == Throughput::default() {
                        self.throughput = *throughput;
                    }
                }
                Setting::Limits => {
                    if !throughput.is_provisioned() && !self.throughput.is_provisioned() {
                        self.throughput = *throughput;
                    }
                }
                Setting::IndexThroughput => self.inherit_index_throughput(current),
                Setting::Stream => self.stream.clone_from(stream),
                Setting::Ttl => self.ttl.clone_from(ttl),
                Setting::Recovery => self.recovery_days = *recovery_days,
                Setting::DeletionProtection => self.deletion_protection_enabled = *deletion_protection_enabled,
                Setting::Class => self.class.clone_from(class),
                Setting::Tags => self.tags.clone_from(tags),
            }
        }

        // The billing mode may now come from one side, and an index from the other.
        for index in self.indexes.iter_mut().filter(|index| index.is_global) {
            index.throughput = index.throughput.billed_like(self.throughput);
        }
    }

    fn inherit_index_throughput(&mut self, current: &Self) {
        for index in self.indexes.iter_mut().filter(|index| index.is_global) {
            if let Some(existing) = current.index(&index.name) {
                index.throughput = existing.throughput;
            }
        }
    }
}
