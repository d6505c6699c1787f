//! Reads backups back, and names the keys that damage affects. It needs no cluster.

use std::{
    collections::{BTreeMap, HashMap},
    sync::atomic::Ordering::Relaxed,
};

use serde::Serialize;

use crate::{
    Label, MissingBackup, Phase, Repository,
    catalog::Entry,
    dataset::{item_format, show_key},
    error::Result,
    format::{
        Corruption,
        manifest::{Group, Manifest},
        names,
        part::{Hashing, Index, Part},
        segment::Layer,
    },
    parts::Inventory,
    progress::Meter,
    repository::optional,
    tasks::{LARGE, compute, concurrently},
};

/// A key in a damaged part.
#[derive(Debug, Clone, Serialize)]
pub struct AffectedKey {
    /// The backup's ID.
    pub backup: String,
    /// The damaged object.
    pub object: String,
    /// The key's bucket or table.
    pub dataset: Label,
    /// The key as printable text.
    pub key: String,
    /// If not, only the index is damaged, and the key can still be restored.
    pub lost: bool,
}

/// A missing or damaged object, and what it means for one backup.
#[derive(Debug, Clone, Serialize)]
pub struct Damage {
    /// The backup's ID.
    pub backup: String,
    /// The object's name within the location.
    pub object: String,
    /// Words that follow the name, such as "is missing".
    pub problem: String,
    /// The number of affected keys. If both objects of a part are damaged, the keys count with the values.
    pub keys: u64,
    /// Whether the keys could be named. That takes the manifest, and one of the part's two objects.
    pub named: bool,
    /// If not, the keys can still be restored.
    pub lost: bool,
}

impl From<MissingBackup> for Damage {
    fn from(MissingBackup { id, object, .. }: MissingBackup) -> Self {
        let problem = "is missing. Put it back, or give the backup up with `dynamo backup prune --forget-missing`";
        Self { backup: id, object, problem: problem.to_owned(), keys: 0, named: false, lost: true }
    }
}

/// The result of a verification.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Verified {
    /// The IDs of the backups, the oldest first.
    pub backups: Vec<String>,
    /// The number of their parts. Each was read once.
    pub parts: u64,
    /// The number of the archive's log segments.
    #[serde(rename = "pieces")]
    pub segments: u64,
    /// The bytes that were read from the store.
    pub read_bytes: u64,
    /// Empty if all is intact.
    pub damage: Vec<Damage>,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}

/// What is wrong with a part.
struct Finding {
    values: Option<Corruption>,
    index: Option<Corruption>,
    /// Whether later commands will know it.
    is_recorded: bool,
}

type AffectedKeyListener<'a> = &'a (dyn Fn(AffectedKey) + Sync);

impl Repository {
    /// Finds only the missing backups. That is all there is to verify in a location without a manifest.
    pub async fn verify_ledger(&self) -> Result<Verified> {
        Ok(Verified { damage: self.missing().await?.into_iter().map(Damage::from).collect(), ..Verified::default() })
    }

    /// Verifies one backup, or all. If the location is writable, it marks damaged parts so that no backup builds on
    /// them.
    pub async fn verify(&self, id: Option<&str>, affected: &(dyn Fn(AffectedKey) + Sync)) -> Result<Verified> {
        let repository = self.with_new_counters();
        let mut entries = repository.find(id).await?;
        entries.reverse();
        let parts = repository.parts_of(&entries).await?;
        let inventory = repository.inventory().await?;
        let meter = Meter::start(&self.listener, Phase::Verify, parts.iter().map(|(part, _)| part.bytes).sum());
        let checks = parts.iter().map(|(part, hashing)| repository.check_part(part, *hashing, &inventory, &meter));
        let findings: HashMap<_, _> = concurrently(LARGE, checks).await?.into_iter().flatten().collect();

        let mut verified = Verified { parts: parts.len() as u64, ..Verified::default() };
        for entry in &entries {
            repository.report_backup(entry, &findings, affected, &mut verified).await?;
        }
        if id.is_none() {
            verified.damage.extend(repository.verify_ledger().await?.damage);
        }
        if findings.values().any(|finding| !finding.is_recorded) {
            verified.warnings.push(format!(
                "the damage could not be recorded in {}, so later backups would use the damaged parts: verify again \
                 with the right to write, or make a backup with --full",
                self.location
            ));
        }
        Ok(Verified { read_bytes: repository.read_bytes.load(Relaxed), ..verified })
    }

    /// Each part of these backups once. A damaged manifest is reported later.
    async fn parts_of(&self, entries: &[Entry]) -> Result<Vec<(Part, Hashing)>> {
        let mut parts = BTreeMap::new();
        for entry in entries {
            let manifest = match self.read_manifest(&entry.object).await? {
                Ok(manifest) => manifest,
                Err(corruption @ Corruption::Newer(_)) => return Err(self.unusable(&entry.object, corruption, "")),
                Err(_) => continue,
            };
            for group in &manifest.groups {
                for Layer { part, .. } in group.layers() {
                    parts.entry(part.name.clone()).or_insert_with(|| (part.clone(), manifest.hashing(group)));
                }
            }
        }
        Ok(parts.into_values().collect())
    }

