//! The edits of a ring change: reads them from flags, and writes them as flags for a command that the user can copy.

use clap::Args;
use dynamo_wire::v1::{
    JoinEdit, LeaveEdit, RemoveEdit, ReplaceEdit, RingEdit, UpdateEdit,
    ring_edit::Edit::{self, Join, Leave, Remove, Replace, Update},
};

use crate::{failure::Failure, hints::shell_quote};

/// The highest weight that the ring accepts.
const WEIGHT_MAX: u32 = 1_000_000;

/// The flags. All of them together are one change.
#[derive(Debug, Clone, Default, Args)]
pub struct Edits {
    /// Add a running node to the ring; WEIGHT overrides its configured weight
    #[arg(long = "join", value_name = "NODE[:WEIGHT]", value_parser = join)]
    joins: Vec<Edit>,
    /// A member that is up hands over all that it has
    #[arg(long = "leave", value_name = "NODE", value_parser = leave)]
    leaves: Vec<Edit>,
    /// A node that is no member takes the place of a member that is down
    #[arg(long = "replace", value_name = "OLD=NEW", value_parser = replace)]
    replacements: Vec<Edit>,
    /// A member that will never return is taken out; its part is filled from the other replicas
    #[arg(long = "remove", value_name = "NODE", value_parser = remove)]
    removals: Vec<Edit>,
    /// A member gets another weight
    #[arg(long = "weight", value_name = "NODE=WEIGHT", value_parser = set_weight)]
    weights: Vec<Edit>,
    /// A member is in another zone
    #[arg(long = "zone", value_name = "NODE=ZONE", value_parser = set_zone)]
    zones: Vec<Edit>,
}

impl Edits {
    /// All edits, sorted by the kind of their flags. Weight and zone of one member are a single edit.
    pub fn list(&self) -> Vec<RingEdit> {
        let Self { joins, leaves, replacements, removals, weights, zones } = self;
        let mut edits: Vec<Edit> = [joins, leaves, replacements, removals].into_iter().flatten().cloned().collect();
        for edit in weights.iter().chain(zones) {
            let Update(update) = edit else { unreachable!("weights and zones are read as updates") };
            let earlier = edits.iter_mut().find_map(|edit| match edit {
                Update(known) if known.node == update.node => Some(known),
                _ => None,
            });
            // Only a zone joins an earlier weight. The cluster judges any other repetition of a node.
            match earlier {
                Some(known) if known.zone.is_empty() && update.weight == 0 => known.zone.clone_from(&update.zone),
                _ => edits.push(edit.clone()),
            }
        }
        edits.into_iter().map(|edit| RingEdit { edit: Some(edit) }).collect()
    }
}

/// One edit of the same kind for each node.
pub fn each(nodes: &[String], edit: impl Fn(&str) -> Result<Edit, String>) -> Result<Vec<RingEdit>, Failure> {
    let edits = nodes.iter().map(|node| edit(node).map(|edit| RingEdit { edit: Some(edit) }));
    edits.collect::<Result<_, _>>().map_err(Failure::usage)
}

/// `NODE[:WEIGHT]`
pub fn join(text: &str) -> Result<Edit, String> {
    match text.rsplit_once(':') {
        Some((node, weight)) => Ok(Join(JoinEdit { node: parse_name(node)?, weight: parse_weight(weight)? })),
        None => Ok(Join(JoinEdit { node: parse_name(text)?, weight: 0 })),
    }
}

/// `NODE`
pub fn leave(text: &str) -> Result<Edit, String> {
    Ok(Leave(LeaveEdit { node: parse_name(text)? }))
}

/// `NODE`
pub fn remove(text: &str) -> Result<Edit, String> {
    Ok(Remove(RemoveEdit { node: parse_name(text)? }))
}

/// `OLD=NEW`
fn replace(text: &str) -> Result<Edit, String> {
    let (old, new) = pair(text, "OLD=NEW, the member that is down and the node that takes its place")?;
    Ok(Replace(ReplaceEdit { node: parse_name(old)?, with: parse_name(new)? }))
}

