//! `dynamo region rejoin` and `keep`: the two ways out of a split.

use std::{ops::ControlFlow, path::PathBuf};

use bytes::Bytes;
use clap::Args;
use dynamo_client::Records;
use dynamo_dynamodb_server::{
    portable::settings::SETTINGS,
    regions::{RegionStatus, RejoinCall, TableRegions},
};
use dynamo_item::codec::Codec;
use dynamo_table_layer::regions::{SplitCause, former::DifferenceKind};
use dynamo_wire::v1::{Coverage, Dataset};
use serde_json::{Value, json};

use super::{
    connect, describe,
    saving::{self, SavedFile},
    waiting,
};
use crate::{
    args, confirm,
    failure::Failure,
    output,
    progress::{Progress, counted},
    region_flags::region_name,
    timeout::Timeout,
};

const REJOIN_HELP: &str = "\
Run it in the region whose table is split. The table closes, and the other regions fill it again. It keeps its tags, \
recovery and protection. The command then writes each item that differed into a file, and you decide what to import.

The cluster keeps the old items until they are saved, so it needs room for both copies. If the command is \
interrupted, run it again. It waits for the other regions without a limit: --patience concerns only this cluster.";

/// Fills split tables from their other regions, and saves what only this region has
#[derive(Debug, Args)]
#[command(after_help = REJOIN_HELP)]
pub struct Rejoin {
    /// The table [default: all that are split]
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// The region whose table to join, if the others have separate ones
    #[arg(long, value_name = "REGION", value_parser = region_name)]
    from: Option<String>,
    /// Where each table gets a folder for its saved items
    #[arg(long, value_name = "FOLDER", default_value = ".", value_parser = args::path())]
    save: PathBuf,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    timeout: Timeout,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

/// Accepts a split table as it is, so that it serves and other regions can rejoin it
#[derive(Debug, Args)]
pub struct Keep {
    /// The table [default: all that are split]
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

pub(super) async fn call(records: &Records, table: &str, call: RejoinCall) -> Result<Bytes, Failure> {
    Ok(records.rejoin((table.to_owned(), call).encode()).await?)
}

/// Whether a rejoin has begun, and its former copy is not saved and released yet.
fn is_under_way(table: &TableRegions) -> bool {
    table.split.is_none() && !table.former.is_empty()
}

/// The definitions of all tables, by name.
async fn definitions(records: &Records) -> Result<Value, Failure> {
    let described = records.describe(Coverage::BestEffort).await?;
    let tables = described.datasets.iter().chain(&described.closed).filter_map(Dataset::dynamodb_table);
    Ok(tables.map(|table| (table.name.clone(), table.definition.parse::<Value>().unwrap_or_default())).collect())
}

/// Names the shared settings that have given way to those of the other regions, each with its former value.
fn note_settings(before: &Value, after: &Value, tables: &[&str]) {
    for name in tables.iter().filter(|name| before[name].is_object() && after[name].is_object()) {
        for setting in SETTINGS.iter().filter(|setting| before[name][setting] != after[name][setting]) {
            let former = before[name].get(setting).map_or("none".to_owned(), Value::to_string);
            dynamo_output::errln!("note: {name} takes the {setting} of the other regions. It had {former}");
        }
    }
}

/// The table once it serves, or else what it waits for.
fn filled(status: &RegionStatus, name: &str) -> Result<ControlFlow<TableRegions, String>, Failure> {
    let table = status.table(name).ok_or_else(|| Failure::unavailable(format!("{name} was deleted meanwhile")))?;
    if let Some(split) = &table.split {
        return Err(Failure::unavailable(split.explain(name)));
    }
    if table.regions.get(status.region()).is_some_and(|replica| replica == "CREATING") {
        return Ok(ControlFlow::Continue(waiting::obstacle_or(status, table, waiting::incoming(table))));
    }
    Ok(ControlFlow::Break(table.clone()))
}

impl Rejoin {
    pub async fn run(self) -> Result<(), Failure> {
        let progress = Progress::default();
        let records = self.timeout.records(&self.endpoint.connect().await?, &progress);
        let status = describe(&records).await?;
        let names = match &self.table {
            Some(name) => vec![name.as_str()],
            None => {
                let due = status.tables.iter().filter(|table| table.split.is_some() || is_under_way(table));
                due.map(|table| table.name.as_str()).collect()
            }
        };
        if names.is_empty() {
            return Err(Failure::usage(
                "no table of this region reports a split: nothing was changed. Name a separate table with --table",
            ));
        }
        saving::check_folder(&self.save)?;

        // A rejoin that is under way was confirmed when it began. The command asks again only if `--from` is given.
        let is_new = |name: &&str| self.from.is_some() || !status.table(name).is_some_and(is_under_way);
        let new = Vec::from_iter(names.iter().copied().filter(is_new));
        if !new.is_empty() {
            let question = format!(
                "Clients can't use {} in {} until the other regions have sent their copies. A stream ends, and its \
                 successor begins with all items. Rejoin?",
                new.join(", "),
                status.region()
            );
            confirm::ask(&question, self.yes)?;
        }

        // All tables are filled at once. One that fails holds up no other.
        let before = definitions(&records).await?;
        let mut begun = Vec::new();
        for name in names {
            begun.push((name, call(&records, name, RejoinCall::Begin { from: self.from.clone() }).await));
        }
        note_settings(&before, &definitions(&records).await?, &new);

        let mut documents = Vec::new();
        let mut failures = Vec::new();
        for (name, begun) in begun {
            let finished = async {
                begun?;
                self.finish(&records, name, status.region(), &progress).await
            };
            match finished.await {
                Ok(document) => documents.push(document),
                Err(failure) => failures.push(failure),
            }
            progress.finish();
        }

        if self.output.json() && !documents.is_empty() {
            output::document(&json!({ "tables": documents }))?;
        }
        let last = failures.pop();
        // The caller prints the last one, and exits with its code.
        for failure in &failures {
            dynamo_output::errln!("error: {}", failure.message());
        }
        last.map_or(Ok(()), Err)
    }

