//! What an archive holds, and to which times that lets its tables be restored. No piece is read for this.

use std::collections::BTreeSet;

use dynamo_database::archive::desk::Window;
use jiff::Timestamp;
use serde::Serialize;

use super::{
    Archive, Ending,
    format::{BASE, Base, PIECES, PieceName, SPANS, Span},
    timestamp,
};
use crate::{
    Listed, State,
    error::Result,
    format::Flaw,
    tasks::{SMALL, concurrently},
};

#[derive(Default)]
pub(super) struct Contents {
    /// In the order in which they began.
    pub spans: Vec<Span>,
    /// The objects of those that can't be read.
    pub unreadable: Vec<(String, Flaw)>,
    /// In order.
    pub pieces: Vec<PieceName>,
    pub piece_bytes: u64,
    pub backups: Vec<Listed>,
    /// The IDs of those without known damage.
    pub good: BTreeSet<String>,
}

/// The times that one base, or several in a row, lead to.
#[derive(Clone, Copy)]
pub(super) struct Reach<'a> {
    pub span: &'a Span,
    /// The first of them.
    pub base: &'a Base,
    pub until_us: u64,
    /// Why it ends there. `None` while the archiver goes on.
    pub ending: Option<Ending>,
}

/// The times to which a table can be restored without a gap.
#[derive(Debug, Clone, Serialize)]
pub struct Period {
    /// The table's name.
    pub table: String,
    /// Its cluster.
    pub cluster: String,
    /// The first whole second.
    pub from: Timestamp,
    /// The last one.
    pub until: Timestamp,
    /// Why it ends there. `None` while the archiver goes on.
    pub ending: Option<Ending>,
}

/// What `list` shows of an archive.
#[derive(Debug, Clone, Default)]
pub struct ArchiveListing {
    /// By table and time.
    pub periods: Vec<Period>,
    /// The backups that calls of the DynamoDB API have made.
    pub backups: Vec<Listed>,
    /// The size of all pieces.
    pub piece_bytes: u64,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}

impl Archive {
    /// An empty listing if the location has no archive.
    pub async fn list(&self) -> Result<ArchiveListing> {
        let contents = self.contents().await?;
        let unreadable = contents.unreadable.iter().map(|(object, flaw)| format!("{} {flaw}", self.inner.url(object)));
        let damaged = contents.backups.iter().filter_map(|its| Some(format!("{}: {}", its.id, its.problem.as_ref()?)));
        let warnings = unreadable.chain(damaged).collect();
        let mut periods = Vec::from_iter(contents.spans.iter().flat_map(|span| contents.periods(span)));
        periods.sort_by(|one, other| (&one.table, one.from).cmp(&(&other.table, other.from)));
        let backups = contents.backups.into_iter().filter(|backup| !backup.id.starts_with(BASE)).collect();
        Ok(ArchiveListing { periods, backups, piece_bytes: contents.piece_bytes, warnings })
    }

    pub(super) async fn contents(&self) -> Result<Contents> {
        let mut contents = Contents::default();
        if !self.exists().await? {
            return Ok(contents);
        }
        // The pieces first, because a span is written before its first piece, and before the first one without it.
        for object in self.inner.location.list(PIECES).await? {
            if let Some(name) = PieceName::parse(&object.name) {
                contents.pieces.push(name);
                contents.piece_bytes += object.bytes;
            }
        }
        contents.pieces.sort_unstable();
        (contents.spans, contents.unreadable) = self.spans().await?;
        contents.backups = self.inner.list().await?;
        contents.good =
            contents.backups.iter().filter(|its| its.state == State::Good).map(|its| its.id.clone()).collect();
        Ok(contents)
    }

    /// As in [`Contents`]: the spans, and the objects that can't be read.
    pub(super) async fn spans(&self) -> Result<(Vec<Span>, Vec<(String, Flaw)>)> {
        let objects = self.inner.location.list(SPANS).await?;
        let objects =
            Vec::from_iter(objects.into_iter().map(|object| object.name).filter(|name| Span::is_object(name)));
        let read = |name: String| async move { Ok((self.inner.get(&name).await?, name)) };
        let (mut spans, mut unreadable) = (Vec::new(), Vec::new());
        for (content, name) in concurrently(SMALL, objects.into_iter().map(read)).await? {
            match content.as_deref().map(Span::decode) {
                Some(Ok(span)) => spans.push(span),
                Some(Err(flaw)) => unreadable.push((name, flaw)),
                None => {}
            }
        }
        spans.sort_by_key(|span| (span.first_piece, span.id));
        Ok((spans, unreadable))
    }
}

