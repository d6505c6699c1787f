//! Writes the items in which a former copy differs from its table into files that `dynamo import` reads.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs::{self, File},
    io::{self, BufWriter, Write},
    path::{Path, PathBuf},
};

use dynamo_client::Records;
use dynamo_dynamodb_server::{portable::item_to_json, regions::RejoinCall};
use dynamo_item::codec::Codec;
use dynamo_table_layer::regions::former::{DifferenceKind, Differences, FormerCursor};
use dynamo_wire::v1::Coverage;

use super::rejoin::call;
use crate::{failure::Failure, progress::Progress};

/// The items of one kind.
pub(super) struct SavedFile {
    pub kind: DifferenceKind,
    pub path: PathBuf,
    pub items: u64,
    writer: BufWriter<File>,
}

/// The name of a kind's file, and of the kind in JSON.
pub(super) fn kind_name(kind: DifferenceKind) -> &'static str {
    match kind {
        DifferenceKind::Newer => "newer",
        DifferenceKind::Missing => "missing",
        DifferenceKind::Replaced => "replaced",
        DifferenceKind::Deleted => "deleted",
    }
}

/// What the user should know about the items of a kind.
pub(super) fn explanation(kind: DifferenceKind) -> &'static str {
    match kind {
        DifferenceKind::Newer => "written here last. The table lacks these writes",
        DifferenceKind::Missing => "only here. The other regions have deleted them, or never got them",
        DifferenceKind::Replaced => "changed or deleted in the other regions, probably later",
        DifferenceKind::Deleted => "deleted here last. The table has them again",
    }
}

/// Fails unless files can be made in the folder.
pub(super) fn check_folder(folder: &Path) -> Result<(), Failure> {
    let probe = fs::create_dir_all(folder).and_then(|()| new_folder(folder, ".rejoin")).and_then(fs::remove_dir);
    probe.map_err(|error| Failure::file(format!("nothing was changed: {} can't be written", folder.display()), &error))
}

/// Each run has its own folder, so that it overwrites nothing.
fn new_folder(parent: &Path, name: &str) -> io::Result<PathBuf> {
    let mut number = 0;
    loop {
        number += 1;
        let folder = parent.join(format!("{name:.200}-{number}"));
        match fs::create_dir(&folder) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => return made.map(|()| folder),
        }
    }
}

/// Returns when the disk has all files. A file gets its name only when it is whole.
pub(super) async fn save(
    records: &Records,
    table: &str,
    former: u64,
    parent: &Path,
    progress: &Progress,
) -> Result<Vec<SavedFile>, Failure> {
    let failed = |error: io::Error| Failure::file(format!("the items can't be saved in {}", parent.display()), &error);
    let unreadable = || Failure::unavailable("an answer of the cluster can't be read: upgrade this command");
    let partitions = records.describe(Coverage::BestEffort).await?.partitions;
    let folder = new_folder(parent, &format!("{table}-rejoin")).map_err(failed)?;
    let mut files = BTreeMap::new();

    progress.stage(format!("comparing {table} with its former copy"));
    let mut next = Some(FormerCursor::default());
    while let Some(cursor) = next {
        progress.position(cursor.partition.into(), partitions.into());
        let response = call(records, table, RejoinCall::Compare { former, cursor }).await?;
        let page = Differences::decode(response).ok_or_else(unreadable)?;
        for difference in page.list {
            let file = match files.entry(difference.kind) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(SavedFile::create(&folder, difference.kind).map_err(failed)?),
            };
            let mut line = Vec::new();
            item_to_json(&difference.value, &mut line).map_err(|_| unreadable())?;
            line.push(b'\n');
            file.writer.write_all(&line).map_err(failed)?;
            file.items += 1;
        }
        progress.add(page.read, page.read_bytes);
        next = page.next;
    }
    progress.finish();

    for file in files.values_mut() {
        file.finish().map_err(failed)?;
    }
    if files.is_empty() {
        fs::remove_dir(&folder).map_err(failed)?;
    } else {
        dynamo_files::sync_name(&folder).map_err(failed)?;
    }
    Ok(files.into_values().collect())
}

impl SavedFile {
    fn create(folder: &Path, kind: DifferenceKind) -> io::Result<Self> {
        let path = folder.join(format!("{}.jsonl", kind_name(kind)));
        let writer = BufWriter::new(File::create_new(dynamo_files::temporary(&path))?);
        Ok(Self { kind, path, items: 0, writer })
    }

    fn finish(&mut self) -> io::Result<()> {
        self.writer.flush()?;
        self.writer.get_ref().sync_all()?;
        fs::rename(dynamo_files::temporary(&self.path), &self.path)?;
        dynamo_files::sync_name(&self.path)
    }
}
