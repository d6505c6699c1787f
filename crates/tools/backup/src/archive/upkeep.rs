//! Verifies and prunes an archive. Both need no cluster, and may run beside the archiver.

use std::{collections::BTreeSet, sync::atomic::Ordering::Relaxed};

use dynamo_item::TableId;
use dynamo_table_layer::archive::{Break, Replay};
use jiff::Timestamp;
use serde::Serialize;

use super::{
    Archive, Ending,
    contents::Contents,
    format::{BASE, RecoveryWindow},
    microseconds,
    segments::Reader,
    timestamp,
};
use crate::{
    AffectedKey, Damage, Phase, PruneOptions, Pruned, State, Summary, Verified, error::Result, format::Corruption,
    progress::Meter,
};

/// A base that no recovery window names stays this long, because the archiver may be about to name it.
const ORPHAN_US: u64 = 24 * 3600 * 1_000_000;

/// What `prune` did in an archive.
#[derive(Debug, Clone, Default, Serialize)]
pub struct ArchivePruned {
    /// The number of deleted log segments.
    #[serde(rename = "pieces")]
    pub segments: u64,
    /// Its backups.
    pub backups: Pruned,
}

impl Archive {
    /// Reads all backups and segments back, and checks that no window lacks a change. Adds the findings to `verified`.
    pub async fn verify(&self, affected: &(dyn Fn(AffectedKey) + Sync), verified: &mut Verified) -> Result<()> {
        let archive = Archive { inner: self.inner.with_new_counters(), ..self.clone() };
        let contents = self.contents().await?;
        let has_base = contents.backups.iter().any(|backup| backup.state != State::Unfinished);
        let own = if has_base { self.inner.verify(None, affected).await? } else { self.inner.verify_ledger().await? };
        let inside = |damage: Damage| Damage { object: format!("archive/{}", damage.object), ..damage };
        verified.damage.extend(own.damage.into_iter().map(inside));
        verified.backups.extend(own.backups);
        verified.warnings.extend(own.warnings);
        verified.parts += own.parts;
        verified.read_bytes += own.read_bytes;
        let mut note = |object: &str, problem: String| {
            let backup = "archive".to_owned();
            let object = format!("archive/{object}");
            verified.damage.push(Damage { backup, object, problem, keys: 0, named: false, lost: true });
        };
        contents.unreadable.iter().for_each(|(object, corruption)| note(object, corruption.to_string()));
        for reach in contents.windows.iter().flat_map(|window| contents.joined(window)) {
            if reach.ending == Some(Ending::Damage) {
                note(
                    &reach.window.object(),
                    format!("lacks pieces of {} after {:.0}", reach.window.table, timestamp(reach.until_us)),
                );
            }
        }
        archive.verify_segments(&contents, &mut note).await?;
        verified.pieces = contents.segments.names.len() as u64;
        verified.read_bytes += archive.inner.read_bytes.load(Relaxed);
        Ok(())
    }

    /// Replays each window from each of its bases on, as a restore would.
    async fn verify_segments(&self, contents: &Contents, note: &mut (dyn FnMut(&str, String) + Send)) -> Result<()> {
        let meter = Meter::start(&self.inner.listener, Phase::CheckLog, contents.segments.names.len() as u64);
        let mut replays: Vec<(&RecoveryWindow, Option<Replay>)> =
            contents.windows.iter().map(|window| (window, None)).collect();
        let mut segments = Reader::new(self, contents.segments.names.clone());
        let mut next = 0;
        while let Some((name, segment)) = segments.next().await? {
            meter.add(1, 0, 0);
            for (window, replay) in &mut replays {
                // A hole is reported once, and not again as a gap.
                replay.take_if(|_| name.number > next || segment.is_err());
                if let Some(base) =
                    window.bases.iter().find(|base| base.first_segment == name.number).filter(|_| replay.is_none())
                {
                    *replay = segment
                        .is_ok()
                        .then(|| Replay::new(TableId(window.id), &base.positions, base.from_us, u64::MAX));
                }
                if let (Some(other), Ok(log_segment)) = (replay.as_mut(), &segment)
                    && let Err(why) = other.take(log_segment)
                {
                    let why = if why == Break::Rollback { format!(": {}", Ending::Rollback) } else { String::new() };
                    note(&name.object(), format!("does not follow the pieces before it for {}{why}", window.table));
                    *replay = None;
                }
            }
            next = name.last + 1;
            match segment {
                // `prune` has deleted it since the listing.
                Ok(_) | Err(Corruption::Missing) => {}
                Err(corruption) => note(&name.object(), corruption.to_string()),
            }
        }
        Ok(())
    }

