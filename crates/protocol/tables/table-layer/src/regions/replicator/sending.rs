//! The loops that move items to another region.
//!
//! A *watcher* for each node learns which logs have grown. Each link has some *lanes*, which read the new entries and
//! send them in batches, and some *copiers*, which send all items and tombstones of a new generation. They only update
//! the flows in memory. The next round stores their progress in the cursors.

use std::collections::BTreeMap;

use dynamo_item::region::Version;
use futures_util::{
    FutureExt,
    future::{join_all, select},
};

use super::{
    FollowedId, LANES, Replicator, Route,
    flow::{CopyPage, CopyState, Since},
};
use crate::regions::calls::{Batch, Grown, LinkCall, LocalCall, MissingEntries, Run};

/// The most entries of a batch.
const BATCH_ENTRIES: u64 = 2048;
/// The most entries of one log in a batch.
const RUN_ENTRIES: u64 = 256;
/// A message ends with the version that reaches this size.
const MESSAGE_BYTES: usize = 1 << 20;
/// After a batch, a lane pauses this long for each entry. So a single write is sent at once, and many share writes.
const PAUSE_PER_ENTRY_MS: u64 = 10;
const PAUSE_MAX_MS: u64 = 250;
/// The pause after a node's news.
const WATCH_PAUSE_MS: u64 = 40;

/// Entries of one log that a lane has to send.
struct LogRange {
    id: FollowedId,
    wanted: MissingEntries,
}

/// A lane's next batch.
#[derive(Default)]
struct BatchPlan {
    /// By the node that leads their partitions, if that is known.
    by_node: BTreeMap<Option<usize>, Vec<LogRange>>,
    /// Whether more entries wait than the batch has.
    is_behind: bool,
}

/// A page that a copier has taken.
struct CopyJob {
    id: FollowedId,
    partition: u16,
    page: CopyPage,
}

