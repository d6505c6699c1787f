//! Chooses the backup to restore: the newest one that is not partial.
//!
//! Damage never makes it fall back to an older one, because a script would then lose the writes in between unnoticed.

use crate::{
    Repository, RestoreOptions, Summary,
    catalog::Entry,
    dataset::enumerate,
    error::{Result, refuse},
    format::manifest::Manifest,
};

pub(super) struct Choice<'a> {
    pub entry: &'a Entry,
    pub manifest: Manifest,
    pub warnings: Vec<String>,
}

/// `entries` are the backups that the options allow, the newest first. There is at least one.
pub(super) async fn choose<'a>(
    repository: &Repository,
    entries: &'a [Entry],
    options: &RestoreOptions,
) -> Result<Choice<'a>> {
    let advice = "nothing was restored; choose another backup with --backup";
    let mut candidates = Vec::new();
    for entry in entries {
        // A backup without a readable summary may be the newest.
        let summary = entry.summary.as_ref().map_err(|flaw| repository.unusable(&entry.object, *flaw, advice))?;
        if options.selection.missing_in(&summary.labels()).is_none() {
            candidates.push((entry, summary.partial));
        }
    }
    let (newer, rest) = candidates.split_at(candidates.iter().position(|(_, partial)| !partial).unwrap_or(0));
    let entry = rest.first().map_or(&entries[0], |(entry, _)| *entry);
    let manifest = repository.read_manifest(&entry.object).await?;
    let manifest = manifest.map_err(|flaw| repository.unusable(&entry.object, flaw, advice))?;
    if options.backup.is_none() {
        repository.check_no_newer_is_missing(Some(&manifest.summary)).await?;
    }
    let unused = newer.iter().map(|(entry, _)| format!("the newer backup {} is partial, so it is not used", entry.id));
    let mut warnings = Vec::from_iter(unused.take(3));
    warnings.extend(check(&manifest.summary, options)?);
    warnings.extend(surprises(&manifest.summary, entries, options));
    Ok(Choice { entry, manifest, warnings })
}

/// Refuses a backup that does not fit the options, and warns of a partial one that the user has named.
fn check(backup: &Summary, options: &RestoreOptions) -> Result<Option<String>> {
    let (id, labels) = (&backup.id, backup.labels());
    if let Some(missing) = options.selection.missing_in(&labels) {
        refuse!(NoSuchBackup, "the backup {id} has no {missing}: nothing was restored; it has {}", enumerate(&labels));
    }
    let partial = format!("the backup {id} is partial, so it may lack acknowledged writes");
    if backup.partial && options.backup.is_none() {
        refuse!(Incomplete, "{partial}, and there is no good one: nothing was restored; accept it with --backup {id}");
    }
    Ok(backup.partial.then_some(partial))
}

/// Why the newest backup may not be the one that the user expects.
fn surprises(chosen: &Summary, entries: &[Entry], options: &RestoreOptions) -> Vec<String> {
    let (summaries, mut warnings) = (entries.iter().flat_map(|entry| &entry.summary), Vec::new());
    let Summary { id, cluster, .. } = chosen;
    if let Some(other) = summaries.clone().find(|other| other.cluster != *cluster) {
        let (other, other_id) = (&other.cluster, &other.id);
        warnings.push(format!("the backup {id} is of cluster {cluster}; the newest of cluster {other} is {other_id}"));
    }
    let lacks_some = options.selection.is_everything() && !chosen.everything;
    if let Some(whole) = summaries.clone().find(|other| lacks_some && other.everything) {
        let has = enumerate(&chosen.labels());
        warnings.push(format!("the backup {id} has only {has}; the newest backup of everything is {}", whole.id));
    }
    warnings
}
