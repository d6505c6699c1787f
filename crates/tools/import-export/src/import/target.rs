//! Chooses the bucket or table that an import writes to: by the flags, or else by what the input says about itself.

use dynamo_dynamodb_server::portable::{self, ItemFormat};
use dynamo_terminal::{failure::Failure, formatting::key_line, hints, progress::Progress};
use dynamo_wire::v1::{Bucket, Dataset, DescribeDatasetsResponse, DynamoDbTable, Record};
use serde_json::Value;

use super::{
    Import,
    declared::{Declared, TypedName},
    refusal,
    source::{RecordPosition, Source},
};
use crate::{Name, check_prefix, header, input::Text, item_format, line::Line, store::Store};

const HOW_TO_CREATE: &str = "The input does not say which attributes are the key. Name them, as in --partition-key \
    id:S --sort-key time:N, or first run `dynamo table create`";

/// The bucket or table of an import. It may not exist yet.
pub struct Target {
    pub name: Name,
    pub dataset: Dataset,
    pub exists: bool,
    /// The attribute by which the exported table's items expired, if the new table does without that.
    dropped_ttl: Option<String>,
    /// Only a DynamoDB table has one.
    pub format: Option<ItemFormat>,
    pub key_bytes_max: u64,
    pub value_bytes_max: u64,
}

impl Target {
    /// Chooses the target, and checks that it fits the input. `first` is the first line. It creates nothing.
    pub fn choose(
        import: &Import,
        source: &Source,
        first: Option<&(RecordPosition, Text)>,
        cluster: &DescribeDatasetsResponse,
        progress: &Progress,
    ) -> Result<Self, Failure> {
        let (name, settings) = name_and_settings(import, source, first)?;
        let to_create = to_create(&name, settings.as_ref(), &import.keys).map_err(refusal)?;
        if name.find(&cluster.closed).is_some() {
            let why = format!("this region has closed the {name}. Nothing was written. See `dynamo region status`");
            return Err(Failure::usage(why));
        }

        name.check_filled(cluster)?;
        let existing = name.find(&cluster.datasets);
        let Some(mut dataset) = existing.or(to_create.as_ref()).cloned() else {
            return Err(name.missing(&cluster.datasets, &how_to_create(&name, settings.as_ref())));
        };

        let format = item_format(&dataset)?;
        check_prefix(&import.prefix, format.as_ref())?;
        if let Some(to_create) = to_create.filter(|to_create| !has_same_settings(to_create, &dataset)) {
            if let (Some(existing_format), Some(input_format)) = (&format, item_format(&to_create)?)
                && !existing_format.is_compatible(&input_format)
            {
                let existing_key = existing_format.show_schema();
                let input_key = input_format.show_schema();
                return Err(refusal(format!(
                    "the {name} has the key {existing_key}, not {input_key}: name another with --table"
                )));
            }
            progress.note(format_args!("note: the {name} exists with other settings, and keeps them"));
        }

        let dropped_ttl = if existing.is_none() { drop_ttl(&mut dataset).map_err(refusal)? } else { None };
        Ok(Self {
            name,
            dataset,
            exists: existing.is_some(),
            dropped_ttl,
            format,
            key_bytes_max: cluster.key_bytes_max,
            value_bytes_max: cluster.value_bytes_max,
        })
    }

    /// Creates the target unless it exists. Returns whether it is new.
    pub async fn create(&mut self, store: &dyn Store, progress: &Progress) -> Result<bool, Failure> {
        if self.exists {
            return Ok(false);
        }
        let response = store.create(self.dataset.clone()).await?;
        self.dataset = response.dataset.unwrap_or_default();
        if response.created
            && let Some(attribute) = &self.dropped_ttl
        {
            progress.note(format_args!(
                "note: the new table has TTL off, so that it keeps all items. To let them expire, run `dynamo table \
                 update {} --ttl {}`",
                hints::shell_quote(self.dataset.name()),
                hints::shell_quote(attribute)
            ));
        }
        Ok(response.created)
    }

    /// What to do if different items have one key. `None` for a bucket.
    pub fn key_advice(&self) -> Option<String> {
        let key = self.format.as_ref()?.show_schema();
        let table = if self.exists { ", and a new table with --table" } else { "" };
        Some(format!("Instead of the key {key}, give the items' own with --partition-key and --sort-key{table}"))
    }

    pub fn show_key(&self, record: &Record) -> String {
        let key = dynamo_item::Key { partition_key: record.key.clone(), sort_key: record.sort_key.clone() };
        self.format.as_ref().map_or_else(|| key_line(&record.key).into_owned(), |format| format.show_key(&key))
    }
}

