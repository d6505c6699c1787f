//! Turns lines into records for one bucket or table, and notices whether the input is whole, and whether it
//! repeats a key.

use std::collections::BTreeSet;

use dynamo_dynamodb_server::portable::ItemFormat;
use dynamo_terminal::progress::counted;
use dynamo_wire::{DataType, v1::Record};
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

use super::{
    Import, Winner,
    source::{Batches, RecordPosition, Source},
    target::Target,
};
use crate::{
    Name, data_type, header,
    input::Text,
    keeps_siblings,
    line::{self, Line},
};

/// A record, a line that needs no write, or what is wrong with the line.
pub type Decoded = Result<Option<Entry>, String>;

/// The record of a line.
pub struct Entry {
    pub record: Record,
    /// An earlier line has the same key.
    pub is_repeat: bool,
}

/// The items that a global index leaves out, because a key attribute does not fit it.
struct IndexMisfits {
    count: u64,
    /// Where the first one is, and what does not fit.
    first: String,
}

/// Decodes the lines of one pass over the input, in their order.
pub struct Decoder<'a> {
    import: &'a Import,
    target: &'a Target,
    /// An export with a manifest has each key once.
    is_full_export: bool,
    /// 96 bits of each key's hash. Among a billion keys, two have the same with a chance below 1 in 10^11.
    keys: BTreeSet<[u8; 12]>,
    /// The first line that repeats a key, for a message.
    first_repeat: Option<String>,
    index_misfits: Option<IndexMisfits>,
    /// A hash of all lines so far.
    digest: u64,
    /// How many headers and last lines there were. Several exports may follow each other.
    headers: u64,
    ends: u64,
    /// The sum of the last lines' counts.
    announced_keys: u64,
    good_lines: u64,
    bad_lines: u64,
}

impl<'a> Decoder<'a> {
    pub fn new(import: &'a Import, source: &Source, target: &'a Target) -> Self {
        Self {
            import,
            target,
            is_full_export: source.manifest.is_some(),
            keys: BTreeSet::new(),
            first_repeat: None,
            index_misfits: None,
            digest: 0,
            headers: 0,
            ends: 0,
            announced_keys: 0,
            good_lines: 0,
            bad_lines: 0,
        }
    }

    /// Decodes one line. The outer error stops the import: the following lines must not be imported either.
    pub fn decode(&mut self, position: &RecordPosition, text: Text) -> Result<Decoded, String> {
        self.digest = xxh3_64_with_seed(text.as_deref().unwrap_or_default(), self.digest);
        let at_position = |why| format!("{position}: {why}");

        // A request to BatchWriteItem names the table of each item.
        if let Some(table) = &position.table {
            let table = Name::Table(table.to_string());
            if table != self.target.name && self.import.is_one_of_several {
                // The import of that table takes this item.
                return Ok(Ok(None));
            }
            if table != self.target.name && position.has_other_tables {
                return Err(format!(
                    "{position}: the request writes to several tables: give it as a file, without --table"
                ));
            }
            self.check_name(&table).map_err(at_position)?;
        } else if self.import.is_one_of_several {
            return Ok(text.and(Err("it does not name its table".to_owned())));
        }

        let record = match text.and_then(|text| self.read(&text)) {
            Ok(Line::Header(header)) => {
                self.headers += 1;
                let dataset = header::read(&header).map_err(at_position)?;
                self.check_name(&Name::of(&dataset)).map_err(at_position)?;
                return Ok(Ok(None));
            }
            Ok(Line::End { keys }) => {
                self.ends += 1;
                self.announced_keys = self.announced_keys.saturating_add(keys);
                return Ok(Ok(None));
            }
            Ok(Line::Key { record, .. }) if !record.key.starts_with(&self.import.prefix) => Ok(None),
            Ok(Line::Key { record, bucket, data_type }) => {
                self.check_data_type(data_type).and_then(|()| self.check_record(&record, bucket)).map(|()| Some(record))
            }
            Ok(Line::Item) => {
                Err("a bucket takes only items of the two attributes \"key\" and \"value\": use --table".to_owned())
            }
            Err(problem) => Err(problem),
        };

        let record = match record {
            Ok(record) => record,
            Err(problem) => {
                self.bad_lines += 1;
                return Ok(Err(problem));
            }
        };
        // A key outside the prefix counts too, because the export's last line has counted it.
        self.good_lines += 1;
        let Some(record) = record else { return Ok(Ok(None)) };
        self.note_misfit(position, &record);
        let is_repeat = self.note_key(position, &record)?;
        Ok(Ok(Some(Entry { record, is_repeat })))
    }

