//! A write as the partition's leader runs it: check the condition, make the new item, and say what the client wants to
//! know. The leader knows no definitions of tables, so the program brings all that it needs.
//!
//! Nodes of different releases exchange programs and responses. Change their encoding only under a new version.

use bytes::Bytes;
use dynamo_item::{
    Decision, Error, Evaluated, IndexKey, Item, Mutation, Response, codec::Codec, enum_codec, struct_codec,
};
use dynamo_table_layer::indexes::key_hash;

use crate::{
    error::{ApiError, ErrorKind, Result, ensure},
    expression::{Condition, Update},
    global_index::GlobalIndex,
    limits::WRITE_UNIT_BYTES,
    schema::{Index, ItemSource, index_keys},
    value::{Document, text},
};

// The versions of the encoding. A program's first byte is one of these.
/// The program alone.
const PLAIN: u8 = 1;
/// The table's global indexes follow the program.
const WITH_GLOBALS: u8 = 2;
/// The same, and the sender can read [`ProgramResponse::Unmet`].
const WITH_FAILED_UNITS: u8 = 3;
/// An item, and the values of expressions. Only the older parameters can ask for more.
const PROGRAM_BYTES_MAX: usize = 4 << 20;

/// One write, with all that its leader needs to run it.
pub(crate) struct Program {
    pub condition: Condition,
    pub wanted: ReturnOptions,
    /// The table's indexes, if the change is an update or units are wanted.
    pub indexes: Vec<Index>,
    pub change: Change,
}

pub(crate) enum Change {
    Put {
        value: Bytes,
        index_keys: Vec<IndexKey>,
    },
    Delete,
    /// Only the condition counts. It is part of a transaction.
    Check,
    Update {
        /// The document with which a new item begins.
        key: Bytes,
        sort_key: Bytes,
        update: Update,
    },
}

/// What the client wants in the response.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ReturnOptions {
    /// `ReturnValues`.
    pub values: ReturnValues,
    /// Whether a failed condition returns the item.
    pub item_on_failure: bool,
    /// Whether it counts the capacity units.
    pub units: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ReturnValues {
    #[default]
    None,
    AllOld,
    UpdatedOld,
    AllNew,
    UpdatedNew,
}

/// A write that has succeeded.
#[derive(Default)]
pub(crate) struct Written {
    pub attributes: Option<Bytes>,
    /// Write capacity units: first for the table, then for each local index, then for each global one.
    pub units: Vec<u32>,
}

/// The response to a successful write is empty unless the client wants something back.
enum ProgramResponse {
    Written(Written),
    ConditionFailed(Option<Bytes>),
    Invalid(Bytes),
    /// The leader can't read the program or the item.
    Unreadable,
    /// A write to a table with global indexes has succeeded.
    Indexed {
        written: Written,
        touches: Vec<Touch>,
    },
    /// Like `ConditionFailed`, with the write units of the item.
    Unmet {
        item: Option<Bytes>,
        units: u32,
    },
}

/// The number of a global index, and the hash of a partition key under which the item stood or stands in it.
pub(crate) type Touch = (u8, u64);

struct_codec!(Program { condition, wanted, indexes, change });
struct_codec!(ReturnOptions { values, item_on_failure, units });
struct_codec!(Written { attributes, units });
enum_codec!(Change { 1 => Put { value, index_keys }, 2 => Delete, 3 => Update { key, sort_key, update }, 4 => Check });
enum_codec!(ReturnValues { 1 => None, 2 => AllOld, 3 => UpdatedOld, 4 => AllNew, 5 => UpdatedNew });
enum_codec!(ProgramResponse {
    1 => Written(written),
    2 => ConditionFailed(item),
    3 => Invalid(message),
    4 => Unreadable,
    5 => Indexed { written, touches },
    6 => Unmet { item, units },
});

/// Runs a [`Mutation::Program`] of this API. Anything else leaves the item as it is, and the response says so.
pub fn evaluate(program: &Bytes, item: Option<&Item>) -> Evaluated {
    let reports_failed_units = program.first() == Some(&WITH_FAILED_UNITS);
    match decode(program).map(|(program, globals)| program.run(&globals, item, reports_failed_units)) {
        Some(Ok(evaluated)) => evaluated,
        Some(Err(error)) if error.kind == ErrorKind::Validation => {
            refusal(&ProgramResponse::Invalid(error.message.into()))
        }
        Some(Err(_)) | None => refusal(&ProgramResponse::Unreadable),
    }
}

