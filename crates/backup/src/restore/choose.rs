//! Chooses the backup to restore, and says why if it is not simply the newest.

use crate::{
    Repository, RestoreOptions, State, Summary,
    catalog::{Entry, state_of},
    dataset::enumerate,
    error::{Result, refuse},
    format::{Flaw, manifest::Manifest},
    parts::Inventory,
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
    inventory: &Inventory,
    options: &RestoreOptions,
) -> Result<Choice<'a>> {
    let (mut candidates, mut warnings) = (Vec::new(), Vec::new());
    for entry in entries {
        match &entry.summary {
            Ok(summary) if options.selection.missing_in(&summary.labels()).is_none() => candidates.push(entry),
            Ok(_) => {}
            Err(flaw @ Flaw::Newer(_)) => return Err(repository.unusable(&entry.object, *flaw, "")),
            Err(flaw) => warnings.push(format!("the backup {} may be newer, but its manifest {flaw}", entry.id)),
        }
    }
    let mut passed_over = Vec::new();
    for &entry in &candidates {
        let manifest = repository.read_manifest(&entry.object).await?;
        let state = manifest.as_ref().map_or(State::Unreadable, |manifest| state_of(manifest, inventory).0);
        match manifest {
            Ok(manifest) if state == State::Good || (options.skip_damaged && !manifest.summary.partial) => {
                warnings.extend(passed_over.into_iter().take(3));
                warnings.extend(surprises(&manifest.summary, entries, options));
                return Ok(Choice { entry, manifest, warnings });
            }
            _ => passed_over.push(format!("the newer backup {} is {state}, so it is not used", entry.id)),
        }
    }
    last_resort(repository, candidates.first().copied().unwrap_or(&entries[0]), options).await
}

/// Takes a backup that is not good. The comparison refuses it later if the restore needs a damaged part.
async fn last_resort<'a>(repository: &Repository, entry: &'a Entry, options: &RestoreOptions) -> Result<Choice<'a>> {
    let advice = "nothing was restored; choose another backup with --backup";
    let manifest = repository.read_manifest(&entry.object).await?;
    let manifest = manifest.map_err(|flaw| repository.unusable(&entry.object, flaw, advice))?;
    let (id, labels) = (&entry.id, manifest.summary.labels());
    if let Some(missing) = options.selection.missing_in(&labels) {
        refuse!(NoSuchBackup, "the backup {id} has no {missing}: nothing was restored; it has {}", enumerate(&labels));
    }
    let partial = format!("the backup {id} is partial, so it may lack acknowledged writes");
    if manifest.summary.partial && options.backup.is_none() {
        refuse!(Incomplete, "{partial}, and there is no good one: nothing was restored; accept it with --backup {id}");
    }
    Ok(Choice { entry, warnings: Vec::from_iter(manifest.summary.partial.then_some(partial)), manifest })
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