    /// Checks that a line holds what the target holds: sets, maps, counters, or with `None` plain values.
    fn check_data_type(&self, in_line: Option<DataType>) -> Result<(), String> {
        let in_target = data_type(&self.target.dataset);
        if in_line == in_target {
            return Ok(());
        }
        let describe =
            |data_type: Option<DataType>| data_type.map_or("plain value".to_owned(), |data_type| data_type.to_string());
        let found = describe(in_line);
        let expected = describe(in_target);
        let name = &self.target.name;
        Err(format!("it is a {found}, and the {name} holds {expected}s: name a bucket for {found}s with --bucket"))
    }

    /// Returns whether an earlier line has this key. Fails if that proves the table's key wrong.
    fn note_key(&mut self, position: &RecordPosition, record: &Record) -> Result<bool, String> {
        // The length keeps the partition key apart from the sort key.
        let hash = xxh3_128(&[&record.key.len().to_le_bytes()[..], &record.key, &record.sort_key].concat());
        if self.keys.insert(*hash.to_le_bytes().first_chunk().expect("the hash has 16 bytes")) {
            return Ok(false);
        }
        let first = self
            .first_repeat
            .get_or_insert_with(|| format!("{position} repeats the key {}", self.target.show_key(record)));
        if self.is_full_export {
            let advice = self.target.key_advice().unwrap_or("Import it with --table and --sort-key".to_owned());
            return Err(format!(
                "{first}. A full export has each key once, so items would replace each other. {advice}"
            ));
        }
        Ok(true)
    }

    fn note_misfit(&mut self, position: &RecordPosition, record: &Record) {
        if let Some(fault) = self.index_misfit(record) {
            let misfits = self
                .index_misfits
                .get_or_insert_with(|| IndexMisfits { count: 0, first: format!("{position}: {fault}") });
            misfits.count += 1;
        }
    }

    /// Why a global index would leave the item out, if one would.
    fn index_misfit(&self, record: &Record) -> Option<String> {
        let fault = self.target.format.as_ref()?.misfit(record.values.first()?)?;
        Some(fault.message().to_owned())
    }

    /// What to tell the user about lines that are imported all the same. `repeated` lines had an earlier line's key.
    pub fn warnings(&self, repeated: u64) -> impl Iterator<Item = String> {
        let index_misfits = self.index_misfits.as_ref().map(|IndexMisfits { count, first }| {
            let items = counted(*count, "item");
            format!("warning: a global index leaves out {items} of the input, because a key does not fit it: {first}")
        });
        self.repeat_warning(repeated).into_iter().chain(index_misfits)
    }

    fn repeat_warning(&self, lines: u64) -> Option<String> {
        let first = self.first_repeat.as_ref()?;
        let lines = counted(lines, "line");
        let winner = if self.import.winner == Some(Winner::File) { "last" } else { "first" };
        let advice = self
            .target
            .key_advice()
            .map(|advice| format!(". If these are different items, the key is wrong. {advice}"));
        Some(format!(
            "warning: {lines} had the key of an earlier line, and only the {winner} line of a key counts: {first}{}",
            advice.unwrap_or_default()
        ))
    }