    /// Deletes what no table needs for its period of recovery.
    pub async fn prune(&self, options: &PruneOptions) -> Result<ArchivePruned> {
        self.prune_at(options, Timestamp::now(), &[]).await
    }

    /// Also removes these backups of the API.
    pub(super) async fn prune_at(
        &self,
        options: &PruneOptions,
        now: Timestamp,
        unwanted: &[String],
    ) -> Result<ArchivePruned> {
        let contents = self.contents().await?;
        if let Some((object, corruption)) = contents.unreadable.first() {
            let advice = "nothing of the archive was deleted; put the object back from a copy, or delete it";
            return Err(self.inner.unusable(object, *corruption, advice));
        }
        let now_us = microseconds(now).min(contents.lived_until_us());
        let needed =
            BTreeSet::from_iter(contents.windows.iter().flat_map(|window| needed_bases(&contents, window, now_us)));
        let named =
            BTreeSet::from_iter(contents.windows.iter().flat_map(|window| &window.bases).map(|base| &base.backup));
        let reason = |(Summary { id, finished, .. }, _): &(Summary, State)| {
            let is_new = !named.contains(id) && microseconds(*finished) + ORPHAN_US > now_us;
            match id.starts_with(BASE) {
                true => (needed.contains(id) || is_new).then(|| "a table's period of recovery".to_owned()),
                false => (!unwanted.contains(id)).then(|| "only DeleteBackup removes it".to_owned()),
            }
        };
        let mut pruned = ArchivePruned::default();
        if contents.backups.is_empty() {
            return Ok(pruned);
        }
        pruned.backups = self.inner.prune_by(options, &|backups, _| backups.iter().map(reason).collect()).await?;

        // A base that a restore is reading keeps its segments too.
        let stays = |id: &String| pruned.backups.kept.iter().any(|kept| kept.id == *id);
        let mut ranges = Vec::new();
        let mut objects = Vec::new();
        for window in &contents.windows {
            match window.bases.iter().find(|base| stays(&base.backup)) {
                None if window.end.is_some() => objects.push(window.object()),
                first => {
                    ranges.push(first.map_or(window.first_segment, |base| base.first_segment)..window.end_segment())
                }
            }
        }
        // The last segment stays, so that its number is not used again.
        let older = contents.segments.names.split_last().map_or(&[][..], |(_, older)| older);
        let unused =
            older.iter().filter(|name| !ranges.iter().any(|range| range.start <= name.last && name.number < range.end));
        let unused = Vec::from_iter(unused.map(|name| name.object()));
        if !options.dry_run && pruned.backups.problem.is_none() {
            self.inner.delete_all(&objects).await?;
            self.inner.delete_all(&unused).await?;
        }
        pruned.segments = if pruned.backups.problem.is_none() { unused.len() as u64 } else { 0 };
        Ok(pruned)
    }
}

/// The newest good base from before the window's period, and all later ones. None if the window ended before its
/// period.
fn needed_bases<'a>(contents: &Contents, window: &'a RecoveryWindow, now_us: u64) -> Vec<&'a String> {
    let from_us = now_us.saturating_sub(window.keep_seconds.saturating_mul(1_000_000));
    let reaches = contents.reaches(window);
    let is_old = !reaches.is_empty() && reaches.iter().all(|reach| reach.until_us < from_us);
    if window.end.is_some() && (is_old || window.is_for_backup) {
        return Vec::new();
    }
    let first = reaches.iter().rfind(|reach| reach.base.from_us <= from_us).map_or(0, |reach| reach.base.from_us);
    let is_listed = |id: &String| contents.backups.iter().any(|backup| backup.id == *id);
    window
        .bases
        .iter()
        .filter(|base| base.from_us >= first && is_listed(&base.backup))
        .map(|base| &base.backup)
        .collect()
}
