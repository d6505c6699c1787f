//! Prunes an archive: it deletes the bases, recovery windows and log segments that no table's period of recovery needs.
//!
//! This needs no cluster, and may run beside the archiver.

use std::{collections::BTreeSet, ops::Range};

use dynamo_archiver::{Contents, RecoveryWindow};
use jiff::Timestamp;
use serde::Serialize;

use super::{
    Archive,
    contents::{Inspection, UnreadableWindow},
    format::BASE,
    microseconds,
};
use crate::{KeptBackup, PruneOptions, Pruned, State, Summary, error::Result};

/// A base that no recovery window names stays this long, because the archiver may be about to name it.
const ORPHAN_US: u64 = 24 * 3600 * 1_000_000;

/// What `prune` did in an archive.
#[derive(Debug, Clone, Default, Serialize)]
pub struct ArchivePruned {
    /// The number of deleted log segments.
    #[serde(rename = "pieces")]
    pub segments: u64,
    /// What became of the backups within the archive.
    pub backups: Pruned,
}

impl Archive {
    /// Deletes what no table needs for its period of recovery.
    pub async fn prune(&self, options: &PruneOptions) -> Result<ArchivePruned> {
        self.prune_at(options, Timestamp::now(), &[]).await
    }

    /// The same at a given time. It also removes the `unwanted` backups of the API.
    pub(super) async fn prune_at(
        &self,
        options: &PruneOptions,
        now: Timestamp,
        unwanted: &[String],
    ) -> Result<ArchivePruned> {
        let Inspection { contents, unreadable, .. } = self.inspect().await?;
        // An unreadable window may need any base and any segment.
        if let Some(UnreadableWindow { object, corruption }) = unreadable.first() {
            let advice = "nothing of the archive was deleted; put the object back from a copy, or delete it";
            return Err(self.inner.unusable(object, *corruption, advice));
        }
        if contents.backups.is_empty() {
            return Ok(ArchivePruned::default());
        }

        let retention = Retention::new(&contents, microseconds(now).min(contents.lived_until_us()), unwanted);
        let reason_to_keep = |(backup, _): &(Summary, State)| retention.reason_to_keep(backup);
        let backups = self.inner.prune_by(options, &|backups, _| backups.iter().map(reason_to_keep).collect()).await?;
        if backups.problem.is_some() {
            return Ok(ArchivePruned { segments: 0, backups });
        }

        // What is left of the backups decides, because a base that a restore is reading stays, and needs its segments.
        let unused = UnusedObjects::find(&contents, &backups.kept);
        if !options.dry_run {
            self.inner.delete_all(&unused.windows).await?;
            self.inner.delete_all(&unused.segments).await?;
        }
        Ok(ArchivePruned { segments: unused.segments.len() as u64, backups })
    }
}

/// Decides which backups of an archive stay.
struct Retention<'a> {
    now_us: u64,
    /// The bases that any window names.
    named: BTreeSet<&'a String>,
    /// The bases that a window needs for its period of recovery.
    needed: BTreeSet<&'a String>,
    /// The backups of the API that clients have deleted.
    unwanted: &'a [String],
}

impl<'a> Retention<'a> {
    fn new(contents: &'a Contents, now_us: u64, unwanted: &'a [String]) -> Self {
        let named = contents.windows.iter().flat_map(|window| &window.bases).map(|base| &base.backup).collect();
        let needed = contents.windows.iter().flat_map(|window| needed_bases(contents, window, now_us)).collect();
        Self { now_us, named, needed, unwanted }
    }

    /// `None` if the backup may go.
    fn reason_to_keep(&self, Summary { id, finished, .. }: &Summary) -> Option<String> {
        if id.starts_with(BASE) {
            let is_new = !self.named.contains(id) && microseconds(*finished) + ORPHAN_US > self.now_us;
            if self.needed.contains(id) || is_new {
                return Some("a table's period of recovery".to_owned());
            }
        } else if !self.unwanted.contains(id) {
            return Some("only DeleteBackup removes it".to_owned());
        }
        None
    }
}

/// The newest good base from before the window's period, and all later ones. None if the window ended before its
/// period.
fn needed_bases<'a>(contents: &Contents, window: &'a RecoveryWindow, now_us: u64) -> Vec<&'a String> {
    let period_from_us = now_us.saturating_sub(window.keep_seconds.saturating_mul(1_000_000));
    let reaches = contents.reaches(window);
    let is_old = !reaches.is_empty() && reaches.iter().all(|reach| reach.until_us < period_from_us);
    if window.end.is_some() && (is_old || window.is_for_backup) {
        return Vec::new();
    }

    let last_before_period = reaches.iter().rfind(|reach| reach.base.from_us <= period_from_us);
    let first_us = last_before_period.map_or(0, |reach| reach.base.from_us);
    let needed = window.bases.iter().filter(|base| base.from_us >= first_us && contents.backups.contains(&base.backup));
    needed.map(|base| &base.backup).collect()
}

/// The names of the objects that no restore can use.
struct UnusedObjects {
    windows: Vec<String>,
    segments: Vec<String>,
}

impl UnusedObjects {
    /// `kept` are the backups that stay.
    fn find(contents: &Contents, kept: &[KeptBackup]) -> Self {
        let mut windows = Vec::new();
        let mut used_numbers: Vec<Range<u64>> = Vec::new();
        for window in &contents.windows {
            let first_kept = window.bases.iter().find(|base| kept.iter().any(|kept| kept.id == base.backup));
            match first_kept {
                Some(base) => used_numbers.push(base.first_segment..window.end_segment()),
                // A live window will get a base, whose replay may begin at any of its segments.
                None if window.end.is_none() => used_numbers.push(window.segments()),
                None => windows.push(window.object()),
            }
        }

        let mut segments = Vec::new();
        // The last segment stays, so that its number is not used again.
        if let Some((_last, older)) = contents.segments.names.split_last() {
            for name in older {
                let is_used = used_numbers.iter().any(|used| used.start <= name.last && name.number < used.end);
                if !is_used {
                    segments.push(name.object());
                }
            }
        }
        Self { windows, segments }
    }
}