/// Whether a [`Mutation::Program`] only deletes or checks its item.
pub fn is_deletion(program: &Bytes) -> bool {
    decode(program).is_some_and(|(program, _)| matches!(program.change, Change::Delete | Change::Check))
}

fn decode(program: &Bytes) -> Option<(Program, Vec<GlobalIndex>)> {
    match *program.first()? {
        PLAIN => Some((Program::decode(program.slice(1..))?, Vec::new())),
        WITH_GLOBALS | WITH_FAILED_UNITS => Codec::decode(program.slice(1..)),
        _ => None,
    }
}

fn refusal(response: &ProgramResponse) -> Evaluated {
    Evaluated { decision: Decision::Refuse, response: response.encode() }
}

impl Program {
    /// Encodes it for a table with these global indexes.
    pub fn to_mutation(&self, globals: &[GlobalIndex]) -> Result<Mutation> {
        self.encode_as(if globals.is_empty() { PLAIN } else { WITH_GLOBALS }, globals)
    }

    /// The same for a write that is charged. A failed condition then reports the size of its item.
    pub fn to_charged_mutation(&self, globals: &[GlobalIndex]) -> Result<Mutation> {
        if self.condition.0.is_empty() {
            return self.to_mutation(globals);
        }
        self.encode_as(WITH_FAILED_UNITS, globals)
    }

    fn encode_as(&self, version: u8, globals: &[GlobalIndex]) -> Result<Mutation> {
        let mut out = Vec::with_capacity(128);
        out.push(version);
        self.put(&mut out);
        if version != PLAIN {
            // Only units depend on what an index projects, and that list may be long.
            let needed = |index: &GlobalIndex| GlobalIndex {
                name: index.name.clone(),
                partition: index.partition.clone(),
                sort: index.sort.clone(),
                projection: if self.wanted.units { index.projection.clone() } else { None },
            };
            Vec::from_iter(globals.iter().map(needed)).put(&mut out);
        }
        ensure!(out.len() <= PROGRAM_BYTES_MAX, "The names and values of the write exceed 4 MB");
        Ok(Mutation::Program(out.into()))
    }

    fn run(&self, globals: &[GlobalIndex], item: Option<&Item>, reports_failed_units: bool) -> Result<Evaluated> {
        let has_response = self.wanted != ReturnOptions::default() || !globals.is_empty();
        let old = match item {
            None => None,
            Some(item) if !self.is_blind(globals) => Some(Document::open(item.value.clone())?),
            // A blind write needs the old item only for its units, and also replaces one that can't be read.
            Some(item) if has_response => Document::open(item.value.clone()).ok(),
            Some(_) => None,
        };

        if !self.condition.holds(old.as_ref().unwrap_or(&Document::EMPTY)) {
            let units = write_units(old.as_ref());
            let item = if self.wanted.item_on_failure { old.map(|old| old.bytes().clone()) } else { None };
            let response = if reports_failed_units {
                ProgramResponse::Unmet { item, units }
            } else {
                ProgramResponse::ConditionFailed(item)
            };
            return Ok(refusal(&response));
        }
        let decision = self.decide(globals, old.as_ref())?;
        let response = if has_response { self.report(globals, old, &decision)?.encode() } else { Bytes::new() };
        Ok(Evaluated { decision, response })
    }

    /// Whether neither the write's effect nor what it returns depends on the old item, apart from its units.
    fn is_blind(&self, globals: &[GlobalIndex]) -> bool {
        self.wanted.values == ReturnValues::None
            && !self.wanted.item_on_failure
            && globals.is_empty()
            && self.condition.0.is_empty()
            && !matches!(self.change, Change::Update { .. })
    }

    fn decide(&self, globals: &[GlobalIndex], old: Option<&Document>) -> Result<Decision> {
        Ok(match &self.change {
            Change::Put { value, index_keys } => Decision::Put { value: value.clone(), index_keys: index_keys.clone() },
            Change::Delete => Decision::Delete,
            Change::Check => Decision::Keep,
            Change::Update { update, .. } if old.is_none() && update.only_removes() => Decision::Keep,
            Change::Update { key, sort_key, update } => {
                let new = match old {
                    Some(old) => update.apply(old)?,
                    None => update.apply(&Document::open(key.clone())?)?,
                };
                let index_keys = index_keys(&self.indexes, &new, sort_key, ItemSource::Update)?;
                let is_changed = |name: &[u8]| old.is_none_or(|old| old.root().get(name) != new.root().get(name));
                for index in globals {
                    index.check(&new, ItemSource::Update, is_changed)?;
                }
                Decision::Put { value: new.bytes().clone(), index_keys }
            }
        })
    }

