//! `dynamo-bench space` and `text`: the nodes' disk use, in allocated blocks. A list has one value for each node.

use std::{array, fs, os::unix::fs::MetadataExt, path::Path, path::PathBuf, time::UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::items::{ITEM_BYTES, TEXT_BYTES, filling, numbered_key};
use super::testbed::{Testbed, pause};
use super::{Lab, at_least};
use crate::{drivers::dynamodb::api::put, rows::thousandths, workload::draw};

/// Disk use has settled when it stays within 1 MiB for this long.
const QUIET_S: usize = 15;

#[derive(Debug, clap::Args)]
pub struct Freeing {
    /// How the data goes: by DeleteTable, by TTL, or half of one node's to a node that joins
    #[arg(value_parser = ["delete", "expiry", "handover"], default_values = ["delete", "expiry", "handover"])]
    ways: Vec<String>,
    /// Size of the table
    #[arg(long, default_value_t = 500, value_parser = at_least(1))]
    space_mib: u64,
}

#[derive(Debug, clap::Args)]
pub struct Text {
    /// A file with 50 MB or more of UTF-8, such as the output of `apt-cache dumpavail`. It repeats if it is too short
    #[arg(long)]
    text: PathBuf,
    /// Size of the table, of which a random half is then replaced
    #[arg(long, default_value_t = 1024, value_parser = at_least(1))]
    text_mib: u64,
}

/// The bytes of one node. `files` are the engine's tables and blobs.
#[derive(Clone, Copy, Default)]
struct DiskUse {
    files: u64,
    journals: u64,
    all: u64,
}

impl DiskUse {
    /// Adds a folder. A compaction may delete files meanwhile.
    fn with(mut self, folder: &Path) -> Self {
        for path in fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()) {
            let bytes = path.metadata().map_or(0, |file| if file.is_dir() { 0 } else { file.blocks() * 512 });
            self.files += bytes * u64::from(folder.ends_with("tables") || folder.ends_with("blobs"));
            self.journals += bytes * u64::from(path.extension().is_some_and(|end| end == "jnl"));
            self = Self { all: self.all + bytes, ..self }.with(&path);
        }
        self
    }
}

fn disks(bed: &Testbed) -> [DiskUse; 3] {
    array::from_fn(|node| DiskUse::default().with(&bed.cluster.dir(node).join("data")))
}

fn by_kind(disks: [DiskUse; 3]) -> Value {
    let other = disks.map(|disk| disk.all - disk.files - disk.journals);
    json!({ "files": disks.map(|disk| disk.files), "journals": disks.map(|disk| disk.journals), "other": other })
}

/// Adds a sample each second until the new ones meet a condition. Returns whether they did in time.
async fn observe(
    lab: &Lab,
    bed: &Testbed,
    samples: &mut Vec<[DiskUse; 3]>,
    met: impl Fn(&[[DiskUse; 3]]) -> bool,
) -> bool {
    let first = samples.len();
    for _ in 0..lab.settle {
        pause(1.0).await;
        samples.push(disks(bed));
        if met(&samples[first..]) {
            return true;
        }
    }
    false
}

fn is_quiet(samples: &[[DiskUse; 3]]) -> bool {
    let Some(recent) = samples.last_chunk::<{ QUIET_S + 1 }>() else { return false };
    recent.iter().all(|sample| sample.iter().zip(recent[0]).all(|(now, then)| now.all.abs_diff(then.all) < 1 << 20))
}

pub(super) async fn freeing(lab: &Lab, flags: &Freeing) -> Result<()> {
    for way in &flags.ways {
        let mut bed = lab.start(3).await?;
        let kept = Vec::from_iter((0..1000).map(|number| put(numbered_key(number), &draw::base64_text(100))));
        bed.api.create("kept", false, json!({})).await?;
        bed.api.write_all("kept", kept.iter().cloned()).await?;
        let row = free(lab, &mut bed, way, flags.space_mib).await?;
        let scan = json!({ "TableName": "kept", "ConsistentRead": true });
        let mut found = bed.api.items(0, "Scan", scan, usize::MAX).await?;
        found.sort_by_key(|item| item["p"].to_string());
        ensure!(kept.iter().map(|put| &put["PutRequest"]["Item"]).eq(&found), "another table has changed, too");
        lab.report(row)?;
    }
    Ok(())
}

