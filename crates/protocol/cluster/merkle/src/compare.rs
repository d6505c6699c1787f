//! The initiator's check of a response about pages, which also lists the differences. The peer may send anything, so
//! every position and key is checked against the request.

use crate::exchange::{Difference, KeyHash, PeerError, check_keys, check_size};
use crate::message::{Covered, Entry, Key, LeafDiff, LeafPage};
use crate::shape::Shape;

/// The result of a response about pages.
#[derive(Debug, Default)]
pub(crate) struct Compared {
    /// Keys of which the peer has another state, or that only the peer has.
    pub(crate) want: Vec<Difference>,
    /// Keys of which this node has another state, or that only this node has.
    pub(crate) offer: Vec<Difference>,
    /// How many pages were compared, at least in part. Never 0.
    pub(crate) pages: usize,
    /// If set, the last of these pages has to be continued after this key, which is beyond the page's beginning.
    pub(crate) resume_after: Option<Key>,
}

/// Checks the `diffs` that answer `pages`, and lists the differences.
pub(crate) fn compare(
    hash: KeyHash,
    shape: Shape,
    pages: &[LeafPage],
    diffs: Vec<LeafDiff>,
) -> Result<Compared, PeerError> {
    check_extent(pages, &diffs)?;
    let mut compared = Compared { pages: diffs.len(), ..Compared::default() };
    for (page, diff) in pages.iter().zip(diffs) {
        check_keys(hash, shape, page.leaf, page.after.as_deref(), &diff.extra)?;
        check_covered(hash, shape, page, &diff)?;
        add_own_entries(page, &diff, &mut compared)?;

        for Entry { key, digest } in diff.extra {
            // An extra key is one that the page does not have.
            if page.entries.binary_search_by(|entry| entry.key.cmp(&key)).is_ok() {
                return Err(PeerError::Contradiction);
            }
            compared.want.push(Difference { key, mine: None, theirs: Some(digest) });
        }

        compared.resume_after = match (diff.covered, page.entries.last()) {
            (Covered::UpTo(key), _) => Some(key),
            // The peer has covered the page, but the page did not reach the end of its leaf.
            (Covered::Whole, Some(last)) if !page.end => Some(last.key.clone()),
            (Covered::Whole, _) => None,
        };
    }
    Ok(compared)
}

/// Checks that at least one page is answered, that only the last diff is partial, and that the response is not too
/// large.
fn check_extent(pages: &[LeafPage], diffs: &[LeafDiff]) -> Result<(), PeerError> {
    let Some((_, all_but_last)) = diffs.split_last() else { return Err(PeerError::Contradiction) };
    if diffs.len() > pages.len() || all_but_last.iter().any(|diff| diff.covered != Covered::Whole) {
        return Err(PeerError::Contradiction);
    }
    check_size(diffs.iter().flat_map(|diff| &diff.extra))
}

/// Checks that what is covered lies within the page's range and moves on, and that no named key lies beyond it.
fn check_covered(hash: KeyHash, shape: Shape, page: &LeafPage, diff: &LeafDiff) -> Result<(), PeerError> {
    let range_end = if page.end { None } else { page.entries.last().map(|entry| &entry.key) };
    let covered_end = match &diff.covered {
        Covered::Whole => range_end,
        Covered::UpTo(key) => {
            check_keys(hash, shape, page.leaf, page.after.as_deref(), &[Entry { key: key.clone(), digest: 0 }])?;
            if range_end.is_some_and(|end| key > end) {
                return Err(PeerError::Contradiction);
            }
            Some(key)
        }
    };
    let Some(covered_end) = covered_end else { return Ok(()) };

    // The three lists must be sorted, which other checks ensure. So the last key of each is enough.
    let entry_at = |position: u32| page.entries.get(position as usize);
    let last_missing = diff.missing.last().and_then(|position| entry_at(*position));
    let last_differing = diff.differing.last().and_then(|(position, _)| entry_at(*position));
    if [last_missing, last_differing, diff.extra.last()].into_iter().flatten().any(|entry| entry.key > *covered_end) {
        return Err(PeerError::Contradiction);
    }
    Ok(())
}

/// Adds what the peer says about the page's own entries.
fn add_own_entries(page: &LeafPage, diff: &LeafDiff, compared: &mut Compared) -> Result<(), PeerError> {
    let in_order = diff.missing.is_sorted_by(|one, next| one < next);
    if !in_order || !diff.differing.is_sorted_by(|one, next| one.0 < next.0) {
        return Err(PeerError::Unsorted);
    }

    let entry = |position: u32| page.entries.get(position as usize).ok_or(PeerError::OutOfRange);
    for &position in &diff.missing {
        let Entry { key, digest } = entry(position)?.clone();
        compared.offer.push(Difference { key, mine: Some(digest), theirs: None });
    }
    for &(position, theirs) in &diff.differing {
        let Entry { key, digest } = entry(position)?.clone();
        if theirs == digest || diff.missing.binary_search(&position).is_ok() {
            return Err(PeerError::Contradiction);
        }
        let difference = Difference { key, mine: Some(digest), theirs: Some(theirs) };
        compared.want.push(difference.clone());
        compared.offer.push(difference);
    }
    Ok(())
}
