//! A write as the partition's leader runs it: check the condition, make the new item, and say what the client wants to
//! know. The leader knows no definitions of tables, so the program brings all that it needs.
//!
//! Nodes of different releases exchange programs and answers. Change their encoding only under a new version.

use bytes::Bytes;
use dynamo_item::{
    Decision, Error, Evaluated, IndexKey, Item, Mutation, Response, codec::Codec, enum_codec, struct_codec,
};
use dynamo_table_layer::indexes::key_hash;

use crate::{
    error::{ApiError, ErrorKind, Result, ensure},
    expression::{Condition, Update},
    global_index::GlobalIndex,
    schema::{Index, ItemSource, index_keys},
    value::{Document, text},
};

const VERSION: u8 = 1;
/// The table's global indexes follow the program.
const WITH_GLOBALS: u8 = 2;
/// The same, and the sender can read [`ProgramResponse::Unmet`].
const WITH_FAILED_UNITS: u8 = 3;
/// An item, and the values of expressions. Only the older parameters can ask for more.
const PROGRAM_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Program {
    pub condition: Condition,
    pub wanted: Wanted,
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

/// What the response must have.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub values: ReturnValues,
    pub item_on_failure: bool,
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
struct_codec!(Wanted { values, item_on_failure, units });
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
    let tells_units = program.first() == Some(&WITH_FAILED_UNITS);
    match decode(program).map(|(program, globals)| program.run(&globals, item, tells_units)) {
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
        VERSION => Some((Program::decode(program.slice(1..))?, Vec::new())),
        WITH_GLOBALS | WITH_FAILED_UNITS => Codec::decode(program.slice(1..)),
        _ => None,
    }
}

fn refusal(response: &ProgramResponse) -> Evaluated {
    Evaluated { decision: Decision::Refuse, response: response.encode() }
}

impl Program {
    pub fn to_mutation(&self, globals: &[GlobalIndex]) -> Result<Mutation> {
        self.encode_as(if globals.is_empty() { VERSION } else { WITH_GLOBALS }, globals)
    }

    /// The same for a write that is charged. A failed condition tells the size of its item.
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
        if version != VERSION {
            // Only units depend on what an index projects, and that list may be long.
            let needed = |index: &GlobalIndex| {
                let name = index.name.clone();
                let partition = index.partition.clone();
                let sort = index.sort.clone();
                GlobalIndex {
                    name,
                    partition,
                    sort,
                    projection: self.wanted.units.then(|| index.projection.clone()).flatten(),
                }
            };
            Vec::from_iter(globals.iter().map(needed)).put(&mut out);
        }
        ensure!(out.len() <= PROGRAM_BYTES_MAX, "The names and values of the write exceed 4 MB");
        Ok(Mutation::Program(out.into()))
    }

    fn run(&self, globals: &[GlobalIndex], item: Option<&Item>, tells_units: bool) -> Result<Evaluated> {
        let is_silent = self.wanted == Wanted::default() && globals.is_empty();
        let is_blind = Wanted { units: false, ..self.wanted } == Wanted::default()
            && globals.is_empty()
            && self.condition.0.is_empty()
            && !matches!(self.change, Change::Update { .. });
        let old = item.filter(|_| !(is_blind && is_silent)).map(|item| Document::open(item.value.clone()));
        // A blind write also replaces an item that can't be read.
        let old = old.filter(|old| old.is_ok() || !is_blind).transpose()?;
        if !self.condition.holds(old.as_ref().unwrap_or(&Document::EMPTY)) {
            let units = write_units(old.as_ref());
            let item = old.filter(|_| self.wanted.item_on_failure).map(|old| old.bytes().clone());
            return Ok(refusal(&if tells_units {
                ProgramResponse::Unmet { item, units }
            } else {
                ProgramResponse::ConditionFailed(item)
            }));
        }
        let decision = self.decide(globals, old.as_ref())?;
        let response = if is_silent { Bytes::new() } else { self.report(globals, old, &decision)?.encode() };
        Ok(Evaluated { decision, response })
    }

    fn decide(&self, globals: &[GlobalIndex], old: Option<&Document>) -> Result<Decision> {
        Ok(match &self.change {
            Change::Put { value, index_keys } => Decision::Put { value: value.clone(), index_keys: index_keys.clone() },
            Change::Delete => Decision::Delete,
            Change::Check => Decision::Keep,
            Change::Update { update, .. } if old.is_none() && update.only_removes() => Decision::Keep,
            Change::Update { key, sort_key, update } => {
                let new = update.apply(&old.cloned().map_or_else(|| Document::open(key.clone()), Ok)?)?;
                let index_keys = index_keys(&self.indexes, &new, sort_key, ItemSource::Update)?;
                let is_changed = |name: &[u8]| old.is_none_or(|old| old.root().get(name) != new.root().get(name));
                globals.iter().try_for_each(|index| index.check(&new, ItemSource::Update, is_changed))?;
                Decision::Put { value: new.bytes().clone(), index_keys }
            }
        })
    }

    fn report(&self, globals: &[GlobalIndex], old: Option<Document>, decision: &Decision) -> Result<ProgramResponse> {
        let new = match decision {
            Decision::Put { value, .. } => Some(Document::open(value.clone())?),
            Decision::Keep | Decision::Refuse => old.clone(),
            Decision::Delete => None,
        };
        let mut units = Vec::new();
        let both = [old.as_ref(), new.as_ref()];
        if self.wanted.units {
            units.push(write_units(old.as_ref()).max(write_units(new.as_ref())).max(1));
            units.extend(self.indexes.iter().map(|index| {
                index_units(both.map(|item| Some((item?.root().get(&index.sort.name)?, index.entry(item?)?))))
            }));
            units.extend(
                globals
                    .iter()
                    .map(|index| index_units(both.map(|item| Some((index.place(item?)?, index.project(item?)))))),
            );
        }
        let mut touches: Vec<Touch> = Vec::new();
        for (number, index) in (0..).zip(globals) {
            touches.extend(both.iter().filter_map(|item| Some((number, key_hash(&index.place((*item)?)?.0)))));
        }
        touches.dedup();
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
}

fn write_units(item: Option<&Document>) -> u32 {
    item.map_or(0, |item| item.size().div_ceil(1024) as u32)
}

/// From the old and the new entry, each with its place. An entry that moves counts as a deletion and an insertion.
fn index_units<Place: PartialEq>([old, new]: [Option<(Place, Document)>; 2]) -> u32 {
    let (old_place, old) = old.unzip();
    let (new_place, new) = new.unzip();
    match (write_units(old.as_ref()), write_units(new.as_ref())) {
        _ if old == new => 0,
        (before, after) if old_place == new_place => before.max(after),
        (before, after) => before + after,
    }
}

impl Written {
    /// Reads the leader's response to a program.
    pub fn from_response(response: Result<Response, Error>) -> Result<(Written, Vec<Touch>)> {
        let Response::Written { response: reply, .. } = response? else { return Err(ApiError::strange_response()) };
        Self::from_answer(reply)
    }

    pub fn from_answer(response: Bytes) -> Result<(Written, Vec<Touch>)> {
        if response.is_empty() {
            return Ok(Default::default());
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
