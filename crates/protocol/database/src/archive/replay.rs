//! Takes the changes of one span up to a time from the archive's pieces.
//!
//! A restore loads a *base*: a backup that began after a [`Mark`], and ended before the time. It then applies the
//! changes in the order in which it gets them. Those that the base has already do no harm, because all later changes
//! of their items follow.

use dynamo_item::TableId;

use super::{Archived, Mark, Piece};

/// The pieces lack changes of a partition, or of an unknown one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap(pub Option<u16>);

/// Reads pieces in their order, from the first one behind a mark.
pub struct Replay {
    span: TableId,
    positions: Mark,
    time_us: u64,
    is_complete: bool,
}

impl Replay {
    /// It has read nothing.
    pub fn new(span: TableId, positions: Mark, time_us: u64) -> Self {
        Self { span, positions, time_us, is_complete: false }
    }

    /// Whether no later piece has a change up to the time.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// The piece's changes to apply. An archiver that starts again repeats some, and these are left out.
    ///
    /// # Errors
    /// A piece before this one is missing.
    pub fn take<'a>(&mut self, piece: &'a Piece) -> Result<Vec<&'a Archived>, Gap> {
        let Some(own) = piece.spans.iter().find(|its| its.span == self.span && !self.is_complete) else {
            return Ok(Vec::new());
        };
        let mut changes = Vec::new();
        for run in &own.runs {
            let reached = self.positions.get_mut(usize::from(run.partition)).filter(|reached| run.after <= **reached);
            let reached = reached.ok_or(Gap(Some(run.partition)))?;
            changes.extend(run.changes.iter().filter(|its| its.position > *reached && its.time_us <= self.time_us));
            *reached = run.last.max(*reached);
        }
        self.is_complete = piece.until_us >= self.time_us;
        if self.is_complete && self.positions.iter().sum::<u64>() < own.positions {
            Err(Gap(None))
        } else {
            Ok(changes)
        }
    }
}