    /// Returns an item as [`Line::Key`] if the target can take it.
    fn read(&self, text: &[u8]) -> Result<Line, String> {
        let line_of = |record| Line::Key { record, bucket: None, data_type: None };
        match self.target.format.as_ref().map(|format| format.from_json(text)) {
            Some(Ok((dynamo_item::Key { partition_key: key, sort_key }, item))) => {
                Ok(line_of(Record { key, sort_key, values: vec![item], ..Record::default() }))
            }
            Some(Err(_)) if line::is_misencoded(text) => Err(line::NOT_UTF8.to_owned()),
            Some(Err(_)) if line::is_foreign(text) => {
                let key = self.target.format.as_ref().map(ItemFormat::show_schema).unwrap_or_default();
                Err(format!("it is no item of this table, whose key is {key}"))
            }
            Some(Err(error)) => match Line::read(text)? {
                Line::Item => Err(line::without_line(error.message())),
                Line::Key { .. } => Err("it is a key of a bucket, and no item: use --bucket".to_owned()),
                other => Ok(other),
            },
            None => match Line::read(text)? {
                Line::Item => Ok(line::read_pair(text).map_or(Line::Item, line_of)),
                other => Ok(other),
            },
        }
    }

    /// Checks a bucket or table that the input names. If the user has named the target, it takes all records.
    fn check_name(&self, named: &Name) -> Result<(), String> {
        let target = &self.target.name;
        if self.import.name.is_some() || named == target {
            return Ok(());
        }
        let flag = target.parts().0;
        Err(format!("it belongs to the {named}, not the {target}: import them one by one, or merge them with --{flag}"))
    }

    /// Checks that the target can take a record. `bucket` is the one that its line names.
    fn check_record(&self, record: &Record, bucket: Option<String>) -> Result<(), String> {
        if self.target.format.is_none() {
            self.check_bucket_limits(record)?;
            return bucket.map_or(Ok(()), |bucket| self.check_name(&Name::Bucket(bucket)));
        }
        // The table's format has checked the item already, when it read the line.
        if self.import.refuses_misfits
            && let Some(fault) = self.index_misfit(record)
        {
            return Err(fault);
        }
        Ok(())
    }

    fn check_bucket_limits(&self, record: &Record) -> Result<(), String> {
        let Target { name, dataset, key_bytes_max, value_bytes_max, .. } = self.target;
        let key = record.key.len() as u64;
        let value = record.values.iter().map(|value| value.len() as u64).max();
        if !(1..=*key_bytes_max).contains(&key) {
            return Err(format!("the key has {key} bytes, and the cluster takes 1 to {key_bytes_max}"));
        }
        // A merged set or map may be larger, and the node decides.
        if let Some(value) = value.filter(|value| value > value_bytes_max && data_type(dataset).is_none()) {
            return Err(format!(
                "a value has {value} bytes, and the cluster's limits.value_bytes is {value_bytes_max}"
            ));
        }
        if record.values.len() > 1 && !keeps_siblings(dataset) {
            let key = self.target.show_key(record);
            let count = record.values.len();
            return Err(format!(
                "the key {key} has {count} siblings, and the {name} keeps only one value: merge them, or use a bucket \
                 of mode siblings"
            ));
        }
        Ok(())
    }

    /// Whether any line was a valid record.
    pub fn has_understood(&self) -> bool {
        self.good_lines > 0
    }

    /// A hash of all lines so far.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// After the last line: fails if the input is known to lack records.
    pub fn check_whole(&self, input: &str, batches: &Batches) -> Result<(), String> {
        if self.headers > self.ends {
            return Err(format!("{input} is cut short, because the export's last line {{\"end\": ...}} is missing"));
        }
        let found = self.good_lines + self.bad_lines;
        if found < self.announced_keys {
            return Err(format!(
                "{input} has {}, but the export had {}. If you have filtered it, remove its first and last line too",
                counted(found, "key"),
                counted(self.announced_keys, "key")
            ));
        }
        match &batches.gap {
            Some(gap) => {
                Err(format!("{input} {gap}. If you want only these items, pass it through `jq -c '.Items[]'`"))
            }
            None => Ok(()),
        }
    }
}
