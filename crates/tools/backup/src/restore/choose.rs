//! Chooses the backup to restore: the newest one that has the selected datasets.
//!
//! It never falls back to an older one, because a script would then lose the writes in between unnoticed. If the newest
//! one is damaged, was made with best effort, or lacks datasets of older ones, the user has to name a backup.

use crate::{
    Label, Repository, RestoreOptions, Summary,
    catalog::Entry,
    dataset::list_labels,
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
        let summary =
            entry.summary.as_ref().map_err(|corruption| repository.unusable(&entry.object, *corruption, advice))?;
        if options.selection.missing_in(&summary.labels()).is_none() {
            candidates.push((entry, summary));
        }
    }
    // If no backup has the selection, the newest one gives the refusal below.
    let entry = candidates.first().map_or(&entries[0], |(entry, _)| *entry);
    let manifest = repository.read_manifest(&entry.object).await?;
    let manifest = manifest.map_err(|corruption| repository.unusable(&entry.object, corruption, advice))?;
    let backup = &manifest.summary;
    let labels = backup.labels();
    if let Some(missing) = options.selection.missing_in(&labels) {
        let id = &backup.id;
        refuse!(
            NoSuchBackup,
            "the backup {id} has no {missing}: nothing was restored; it has {}",
            list_labels(&labels)
        );
    }

    let older = Vec::from_iter(candidates.iter().skip(1).map(|(_, summary)| *summary));
    if options.backup.is_none() {
        repository.check_no_newer_is_missing(Some(backup)).await?;
        check_is_no_best_effort(backup, older.iter().copied().find(|other| !other.is_best_effort()))?;
        check_has_everything(backup, &older, options)?;
    }
    let mut warnings = Vec::from_iter(partial_warning(backup, options));
    if let Some(other) = older.iter().find(|other| other.identity() != backup.identity()) {
        warnings.push(format!(
            "the backup {} is of cluster {}; the newest of cluster {} is {}",
            backup.id,
            backup.identity(),
            other.identity(),
            other.id
        ));
    }
    Ok(Choice { entry, manifest, warnings })
}

/// Such a backup may lack any write, and `older` lacks all later ones. Only the user knows which is worse.
pub(crate) fn check_is_no_best_effort(newest: &Summary, older: Option<&Summary>) -> Result<()> {
    if newest.is_best_effort() {
        let id = &newest.id;
        let other = older.map(|older| format!(", or take the older one with --backup {}", older.id));
        refuse!(
            Incomplete,
            "the backup {id} is partial, so it may lack acknowledged writes: nothing was restored; accept it with \
             --backup {id}{}",
            other.unwrap_or_default()
        );
    }
    Ok(())
}

/// A restore of everything must not succeed with a backup of one bucket.
fn check_has_everything(newest: &Summary, older: &[&Summary], options: &RestoreOptions) -> Result<()> {
    if newest.everything || !options.selection.is_everything() {
        return Ok(());
    }
    let labels = newest.labels();
    for other in older {
        let mut filled = other.datasets.iter().filter(|dataset| dataset.keys > 0);
        if let Some(lacking) = filled.find(|dataset| !labels.contains(&dataset.label())) {
            refuse!(
                Incomplete,
                "the newest backup {} has only {}, and the backup {} also has the {}: nothing was restored; choose one \
                 with --backup, or name what you need with --bucket and --table",
                newest.id,
                list_labels(&labels),
                other.id,
                lacking.label()
            );
        }
    }
    Ok(())
}

fn partial_warning(backup: &Summary, options: &RestoreOptions) -> Option<String> {
    let id = &backup.id;
    if backup.is_best_effort() {
        return Some(format!("the backup {id} is partial, so it may lack acknowledged writes"));
    }
    let buckets = backup.partial_buckets.iter().map(|name| Label { name: name.clone(), dynamodb: false });
    let selected = Vec::from_iter(buckets.filter(|label| options.selection.includes(label)));
    if selected.is_empty() {
        return None;
    }
    Some(format!(
        "the backup {id} is partial: a node was down, so it may lack acknowledged writes of the {}",
        list_labels(&selected)
    ))
}
