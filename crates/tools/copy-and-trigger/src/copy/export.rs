//! Saves items that the copy did not write and is about to replace, in a file that `dynamo import` reads.

use std::cell::RefCell;

use dynamo_dynamodb_client::Result;
use jiff::Timestamp;
use serde_json::Value;

use super::Run;
use crate::host::Folder;

/// A longer name of a table would not fit into that of a file.
const NAME_BYTES_MAX: usize = 180;

/// The files of one occasion. Each is made with its first line.
pub(super) struct Export<'a> {
    folder: &'a dyn Folder,
    name: String,
    items_path: RefCell<Option<String>>,
    keys_path: RefCell<Option<String>>,
}

impl<'a> Export<'a> {
    pub fn new(run: &'a Run, table: &str, occasion: &str) -> Self {
        let time = Timestamp::from_millisecond(run.host.wall_ms() as i64).unwrap_or_default();
        let name = format!("{table:.NAME_BYTES_MAX$}-{occasion}-{}", time.strftime("%Y%m%dT%H%M%S%.3fZ"));
        Self { folder: &*run.folder, name, items_path: RefCell::default(), keys_path: RefCell::default() }
    }

    /// Returns when the disk has them.
    pub fn save_items<'b>(&self, items: impl IntoIterator<Item = &'b Value>) -> Result<()> {
        self.append("", items.into_iter().map(|item| format!("{{\"Item\":{item}}}\n")).collect(), &self.items_path)
    }

    /// The same for the keys of deleted items.
    pub fn save_deletions<'b>(&self, keys: impl IntoIterator<Item = &'b Value>) -> Result<()> {
        self.append("-deleted", keys.into_iter().map(|key| format!("{{\"Key\":{key}}}\n")).collect(), &self.keys_path)
    }

    fn append(&self, suffix: &str, lines: String, path: &RefCell<Option<String>>) -> Result<()> {
        if !lines.is_empty() {
            path.replace(Some(self.folder.append_to_file(&format!("{}{suffix}.json", self.name), &lines)?));
        }
        Ok(())
    }

    /// A further line of a message for each file.
    pub fn whereabouts(&self) -> String {
        let line = |what: &str, path: &RefCell<Option<String>>| match &*path.borrow() {
            Some(path) => format!("\n{what} saved in {path}"),
            None => String::new(),
        };
        line("The items that were found are", &self.items_path) + &line("The deleted keys are", &self.keys_path)
    }
}
