//! The nodes' peak memory with many items in one partition key. Failed calls are repeated, so the machine may be busy.

use std::{ops::Range, sync::Arc, time::Instant};

use anyhow::{Result, ensure};
use serde::Serialize;
use serde_json::Value;
use tokio::task::JoinSet;

use super::{Command, Session};
use crate::{
    cell::Cell,
    drivers::{
        Connected,
        dynamodb::{DynamoDb, Page, api::BATCH},
    },
    rows::{append, rounded},
    show::{self, Format},
    stores::check::with_retries,
    usage::take_peak_mib,
    workload::{SharedLoad, draw::Draws, ledger::Ledger},
};

#[derive(Debug, Serialize)]
struct Row {
    during: &'static str,
    /// The items in the table afterwards.
    items: u64,
    value_bytes: usize,
    memory_mib: Option<u64>,
    /// The most resident memory that any node had meanwhile.
    peak_rss_mib: f64,
    seconds: f64,
}

impl Command {
    pub(super) async fn memory(&self, session: &mut Session, cell: Cell) -> Result<String> {
        let load = session.load(cell);
        session.stores[0].start_empty(load).await?;
        let asking = session.stores[0].asking(load).await?;
        let nodes = session.stores[0].pids();
        let Connected::DynamoDb(api) = &asking.driver else { unreachable!("the subject uses the API") };
        let mut rows = Vec::new();
        let mut began = Instant::now();
        let mut note = |during, items| {
            let peak_rss_mib = rounded(take_peak_mib(&nodes)?);
            let seconds = rounded(began.elapsed().as_secs_f64());
            session.say(format!("{during}, {items} items: {seconds} s, at most {peak_rss_mib} MiB a node"));
            let value_bytes = cell.value_bytes;
            let memory_mib = self.memory_mib;
            let row = Row { during, items, value_bytes, memory_mib, peak_rss_mib, seconds };
            append(&self.output.out.join("items-memory.jsonl"), &row)?;
            rows.push(row);
            began = Instant::now();
            anyhow::Ok(())
        };
        // Two halves show whether memory grows with the number of items.
        for half in [0..load.keys / 2, load.keys / 2..load.keys] {
            fill(api, &asking, half.clone()).await?;
            note("writes", half.end)?;
        }
        read_all(&asking.ledger, async |client, after| api.query(client, 0, after).await).await?;
        note("Query", load.keys)?;
        read_all(&asking.ledger, async |client, after| api.scan(client, after).await).await?;
        note("Scan", load.keys)?;
        let line = |row: &Row| vec![row.during.to_owned(), row.items.to_string(), format!("{:.0}", row.peak_rss_mib)];
        Ok(match self.output.output {
            Format::Json => serde_json::to_string_pretty(&rows)?,
            Format::Text => show::table("WHAT|ITEMS|PEAK MIB A NODE", rows.iter().map(line)),
        })
    }
}

/// Writes these items in batches, roughly in the order of their sort keys.
async fn fill(api: &DynamoDb, asking: &Arc<SharedLoad<Connected>>, items: Range<u64>) -> Result<()> {
    let mut clients = JoinSet::new();
    for client in 0..asking.load.clients {
        let api = api.clone();
        let asking = asking.clone();
        let items = items.clone();
        clients.spawn(async move {
            for first in items.clone().step_by(BATCH).skip(client).step_by(asking.load.clients) {
                let mut draws = Draws::new(first);
                let mut writes = Vec::new();
                let mut batch = Vec::new();
                for number in (first..items.end).take(BATCH) {
                    let write = asking.ledger.begin(number);
                    batch.push((number, asking.values.stamped(&mut draws, number, write.stamp())));
                    writes.push(write);
                }
                with_retries(|| api.put_batch(client, &batch)).await?;
                writes.into_iter().for_each(|write| asking.ledger.acknowledged(write));
            }
            anyhow::Ok(())
        });
    }
    clients.join_all().await.into_iter().collect()
}

/// Reads all pages, from each node in turn. Every item has to come once, and in order.
async fn read_all(ledger: &Ledger, read: impl AsyncFn(usize, Option<&Value>) -> Result<Page>) -> Result<()> {
    let mut found = 0;
    let mut after = None;
    for client in 0.. {
        let page = with_retries(|| read(client, after.as_ref())).await?;
        for value in page.values {
            let is_expected = found < ledger.keys() && ledger.judge(found, &[value]).is_ok();
            ensure!(is_expected, "the pages have a wrong item at position {found}");
            found += 1;
        }
        let Some(last) = page.last else { break };
        after = Some(last);
    }
    ensure!(found == ledger.keys(), "the pages have only {found} of {} acknowledged items", ledger.keys());
    Ok(())
}