impl Contents {
    /// The pieces of a span from a number on, up to the first one that is missing.
    pub fn pieces_from(&self, span: &Span, first: u64) -> &[PieceName] {
        let rest = &self.pieces[self.pieces.partition_point(|name| name.number < first)..];
        let mut next = first;
        let mut follows = |name: &&PieceName| {
            let follows = name.number <= next && name.number < span.end_piece();
            next = name.number + 1;
            follows
        };
        &rest[..rest.iter().take_while(&mut follows).count()]
    }

    /// Whether no piece is missing from a number on.
    pub fn is_whole_from(&self, first: u64) -> bool {
        let rest = &self.pieces[self.pieces.partition_point(|name| name.number < first)..];
        let begins = rest.first().is_none_or(|name| name.number == first);
        begins && rest.windows(2).all(|pair| pair[1].number <= pair[0].number + 1)
    }

    /// The archive has all changes of the tables that it follows up to this time. 0 if it has no piece.
    pub fn until_us(&self) -> u64 {
        // A lock may keep a round below the one before it, but not for long.
        self.pieces.iter().rev().take(1000).map(|name| name.until_us).max().unwrap_or(0)
    }

    /// The number of the next piece.
    pub fn next_piece(&self) -> u64 {
        let numbers = self.spans.iter().map(|span| span.end.map_or(span.first_piece, |end| end.piece));
        numbers.chain(self.pieces.last().map(|name| name.number + 1)).max().unwrap_or(0)
    }

    /// How far each good base of a span reaches.
    pub fn reaches<'a>(&self, span: &'a Span) -> Vec<Reach<'a>> {
        let reach = |base: &'a Base| {
            let pieces = self.pieces_from(span, base.first_piece);
            let next = pieces.last().map_or(base.first_piece, |name| name.number + 1);
            let is_whole = next >= span.end_piece().min(self.next_piece());
            let ending = if is_whole { span.end.map(|end| end.reason) } else { Some(Ending::Damage) };
            Reach { span, base, until_us: pieces.iter().map(|name| name.until_us).max().unwrap_or(0), ending }
        };
        span.bases.iter().filter(|base| self.good.contains(&base.backup)).map(reach).collect()
    }

    /// The same, with those joined that overlap, and without the empty ones.
    pub fn joined<'a>(&self, span: &'a Span) -> Vec<Reach<'a>> {
        let mut joined: Vec<Reach<'_>> = Vec::new();
        for reach in self.reaches(span).into_iter().filter(|reach| reach.base.from_us <= reach.until_us) {
            match joined.last_mut().filter(|last| reach.base.from_us <= last.until_us) {
                Some(last) => (last.until_us, last.ending) = (reach.until_us, reach.ending),
                None => joined.push(reach),
            }
        }
        joined
    }

    pub fn periods(&self, span: &Span) -> Vec<Period> {
        const SECOND_US: u64 = 1_000_000;
        let period = |Reach { base, until_us, ending, .. }: Reach<'_>| Period {
            table: span.table.clone(),
            cluster: span.cluster.clone(),
            from: timestamp(base.from_us.next_multiple_of(SECOND_US)),
            until: timestamp(until_us / SECOND_US * SECOND_US),
            ending,
        };
        self.joined(span).into_iter().map(period).filter(|period| period.from <= period.until).collect()
    }

    /// For the API's calls.
    pub fn windows(&self) -> Vec<Window> {
        let window = |Reach { span, base, until_us, ending }: Reach<'_>| Window {
            table: span.table.clone(),
            table_id: span.table_id,
            template: span.definition.clone(),
            span: span.id,
            from_us: base.from_us,
            until_us: ending.map(|_| until_us),
        };
        self.spans.iter().flat_map(|span| self.joined(span)).map(window).collect()
    }
}
