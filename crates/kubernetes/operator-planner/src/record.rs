//! The format of the planner's records in Kubernetes: the disruption slot and the founders as the data of ConfigMaps,
//! and a claim's mark as an annotation.
//!
//! People may edit these objects. A record that can't be read is reported as an error, and the operator guesses
//! nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

use crate::{
    disruption_slot::{DisruptionSlot, Work},
    names::PodId,
    observed::{Founders, Mark},
};

/// A ConfigMap's data.
pub type Data = BTreeMap<String, String>;

/// A record that can't be read, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordError(String);

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: nothing was changed; undo what was edited by hand", self.0)
    }
}

impl std::error::Error for RecordError {}

fn invalid(what: &str, text: &str) -> RecordError {
    RecordError(format!("{text:?} is no {what}"))
}

impl FromStr for PodId {
    type Err = RecordError;

    fn from_str(text: &str) -> Result<PodId, RecordError> {
        let (set, ordinal) = text.rsplit_once('-').ok_or_else(|| invalid("pod's name", text))?;
        let ordinal = number(ordinal).map_err(|_| invalid("pod's name", text))?;
        if set.is_empty() || set.contains(char::is_whitespace) {
            return Err(invalid("pod's name", text));
        }
        Ok(PodId { set: set.to_owned(), ordinal })
    }
}

/// Parses a number, but only in the form in which it would be written again.
fn number<T: FromStr + fmt::Display>(text: &str) -> Result<T, RecordError> {
    let number: T = text.parse().map_err(|_| invalid("number", text))?;
    if number.to_string() == text { Ok(number) } else { Err(invalid("number", text)) }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mark::Left { incarnation, kept: false } => write!(f, "left {incarnation}"),
            Mark::Left { incarnation, kept: true } => write!(f, "left {incarnation} kept"),
            Mark::NeverJoined => f.write_str("never-joined"),
            Mark::Lost => f.write_str("lost"),
        }
    }
}

impl FromStr for Mark {
    type Err = RecordError;

    fn from_str(text: &str) -> Result<Mark, RecordError> {
        match text.split(' ').collect::<Vec<_>>().as_slice() {
            ["left", incarnation] => Ok(Mark::Left { incarnation: number(incarnation)?, kept: false }),
            ["left", incarnation, "kept"] => Ok(Mark::Left { incarnation: number(incarnation)?, kept: true }),
            ["never-joined"] => Ok(Mark::NeverJoined),
            ["lost"] => Ok(Mark::Lost),
            _ => Err(invalid("mark", text)),
        }
    }
}

/// Writes the founders as the data of `<cluster>-founders`.
pub fn founders_to_data(founders: &Founders) -> Data {
    founders.zones.iter().map(|(zone, count)| (zone.clone(), count.to_string())).collect()
}

/// Reads the founders from a ConfigMap's data.
///
/// # Errors
/// A count is not a number.
pub fn founders_of_data(data: &Data) -> Result<Founders, RecordError> {
    let zones = data.iter().map(|(zone, count)| Ok((zone.clone(), number(count)?)));
    Ok(Founders { zones: zones.collect::<Result<_, RecordError>>()? })
}

/// Writes the slot that is under way, and the last slot's number, as the data of `<cluster>-turn`.
pub fn slot_to_data(last: u64, slot: Option<&DisruptionSlot>) -> Data {
    let mut data = Data::from([("last".to_owned(), last.to_string())]);
    let Some(slot) = slot else { return data };
    let mut put = |key: &str, value: String| {
        data.insert(key.to_owned(), value);
    };
    match &slot.work {
        Work::Restart { pods, template } => {
            put("work", "restart".to_owned());
            put("template", template.clone());
            put("pods", pods.iter().map(|(pod, uid)| format!("{pod}={uid}")).collect::<Vec<_>>().join(" "));
        }
        Work::Ring => put("work", "ring".to_owned()),
        Work::Hibernate => put("work", "hibernate".to_owned()),
        Work::Shrink { pods } => {
            put("work", "shrink".to_owned());
            put("pods", pods.iter().map(PodId::to_string).collect::<Vec<_>>().join(" "));
        }
        Work::Replace { pod, claim, incarnation } => {
            put("work", "replace".to_owned());
            put("pods", format!("{pod}={claim}"));
            put("incarnation", incarnation.to_string());
        }
    }
    data
}

/// Reads the last slot's number, and the slot that is under way, from a ConfigMap's data.
///
/// # Errors
/// The data can't be read.
pub fn slot_of_data(data: &Data) -> Result<(u64, Option<DisruptionSlot>), RecordError> {
    let get = |key: &str| data.get(key).ok_or_else(|| RecordError(format!("the turn has no {key:?}")));
    let last = number(get("last")?)?;
    let Some(work) = data.get("work") else { return Ok((last, None)) };
    let names = || Ok::<_, RecordError>(get("pods")?.split(' ').filter(|name| !name.is_empty()));
    let work = match work.as_str() {
        "restart" => {
            let pods = names()?.map(pod_and_uid).collect::<Result<_, _>>()?;
            Work::Restart { pods, template: get("template")?.clone() }
        }
        "ring" => Work::Ring,
        "hibernate" => Work::Hibernate,
        "shrink" => Work::Shrink { pods: names()?.map(str::parse).collect::<Result<BTreeSet<_>, _>>()? },
        "replace" => {
            let (pod, claim) = pod_and_uid(get("pods")?)?;
            Work::Replace { pod, claim, incarnation: number(get("incarnation")?)? }
        }
        other => return Err(invalid("work of a turn", other)),
    };
    Ok((last, Some(DisruptionSlot { id: last, work })))
}

fn pod_and_uid(text: &str) -> Result<(PodId, String), RecordError> {
    let (pod, uid) = text.split_once('=').ok_or_else(|| invalid("pod with a uid", text))?;
    Ok((pod.parse()?, uid.to_owned()))
}
