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

use anyhow::anyhow;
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

/// Looks after the items that are quarantined, until `stop` turns true.
pub async fn save_given_up(node: Arc<LocalNode>, api: Arc<NodeApi>, mut stop: watch::Receiver<bool>) {
    loop {
        if let Err(error) = reconcile(&node, &api).await {
            let what = "items that this node has given up can't be saved yet: they stay in its store";
            tracing::warn!(target: "dynamo_node::losses", %error, "{what}");
        }
        tokio::select! {
            () = sleep(PAUSE) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

async fn reconcile(node: &Arc<LocalNode>, api: &NodeApi) -> anyhow::Result<()> {
    // Read before the items, so that they are all that these losses have made this node give up.
    let (accepted, trusted_all) = {
        let known = node.losses.known.lock();
        (known.accepted, known.trusts_all)
    };
    let has_caught_up = node.tables.summary().behind == 0;
    let stored = blocking(node, |node| {
        *node.losses.files.lock() = files_in(&node.losses.folder);
        Ok((page(node, None)?, saved_losses(node)?))
    });
    let (mut items, saved) = stored.await?;
    // Called after the items are read, so that it covers the doubt under which they were quarantined.
    let judge = move |node: &LocalNode| {
        let known = node.losses.known.lock();
        (known.open.is_some() || known.accepted > saved, known.trusts_all)
    };
    let (are_owed, _) = judge(node);
    if !are_owed {
        return blocking(node, move |node| {
            while !items.is_empty() && judge(node) == (false, true) {
                let last = items.last().map(|item| item.meta_key.clone());
                remove(node, items.into_iter().map(|item| item.meta_key).collect())?;
                items = page(node, last)?;
            }
            Ok(())
        })
        .await;
    }
    if has_caught_up && !items.is_empty() {
        let tables = portable::tables(api).await.map_err(|error| anyhow!("{}", error.message()))?;
        blocking(node, |node| remove(node, save(node, tables)?)).await?;
    } else if has_caught_up && trusted_all && accepted > saved {
        let value = Some(Bytes::copy_from_slice(&accepted.to_be_bytes()));
        blocking(node, |node| write(node, [(SAVED_KEY.into(), value)])).await?;
    }
    Ok(())
}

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

fn page(node: &LocalNode, after: Option<Bytes>) -> anyhow::Result<Vec<QuarantinedItem>> {
    let OpOutcome::Quarantine(items) = node.store.read_now(&Read::Quarantine { after })? else {
        unreachable!("the store answers in kind")
    };
    Ok(items)
}

fn for_each_page(node: &LocalNode, mut take: impl FnMut(Vec<QuarantinedItem>) -> io::Result<()>) -> anyhow::Result<()> {
    let mut items = page(node, None)?;
    while let Some(last) = items.last().map(|item| item.meta_key.clone()) {
        take(items)?;
        items = page(node, Some(last))?;
    }
    Ok(())
}

fn remove(node: &LocalNode, meta_keys: Vec<Bytes>) -> anyhow::Result<()> {
    meta_keys.chunks(256).try_for_each(|some| write(node, some.iter().map(|key| (key.clone(), None))))
}

fn write(node: &LocalNode, values: impl IntoIterator<Item = (Bytes, Option<Bytes>)>) -> anyhow::Result<()> {
    let submit = |(key, value)| {
        let (done, written) = oneshot::channel();
        node.store.submit(Op::PutMeta { key, value }, Done::Task(done)).map(|()| written).map_err(|(_, busy)| busy)
    };
    for written in values.into_iter().map(submit).collect::<Result<Vec<_>, _>>()? {
        written.blocking_recv()??;
    }
    Ok(())
}

/// Writes one export for each table, durably. Returns the keys of all that it has dealt with.
fn save(node: &LocalNode, mut tables: Vec<PortableTable>) -> anyhow::Result<Vec<Bytes>> {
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
                Entry::Vacant(place) => place.insert(Export::begin(folder, table, settings(node, table, &tables))?),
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
    File::open(folder)?.sync_all()?;
    File::open(folder.parent().expect("it is in the data directory"))?.sync_all()?;
    Ok(done)
}

/// A table's name, and the first line of its export. `None` if the cluster does not know the table any more.
fn settings(node: &LocalNode, id: TableId, tables: &[PortableTable]) -> Option<(String, Value)> {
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
    Some((name, json!({ "export": header })))
}

/// A file that is being written. It is open only for a moment, because there may be thousands.
struct Export {
    name: String,
    partial: PathBuf,
    has_header: bool,
    lines: Vec<u8>,
    items: u64,
}

impl Export {
    fn begin(folder: &Path, id: TableId, settings: Option<(String, Value)>) -> io::Result<Export> {
        let partial = folder.join(format!("{:016x}.partial", id.0));
        File::create(&partial)?;
        let (name, header) = settings.unzip();
        let name = name.unwrap_or_else(|| format!("unknown-{:016x}", id.0));
        let lines = header.as_ref().map(|header| format!("{header}\n").into_bytes()).unwrap_or_default();
        Ok(Export { name, partial, has_header: header.is_some(), lines, items: 0 })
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
        let mut names = (Clock::wall_ms()..).map(|number| folder.join(format!("{}.{number}.jsonl", self.name)));
        let file = names.find(|file| !file.exists()).expect("the numbers do not end");
        fs::rename(&self.partial, &file).map(|()| file)
    }
}