/// No client writes meanwhile. With a handover, the time counts from the join's end.
async fn free(lab: &Lab, bed: &mut Testbed, way: &str, mib: u64) -> Result<Value> {
    bed.api.create("doomed", false, json!({})).await?;
    let before = disks(bed);
    let watch = bed.stopwatch();
    let past = UNIX_EPOCH.elapsed()?.as_secs() - 60;
    let expired = |mut put: Value| {
        put["PutRequest"]["Item"]["e"] = json!({ "N": past.to_string() });
        put
    };
    bed.api.write_all("doomed", filling(mib).map(expired)).await?;
    let fill_s = watch.seconds();
    let settled = observe(lab, bed, &mut Vec::new(), is_quiet).await;
    let filled = disks(bed);
    let grown: [u64; 3] = array::from_fn(|node| filled[node].files.saturating_sub(before[node].files));
    ensure!(!grown.contains(&0), "a node has the whole table in memory, so it has no files to free. Raise --space-mib");
    let ttl = json!({ "TableName": "doomed", "TimeToLiveSpecification": { "AttributeName": "e", "Enabled": true } });
    let lost = match way {
        "delete" => bed.api.call(0, "DeleteTable", &json!({ "TableName": "doomed" })).await.map(|_| grown.to_vec())?,
        "expiry" => bed.api.call(0, "UpdateTimeToLive", &ttl).await.map(|_| grown.to_vec())?,
        // The fourth node is in the first one's zone.
        _ => bed.cluster.join().await.map(|()| vec![grown[0] / 2])?,
    };
    let limits = Vec::from_iter(filled.iter().zip(lost).map(|(disk, lost)| disk.files - lost * 9 / 10));
    let is_free = |now: &[DiskUse; 3]| now.iter().zip(&limits).all(|(disk, limit)| disk.files <= *limit);
    let watch = bed.stopwatch();
    let mut samples = vec![filled];
    let freed_s = observe(lab, bed, &mut samples, |new| new.iter().any(is_free)).await.then(|| watch.seconds());
    if freed_s.is_some() {
        observe(lab, bed, &mut samples, is_quiet).await;
    }
    let peak = |node: usize| samples.iter().map(|sample| sample[node]).max_by_key(|disk| disk.all).unwrap_or_default();
    Ok(json!({
        "subject": if way == "delete" { "space" } else { way }, "table_mib": mib, "item_bytes": ITEM_BYTES,
        "fill_s": fill_s, "fill_settled": settled, "freed_90_percent_s": freed_s, "before_bytes": by_kind(before),
        "filled_bytes": by_kind(filled), "peak_bytes": by_kind(array::from_fn(peak)), "end_bytes": by_kind(disks(bed)),
    }))
}

pub(super) async fn text(lab: &Lab, flags: &Text) -> Result<()> {
    let text = fs::read(&flags.text).context("--text: the file can't be read")?;
    ensure!(text.len() >= TEXT_BYTES, "--text: the file needs at least {TEXT_BYTES} bytes");
    // A cut can split a character. Spaces replace its bytes, so that all pieces have one size.
    let whole = |part: std::str::Utf8Chunk| part.valid().to_owned() + &" ".repeat(part.invalid().len());
    let mut pieces = text.chunks_exact(TEXT_BYTES).cycle().map(|cut| String::from_iter(cut.utf8_chunks().map(whole)));
    let bed = lab.start(3).await?;
    let payload = flags.text_mib << 20;
    let items = payload / ITEM_BYTES;
    let times = |bytes: u64| thousandths(bytes as f64 / payload as f64);
    let mut row = json!({ "subject": "text", "items": items, "item_bytes": ITEM_BYTES, "payload_bytes": payload });
    row["passes_over_text"] = thousandths(1.5 * items as f64 / (text.len() / TEXT_BYTES) as f64).into();
    bed.api.create("text", false, json!({})).await?;
    let all = Vec::from_iter(0..items);
    for (stage, numbers) in [("filled", all.clone()), ("overwritten", draw::sample(all, items / 2))] {
        let watch = bed.stopwatch();
        let keys = numbers.into_iter().map(numbered_key);
        bed.api.write_all("text", keys.zip(&mut pieces).map(|(key, piece)| put(key, &piece))).await?;
        let write_s = watch.seconds();
        let settled = observe(lab, &bed, &mut vec![], is_quiet).await;
        let now = disks(&bed);
        row[stage] = json!({
            "write_s": write_s, "settled": settled, "with_journals": now.map(|disk| times(disk.all)),
            "without_journals": now.map(|disk| times(disk.all - disk.journals)), "bytes": by_kind(now),
        });
    }
    lab.report(row)
}
