//! Saves the items that this node had to give up in a possible loss, as exports that `dynamo import` reads.
//!
//! The store sets an item aside whenever it might be such a one. Mostly it is not: once all members have answered and
//! there was no loss since this node last caught up, this task deletes it.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, anyhow};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use dynamo_dynamodb_server::portable::{self, PortableTable};
use dynamo_item::{Item, Key, TableId};
use dynamo_store::{Op, OpOutcome, Read, tables::QuarantinedItem};
use serde_json::{Value, json};
use tokio::{
    sync::{oneshot, watch},
    task::spawn_blocking,
    time::sleep,
};

use crate::{dynamodb::NodeApi, local_node::LocalNode, store::Done, system::clock::Clock};

const PAUSE: Duration = Duration::from_secs(1);
/// The key under which the store keeps up to which accepted loss this node has saved its items.
const SAVED_KEY: &str = "losses-saved";
/// How many deletions wait in the store's queue at once.
const DELETIONS_AT_ONCE: usize = 256;

/// Saves or deletes the quarantined items, until `stop` turns true.
pub async fn save_given_up(node: Arc<LocalNode>, api: Arc<NodeApi>, mut stop: watch::Receiver<bool>) {
    let mut last_problem = None;
    loop {
        let problem = reconcile(&node, &api).await.err().map(|error| format!("{error:#}"));
        if let Some(error) = &problem
            && problem != last_problem
        {
            tracing::warn!(target: "dynamo_node::losses", error, "a background task has failed, and tries again");
        }
        last_problem = problem;
        tokio::select! {
            () = sleep(PAUSE) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

/// Takes the next step with the quarantined items: saves them, deletes them, or leaves them for later.
///
/// An error speaks of items that were given up only if there are such. Most errors are those of a failing disk.
async fn reconcile(node: &Arc<LocalNode>, api: &NodeApi) -> anyhow::Result<()> {
    // Read before the items, so that they are all that these losses have made this node give up.
    let (accepted, trusted_all) = {
        let known = node.losses.known.lock();
        (known.accepted, known.trusts_all)
    };
    let has_caught_up = node.tables.summary().behind == 0;
    let stored = blocking(node, |node| {
        *node.losses.files.lock() = files_in(&node.losses.folder);
        Ok((read_page(node, None)?, saved_losses(node)?))
    });
    let (first_page, saved) = stored.await.context("the store can't be read")?;

    // Checked after the items are read, so that it covers the doubt under which they were quarantined.
    let has_unsaved_loss = node.losses.known.lock().has_loss_after(saved);
    if !has_unsaved_loss {
        let deleted = blocking(node, move |node| delete_while_no_loss(node, first_page, saved)).await;
        return deleted.context("spare copies of items can't be deleted from the store");
    }
    // A node that still catches up may give up more items.
    if !has_caught_up {
        return Ok(());
    }

    if !first_page.is_empty() {
        let unsaved = "items that this node has given up can't be saved yet, and stay in its store";
        let tables = portable::tables(api).await.map_err(|error| anyhow!("{}", error.message())).context(unsaved)?;
        // The items leave the store only when their exports are durable.
        blocking(node, |node| delete_items(node, export_all(node, tables)?)).await.context(unsaved)?;
    } else if trusted_all && accepted > saved {
        let value = Some(Bytes::copy_from_slice(&accepted.to_be_bytes()));
        blocking(node, |node| write_meta(node, [(SAVED_KEY.into(), value)]))
            .await
            .context("the store can't be written")?;
    }
    Ok(())
}

/// Deletes the quarantined items from this page on, as long as it is certain that no loss concerns them.
fn delete_while_no_loss(node: &LocalNode, mut page: Vec<QuarantinedItem>, saved: u64) -> anyhow::Result<()> {
    while let Some(last) = page.last().map(|item| item.meta_key.clone()) {
        let is_certain = {
            let known = node.losses.known.lock();
            known.trusts_all && !known.has_loss_after(saved)
        };
        if !is_certain {
            break;
        }
        delete_items(node, page.into_iter().map(|item| item.meta_key).collect())?;
        page = read_page(node, Some(last))?;
    }
    Ok(())
}

/// Up to which accepted loss this node has saved its items.
fn saved_losses(node: &LocalNode) -> anyhow::Result<u64> {
    let OpOutcome::Meta(value) = node.store.read_now(&Read::Meta { key: SAVED_KEY.into() })? else {
        unreachable!("the store answers in kind")
    };
    Ok(value.and_then(|value| value[..].try_into().ok()).map_or(0, u64::from_be_bytes))
}

async fn blocking<T: Send + 'static>(
    node: &Arc<LocalNode>,
    work: impl FnOnce(&LocalNode) -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    let node = node.clone();
    spawn_blocking(move || work(&node)).await?
}

fn files_in(folder: &Path) -> Vec<String> {
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path().display().to_string());
    let mut files: Vec<String> = paths.filter(|path| path.ends_with(".jsonl")).collect();
    files.sort_unstable();
    files
}

fn read_page(node: &LocalNode, after: Option<Bytes>) -> anyhow::Result<Vec<QuarantinedItem>> {
    let OpOutcome::Quarantine(items) = node.store.read_now(&Read::Quarantine { after })? else {
        unreachable!("the store answers in kind")
    };
    Ok(items)
}

fn for_each_page(node: &LocalNode, mut take: impl FnMut(Vec<QuarantinedItem>) -> io::Result<()>) -> anyhow::Result<()> {
    let mut items = read_page(node, None)?;
    while let Some(last) = items.last().map(|item| item.meta_key.clone()) {
        take(items)?;
        items = read_page(node, Some(last))?;
    }
    Ok(())
}

fn delete_items(node: &LocalNode, meta_keys: Vec<Bytes>) -> anyhow::Result<()> {
    for keys in meta_keys.chunks(DELETIONS_AT_ONCE) {
        write_meta(node, keys.iter().map(|key| (key.clone(), None)))?;
    }
    Ok(())
}

/// Writes the values, or deletes those that are `None`. It queues them all before it waits, so they can share a sync.
fn write_meta(node: &LocalNode, values: impl IntoIterator<Item = (Bytes, Option<Bytes>)>) -> anyhow::Result<()> {
    let mut results = Vec::new();
    for (key, value) in values {
        let (done, result) = oneshot::channel();
        node.store.submit(Op::PutMeta { key, value }, Done::Task(done)).map_err(|(_, busy)| busy)?;
        results.push(result);
    }
    for result in results {
        result.blocking_recv()??;
    }
    Ok(())
}

/// Writes one export for each table, durably. Returns the keys of all that it has dealt with.
fn export_all(node: &LocalNode, mut tables: Vec<PortableTable>) -> anyhow::Result<Vec<Bytes>> {
    // A table's definition may have been given up with its items.
    for_each_page(node, |items| {
        let entries = items.into_iter().filter_map(|item| item.found).filter(|(table, ..)| *table == TableId::CATALOG);
        tables.extend(entries.filter_map(|(_, key, entry)| portable::table_in(&key, &entry)));
        Ok(())
    })?;

    let folder = &node.losses.folder;
    let mut exports = BTreeMap::new();
    let mut done = Vec::new();
    fs::create_dir_all(folder)?;
    for_each_page(node, |items| {
        for QuarantinedItem { meta_key, found } in items {
            done.push(meta_key);
            let is_data = |(table, ..): &(TableId, _, _)| !table.is_metadata() && !table.is_derived();
            let Some((table, key, item)) = found.filter(is_data) else { continue };
            let export = match exports.entry(table) {
                Entry::Occupied(export) => export.into_mut(),
                Entry::Vacant(entry) => {
                    entry.insert(Export::begin(folder, table, export_header(node, table, &tables))?)
                }
            };
            export.add(table, &key, &item);
        }
        exports.values_mut().try_for_each(Export::flush)
    })?;

    for export in exports.into_values() {
        let items = export.items;
        let file = export.finish(folder)?;
        let what = "this node had to give up items that may have been acknowledged: they are saved for `dynamo import`";
        tracing::error!(target: "dynamo_node::losses", items, file = %file.display(), "{what}");
    }

    // The new names have to be durable too, and so has the folder, which may be new.
    File::open(folder)?.sync_all()?;
    File::open(folder.parent().expect("it is in the data directory"))?.sync_all()?;
    Ok(done)
}

/// How the export of a known table begins.
struct ExportHeader {
    /// The first part of the file's name.
    name: String,
    first_line: Value,
}

/// `None` if the cluster does not know the table any more.
fn export_header(node: &LocalNode, id: TableId, tables: &[PortableTable]) -> Option<ExportHeader> {
    let (name, mut header) = if id.is_bucket() {
        let mut buckets = node.buckets.list().into_iter();
        let name = buckets.find(|bucket| bucket.table && TableId::of_bucket(bucket.stored_name()) == id)?.name.clone();
        (format!("bucket-{name}"), json!({ "bucket": { "name": *name, "mode": "table" } }))
    } else {
        let PortableTable { name, definition, .. } = tables.iter().find(|table| table.id == id.0)?;
        let definition: Value = definition.parse().ok()?;
        (format!("table-{name:.200}"), json!({ "table": { "name": name, "definition": definition } }))
    };
    header["format"] = json!(1);
    header["cluster"] = json!(*node.cluster.name);
    Some(ExportHeader { name, first_line: json!({ "export": header }) })
}

/// A file that is being written. It is open only for a moment, because there may be thousands.
struct Export {
    name: String,
    /// The file's path until it is complete.
    partial: PathBuf,
    has_header: bool,
    /// What is not written to the file yet.
    lines: Vec<u8>,
    items: u64,
}

impl Export {
    fn begin(folder: &Path, id: TableId, header: Option<ExportHeader>) -> io::Result<Export> {
        let partial = folder.join(format!("{:016x}.partial", id.0));
        File::create(&partial)?;
        let has_header = header.is_some();
        let (name, lines) = match header {
            Some(ExportHeader { name, first_line }) => (name, format!("{first_line}\n").into_bytes()),
            None => (format!("unknown-{:016x}", id.0), Vec::new()),
        };
        Ok(Export { name, partial, has_header, lines, items: 0 })
    }

    fn add(&mut self, table: TableId, key: &Key, item: &Item) {
        if table.is_bucket() {
            let data = |bytes: &[u8]| {
                str::from_utf8(bytes).map_or_else(|_| json!({ "base64": STANDARD.encode(bytes) }), Value::from)
            };
            self.lines
                .extend(json!({ "key": data(&key.partition_key), "values": [data(&item.value)] }).to_string().bytes());
        } else if portable::item_to_json(&item.value, &mut self.lines).is_err() {
            return;
        }
        self.lines.push(b'\n');
        self.items += 1;
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.lines.is_empty() {
            return Ok(());
        }
        File::options().append(true).open(&self.partial)?.write_all(&std::mem::take(&mut self.lines))
    }

    fn finish(mut self, folder: &Path) -> io::Result<PathBuf> {
        if self.has_header {
            self.lines.extend(format!("{}\n", json!({ "end": { "keys": self.items } })).bytes());
        }
        self.flush()?;
        File::open(&self.partial)?.sync_all()?;

        // No export of an earlier loss is overwritten.
        let mut names = (Clock::wall_ms()..).map(|number| folder.join(format!("{}.{number}.jsonl", self.name)));
        let file = names.find(|file| !file.exists()).expect("the numbers do not end");
        fs::rename(&self.partial, &file)?;
        Ok(file)
    }
}
