//! The values that the user gives for the references of templates, and the references that still lack one.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

use dynamo_terminal::hints;

/// References can multiply each other's work. Each reference, and each value or 64 bytes that it yields, is a step.
const STEPS_MAX: usize = 1_000_000;
const BYTES_PER_STEP: usize = 64;

pub struct References<'a> {
    steps: Cell<usize>,
    given: &'a [(String, String)],
    /// The names that a template has declared or asked for.
    known: RefCell<BTreeSet<String>>,
    /// An entry for each time that a value was missing.
    missing: RefCell<Vec<Missing>>,
}

struct Missing {
    /// As the template has it.
    reference: String,
    /// The name for `--param` that supplies it.
    name: String,
}

impl<'a> References<'a> {
    pub fn new(given: &'a [(String, String)]) -> Self {
        Self { given, steps: Cell::new(0), known: RefCell::default(), missing: RefCell::default() }
    }

    pub fn get(&self, name: &str) -> Option<&'a str> {
        self.known.borrow_mut().insert(name.to_owned());
        self.given.iter().rfind(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// Counts a step that handles so many bytes. Once it has failed, it always does.
    pub fn spend(&self, bytes: usize) -> Result<(), String> {
        self.steps.update(|steps| steps.saturating_add(1 + bytes / BYTES_PER_STEP));
        if self.steps.get() > STEPS_MAX {
            return Err(format!(
                "the references take more than the limit of {STEPS_MAX} steps: write their results into the file"
            ));
        }
        Ok(())
    }

    pub fn note_missing(&self, reference: &str, name: &str) {
        self.missing.borrow_mut().push(Missing { reference: reference.to_owned(), name: name.to_owned() });
    }

    /// It grows while a value is computed that needs a missing one.
    pub fn misses(&self) -> usize {
        self.missing.borrow().len()
    }

    pub fn check_missing(&self) -> Result<(), String> {
        let mut missing = self.missing.take();
        missing.sort_by(|one, other| one.name.cmp(&other.name));
        missing.dedup_by(|one, other| one.name == other.name);
        let line = |Missing { reference, name }: &Missing| {
            format!("\n  {reference} has no value: give --param {}", hints::shell_quote(format!("{name}=VALUE")))
        };
        let lines = String::from_iter(missing.iter().map(line));
        if lines.is_empty() { Ok(()) } else { Err(format!("the tables depend on values that only you know:{lines}")) }
    }

    /// After a typing error, a table would get the name for another stage.
    pub fn check_unused(&self) -> Result<(), String> {
        let known = self.known.borrow();
        let Some((name, _)) = self.given.iter().find(|(name, _)| !known.contains(name)) else { return Ok(()) };
        let like = known.iter().find(|own| own.eq_ignore_ascii_case(name));
        let advice = like.map_or("Leave it out".to_owned(), |own| format!("Do you mean {own}?"));
        Err(format!("no file has the parameter {name}. {advice}"))
    }
}