impl Replicator<'_> {
    /// Asks each node which logs have grown. It starts again when the number of nodes changes.
    pub(super) async fn watch(&self) {
        loop {
            let nodes = self.host.nodes();
            let nodes_changed = async {
                while self.host.nodes() == nodes {
                    self.host.sleep(self.settings.tick_ms).await;
                }
            };
            let watchers = join_all((0..nodes).map(|node| self.watch_node(node)).collect::<Vec<_>>());
            select(nodes_changed.boxed(), watchers.boxed()).await;
            self.idle().await;
        }
    }

    async fn watch_node(&self, node: usize) {
        let mut since = (0, 0);
        loop {
            let tables = Vec::from_iter(self.state.lock().tables.values().map(|table| table.id()));
            if tables.is_empty() {
                self.idle().await;
                continue;
            }
            let Ok((count, grown)) = self.local(Route::Node(node), LocalCall::Watch { tables, since }).await else {
                self.host.sleep(self.settings.tick_ms).await;
                continue;
            };
            since = count;
            self.on_grown(node, grown);
            self.host.sleep(WATCH_PAUSE_MS).await;
        }
    }

    fn on_grown(&self, node: usize, grown: Vec<Grown>) {
        let now_ms = self.host.now_ms();
        let mut state = self.state.lock();
        let mut by_log = BTreeMap::from_iter(state.tables.values_mut().map(|table| (table.id().log(), table)));
        for ((log, partition), last) in grown {
            let Some(table) = by_log.get_mut(&log) else { continue };
            table.on_grown(partition, last, now_ms);
            if let Some(state) = table.partitions.get_mut(usize::from(partition)) {
                state.node = Some(node);
            }
            for lanes in self.has_changes.values() {
                lanes[usize::from(partition) % LANES].raise();
            }
        }
    }

    /// A lane's loop. It sends the entries of every `LANES`th partition, one batch at a time.
    pub(super) async fn send(&self, region: &str, lane: usize) {
        loop {
            let BatchPlan { by_node, is_behind } = self.plan_batch(region, lane);
            if by_node.is_empty() {
                let tick = self.host.sleep(self.settings.tick_ms);
                select(self.has_changes[region][lane].wait().boxed(), tick).await;
                continue;
            }

            let began_ms = self.host.now_ms();
            let reads: Vec<_> = by_node.into_iter().map(|(node, ranges)| self.read(node, ranges)).collect();
            let mut runs = Vec::from_iter(join_all(reads).await.into_iter().flatten());
            let mut versions = BTreeMap::<FollowedId, Vec<Version>>::new();
            for (range, run) in &mut runs {
                versions.entry(range.id).or_default().append(&mut run.versions);
                self.with_flow(range.id, region, |flow| {
                    flow.is_broken |= run.has_gap;
                    flow.partitions[usize::from(range.wanted.partition)].since = Some(Since::age(run.age_ms, began_ms));
                });
            }

            let arrived = self.deliver(region, versions).await;
            let mut entries = 0;
            for (range, run) in &runs {
                if arrived.contains(&range.id) {
                    entries += run.last.saturating_sub(range.wanted.after);
                    self.on_sent(region, range, run, began_ms);
                }
            }

            let is_cut_short = runs.iter().any(|(range, run)| run.last < range.wanted.last);
            if entries == 0 {
                self.idle().await;
            } else if !is_behind && !is_cut_short {
                let pause_ms = (entries * PAUSE_PER_ENTRY_MS).min(PAUSE_MAX_MS);
                self.host.sleep(pause_ms.saturating_sub(self.host.now_ms() - began_ms)).await;
            }
        }
    }

    /// The region has a run, which was read in a batch that began at `began_ms`.
    fn on_sent(&self, region: &str, range: &LogRange, run: &Run, began_ms: u64) {
        let MissingEntries { partition, after, last, .. } = range.wanted;
        self.with_table(range.id, |table| {
            let log_last = table.partitions[usize::from(partition)].last;
            let Some(flow) = table.flows.get_mut(region) else { return };
            let sent = &mut flow.partitions[usize::from(partition)];
            sent.position = sent.position.max(run.last);
            let has_left_backlog = run.last < last || last - after == RUN_ENTRIES;
            if sent.position >= log_last {
                sent.since = None;
            } else if !has_left_backlog {
                // The batch had all entries that were known when it began.
                sent.since = Some(Since::age(0, began_ms));
            }
        });
    }

    /// Chooses a lane's next batch. The entries that have waited longest come first.
    fn plan_batch(&self, region: &str, lane: usize) -> BatchPlan {
        let now_ms = self.host.now_ms();
        let state = self.state.lock();
        let mut due = Vec::new();
        for (id, table) in state.tables.iter().filter(|(_, table)| table.may_send_to(region, &state.peers)) {
            let Some(flow) = table.flows.get(region).filter(|flow| flow.is_ready(now_ms)) else { continue };
            for index in (lane..table.partitions.len()).step_by(LANES) {
                let partition = index as u16;
                let log = &table.partitions[index];
                let sent = &flow.partitions[index];
                if sent.position >= log.last || !table.may_send(partition) {
                    continue;
                }
                let wanted = MissingEntries {
                    table: table.id(),
                    partition,
                    link: flow.link,
                    after: sent.position,
                    last: log.last.min(sent.position + RUN_ENTRIES),
                    noted: log.noted,
                    skips_noted: table.table.awaits_acceptance,
                };
                due.push((sent.since, log.node, LogRange { id: *id, wanted }));
            }
        }
        due.sort_by_key(|(since, ..)| *since);

        let mut plan = BatchPlan::default();
        let mut entries = 0;
        for (_, node, range) in due {
            let count = range.wanted.last - range.wanted.after;
            plan.is_behind |= entries >= BATCH_ENTRIES || count == RUN_ENTRIES;
            if entries < BATCH_ENTRIES {
                entries += count;
                plan.by_node.entry(node).or_default().push(range);
            }
        }
        plan
    }

    /// Reads entries at one node, or at any. What can't be read now stays for a later batch.
    async fn read(&self, node: Option<usize>, ranges: Vec<LogRange>) -> Vec<(LogRange, Run)> {
        let call = LocalCall::Read(ranges.iter().map(|range| range.wanted).collect());
        let runs: Vec<Option<Run>> = self.local(node.map_or(Route::Any, Route::Node), call).await.unwrap_or_default();
        if runs.is_empty() {
            // The node has failed, so the next batch asks any other one.
            for range in &ranges {
                self.with_table(range.id, |table| table.partitions[usize::from(range.wanted.partition)].node = None);
            }
        }
        ranges.into_iter().zip(runs).filter_map(|(range, run)| Some((range, run?))).collect()
    }

    /// Sends versions in as many messages as they need. Returns the tables whose versions have all arrived. The flows
    /// of the others pause.
    async fn deliver(&self, region: &str, mut unsent: BTreeMap<FollowedId, Vec<Version>>) -> Vec<FollowedId> {
        let mut arrived = Vec::new();
        loop {
            arrived.extend(unsent.extract_if(.., |_, versions| versions.is_empty()).map(|(id, _)| id));
            let (ids, batches) = self.take_message(&mut unsent);
            if ids.is_empty() {
                return arrived;
            }
            let results = self.remote::<Vec<Result<bool, String>>>(region, LinkCall::Receive(batches)).await;
            for (index, id) in ids.into_iter().enumerate() {
                let problem = match results.as_ref().map(|results| results.get(index)) {
                    Ok(Some(Ok(_))) => None,
                    Ok(Some(Err(why))) | Err(why) => Some(why.clone()),
                    Ok(None) => Some("no answer".to_owned()),
                };
                if problem.is_some() {
                    unsent.remove(&id);
                }
                self.note_result(id, region, problem);
            }
        }
    }

    /// Takes the versions for one message: a batch for each table, and these tables. It leaves out ended generations.
    fn take_message(&self, unsent: &mut BTreeMap<FollowedId, Vec<Version>>) -> (Vec<FollowedId>, Vec<Batch>) {
        let mut ids = Vec::new();
        let mut batches = Vec::new();
        let mut bytes = 0;
        for (id, versions) in unsent {
            if bytes >= MESSAGE_BYTES {
                break;
            }
            let Some(table) = self.with_table(*id, |table| table.name()) else { continue };
            let mut count = 0;
            while count < versions.len() && bytes < MESSAGE_BYTES {
                bytes += versions[count].bytes();
                count += 1;
            }
            batches.push(Batch { table, generation: id.generation, versions: versions.drain(..count).collect() });
            ids.push(*id);
        }
        (ids, batches)
    }

    /// Notes how a flow's last attempt has ended. After a failure the flow pauses.
    fn note_result(&self, id: FollowedId, region: &str, problem: Option<String>) {
        let retry_ms = self.host.now_ms() + self.settings.tick_ms / 2;
        self.with_flow(id, region, |flow| {
            if problem.is_some() {
                flow.retry_ms = retry_ms;
            }
            flow.problem = problem;
        });
    }

    /// A copier's loop. It sends one page after the other, of any partition that no other copier works on.
    pub(super) async fn copy(&self, region: &str) {
        let mut iteration = 0;
        loop {
            iteration += 1;
            let Some(job) = self.take_copy_job(region, iteration) else {
                self.idle().await;
                continue;
            };
            // A page that has failed is due again.
            let (next, items) = self.copy_page(region, &job).await.unwrap_or((CopyState::Due(job.page), 0));
            self.with_flow(job.id, region, |flow| {
                flow.partitions[usize::from(job.partition)].copy = next;
                flow.copied_items += items;
            });
        }
    }

    /// Sends one page. Returns how the partition's copy goes on, and the page's number of versions. `None` if it fails.
    async fn copy_page(&self, region: &str, job: &CopyJob) -> Option<(CopyState, u64)> {
        let (versions, is_last_page) = match self.read_page(job).await {
            Ok(page) => page,
            Err(why) => {
                self.note_result(job.id, region, Some(format!("this region can't read its copy: {why}")));
                return None;
            }
        };
        let of_tombstones = job.page.of_tombstones;
        let next = match versions.last() {
            Some(last) if !is_last_page => CopyState::Due(CopyPage { of_tombstones, after: Some(last.key.clone()) }),
            _ if of_tombstones => CopyState::Done,
            _ => CopyState::Due(CopyPage { of_tombstones: true, after: None }),
        };
        let count = versions.len() as u64;
        // An empty page needs no message, so nothing else would clear an earlier problem.
        if count == 0 {
            self.note_result(job.id, region, None);
        }
        let arrived = self.deliver(region, [(job.id, versions)].into()).await;
        if arrived.is_empty() { None } else { Some((next, count)) }
    }

    /// A page's versions, and whether it is the last one.
    async fn read_page(&self, job: &CopyJob) -> Result<(Vec<Version>, bool), String> {
        let CopyPage { of_tombstones, after } = job.page.clone();
        let call = LocalCall::Scan { table: job.id.table, partition: job.partition, of_tombstones, after };
        let (versions, is_last_page): (Vec<Version>, bool) = self.local(Route::Partition(job.partition), call).await?;
        // Items from old disks could undo deletions whose tombstones are gone (REGIONS.md, rule 9, "Old disks").
        if !of_tombstones && !versions.is_empty() {
            self.check_disks(job.id, job.partition).await?;
        }
        Ok((versions, is_last_page))
    }

    /// Takes the next page of a copy. `iteration` lets the copier alternate between the tables.
    fn take_copy_job(&self, region: &str, iteration: usize) -> Option<CopyJob> {
        let now_ms = self.host.now_ms();
        let mut state = self.state.lock();
        let mut due = Vec::new();
        for (id, table) in state.tables.iter().filter(|(_, table)| table.may_copy_to(region, &state.peers)) {
            let Some(flow) = table.flows.get(region).filter(|flow| flow.is_ready(now_ms)) else { continue };
            let mut partitions = (0..=u16::MAX).zip(&flow.partitions);
            let next = partitions
                .find(|(partition, sent)| matches!(sent.copy, CopyState::Due(_)) && table.may_send(*partition));
            if let Some((partition, _)) = next {
                due.push((*id, partition));
            }
        }
        if due.is_empty() {
            return None;
        }

        let (id, partition) = due[iteration % due.len()];
        let copy = &mut state.tables.get_mut(&id)?.flows.get_mut(region)?.partitions[usize::from(partition)].copy;
        let CopyState::Due(page) = std::mem::replace(copy, CopyState::Running) else { return None };
        Some(CopyJob { id, partition, page })
    }
}
