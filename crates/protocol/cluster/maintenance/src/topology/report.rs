//! What a node reports about the present step of a ring change to the ring-change driver.

use dynamo_ring::NodeId;

use crate::message::{Input, Malformed, put_partitions, read_partitions};

/// A longer [`Report::blocked`] is cut off.
const BLOCKED_BYTES_MAX: usize = 1000;

/// How far a gaining node has come with one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FillReport {
    /// The partition that the reporting node is being filled with.
    pub partition: u16,
    /// Old replicas from which it has had everything once.
    pub caught_up: Vec<NodeId>,
    /// Old replicas from which it has everything that they ever applied, because they had sealed.
    pub drained: Vec<NodeId>,
}

/// A node's part in the present step.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    /// The register's version of which the report speaks. It says nothing about another version.
    pub version: u64,
    /// The incarnation of the node's disk.
    pub incarnation: u64,
    /// Whether the node, as an old replica, has sealed everything that the step moves.
    pub sealed: bool,
    /// Partitions that the step moves and of which the node is an old replica, but not complete. It is no source for
    /// these.
    pub lacking: Vec<u16>,
    /// The partitions that it gains.
    pub fills: Vec<FillReport>,
    /// Bytes that it received for this step.
    pub bytes: u64,
    /// Handed-off partitions: it has records of them and is no replica of them.
    pub handed_off: u32,
    /// Partitions of which it is a replica and that are not filled yet.
    pub refilling: u32,
    /// Why it makes no progress, in a sentence. Empty if it does.
    pub blocked: String,
    /// Its part for the items of tables.
    pub tables: TableReport,
}

/// A node's part in moving the items of tables. Each partition's leader moves them (`dynamo_table_replication`).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TableReport {
    /// The partitions that it leads, and whose new replicas have caught up.
    pub caught_up: Vec<u16>,
    /// The partitions that it has handed over: the old replicas are sealed, and the new ones have every write.
    pub handed_over: Vec<u16>,
    /// Whether it has sealed a partition, which then waits for the next epoch.
    pub sealed: bool,
}

impl Report {
    /// The report as bytes. Numbers are big-endian, and lists have a count before them.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for number in [self.version, self.incarnation, self.bytes] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        for number in [self.handed_off, self.refilling] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        out.push(self.sealed.into());
        let blocked = &self.blocked.as_bytes()[..self.blocked.floor_char_boundary(BLOCKED_BYTES_MAX)];
        out.extend_from_slice(&(blocked.len() as u16).to_be_bytes());
        out.extend_from_slice(blocked);
        put_partitions(&mut out, &self.lacking);
        out.extend_from_slice(&(self.fills.len() as u32).to_be_bytes());
        for FillReport { partition, caught_up, drained } in &self.fills {
            out.extend_from_slice(&partition.to_be_bytes());
            for nodes in [caught_up, drained] {
                out.push(nodes.len() as u8);
                for node in nodes {
                    out.extend_from_slice(&node.0.to_be_bytes());
                }
            }
        }
        // Left out in a cluster without tables, whose nodes may not know it.
        if self.tables != TableReport::default() {
            put_partitions(&mut out, &self.tables.caught_up);
            put_partitions(&mut out, &self.tables.handed_over);
            out.push(self.tables.sealed.into());
        }
        out
    }

    /// Reads a report.
    ///
    /// # Errors
    /// The bytes are none.
    pub fn decode(bytes: &[u8]) -> Result<Report, Malformed> {
        let mut input = Input::new(bytes);
        let [version, incarnation, bytes] = [input.u64()?, input.u64()?, input.u64()?];
        let [handed_off, refilling] = [input.u32()?, input.u32()?];
        let sealed = match input.array()? {
            [0] => false,
            [1] => true,
            _ => return Err(Malformed("a report that is neither sealed nor not".into())),
        };
        let length = usize::from(input.u16()?);
        let blocked = input.take(length)?;
        let blocked = String::from_utf8(blocked.to_vec()).map_err(|_| Malformed("words that are no text".into()))?;
        let lacking = read_partitions(&mut input)?;
        let mut fills = Vec::new();
        for _ in 0..input.u32()? {
            let partition = input.u16()?;
            fills.push(FillReport { partition, caught_up: read_nodes(&mut input)?, drained: read_nodes(&mut input)? });
        }
        // A cluster without tables leaves this part out.
        let tables = match input.rest() {
            [] => TableReport::default(),
            _ => TableReport {
                caught_up: read_partitions(&mut input)?,
                handed_over: read_partitions(&mut input)?,
                sealed: input.array()? == [1],
            },
        };
        if !input.rest().is_empty() {
            return Err(Malformed("bytes after a report's end".into()));
        }
        Ok(Report { version, incarnation, sealed, lacking, fills, bytes, handed_off, refilling, blocked, tables })
    }
}

fn read_nodes(input: &mut Input<'_>) -> Result<Vec<NodeId>, Malformed> {
    (0..input.u8()?).map(|_| input.u128().map(NodeId)).collect()
}
