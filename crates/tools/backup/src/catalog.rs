//! Finds the backups in a location, and tells their state.

use std::fmt;

use serde::Serialize;

use crate::{
    Repository, Summary,
    error::{Result, refuse},
    format::{
        Corruption,
        manifest::{Header, Manifest},
        names,
    },
    location::Object,
    parts::Inventory,
    tasks::{LARGE, SMALL, compute, concurrently},
};

/// Most summaries end within so many bytes.
const FIRST_READ_BYTES: u64 = 4 << 10;

/// What is known about a backup without reading its parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// All its parts are there, and none is known to be damaged.
    Good,
    /// Its parts are good, but it may lack acknowledged writes.
    Partial,
    /// A part is missing, has the wrong size, or was found damaged.
    Damaged,
    /// Its manifest is damaged, or has a newer format.
    Unreadable,
    /// It is running, or was interrupted.
    Unfinished,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Good => "good",
            Self::Partial => "partial",
            Self::Damaged => "damaged",
            Self::Unreadable => "unreadable",
            Self::Unfinished => "unfinished",
        })
    }
}

/// A backup in a listing.
#[derive(Debug, Clone, Serialize)]
pub struct Listed {
    /// The ID by which commands name the backup.
    pub id: String,
    /// Whether it is known to be damaged or partial.
    pub state: State,
    /// `None` if it can't be read.
    pub summary: Option<Summary>,
    /// Why it is damaged or unreadable.
    pub problem: Option<String>,
}

/// A finished backup.
pub(crate) struct Entry {
    /// The name of its manifest.
    pub object: String,
    pub id: String,
    /// The run that has finished it.
    pub run: String,
    pub summary: Result<Summary, Corruption>,
}

impl Entry {
    /// The name of its receipt in the ledger. `None` if its summary can't be read.
    pub fn receipt(&self) -> Option<String> {
        Some(names::receipt(&self.id, &self.run, self.summary.as_ref().ok()?.sequence))
    }
}

impl Repository {
    /// All backups, the oldest first. Writes nothing.
    pub async fn list(&self) -> Result<Vec<Listed>> {
        self.open().await?;
        let runs = self.runs().await?;
        let catalog = self.catalog().await?;
        let inventory = self.inventory().await?;
        let mut listed = concurrently(LARGE, catalog.iter().map(|entry| self.assess(entry, &inventory))).await?;
        // Of several runs at one backup, the newest one stands for it.
        for summary in runs.into_iter().rev().filter_map(|run| run.summary) {
            if listed.iter().all(|backup| backup.id != summary.id) {
                let id = summary.id.clone();
                listed.push(Listed { id, state: State::Unfinished, summary: Some(summary), problem: None });
            }
        }
        listed.sort_by_key(|backup| backup.summary.as_ref().map(Summary::order));
        Ok(listed)
    }

    /// Reads a backup's manifest, and compares it with the parts that exist.
    pub(crate) async fn assess(&self, entry: &Entry, inventory: &Inventory) -> Result<Listed> {
        let (state, problem) = match self.read_manifest(&entry.object).await? {
            Ok(manifest) => state_of(&manifest, inventory),
            Err(corruption) => (State::Unreadable, Some(format!("{} {corruption}", entry.object))),
        };
        Ok(Listed { id: entry.id.clone(), state, summary: entry.summary.clone().ok(), problem })
    }

    pub(crate) async fn manifest_objects(&self) -> Result<Vec<Object>> {
        let mut objects = self.location.list(names::MANIFESTS).await?;
        objects.retain(|object| names::parse_manifest(&object.name).is_some());
        Ok(objects)
    }

    /// The finished backups, the newest first. Those without a readable summary come last.
    pub(crate) async fn catalog(&self) -> Result<Vec<Entry>> {
        let objects = self.manifest_objects().await?;
        let mut entries = concurrently(SMALL, objects.iter().map(|object| self.entry(object))).await?;
        // `prune` has removed these since the listing.
        entries.retain(|entry| entry.summary != Err(Corruption::Missing));
        entries.sort_by_cached_key(|entry| (entry.summary.as_ref().ok().map(Summary::order), entry.object.clone()));
        entries.reverse();
        Ok(entries)
    }

    async fn entry(&self, object: &Object) -> Result<Entry> {
        let (id, run) = names::parse_manifest(&object.name).expect("other objects were left out");
        let summary = self.read_summary(object).await?;
        Ok(Entry { object: object.name.clone(), id: id.to_owned(), run: run.to_owned(), summary })
    }

    /// Reads only the start of a manifest or checkpoint.
    pub(crate) async fn read_summary(&self, object: &Object) -> Result<Result<Summary, Corruption>> {
        let mut start = self.get_range(&object.name, 0..object.bytes.min(FIRST_READ_BYTES)).await?;
        let end = Header::locate(start.as_deref().unwrap_or_default()).map_or(0, |(range, _)| range.end as u64);
        if end > FIRST_READ_BYTES {
            start = self.get_range(&object.name, 0..object.bytes.min(end)).await?;
        }
        let Some(start) = start else { return Ok(Err(Corruption::Missing)) };
        Ok(Header::decode(&start).map(|(header, _)| header.backup))
    }

    pub(crate) async fn read_manifest(&self, object: &str) -> Result<Result<Manifest, Corruption>> {
        let content = self.get(object).await?;
        Ok(compute(move || Manifest::decode(&content.ok_or(Corruption::Missing)?)).await)
    }

    /// Whether `prune` has removed a backup since it was listed.
    pub(crate) async fn is_removed(&self, entry: &Entry) -> Result<bool> {
        Ok(self.manifest_objects().await?.iter().all(|object| object.name != entry.object))
    }

    /// The finished backups with this ID, or all of them, the newest first. Refuses if there is none.
    pub(crate) async fn find(&self, id: Option<&str>) -> Result<Vec<Entry>> {
        self.open().await?;
        let location = &self.location;
        let mut found = self.catalog().await?;
        found.retain(|entry| id.is_none_or(|id| entry.id == id));
        if !found.is_empty() {
            return Ok(found);
        }

        let mut unfinished = self.runs().await?.into_iter().rev().filter_map(|run| run.summary);
        if let Some(Summary { id, .. }) = unfinished.find(|summary| id.is_none_or(|id| summary.id == id)) {
            refuse!(
                Incomplete,
                "the backup {id} in {location} is unfinished, so it can't be used: wait for it, or run `dynamo backup \
                 create` again if it was interrupted"
            );
        }
        match id {
            Some(id) => refuse!(NoSuchBackup, "{location} has no backup {id}: `dynamo backup list` shows its backups"),
            None => refuse!(
                NoSuchBackup,
                "{location} has no finished backup: if it is a copy, copy the folder `manifests`, too"
            ),
        }
    }
}

/// A backup's state, and why it is damaged.
pub(crate) fn state_of(manifest: &Manifest, inventory: &Inventory) -> (State, Option<String>) {
    match inventory.first_problem(manifest) {
        Some(problem) => (State::Damaged, Some(problem)),
        None if manifest.summary.partial => (State::Partial, None),
        None => (State::Good, None),
    }
}
