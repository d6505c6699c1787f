//! `dynamo-bench backup`: a full backup to MinIO, one after 1 % of the records changed, and a restore of that.
//!
//! A record has 1 KiB of random base64. For comparison, curl uploads the file of all records, and downloads it into a
//! synced file. Clients send requests at a fixed rate: first without a backup, then while full backups run.

use std::{fs, path::PathBuf, process::Stdio};

use anyhow::{Context, Result, ensure};
use dynamo_load_generator::quantile_ms;
use serde_json::{Value, json};

use super::testbed::{Testbed, at_rate, beside, finish, tool, until};
use super::{Lab, at_least, items::write_lines};
use crate::drivers::{dynamodb::api::merged, ours::Bucket};
use crate::usage::Stopwatch;
use crate::workload::{Load, draw};

const KEY: &str = "bench";
const SECRET: &str = "bench-secret";

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// The S3 server's program, which `.ci/s3` installs and prints
    #[arg(long)]
    minio: PathBuf,
    /// Records
    #[arg(long, default_value_t = 1 << 20, value_parser = at_least(100))]
    keys: u64,
    /// The clients' requests a second
    #[arg(long, default_value_t = 500, value_parser = at_least(1))]
    rate: u64,
    /// How long the clients are measured, each time
    #[arg(long, default_value_t = 20, value_parser = at_least(1))]
    seconds: u64,
}

/// MinIO on loopback. Its folder also has the files of records.
struct S3 {
    server: tokio::process::Child,
    url: String,
    dir: tempfile::TempDir,
}

impl S3 {
    async fn start(lab: &Lab, flags: &Flags) -> Result<Self> {
        let address = dynamo_test_support::ports::reserve();
        let dir = tempfile::tempdir_in(lab.settings().dir)?;
        let mut minio = tool(&flags.minio, &format!("server --address {address}"));
        minio.envs(["MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"].map(|name| (name, "off")));
        minio.env("MINIO_ROOT_USER", KEY).env("MINIO_ROOT_PASSWORD", SECRET).env("HOME", dir.path());
        minio.arg(dir.path().join("s3")).stdout(Stdio::null()).stderr(Stdio::null());
        let mut s3 =
            Self { server: minio.spawn().context("--minio can't be run")?, url: format!("http://{address}"), dir };
        finish(&mut tool("curl", "--version")).await?;
        let has_bucket = async || {
            ensure!(s3.server.try_wait()?.is_none(), "MinIO has ended before it was ready");
            Ok(s3.curl("-X PUT", "bench").await.is_ok())
        };
        until("MinIO", 0.1, has_bucket).await?;
        Ok(s3)
    }

    async fn curl(&self, words: &str, path: &str) -> Result<Value> {
        let signed = format!("--aws-sigv4 aws:amz:us-east-1:s3 --user {KEY}:{SECRET}");
        let mut curl = tool("curl", &format!("-q -sSf {signed} {words} {}/{path}", self.url));
        finish(curl.args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]).current_dir(&self.dir)).await
    }

    async fn dynamo(&self, bed: &Testbed, words: &str) -> Result<Value> {
        let aws = [("AWS_ENDPOINT_URL", &*self.url), ("AWS_ACCESS_KEY_ID", KEY), ("AWS_SECRET_ACCESS_KEY", SECRET)];
        finish(bed.dynamo(words).arg("-o=json").envs(aws).current_dir(&self.dir)).await
    }
}

/// Times a step, and reports the figures that it returns.
async fn step(lab: &Lab, what: &str, work: impl Future<Output = Result<Value>>) -> Result<()> {
    let watch = Stopwatch::start(Vec::new());
    let figures = work.await?;
    lab.report(merged(json!({ "what": what, "seconds": watch.seconds() }), figures))
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let bed = lab.start(3).await?;
    let s3 = S3::start(lab, flags).await?;
    let [records, changes, copy] = ["records.jsonl", "changes.jsonl", "copy"].map(|name| s3.dir.path().join(name));
    let record = |number: u64| json!({ "id": format!("{number:016}"), "data": draw::base64_text(989) });
    write_lines(&records, (0..flags.keys).map(record))?;
    write_lines(&changes, draw::sample((0..flags.keys).collect(), flags.keys / 100).into_iter().map(record))?;
    let size = json!({ "written_bytes": fs::metadata(&records)?.len() });
    step(lab, "upload", async { s3.curl("--upload-file records.jsonl", "bench/copy").await.map(|_| size) }).await?;
    let download = async {
        s3.curl("--output copy", "bench/copy").await?;
        fs::File::open(&copy)?.sync_all()?;
        Ok(json!({}))
    };
    step(lab, "download", download).await?;
    let load = s3.dynamo(&bed, "load records.jsonl --key-field id --concurrency 512");
    step(lab, "load", async { load.await.map(|_| json!({})) }).await?;
    [records, copy].iter().try_for_each(fs::remove_file)?;
    let back_up = async |name: &str, settled: bool| {
        let mut made = s3.dynamo(&bed, &format!("backup create --to s3://bench/backups --id {name}")).await?;
        let figures = made.as_object_mut().context("the backup has printed no figures")?;
        figures.retain(|name, _| name.ends_with("keys") || name.ends_with("bytes"));
        Ok(merged(made, json!({ "settled": settled })))
    };
    step(lab, "full", back_up("full", bed.settle().await?)).await?;
    s3.dynamo(&bed, "load changes.jsonl --key-field id --replace").await?;
    step(lab, "increment", back_up("increment", bed.settle().await?)).await?;
    clients(lab, flags, &bed, &s3).await?;
    drop(bed);
    let bed = lab.start(3).await?;
    let restore = async {
        let restored = s3.dynamo(&bed, "backup restore --from s3://bench/backups").await?["restored"].take();
        ensure!(restored["keys"] == flags.keys, "the restore lacks keys: {restored}");
        Ok(restored)
    };
    step(lab, "restore", restore).await?;
    s3.dynamo(&bed, "verify changes.jsonl --key-field id").await.map(drop)
}

async fn clients(lab: &Lab, flags: &Flags, bed: &Testbed, s3: &S3) -> Result<()> {
    let load = Load { keys: flags.keys.min(10_000), value_bytes: 1024, read_percent: 50, clients: 64 };
    let load = bed.bucket(Bucket::LastWriteWins, load).await?;
    bed.settle().await?;
    let ask = async |during: bool| {
        let tally = at_rate(&load, flags.rate as f64, flags.seconds).await?;
        let ms = |share| quantile_ms(&tally.all(), share);
        Ok(json!({
            "during_backup": during, "rate": flags.rate, "errors": tally.errors(),
            "p50_ms": ms(0.5), "p99_ms": ms(0.99), "p999_ms": ms(0.999),
        }))
    };
    step(lab, "clients", ask(false)).await?;
    let back_up = async || s3.dynamo(bed, "backup create --to s3://bench/backups-busy --full").await;
    step(lab, "clients", beside(ask(true), back_up)).await
}