    /// Reads both objects of a part, and updates their damage marks. Returns the part's name if it is damaged.
    async fn check_part(
        &self,
        part: &Part,
        hashing: Hashing,
        inventory: &Inventory,
        meter: &Meter,
    ) -> Result<Option<(String, Finding)>> {
        let (values, index) = match (self.rebuild_index(part, hashing).await?, self.read_index(part).await?) {
            // The values have passed their checksum, so a difference is the fault of the index.
            (Ok(rebuilt), Ok(index)) => (None, (rebuilt != index).then_some(Corruption::Malformed)),
            (rebuilt, index) => (rebuilt.err(), index.err()),
        };
        let mut is_recorded = true;
        for ((object, _), corruption) in part.objects().into_iter().zip([values, index]) {
            match (corruption, inventory.is_marked(&object)) {
                (Some(corruption), false) => is_recorded &= self.mark(&object, corruption).await,
                // The object was put back from a copy.
                (None, true) => {
                    optional(self.delete(&names::mark(&object))).await;
                }
                _ => {}
            }
        }
        meter.add(part.bytes, part.records.into(), part.bytes);
        if values.is_none() && index.is_none() {
            return Ok(None);
        }
        Ok(Some((part.name.clone(), Finding { values, index, is_recorded })))
    }

    /// Computes a part's index from its values.
    pub(crate) async fn rebuild_index(&self, part: &Part, hashing: Hashing) -> Result<Result<Index, Corruption>> {
        let values = self.read_values(part).await?;
        Ok(compute(move || Ok(values?.index(hashing))).await)
    }

    /// Reads the manifest again, so that only one is in memory, and a backup that was pruned meanwhile is no damage.
    async fn report_backup(
        &self,
        entry: &Entry,
        findings: &HashMap<String, Finding>,
        affected: AffectedKeyListener<'_>,
        verified: &mut Verified,
    ) -> Result<()> {
        let id = &entry.id;
        match self.read_manifest(&entry.object).await? {
            Err(Corruption::Missing) => {
                verified.warnings.push(format!("the backup {id} was removed while it was verified"));
                return Ok(());
            }
            Err(corruption) => {
                let keys = entry.summary.as_ref().map_or(0, |summary| summary.keys());
                verified.damage.push(Damage::unnamed(id, entry.object.clone(), corruption, keys));
            }
            Ok(manifest) => {
                if manifest.summary.partial {
                    verified.warnings.push(format!("the backup {id} is partial: it may lack acknowledged writes"));
                }
                for group in &manifest.groups {
                    for (layers, finding) in damaged_layers(group, findings) {
                        verified
                            .damage
                            .extend(self.name_affected_keys(&manifest, group, &layers, finding, affected).await?);
                    }
                }
            }
        }
        verified.backups.push(id.clone());
        Ok(())
    }

    /// Names the live keys of a damaged part, from the one of its objects that is intact.
    async fn name_affected_keys(
        &self,
        manifest: &Manifest,
        group: &Group,
        layers: &[&Layer],
        finding: &Finding,
        affected: AffectedKeyListener<'_>,
    ) -> Result<Vec<Damage>> {
        let part = &layers[0].part;
        let backup = &manifest.summary.id;
        let lost = finding.values.is_some();
        let intact =
            if lost { self.read_index(part).await? } else { self.rebuild_index(part, manifest.hashing(group)).await? };
        let mut damage = Vec::new();
        for ((object, _), corruption) in part.objects().into_iter().zip([finding.values, finding.index]) {
            if let Some(corruption) = corruption {
                damage.push(Damage::unnamed(backup, object, corruption, 0));
            }
        }

        // The keys count with the first damaged object only.
        let first = &mut damage[0];
        let Ok(Index { digests, keys }) = intact else {
            first.keys = layers.iter().map(|layer| u64::from(layer.records)).sum();
            return Ok(damage);
        };
        first.named = true;
        first.lost = lost;
        let members = manifest.summary.members(&group.name);
        let format = members.first().and_then(|dataset| item_format(&dataset.to_dataset()));
        // A dataset that the summary lacks was deleted during the run, so its records do not count.
        let member_named = |name: &String| members.iter().find(|member| member.name == *name);
        let datasets = Vec::from_iter(digests.names.iter().map(member_named));
        for row in layers.iter().flat_map(|layer| layer.live()) {
            let Some(dataset) = digests.datasets.get(row).and_then(|index| datasets[*index as usize]) else { continue };
            let key = show_key(format.as_ref(), &keys.keys[row], &keys.sort_keys[row]);
            affected(AffectedKey {
                backup: backup.clone(),
                object: first.object.clone(),
                dataset: dataset.label(),
                key,
                lost,
            });
            first.keys += 1;
        }
        Ok(damage)
    }
}

impl Damage {
    fn unnamed(backup: &str, object: String, corruption: Corruption, keys: u64) -> Self {
        Self { backup: backup.to_owned(), object, problem: corruption.to_string(), keys, named: false, lost: true }
    }
}

/// The layers of each damaged part.
fn damaged_layers<'a>(group: &'a Group, findings: &'a HashMap<String, Finding>) -> Vec<(Vec<&'a Layer>, &'a Finding)> {
    let mut parts = BTreeMap::new();
    for layer in group.layers() {
        if let Some(finding) = findings.get(&layer.part.name) {
            let (layers, _) = parts.entry(&layer.part.name).or_insert((Vec::new(), finding));
            layers.push(layer);
        }
    }
    parts.into_values().collect()
}
