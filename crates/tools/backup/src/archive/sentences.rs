//! What the archiver tells its user: a sentence for each event, and an error for each reason to stop.

use std::fmt::Display;

use dynamo_archiver::{Event, Failure};
use dynamo_table_layer::archive::orders::Done;

use super::{UncertainPeriod, timestamp};
use crate::{Error, Refusal};

/// `None` if the event is of no interest to users.
pub(super) fn of_event(event: Event<'_, Error>) -> Option<String> {
    Some(match event {
        Event::RoundBegins | Event::RoundCollected { .. } => return None,
        // Users do not see a window that only serves a backup.
        Event::WindowEnds(window, _) | Event::Restorable(window, _) if window.is_for_backup => return None,
        Event::WindowEnds(window, reason) => {
            format!("history {} of the table {} ends here, because {reason}", window.history, window.table)
        }
        Event::Restorable(window, from_us) => {
            // The time is shown in whole seconds, and must not be too early.
            format!("the table {} can be restored from {:.0} on", window.table, timestamp(from_us + 999_999))
        }
        Event::ObjectsLost(window) => format!(
            "the archive of the table {} has lost objects, so it has a gap until a new backup has ended: find out \
             what deletes objects there, and run `dynamo backup verify`",
            window.table
        ),
        Event::ClocksUncertain(uncertainty) => {
            let uncertainty = UncertainPeriod::of(uncertainty);
            format!("the clocks are in doubt {uncertainty}: a restore to such a time is refused; see `dynamo status`")
        }
        Event::OrderDone(Done::Restore { table, failure: None, .. }) => format!("the table {table} is restored"),
        Event::OrderDone(Done::Restore { table, failure: Some(why), .. }) => {
            format!("the table {table} is not restored: {why}")
        }
        Event::OrderDone(Done::Backup { id, .. } | Done::NoBackup(id)) => format!("the backup {id} is finished"),
        Event::BackupFailed { id, why } => format!("the backup {id} has failed: {why}"),
        Event::JobFailed(error) => format!("{error}. The archiver goes on, and tries that again"),
        Event::SessionFailed(error) => format!("{error}. The cluster keeps the changes, and the archiver tries again"),
    })
}

/// The error of an archiver that writes to `location`.
pub(super) fn of_failure(failure: Failure<Error>, location: &dyn Display) -> Error {
    match failure {
        Failure::Host(error) => error,
        Failure::ArchiveEnded => Error::Busy("the cluster's archive was ended".to_owned()),
        Failure::OtherArchiver(other) => Error::Busy(format!(
            "another archiver writes this cluster's changes to {other}: this one stops, and nothing is lost; a \
             cluster has one archiver, so stop that one first, and wait a minute"
        )),
        Failure::OtherCluster(cluster) => {
            let other = match cluster {
                Some(cluster) => format!("the cluster {cluster}"),
                None => "another cluster".to_owned(),
            };
            Error::Busy(format!(
                "{other} has taken the location over: this archiver stops, and what it has stored stays; give this \
                 cluster another location"
            ))
        }
        Failure::WindowLost { table } => {
            let message = format!(
                "{location} has lost the archive of the table {table}: this archiver stops, and the cluster has its \
                 data; find out what deletes objects there, and then make a backup and start the archiver again"
            );
            Error::Refused(Refusal::NoRepository, message)
        }
    }
}
