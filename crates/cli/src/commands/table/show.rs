//! `dynamo table list` and `dynamo table describe`.

use clap::Args;
use futures_util::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::{
    args,
    failure::Failure,
    output::{self, bytes_for_people},
    tables::{
        api::Api,
        cells::inert,
        description::{self, Description, list, text},
        find::ApiEndpoint,
    },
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
        let names = description::names(&api).await?;
        if self.names {
            return names.iter().try_for_each(output::line);
        }
        let found = stream::iter(&names).map(|name| description::find(&api, name)).buffered(DESCRIBED_AT_ONCE);
        let tables = Vec::from_iter(found.try_collect::<Vec<_>>().await?.into_iter().flatten());
        if self.output.json() {
            return output::document(&json!({ "Tables": Vec::from_iter(tables.iter().map(|table| &table.0)) }));
        } else if tables.is_empty() {
            let create = self.endpoint.command("table create Users --partition-key id:S");
            dynamo_output::errln!("There are no tables. Create one, for example with\n  {create}");
            return Ok(());
        }
        let row = |table: &Description| {
            let key = inert(&table.key_of(&table.0)).into_owned();
            let indexes = table.indexes().count().to_string();
            let [items, size] = size(table, &table.0, "TableSizeBytes");
            vec![table.name().to_owned(), plain(&table.0["TableStatus"]), items, size, indexes, key]
        };
        let header = ["NAME", "STATE", "ITEMS", "SIZE", "INDEXES", "KEY"];
        output::print_table(&output::table(&header, &header[2..5], tables.iter().map(row).collect()))?;
        tables.iter().find(|table| is_incomplete(table)).map_or(Ok(()), |_| output::line(INCOMPLETE))
    }
}

impl Describe {
    pub async fn run(self) -> Result<(), Failure> {
        describe(&self.endpoint.api().await?, &self.name, self.output).await
    }
}

/// The JSON is that of `describe-table`, with the settings that need calls of their own.
pub async fn describe(api: &Api, name: &str, output: args::Output) -> Result<(), Failure> {
    let mut table = description::of(api, name).await?;
    description::complete(api, &mut table).await?;
    // A table that is being restored or deleted has no response to this.
    description::add_recovery(api, &mut table).await.ok();
    if output.json() { output::line(inert(&json!({ "Table": table.0 }).to_string())) } else { print(&table) }
}

fn print(table: &Description) -> Result<(), Failure> {
    let own = &table.0;
    let [items, bytes] = size(table, &table.0, "TableSizeBytes");
    let or_off = |text: Option<String>| text.unwrap_or("off".to_owned());
    let tags = Vec::from_iter(list(&own["Tags"]).map(|tag| format!("{}={}", text(&tag["Key"]), text(&tag["Value"]))));
    let facts = [
        ("Table", table.name().to_owned()),
        ("State", [plain(&own["TableStatus"]), text(&own["ArchivalSummary"]["ArchivalReason"]).to_owned()].join(" ")),
        ("Key", table.key_of(own)),
        ("Items", format!("{items} ({bytes})")),
        ("Stream", or_off(own["StreamSpecification"].get("StreamViewType").map(plain))),
        ("TTL", or_off(own["TimeToLiveSpecification"]["AttributeName"].as_str().map(str::to_owned))),
        ("Recovery", or_off(recovery(&own["PointInTimeRecoverySpecification"]))),
        ("Throughput", throughput(own)),
        ("Protection", or_off((own["DeletionProtectionEnabled"] == true).then(|| "on".to_owned()))),
        ("Tags", if tags.is_empty() { "none".to_owned() } else { tags.join(", ") }),
    ];
    let replica = |value: &Value| format!("{} ({})", text(&value["RegionName"]), plain(&value["ReplicaStatus"]));
    let regions = own.get("Replicas").map(|all| ("Regions", Vec::from_iter(list(all).map(replica)).join(", ")));
    let regions = regions.or_else(|| own.get("SplitDescription").map(|why| ("Regions", text(why).to_owned())));
    let policy =
        own.get("ResourcePolicyIsIgnored").map(|_| ("Policy", "ignored: only access keys give rights".to_owned()));
    facts
        .iter()
        .chain(&regions)
        .chain(&policy)
        .try_for_each(|(name, fact)| output::line(format!("{name:12}{}", inert(fact.trim_end()))))?;
    let row = |index: &Value| {
        let is_global = index.get("IndexStatus").is_some();
        let projection = &index["Projection"];
        let [state, items] = match is_global {
            true => [plain(&index["IndexStatus"]), size(table, index, "IndexSizeBytes")[0].clone()],
            false => ["active".to_owned(), "-".to_owned()],
        };
        let named = Vec::from_iter(list(&projection["NonKeyAttributes"]).map(text)).join(", ");
        let attributes = if named.is_empty() { plain(&projection["ProjectionType"]) } else { named };
        let kind = if is_global { "global" } else { "local" };
        [text(&index["IndexName"]), kind, &state, &items, &table.key_of(index), &attributes]
            .map(|its| inert(its).into_owned())
            .into()
    };
    let rows = Vec::from_iter(table.indexes().map(row));
    if !rows.is_empty() {
        output::line("")?;
        output::print_table(&output::table(
            &["INDEX", "KIND", "STATE", "ITEMS", "KEY", "ATTRIBUTES"],
            &["ITEMS"],
            rows,
        ))?;
    }
    if is_incomplete(table) { output::line(format!("\n{INCOMPLETE}")) } else { Ok(()) }
}

fn is_incomplete(table: &Description) -> bool {
    table.0["CountsAreIncomplete"] == true
}

/// The items and the bytes of a table or of one of its indexes.
fn size(table: &Description, of: &Value, bytes: &str) -> [String; 2] {
    let more = if is_incomplete(table) { "+" } else { "" };
    [format!("{}{more}", of["ItemCount"]), format!("{}{more}", bytes_for_people(of[bytes].as_u64().unwrap_or(0)))]
}

fn plain(word: &Value) -> String {
    text(word).to_lowercase().replace('_', " ")
}

/// A time of the API, to the millisecond.
pub fn time(seconds: &Value) -> Option<Timestamp> {
    Timestamp::from_millisecond((seconds.as_f64()? * 1000.0).round() as i64).ok()
}

fn recovery(recovery: &Value) -> Option<String> {
    let days = recovery["RecoveryPeriodInDays"].as_u64()?;
    Some(match time(&recovery["EarliestRestorableDateTime"]).zip(time(&recovery["LatestRestorableDateTime"])) {
        Some((first, last)) => format!("{days} days; any time from {first} to {last}"),
        None => format!("{days} days; the archive has nothing yet"),
    })
}

fn throughput(table: &Value) -> String {
    let provisioned = &table["ProvisionedThroughput"];
    let most = &table["OnDemandThroughput"];
    let (mode, units) = match provisioned["ReadCapacityUnits"] == 0 {
        true => ("on demand", [&most["MaxReadRequestUnits"], &most["MaxWriteRequestUnits"]]),
        false => ("provisioned", [&provisioned["ReadCapacityUnits"], &provisioned["WriteCapacityUnits"]]),
    };
    let limits = units.into_iter().zip(["read", "write"]).filter(|(units, _)| units.is_u64());
    mode.to_owned() + &String::from_iter(limits.map(|(units, kind)| format!(", {units} {kind} units")))
}
