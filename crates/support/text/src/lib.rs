//! Text for and from people.
//!
//! - [`decode`] and [`text`] read a file that a user has saved. Editors put a byte order mark in front, and
//!   PowerShell's `>` writes UTF-16. Files that our programs write are plain UTF-8, and need neither function.
//! - [`lines`] splits a long text in bounded memory.
//! - [`ini`] splits a file in the format of AWS's credentials.
//! - [`escape_controls`] and [`counted`] make the parts of messages that crates without a terminal need too.

mod decode;
pub mod ini;
mod lines;
mod words;

pub use decode::{NotText, Text, decode, text};
pub use lines::{LineError, Lines, lines};
pub use words::{counted, counted_ungrouped, escape_controls, is_terminal_control};
