//! Verifies an archive: it reads all backups and log segments back, and replays each window as a restore would.
//!
//! This needs no cluster, and may run beside the archiver.

use std::sync::atomic::Ordering::Relaxed;

use dynamo_archiver::{Contents, Ending, LogSegmentName, RecoveryWindow};
use dynamo_item::TableId;
use dynamo_table_layer::archive::{Break, LogSegment, Replay};

use super::{
    Archive,
    contents::{Inspection, UnreadableWindow},
    segments::SegmentReader,
    timestamp,
};
use crate::{AffectedKey, Damage, Phase, State, Verified, error::Result, format::Corruption, progress::Meter};

impl Archive {
    /// Reads all backups and segments back, and checks that no window lacks a change. Adds the findings to `verified`.
    pub async fn verify(&self, affected: &(dyn Fn(AffectedKey) + Sync), verified: &mut Verified) -> Result<()> {
        let Inspection { contents, unreadable, backups } = self.inspect().await?;

        let has_backup = backups.iter().any(|backup| backup.state != State::Unfinished);
        let of_backups =
            if has_backup { self.inner.verify(None, affected).await? } else { self.inner.verify_ledger().await? };
        for damage in of_backups.damage {
            verified.damage.push(Damage { object: path_in_location(&damage.object), ..damage });
        }
        verified.backups.extend(of_backups.backups);
        verified.warnings.extend(of_backups.warnings);
        verified.parts += of_backups.parts;
        verified.read_bytes += of_backups.read_bytes;

        for UnreadableWindow { object, corruption } in &unreadable {
            verified.damage.push(log_damage(object, corruption.to_string()));
        }
        // The listing alone shows the segments that are missing.
        for reach in contents.windows.iter().flat_map(|window| contents.joined(window)) {
            if reach.ending == Some(Ending::Damage) {
                let problem = format!("lacks pieces of {} after {:.0}", reach.window.table, timestamp(reach.until_us));
                verified.damage.push(log_damage(&reach.window.object(), problem));
            }
        }

        // New counters, so that they have only the bytes of the segments.
        let counted = Archive { inner: self.inner.with_new_counters(), ..self.clone() };
        counted.verify_segments(&contents, &mut verified.damage).await?;
        verified.segments = contents.segments.names.len() as u64;
        verified.read_bytes += counted.inner.read_bytes.load(Relaxed);
        Ok(())
    }

    /// Reads each segment once, and gives it to the replays of all windows.
    async fn verify_segments(&self, contents: &Contents, damage: &mut Vec<Damage>) -> Result<()> {
        let meter = Meter::start(&self.inner.listener, Phase::CheckLog, contents.segments.names.len() as u64);
        let mut checks = Vec::from_iter(contents.windows.iter().map(|window| WindowCheck { window, replay: None }));
        let mut reader = SegmentReader::new(self, contents.segments.names.clone());
        let mut expected_number = 0;
        while let Some((name, segment)) = reader.next().await? {
            meter.add(1, 0, 0);
            // A missing or damaged segment is reported once, and not again as a gap in each replay.
            if name.number > expected_number || segment.is_err() {
                for check in &mut checks {
                    check.replay = None;
                }
            }
            expected_number = name.last + 1;

            match segment {
                Ok(segment) => {
                    for check in &mut checks {
                        if let Err(problem) = check.take(name, &segment) {
                            damage.push(log_damage(&name.object(), problem));
                        }
                    }
                }
                // `prune` has deleted it since the listing.
                Err(Corruption::Missing) => {}
                Err(corruption) => damage.push(log_damage(&name.object(), corruption.to_string())),
            }
        }
        Ok(())
    }
}

/// Replays one window from its first base on. After a break it begins again at the next base.
struct WindowCheck<'a> {
    window: &'a RecoveryWindow,
    /// `None` while it waits for the first segment of a base.
    replay: Option<Replay>,
}

impl WindowCheck<'_> {
    /// The error says why the segment does not continue the replay.
    fn take(&mut self, name: LogSegmentName, segment: &LogSegment) -> Result<(), String> {
        if self.replay.is_none()
            && let Some(base) = self.window.bases.iter().find(|base| base.first_segment == name.number)
        {
            self.replay = Some(Replay::new(TableId(self.window.id), &base.positions, base.from_us, u64::MAX));
        }
        let Some(replay) = &mut self.replay else { return Ok(()) };
        let Err(why) = replay.take(segment) else { return Ok(()) };

        self.replay = None;
        let why = if why == Break::Rollback { format!(": {}", Ending::Rollback) } else { String::new() };
        Err(format!("does not follow the pieces before it for {}{why}", self.window.table))
    }
}

/// The finding for a recovery window or a log segment. It belongs to no backup, and names no keys.
fn log_damage(object: &str, problem: String) -> Damage {
    let object = path_in_location(object);
    Damage { backup: "archive".to_owned(), object, problem, keys: 0, named: false, lost: true }
}

fn path_in_location(object: &str) -> String {
    format!("archive/{object}")
}
