//! The trace of a run, line by line, for people: `12.345678 node-2 -> node-3 Write key-7 ...`. It is only made on
//! request.

use std::{collections::VecDeque, io::Write};

/// How many lines are kept in memory. The oldest go first.
const LINES_MAX: usize = 2_000_000;

/// Where the lines go.
#[derive(Default)]
pub enum Trace {
    /// No lines are made.
    #[default]
    Off,
    /// The lines are kept.
    Kept(VecDeque<String>),
    /// The lines are printed at once.
    Printed,
}

impl Trace {
    pub fn is_on(&self) -> bool {
        !matches!(self, Self::Off)
    }

    pub fn line(&mut self, now_us: u64, line: String) {
        let line = format!("{:>4}.{:06} {line}", now_us / 1_000_000, now_us % 1_000_000);
        match self {
            Self::Off => {}
            Self::Kept(lines) => {
                if lines.len() == LINES_MAX {
                    lines.pop_front();
                }
                lines.push_back(line);
            }
            // It is no error if the reader has gone, as with `| head`.
            Self::Printed => {
                writeln!(std::io::stdout(), "{line}").ok();
            }
        }
    }

    pub fn into_lines(self) -> Vec<String> {
        match self {
            Self::Kept(lines) => lines.into(),
            Self::Off | Self::Printed => Vec::new(),
        }
    }
}
