//! Completes the history of a real cluster. Its clients see values and responses. Unlike the simulator, they do not see
//! which versions the nodes have made.

use dynamo_version::{Actor, Dot, Timestamp};

use crate::{Ending, Guarantee, History, Minted, Seen, WriteId, WriteOutcome, WriteRecord};

impl WriteRecord {
    /// A put that a client has just sent. It has no response yet.
    pub fn sent(client: u8, key: u16, seen: Seen, began_us: u64) -> Self {
        Self {
            client,
            key,
            delete: false,
            seen,
            began_us,
            ended_us: None,
            outcome: WriteOutcome::Unknown,
            minted: None,
            guarantee: Guarantee::None,
            refused: None,
        }
    }
}

impl History {
    /// Concludes which versions have existed, as far as a client can tell. Call it once, before the checkers.
    ///
    /// A write has a version if it was acknowledged, or if its value was ever read. The version is assumed to exist
    /// from the moment when the write was sent, which is the earliest possible one.
    pub fn infer_versions<'a>(&mut self, endings: impl IntoIterator<Item = &'a Ending>) {
        let mut made: Vec<WriteId> = self.reads.iter().flat_map(|read| read.found.iter().copied()).collect();
        for ending in endings {
            made.extend(&ending.survivors);
        }
        for (id, write) in (0..).zip(&self.writes) {
            let is_made = match write.outcome {
                WriteOutcome::Acknowledged => true,
                // A delete without a response may have happened, so the writes that it covers do not count as lost.
                WriteOutcome::Unknown => write.delete,
                WriteOutcome::NotWritten => false,
            };
            if is_made {
                made.push(id);
            }
        }
        made.sort_unstable();
        made.dedup();

        for id in made {
            // A client does not see the dots of versions, so each write gets one of its own.
            let actor = Actor { node: 0, incarnation: 0, key_epoch: 0 };
            let dot = Dot { actor, counter: u64::from(id) + 1 };
            let at_us = self.write(id).began_us;
            self.minted(id, Minted { dot, timestamp: Timestamp(0), at_us });
        }
    }
}