    /// Waits until the table serves, saves its former copies, and deletes them.
    async fn finish(
        &self,
        records: &Records,
        name: &str,
        own_region: &str,
        progress: &Progress,
    ) -> Result<Value, Failure> {
        let table = waiting::until(records, |status| filled(status, name)).await?;
        let others = Vec::from_iter(table.others(own_region).map(String::as_str));
        if others.is_empty() {
            self.print(format!("{name} serves, without other regions."))?;
        } else {
            self.print(format!("{name} has rejoined {}, and serves.", others.join(", ")))?;
        }
        let mut saved = Vec::new();
        for &former in &table.former {
            let files = saving::save(records, name, former, &self.save, progress).await;
            let files = files.map_err(|why| why.and("The former copy stays in the cluster: run this command again"))?;
            self.print(self.summary(name, &files))?;
            call(records, name, RejoinCall::Release(former)).await?;
            saved.extend(files.iter().map(|file| {
                let kind = saving::kind_name(file.kind);
                json!({ "kind": kind, "items": file.items, "path": file.path.to_string_lossy() })
            }));
        }
        Ok(json!({ "table": name, "regions": others, "saved": saved }))
    }

    fn print(&self, text: String) -> Result<(), Failure> {
        if self.output.json() { Ok(()) } else { output::line(text) }
    }

    fn summary(&self, name: &str, files: &[SavedFile]) -> String {
        if files.is_empty() {
            return "Its former copy had nothing that the table lacks.".to_owned();
        }
        let mut lines = vec!["These files are the only copy of what differed:".to_owned()];
        for SavedFile { kind, path, items, .. } in files {
            lines.push(format!("  {}: {}, {}", path.display(), counted(*items, "item"), saving::explanation(*kind)));
        }
        if let Some(file) = files.iter().find(|file| file.kind == DifferenceKind::Newer) {
            let import = self.endpoint.command(&format!("import {} --table {name} --winner file", file.path.display()));
            lines.push(format!("To write the newer items in all regions, run `{import}`"));
        }
        if let Some(file) = files.iter().find(|file| file.kind == DifferenceKind::Missing) {
            let import =
                self.endpoint.command(&format!("import {} --table {name} --winner cluster", file.path.display()));
            lines.push(format!(
                "If the missing items were lost and not deleted, as after `region keep`, run `{import}`"
            ));
        }
        lines.join("\n")
    }
}

impl Keep {
    pub async fn run(self) -> Result<(), Failure> {
        let records = connect(&self.endpoint).await?;
        let status = describe(&records).await?;
        let named = status.tables.iter().filter(|table| self.table.as_ref().is_none_or(|name| table.name == *name));
        let tables = Vec::from_iter(named.filter_map(|table| Some((&table.name, table.split?.cause))));
        if tables.is_empty() {
            let what = self.table.map_or("no table".to_owned(), |name| format!("no table {name}"));
            return Err(Failure::usage(format!("this region has {what} that is split: nothing was changed")));
        }

        let loss = |(name, cause): &(&String, SplitCause)| match cause {
            SplitCause::Partial => format!("{name} MAY LACK ANY ITEM, because its copy was never complete."),
            _ => format!("{name} lacks the later writes and deletions of its other regions."),
        };
        let losses = Vec::from_iter(tables.iter().map(loss)).join("\n");
        confirm::ask(&format!("{losses}\nBackups then count it as complete. Accept that loss?"), self.yes)?;
        for (name, _) in &tables {
            call(&records, name, RejoinCall::Keep).await?;
        }

        let has_former_copy = |name: &str| status.table(name).is_some_and(|table| !table.former.is_empty());
        for (name, _) in tables.iter().filter(|(name, _)| has_former_copy(name)) {
            dynamo_output::errln!(
                "note: {name} still has its copy from before a rejoin. Run `dynamo region rejoin --table {name}` here, \
                 and import what it saves before clients return"
            );
        }
        if self.output.json() {
            return output::document(&json!({ "kept": Vec::from_iter(tables.iter().map(|(name, _)| name)) }));
        }
        for (name, _) in &tables {
            output::line(format!(
                "{name} is kept as it is. A region that has another copy joins it with `dynamo region rejoin --table \
                 {name}`."
            ))?;
        }
        Ok(())
    }
}
