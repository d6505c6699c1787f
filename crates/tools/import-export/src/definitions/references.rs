//! The values that the user gives for the references of templates, and the references that still lack one.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

use dynamo_terminal::hints;
use serde::Deserialize;
use serde_json::{Value, json};

use super::error::ReadError;

/// References can multiply each other's work. Each reference, and each value or 64 bytes that it yields, is a step.
const STEPS_MAX: usize = 1_000_000;
const BYTES_PER_STEP: usize = 64;

/// The function by which a [`Missing`] stands in a template. CloudFormation has none of this name.
const PLACEHOLDER: &str = "Fn::Missing";

/// Shared by all files of one command.
pub struct References<'a> {
    /// The work so far. See [`STEPS_MAX`].
    steps: Cell<usize>,
    /// The names and values of `--param`.
    given: &'a [(String, String)],
    /// The names that a template has declared or asked for.
    known: RefCell<BTreeSet<String>>,
    /// An entry for each time that a value was missing.
    missing: RefCell<Vec<Missing>>,
}

/// A reference or a variable without a value.
#[derive(Deserialize)]
pub struct Missing {
    /// What the user is told, such as "the parameter Stage".
    pub reference: String,
    /// The name for `--param` that supplies it.
    pub parameter: String,
}

impl Missing {
    /// Stands in a template in place of the value. It is reported only if the template's evaluation reaches it.
    pub fn to_placeholder(&self) -> Value {
        json!({ PLACEHOLDER: { "reference": self.reference, "parameter": self.parameter } })
    }

    /// `None` unless the value itself is a placeholder.
    pub fn at(value: &Value) -> Option<Self> {
        Self::deserialize(value.get(PLACEHOLDER)?).ok()
    }
}

impl<'a> References<'a> {
    pub fn new(given: &'a [(String, String)]) -> Self {
        Self { given, steps: Cell::new(0), known: RefCell::default(), missing: RefCell::default() }
    }

    /// The last value that the user has given for a name. From now on, the name does not count as unused.
    pub fn get(&self, name: &str) -> Option<&'a str> {
        self.known.borrow_mut().insert(name.to_owned());
        self.given.iter().rfind(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// Counts a step that handles so many bytes. Fails from the step on that exceeds [`STEPS_MAX`].
    pub fn spend(&self, bytes: usize) -> Result<(), String> {
        self.steps.update(|steps| steps.saturating_add(1 + bytes / BYTES_PER_STEP));
        if self.steps.get() > STEPS_MAX {
            return Err(format!(
                "the references take more than the limit of {STEPS_MAX} steps: write their results into the file"
            ));
        }
        Ok(())
    }

    /// Records that a table needs a value, for [`Self::check_missing`].
    pub fn note_missing(&self, missing: Missing) {
        self.missing.borrow_mut().push(missing);
    }

    /// How often a value was missing. If this grows during an evaluation, its result rests on a missing value.
    pub fn misses(&self) -> usize {
        self.missing.borrow().len()
    }

    /// Fails with a line for each parameter that the user has to give.
    pub fn check_missing(&self) -> Result<(), ReadError> {
        let mut missing = self.missing.take();
        if missing.is_empty() {
            return Ok(());
        }
        missing.sort_by(|one, other| one.parameter.cmp(&other.parameter));
        missing.dedup_by(|one, other| one.parameter == other.parameter);
        let line = |Missing { reference, parameter }: &Missing| {
            format!("\n  {reference} has no value: give --param {}", hints::shell_quote(format!("{parameter}=VALUE")))
        };
        let lines = String::from_iter(missing.iter().map(line));
        Err(ReadError::NeedsParameter(format!("the tables depend on values that only you know:{lines}")))
    }

    /// Refuses a parameter that no file has asked for. If its name is misspelt, a default takes its place, and a table
    /// could get the name for another stage.
    pub fn check_unused(&self) -> Result<(), String> {
        let known = self.known.borrow();
        let Some((name, _)) = self.given.iter().find(|(name, _)| !known.contains(name)) else { return Ok(()) };
        let like = known.iter().find(|own| own.eq_ignore_ascii_case(name));
        let advice = like.map_or("Leave it out".to_owned(), |own| format!("Do you mean {own}?"));
        Err(format!("no file has the parameter {name}. {advice}"))
    }
}