/// `NODE=WEIGHT`
fn set_weight(text: &str) -> Result<Edit, String> {
    let (node, weight) = pair(text, "NODE=WEIGHT, for example node-2=3")?;
    Ok(Update(UpdateEdit { node: parse_name(node)?, weight: parse_weight(weight)?, zone: String::new() }))
}

/// `NODE=ZONE`
fn set_zone(text: &str) -> Result<Edit, String> {
    let (node, zone) = pair(text, "NODE=ZONE, for example node-2=zone-c")?;
    Ok(Update(UpdateEdit { node: parse_name(node)?, weight: 0, zone: parse_name(zone)? }))
}

fn pair<'a>(text: &'a str, form: &str) -> Result<(&'a str, &'a str), String> {
    text.split_once('=').ok_or_else(|| format!("expected {form}"))
}

fn parse_name(text: &str) -> Result<String, String> {
    if text.is_empty() { Err("a name is empty".to_owned()) } else { Ok(text.to_owned()) }
}

fn parse_weight(text: &str) -> Result<u32, String> {
    let weight = text.parse().ok().filter(|weight| (1..=WEIGHT_MAX).contains(weight));
    weight.ok_or_else(|| format!("{text:?} is no weight: a whole number from 1 to {WEIGHT_MAX}"))
}

/// The edits as flags for a shell.
pub fn flags(edits: &[RingEdit]) -> String {
    let mut flags = Vec::new();
    let mut add = |flag: &str, value: &str| flags.push(format!("{flag} {}", shell_quote(value)));
    for edit in edits.iter().filter_map(|edit| edit.edit.as_ref()) {
        match edit {
            Join(JoinEdit { node, weight: 0 }) => add("--join", node),
            Join(JoinEdit { node, weight }) => add("--join", &format!("{node}:{weight}")),
            Leave(LeaveEdit { node }) => add("--leave", node),
            Replace(ReplaceEdit { node, with }) => add("--replace", &format!("{node}={with}")),
            Remove(RemoveEdit { node }) => add("--remove", node),
            Update(UpdateEdit { node, weight, zone }) => {
                if *weight > 0 {
                    add("--weight", &format!("{node}={weight}"));
                }
                if !zone.is_empty() {
                    add("--zone", &format!("{node}={zone}"));
                }
            }
        }
    }
    flags.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        edits: Edits,
    }

    fn edits(flags: &str) -> Vec<RingEdit> {
        Line::parse_from(["x"].into_iter().chain(flags.split_whitespace())).edits.list()
    }

    #[test]
    fn flags_become_edits_and_edits_the_same_flags() {
        for line in [
            "--join node-6",
            "--join node-6:2 --join node-7",
            "--leave node-1 --remove node-2",
            "--replace node-3=node-8",
            "--weight node-1=5",
            "--zone node-1=zone-b",
            "--weight node-1=5 --zone node-1=zone-b",
        ] {
            assert_eq!(flags(&edits(line)), line);
        }
    }

    #[test]
    fn weight_and_zone_of_one_member_are_one_edit() {
        assert_eq!(edits("--zone a=z --weight a=2 --weight b=3").len(), 2);
        assert_eq!(edits("--weight a=2 --weight a=3").len(), 2, "the cluster says what is wrong with that");
    }

    #[test]
    fn what_is_none_is_refused_with_what_was_expected() {
        for (line, says) in [
            ("--join node-6:heavy", "no weight"),
            ("--join node-6:0", "1 to 1000000"),
            ("--join :2", "empty"),
            ("--replace node-1", "OLD=NEW"),
            ("--weight node-1", "NODE=WEIGHT"),
            ("--weight node-1=-1", "no weight"),
            ("--zone node-1=", "empty"),
        ] {
            let error = Line::try_parse_from(["x"].into_iter().chain(line.split(' '))).err().unwrap().to_string();
            assert!(error.contains(says), "{line}: {error}");
        }
    }

    #[test]
    fn names_that_a_shell_would_take_apart_are_quoted() {
        assert_eq!(flags(&each(&["a b".into()], leave).unwrap()), "--leave 'a b'");
    }
}
