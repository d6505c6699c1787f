//! `dynamo-bench floor`: the least CPU time that a request can take, from a bare engine and bare calls over TCP.
//!
//! The load is that of the cell `quick`: 32 clients, 1 KiB values, half reads, N = 3, R = W = 2 and fsync. A read needs
//! two calls and two gets. A write needs three calls and three synced puts.

use std::{
    net::{TcpListener, TcpStream},
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use fjall::{Database, KeyspaceCreateOptions, PersistMode};
use serde::Serialize;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, BufReader},
    sync::{mpsc, oneshot},
    task::JoinSet,
};

use super::flags::{Keys, Output};
use crate::{
    rows::{append, rounded},
    show::{self, Format},
    usage::Snapshot,
    workload::draw::{Draws, Values, key},
};

const VALUE_BYTES: usize = 1024;
/// A key, a value, a length and an id.
const FRAME_BYTES: usize = VALUE_BYTES + 24;
const BUFFER_BYTES: usize = 128 << 10;
/// With 32 clients a node syncs 7.5 writes at once, by a count of its fdatasync calls with perf.
const BATCHES: [u64; 2] = [7, 8];
/// The calls under way if all share one connection.
const SHARED: &[usize] = &[32];
/// The calls under way on each connection of a cluster: from the clients to each node, and each way between nodes.
const PAIRS: &[usize] = &[11, 11, 11, 8, 8, 8, 8, 8, 8];

/// The least CPU time that a request can take on this machine
#[derive(Debug, clap::Args)]
#[command(after_help = "Compare it with `dynamo-bench compare --cells quick`. Appends a row to OUT/floor.jsonl.")]
pub struct Command {
    /// Measured seconds of each of the four parts
    #[arg(long, default_value_t = 3, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=60))]
    seconds: u64,
    /// Folder on a disk for the engine's files [default: the system's for temporary files]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    keys: Keys,
    #[command(flatten)]
    output: Output,
}

/// CPU time. A call counts with both of its ends.
#[derive(Debug, Serialize)]
struct Row {
    get_us: f64,
    put_us: f64,
    shared_call_us: f64,
    pairs_call_us: f64,
    shared_request_us: f64,
    pairs_request_us: f64,
}

impl Command {
    /// Runs the command. It blocks its thread.
    ///
    /// # Errors
    /// The engine or a connection failed.
    pub fn run(self) -> Result<()> {
        let shared_call_us = self.cpu_us(|until| calls(SHARED, until))?;
        let pairs_call_us = self.cpu_us(|until| calls(PAIRS, until))?;
        let (get_us, put_us) = self.engine()?;
        let [shared_request_us, pairs_request_us] =
            [shared_call_us, pairs_call_us].map(|call_us| request_us(call_us, get_us, put_us));
        let row = Row { get_us, put_us, shared_call_us, pairs_call_us, shared_request_us, pairs_request_us };
        append(&self.output.out.join("floor.jsonl"), &row)?;
        match self.output.output {
            Format::Json => show::print(&serde_json::to_string_pretty(&[row])?),
            Format::Text => show::print(&format!(
                "A request takes at least {shared_request_us} us of CPU if all calls share a connection, and \
                 {pairs_request_us} us with a connection for each pair of processes."
            )),
        }
    }

    /// The CPU time of this process for one operation. `work` returns how many it has done, and is called again until
    /// the time is up.
    fn cpu_us(&self, mut work: impl FnMut(Instant) -> Result<u64>) -> Result<f64> {
        let (before, until) = (Snapshot::take(&[]), Instant::now() + Duration::from_secs(self.seconds));
        let mut operations = 0;
        while Instant::now() < until {
            operations += work(until)?;
        }
        Ok(rounded(Snapshot::take(&[]).since(&before, operations).client_us_per_op))
    }

    /// The CPU time of a get, and of a synced put.
    fn engine(&self) -> Result<(f64, f64)> {
        let dir = tempfile::tempdir_in(self.dir.clone().unwrap_or_else(std::env::temp_dir))?;
        let database = Database::builder(dir.path()).journal_compression(fjall::CompressionType::None).open()?;
        let records = database.keyspace("records", KeyspaceCreateOptions::default)?;
        let (keys, values, mut draws) = (self.keys.count, Values::new(VALUE_BYTES), Draws::new(1));
        for number in 0..keys {
            records.insert(&key(number)[..], &values.stamped(&mut draws, number, 0)[..])?;
        }
        let get = self.cpu_us(|_| records.get(key(draws.below(keys)))?.map(|_| 1).context("the engine lost a key"))?;
        let put = self.cpu_us(|_| {
            for size in BATCHES {
                let mut batch = database.batch();
                for _ in 0..size {
                    let number = draws.below(keys);
                    batch.insert(&records, &key(number)[..], &values.stamped(&mut draws, number, 0)[..]);
                }
                batch.commit()?;
                database.persist(PersistMode::SyncData)?;
            }
            Ok(BATCHES.iter().sum())
        })?;
        Ok((get, put))
    }
}

/// The mean of a read and a write.
fn request_us(call: f64, get: f64, put: f64) -> f64 {
    rounded(f64::midpoint(2.0 * (call + get), 3.0 * (call + put)))
}

/// Makes calls to an echo server, and counts them. Each end of a connection has its own thread.
fn calls(connections: &[usize], until: Instant) -> Result<u64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut ends = Vec::new();
    for &callers in connections {
        let (client, (server, _)) = (TcpStream::connect(listener.local_addr()?)?, listener.accept()?);
        ends.push(thread::spawn(move || drive(server, echo).map(|()| 0)));
        ends.push(thread::spawn(move || drive(client, async |stream| call(stream, callers, until).await)));
    }
    ends.into_iter().map(|end| end.join().expect("neither end panics")).sum()
}

fn drive<T>(stream: TcpStream, end: impl AsyncFnOnce(tokio::net::TcpStream) -> Result<T>) -> Result<T> {
    stream.set_nodelay(true)?;
    stream.set_nonblocking(true)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    runtime.block_on(async { end(tokio::net::TcpStream::from_std(stream)?).await })
}

async fn echo(mut stream: tokio::net::TcpStream) -> Result<()> {
    let (reader, mut writer) = stream.split();
    tokio::io::copy_buf(&mut BufReader::with_capacity(BUFFER_BYTES, reader), &mut writer).await?;
    Ok(())
}

/// Each caller is a task with one call under way. Calls that wait at the same time go out in one write.
async fn call(stream: tokio::net::TcpStream, callers: usize, until: Instant) -> Result<u64> {
    let (queue, mut queued) = mpsc::unbounded_channel::<oneshot::Sender<()>>();
    let mut tasks = JoinSet::new();
    for queue in std::iter::repeat_n(queue, callers) {
        tasks.spawn(async move {
            while Instant::now() < until {
                let (answer, answered) = oneshot::channel();
                queue.send(answer).ok()?;
                answered.await.ok()?;
            }
            Some(())
        });
    }
    let mut stream = BufReader::with_capacity(BUFFER_BYTES, stream);
    let (mut waiting, mut frame, mut count) = (Vec::new(), [1; FRAME_BYTES], 0);
    while queued.recv_many(&mut waiting, callers).await > 0 {
        stream.write_all(&frame.repeat(waiting.len())).await?;
        for answer in waiting.drain(..) {
            stream.read_exact(&mut frame).await?;
            count += u64::from(answer.send(()).is_ok());
        }
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_half_a_read_from_two_replicas_and_half_a_write_to_three() {
        assert_eq!(request_us(100.0, 10.0, 1.0), 250.0 + 10.0 + 1.5);
    }
}