    /// The response to a write that has succeeded.
    fn report(&self, globals: &[GlobalIndex], old: Option<Document>, decision: &Decision) -> Result<ProgramResponse> {
        let new = match decision {
            Decision::Put { value, .. } => Some(Document::open(value.clone())?),
            Decision::Keep | Decision::Refuse => old.clone(),
            Decision::Delete => None,
        };
        let both = [old.as_ref(), new.as_ref()];
        let units = if self.wanted.units { self.units(globals, both) } else { Vec::new() };
        let touches = touches(globals, both);

        let attributes = match (self.wanted.values, &self.change, old, new) {
            (ReturnValues::AllOld, _, item, _) | (ReturnValues::AllNew, _, _, item) => item,
            (ReturnValues::UpdatedOld, Change::Update { update, .. }, Some(item), _)
            | (ReturnValues::UpdatedNew, Change::Update { update, .. }, _, Some(item)) => Some(update.parts_of(&item)?),
            _ => None,
        };
        let written = Written {
            attributes: attributes.filter(|document| document.size() > 0).map(|document| document.bytes().clone()),
            units,
        };
        Ok(if globals.is_empty() {
            ProgramResponse::Written(written)
        } else {
            ProgramResponse::Indexed { written, touches }
        })
    }

    /// See [`Written::units`]. `both` are the old item and the new one.
    fn units(&self, globals: &[GlobalIndex], both: [Option<&Document>; 2]) -> Vec<u32> {
        let [old, new] = both;
        let mut units = Vec::with_capacity(1 + self.indexes.len() + globals.len());
        units.push(write_units(old).max(write_units(new)).max(1));
        for index in &self.indexes {
            let entries = both.map(|item| Some((item?.root().get(&index.sort.name)?, index.entry(item?)?)));
            units.push(index_units(entries));
        }
        for index in globals {
            let entries = both.map(|item| Some((index.index_key(item?)?, index.project(item?))));
            units.push(index_units(entries));
        }
        units
    }
}

/// Where the old item and the new one stand in the global indexes.
fn touches(globals: &[GlobalIndex], both: [Option<&Document>; 2]) -> Vec<Touch> {
    let mut touches = Vec::new();
    for (number, index) in (0..).zip(globals) {
        for item in both.into_iter().flatten() {
            if let Some((partition_key, _)) = index.index_key(item) {
                touches.push((number, key_hash(&partition_key)));
            }
        }
    }
    touches.dedup();
    touches
}

fn write_units(item: Option<&Document>) -> u32 {
    item.map_or(0, |item| item.size().div_ceil(WRITE_UNIT_BYTES) as u32)
}

/// The units for one index, from the old and the new entry, each with its key. An entry that moves counts as a deletion
/// and an insertion.
fn index_units<K: PartialEq>([old, new]: [Option<(K, Document)>; 2]) -> u32 {
    let (old_key, old) = old.unzip();
    let (new_key, new) = new.unzip();
    if old == new {
        return 0;
    }
    let old_units = write_units(old.as_ref());
    let new_units = write_units(new.as_ref());
    if old_key == new_key { old_units.max(new_units) } else { old_units + new_units }
}

impl Written {
    /// Reads the leader's response to a program.
    pub fn from_response(response: Result<Response, Error>) -> Result<(Written, Vec<Touch>)> {
        let Response::Written { response, .. } = response? else { return Err(ApiError::strange_response()) };
        Self::decode_response(response)
    }

    /// Reads the bytes that [`evaluate`] has returned. A refusal becomes the client's error.
    pub fn decode_response(response: Bytes) -> Result<(Written, Vec<Touch>)> {
        if response.is_empty() {
            return Ok((Written::default(), Vec::new()));
        }
        match ProgramResponse::decode(response).ok_or_else(ApiError::strange_response)? {
            ProgramResponse::Written(written) => Ok((written, Vec::new())),
            ProgramResponse::Indexed { written, touches } => Ok((written, touches)),
            ProgramResponse::ConditionFailed(item) => {
                Err(ApiError::condition_failed(item.map(Document::open).transpose()?))
            }
            ProgramResponse::Unmet { item, units } => {
                Err(ApiError { item_units: units, ..ApiError::condition_failed(item.map(Document::open).transpose()?) })
            }
            ProgramResponse::Invalid(message) => Err(ApiError::validation(text(&message))),
            ProgramResponse::Unreadable => Err(ApiError::unavailable(
                "the item's leader can't read the request or the item: nothing was written; upgrade all nodes",
            )),
        }
    }
}
