//! `dynamo table list` and `dynamo table describe`.

use clap::Args;
use dynamo_dynamodb_client::{
    DynamoDb,
    definition::{Definition, Key, Throughput},
    types::{DescribeTable, IndexDescription, Recovery, TableDescription},
};
use dynamo_dynamodb_http::Api;
use dynamo_text::escape_controls;
use futures_util::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use serde_json::json;

use crate::{
    args,
    failure::Failure,
    output::{self, bytes_for_people},
    tables::find::ApiEndpoint,
};

/// A description asks every partition for its count.
const DESCRIBED_AT_ONCE: usize = 4;
const INCOMPLETE: &str = "Some partitions do not answer, so the counts with + are too small. See `dynamo status`.";

/// Lists the tables, with their keys and sizes
#[derive(Debug, Args)]
pub struct List {
    /// Print only the names, which is faster
    #[arg(long, conflicts_with = "output")]
    names: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

/// Shows a table's key, indexes and settings, and the times that can be restored
#[derive(Debug, Args)]
pub struct Describe {
    /// The table
    name: String,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

impl List {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.endpoint.api().await?;
        let names = api.table_names().await?;
        if self.names {
            return names.iter().try_for_each(output::line);
        }
        // A table may be deleted meanwhile.
        let requests = Vec::from_iter(names.iter().map(|name| DescribeTable::new(name)));
        let found = stream::iter(&requests).map(|request| api.find_table(request)).buffered(DESCRIBED_AT_ONCE);
        let tables = Vec::from_iter(found.try_collect::<Vec<_>>().await?.into_iter().flatten());
        if self.output.json() {
            return output::document(
                &json!({ "Tables": Vec::from_iter(tables.iter().map(TableDescription::to_json)) }),
            );
        } else if tables.is_empty() {
            let create = self.endpoint.command("table create Users --partition-key id:S");
            dynamo_output::errln!("There are no tables that you may see. Create one, for example with\n  {create}");
            return Ok(());
        }
        let row = |table: &TableDescription| {
            vec![
                table.name().to_owned(),
                plain(&table.table_status),
                at_least(table, table.item_count),
                at_least(table, bytes_for_people(table.table_size_bytes)),
                table.indexes().count().to_string(),
                escape_controls(&Key::of_table(table).to_string()).into_owned(),
            ]
        };
        let header = ["NAME", "STATE", "ITEMS", "SIZE", "INDEXES", "KEY"];
        output::print_table(&output::table(&header, &header[2..5], tables.iter().map(row).collect()))?;
        if tables.iter().any(|table| table.counts_are_incomplete) {
            output::line(INCOMPLETE)?;
        }
        Ok(())
    }
}

impl Describe {
    pub async fn run(self) -> Result<(), Failure> {
        describe(&self.endpoint.api().await?, &self.name, self.output).await
    }
}

/// The JSON is that of `describe-table`, with the settings that need calls of their own.
pub async fn describe(api: &Api, name: &str, output: args::Output) -> Result<(), Failure> {
    let mut table = api.describe_table(name).await?;
    api.add_ttl_and_tags(&mut table).await?;
    // A table that is being restored or deleted has no response to this. The JSON then lacks the setting, so that
    // `table apply` does not take it for switched off.
    api.add_recovery(&mut table).await.ok();
    let policy = api.add_policy(&mut table).await;
    if output.json() {
        output::line(escape_controls(&json!({ "Table": table.to_json() }).to_string()))
    } else {
        print(&table, policy.is_ok())
    }
}

fn print(table: &TableDescription, is_policy_known: bool) -> Result<(), Failure> {
    for (name, fact) in facts(table, is_policy_known) {
        output::line(format!("{name:12}{}", escape_controls(fact.trim_end())))?;
    }
    let rows = Vec::from_iter(table.indexes().map(|index| index_row(table, index)));
    if !rows.is_empty() {
        output::line("")?;
        let header = ["INDEX", "KIND", "STATE", "ITEMS", "KEY", "ATTRIBUTES"];
        output::print_table(&output::table(&header, &["ITEMS"], rows))?;
    }
    if table.counts_are_incomplete {
        output::line(format!("\n{INCOMPLETE}"))?;
    }
    Ok(())
}

/// The lines about the table itself, each with its heading.
fn facts(table: &TableDescription, is_policy_known: bool) -> Vec<(&'static str, String)> {
    let definition = Definition::of(table);
    let or_off = |text: Option<String>| text.unwrap_or("off".to_owned());
    let bytes = at_least(table, bytes_for_people(table.table_size_bytes));
    let tags = Vec::from_iter(table.tags.iter().flatten().map(|tag| format!("{}={}", tag.key, tag.value)));
    let mut facts = vec![
        ("Table", table.name().to_owned()),
        ("State", format!("{} {}", plain(&table.table_status), table.archival_summary.archival_reason)),
        ("Key", definition.key.to_string()),
        ("Items", format!("{} ({bytes})", at_least(table, table.item_count))),
        ("Stream", or_off(table.view().map(plain))),
        ("TTL", or_off(definition.ttl)),
        ("Recovery", or_off(table.point_in_time_recovery_specification.as_ref().and_then(recovery))),
        ("Throughput", throughput(definition.throughput)),
        ("Protection", if definition.deletion_protection_enabled { "on" } else { "off" }.to_owned()),
        ("Tags", if tags.is_empty() { "none".to_owned() } else { tags.join(", ") }),
    ];
    if let Some(replicas) = &table.replicas {
        let regions =
            replicas.iter().map(|replica| format!("{} ({})", replica.region_name, plain(&replica.replica_status)));
        facts.push(("Regions", Vec::from_iter(regions).join(", ")));
    } else if let Some(why) = &table.split_description {
        facts.push(("Regions", why.clone()));
    }
    let policy = match &table.resource_policy {
        Some(text) => Some(Vec::from_iter(text.split_whitespace()).join(" ")),
        None if table.resource_policy_is_ignored => {
            Some("none: an earlier release has dropped it, so put it again".into())
        }
        None if !is_policy_known => Some("unknown: GetResourcePolicy has failed".into()),
        None => None,
    };
    facts.extend(policy.map(|policy| ("Policy", policy)));
    facts
}

fn index_row(table: &TableDescription, index: &IndexDescription) -> Vec<String> {
    // A local index has no state, and the nodes do not count its entries.
    let [kind, state, items] = if index.index_status.is_empty() {
        ["local", "active", "-"].map(str::to_owned)
    } else {
        ["global".to_owned(), plain(&index.index_status), at_least(table, index.item_count)]
    };
    let key = Key::of(table, &index.key_schema).to_string();
    let named = index.projection.non_key_attributes.join(", ");
    let attributes = if named.is_empty() { plain(&index.projection.projection_type) } else { named };
    [&index.index_name, &kind, &state, &items, &key, &attributes].map(|cell| escape_controls(cell).into_owned()).into()
}

/// A count of the table or of an index. It gets a + if some partitions have not answered.
fn at_least(table: &TableDescription, count: impl std::fmt::Display) -> String {
    format!("{count}{}", if table.counts_are_incomplete { "+" } else { "" })
}

/// A word of the API, such as `KEYS_ONLY`, for people.
fn plain(word: &str) -> String {
    word.to_lowercase().replace('_', " ")
}

/// A time of the API, to the millisecond.
pub fn time(seconds: Option<f64>) -> Option<Timestamp> {
    Timestamp::from_millisecond((seconds? * 1000.0).round() as i64).ok()
}

fn recovery(recovery: &Recovery) -> Option<String> {
    let days = recovery.recovery_period_in_days?;
    Some(match time(recovery.earliest_restorable_date_time).zip(time(recovery.latest_restorable_date_time)) {
        Some((first, last)) => format!("{days} days; any time from {first} to {last}"),
        None => format!("{days} days; the archive has nothing yet"),
    })
}

fn throughput(throughput: Throughput) -> String {
    let units =
        |units: Option<u64>, kind: &str| units.map(|units| format!(", {units} {kind} units")).unwrap_or_default();
    match throughput {
        Throughput::OnDemand { read, write } => format!("on demand{}{}", units(read, "read"), units(write, "write")),
        Throughput::Provisioned { read, write } => format!("provisioned, {read} read units, {write} write units"),
    }
}
