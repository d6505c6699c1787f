//! Document paths such as `a.b[2]`, and projections, which are lists of them.

use std::fmt;

use bytes::Bytes;
use dynamo_item::{enum_codec, struct_codec};

use crate::{
    error::{Result, ensure, refuse},
    value::{Document, LEVEL_MAX, Type, Value, text, wrap, write_bytes},
};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Segment {
    Name(Bytes),
    Index(u32),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Path(pub Vec<Segment>);

/// Sorted paths. None lies inside another.
#[derive(Debug, Clone)]
pub(crate) struct Projection(Vec<Path>);

enum_codec!(Segment { 1 => Name(name), 2 => Index(index) });
struct_codec!(Path { 0 });
struct_codec!(Projection { 0 });

/// A borrowed [`Segment`]: the name or the index of a value in its map or list. It sorts as that does.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SegmentRef<'a> {
    Name(&'a [u8]),
    Index(u32),
}

impl SegmentRef<'_> {
    /// Writes what stands before the value.
    pub fn write(self, out: &mut Vec<u8>) {
        if let SegmentRef::Name(name) = self {
            write_bytes(name, out);
        }
    }

    /// The type of the values that have such a child.
    pub fn container(self) -> Type {
        if matches!(self, SegmentRef::Name(_)) { Type::Map } else { Type::List }
    }
}

/// The values in a map or list, in the order of their segments.
pub(super) fn children(value: Value<'_>) -> impl Iterator<Item = (SegmentRef<'_>, Value<'_>)> {
    // A set has elements too, but no path leads into it.
    let elements = value.elements().take_while(move |_| value.kind == Type::List);
    let entries = value.entries().map(|(name, child)| (SegmentRef::Name(name), child));
    entries.chain((0..).map(SegmentRef::Index).zip(elements))
}

impl Path {
    pub fn new(segments: Vec<Segment>) -> Result<Path> {
        let levels = segments.len();
        ensure!(levels <= LEVEL_MAX, "The document path has too many nesting levels; nesting levels: {levels}");
        Ok(Path(segments))
    }

    /// Its last name, with the indexes after that: `b[2]` for `a.b[2]`.
    pub fn last_name(&self) -> Vec<u8> {
        let mut last = Vec::new();
        for segment in &self.0 {
            match segment {
                Segment::Name(name) => last = name.to_vec(),
                Segment::Index(index) => last.extend(format!("[{index}]").bytes()),
            }
        }
        last
    }

    pub fn of_attribute(name: &[u8]) -> Path {
        Path(vec![Segment::Name(Bytes::copy_from_slice(name))])
    }

    /// The item's attribute in which the path begins.
    pub fn attribute(&self) -> &[u8] {
        if let Some(Segment::Name(name)) = self.0.first() { name } else { &[] }
    }

    pub(super) fn segment_at(&self, depth: usize) -> Option<SegmentRef<'_>> {
        self.0.get(depth).map(|segment| match segment {
            Segment::Name(name) => SegmentRef::Name(name),
            Segment::Index(index) => SegmentRef::Index(*index),
        })
    }

    /// The value at this path.
    pub fn find<'a>(&self, item: &'a Document) -> Option<Value<'a>> {
        self.0.iter().try_fold(item.root(), |value, segment| match segment {
            Segment::Name(name) => value.get(name),
            Segment::Index(index) if value.kind == Type::List => value.elements().nth(*index as usize),
            Segment::Index(_) => None,
        })
    }

    /// Refuses two paths that can't be in one expression. In a sorted list it is enough to check neighbours.
    pub(super) fn check_apart(&self, other: &Path) -> Result<()> {
        // The first segment in which they differ decides. Without one, a path lies inside the other.
        let fault = match self.0.iter().zip(&other.0).find(|(left, right)| left != right) {
            Some((Segment::Name(_), Segment::Name(_)) | (Segment::Index(_), Segment::Index(_))) => return Ok(()),
            Some(_) => "conflict",
            None => "overlap",
        };
        refuse!(
            "Two document paths {fault} with each other; must remove or rewrite one of these paths; path one: {self}, \
             path two: {other}"
        );
    }
}

impl fmt::Display for Path {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let segments = self.0.iter().map(|segment| match segment {
            Segment::Name(name) => text(name).into_owned(),
            Segment::Index(index) => format!("[{index}]"),
        });
        write!(formatter, "[{}]", segments.collect::<Vec<_>>().join(", "))
    }
}

impl Projection {
    pub fn new(mut paths: Vec<Path>) -> Result<Projection> {
        paths.sort_unstable();
        for pair in paths.windows(2) {
            pair[0].check_apart(&pair[1])?;
        }
        Ok(Projection(paths))
    }

    /// Whole attributes. A name may be repeated.
    pub fn of_attributes<'a>(names: impl Iterator<Item = &'a [u8]>) -> Projection {
        let mut paths: Vec<_> = names.map(Path::of_attribute).collect();
        paths.sort_unstable();
        paths.dedup();
        Projection(paths)
    }

    /// The attribute in which each path begins.
    pub fn attributes(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(Path::attribute)
    }

    pub fn apply(&self, item: &Document) -> Document {
        let mut out = Document::begin(128);
        project(item.root(), &self.0, 0, &mut out);
        Document::finish(out).expect("a part of a document is no deeper than the whole")
    }
}

/// Writes the payload of `value` with only these paths, which all lead through it.
fn project(value: Value<'_>, mut paths: &[Path], depth: usize, out: &mut Vec<u8>) {
    for (segment, child) in children(value) {
        // Both the children and the paths are sorted, so one pass over each is enough.
        let passed = paths.iter().take_while(|path| path.segment_at(depth) < Some(segment)).count();
        paths = &paths[passed..];
        let matching = paths.iter().take_while(|path| path.segment_at(depth) == Some(segment)).count();
        let inside = &paths[..matching];
        let Some(first) = inside.first() else { continue };

        let entry_start = out.len();
        segment.write(out);
        if first.0.len() == depth + 1 {
            child.write(out);
            continue;
        }
        let payload_start = out.len();
        project(child, inside, depth + 1, out);
        if out.len() == payload_start {
            // No path has found anything in the child, so the result leaves it out.
            out.truncate(entry_start);
        } else {
            wrap(child.kind, payload_start, out);
        }
    }
}