/// Where the records go, and the settings that the input brings.
pub fn name_and_settings(
    import: &Import,
    source: &Source,
    first: Option<&(RecordPosition, Text)>,
) -> Result<(Name, Option<Dataset>), Failure> {
    let (input_name, settings) = named_by_input(source, first).map_err(refusal)?;
    let unnamed = || refusal(format!("{} has items, but not their table's name: add --table NAME", source.name));
    Ok((import.name.clone().or(input_name).ok_or_else(unnamed)?, settings))
}

/// The types that CSV needs before its first row is read. `None` unless the flags name a table that exists, or its key.
pub fn declared(import: &Import, cluster: &DescribeDatasetsResponse) -> Option<Declared> {
    let name = import.name.as_ref().filter(|name| matches!(name, Name::Table(_)))?;
    let declared = match name.find(&cluster.datasets).and_then(Dataset::dynamodb_table) {
        Some(table) => Declared::of_definition(&table.definition),
        None => Declared::of_keys(&import.keys),
    };
    Some(Declared { given_types: import.types.clone(), strips_apostrophes: import.strips_apostrophes, ..declared? })
}

/// Whether the first line of an input says where its records belong.
pub fn is_named((position, text): &(RecordPosition, Text)) -> bool {
    position.table.is_some() || matches!(text.as_deref().map(Line::read), Ok(Ok(Line::Header(_))))
}

/// The name and the settings that the input brings.
fn named_by_input(
    source: &Source,
    first: Option<&(RecordPosition, Text)>,
) -> Result<(Option<Name>, Option<Dataset>), String> {
    if let Some(manifest) = &source.manifest {
        let name = manifest.settings.as_ref().map_or(Name::Table(manifest.table.clone()), Name::of);
        return Ok((Some(name), manifest.settings.clone()));
    }
    let (position, first) =
        first.ok_or_else(|| format!("{} is empty: check the command that wrote it", source.name))?;
    if let Some(table) = &position.table {
        return Ok((Some(Name::Table(table.to_string())), None));
    }
    match first.clone().and_then(|text| Line::read(&text)) {
        Ok(Line::Header(header)) => header::read(&header).map(|dataset| (Some(Name::of(&dataset)), Some(dataset))),
        Ok(Line::Key { bucket, .. }) => Ok((Some(bucket.map(Name::Bucket).unwrap_or_default()), None)),
        Ok(Line::Item) => Ok((None, None)),
        Ok(Line::End { .. }) | Err(_) => Ok((Some(Name::default()), None)),
    }
}

/// What to create, if the flags or the input say enough.
fn to_create(name: &Name, settings: Option<&Dataset>, keys: &[TypedName]) -> Result<Option<Dataset>, String> {
    match name.clone() {
        Name::Bucket(_) if !keys.is_empty() => Err("--partition-key is for DynamoDB tables: add --table".to_owned()),
        Name::Bucket(name) => {
            Ok(settings.and_then(Dataset::bucket).map(|bucket| Bucket { name, ..bucket.clone() }.into()))
        }
        Name::Table(name) if keys.is_empty() => {
            Ok(settings.and_then(Dataset::dynamodb_table).map(|table| DynamoDbTable { name, ..table.clone() }.into()))
        }
        Name::Table(name) => {
            let keys = Vec::from_iter(keys.iter().map(|key| (key.name.clone(), key.kind.clone())));
            let definition = portable::with_keys(&keys).map_err(|error| error.message().to_owned())?;
            Ok(Some(DynamoDbTable { name, definition, ..DynamoDbTable::default() }.into()))
        }
    }
}

/// Switches TTL off in a table that is yet to be created, and returns its attribute. The items of an old export may
/// have expired since, and the table would delete them within seconds.
fn drop_ttl(dataset: &mut Dataset) -> Result<Option<String>, String> {
    let Some(table) = dataset.dynamodb_table() else { return Ok(None) };
    let settings: Value = table.definition.parse().unwrap_or_default();
    let definition = portable::without_ttl(&table.definition).map_err(|error| error.message().to_owned())?;
    *dataset = DynamoDbTable { definition, ..table.clone() }.into();
    Ok(settings["TimeToLiveSpecification"]["AttributeName"].as_str().map(str::to_owned))
}

fn how_to_create(name: &Name, settings: Option<&Dataset>) -> String {
    match (name, settings.map(Name::of)) {
        (_, Some(exported)) => {
            format!("The input is an export of the {exported}, so name its copy with --{}", exported.parts().0)
        }
        (Name::Bucket(name), None) => format!("Create it with `dynamo bucket create {}`", hints::shell_quote(name)),
        (Name::Table(_), None) => HOW_TO_CREATE.to_owned(),
    }
}

/// TTL does not count, because an import never sets it.
fn has_same_settings(one: &Dataset, other: &Dataset) -> bool {
    let settings = |table: &DynamoDbTable| portable::without_ttl(&table.definition).ok();
    match (one.dynamodb_table(), other.dynamodb_table()) {
        (Some(one), Some(other)) => settings(one) == settings(other),
        _ => one == other,
    }
}
