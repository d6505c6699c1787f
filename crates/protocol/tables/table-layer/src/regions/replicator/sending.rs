//! The loops that move items: the news of logs, the lanes that send entries, and the copiers.

use std::collections::BTreeMap;

use dynamo_item::{Key, TableId, region::Version};
use futures_util::{
    FutureExt,
    future::{join_all, select},
};

use super::{
    FollowedId, LANES, Replicator, Route,
    flow::{CopyState, Since},
};
use crate::regions::calls::{Batch, Grown, LinkCall, LocalCall, Run, Wanted};

/// The most entries of a batch, and of one log in it.
const BATCH_ENTRIES: u64 = 2048;
const RUN_ENTRIES: u64 = 256;
/// A message ends with the version that reaches this size.
const MESSAGE_BYTES: usize = 1 << 20;
/// After a batch, a lane pauses this long for each entry. So a single write is sent at once, and many share writes.
const PAUSE_PER_ENTRY_MS: u64 = 10;
const PAUSE_MAX_MS: u64 = 250;
/// The pause after a node's news.
const WATCH_PAUSE_MS: u64 = 40;

/// The entries to read from each node.
type ByLeader = BTreeMap<Option<usize>, Vec<(FollowedId, Wanted)>>;

impl Replicator<'_> {
    /// Asks each node which logs have grown.
    pub(super) async fn watch(&self) {
        loop {
            let nodes = self.around.nodes();
            let same = async {
                while self.around.nodes() == nodes {
                    self.around.sleep(self.settings.tick_ms).await;
                }
            };
            let all = join_all((0..nodes).map(|node| self.watch_node(node)).collect::<Vec<_>>());
            select(same.boxed(), all.boxed()).await;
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
                self.around.sleep(self.settings.tick_ms).await;
                continue;
            };
            since = count;
            self.on_grown(node, grown);
            self.around.sleep(WATCH_PAUSE_MS).await;
        }
    }

    fn on_grown(&self, node: usize, grown: Vec<Grown>) {
        let now_ms = self.around.now_ms();
        let mut state = self.state.lock();
        let mut by_log = BTreeMap::from_iter(state.tables.values_mut().map(|table| (table.id().log(), table)));
        for ((log, partition), last) in grown {
            let Some(table) = by_log.get_mut(&log) else { continue };
            table.on_grown(partition, last, now_ms);
            table.parts.get_mut(usize::from(partition)).into_iter().for_each(|part| part.node = Some(node));
            self.has_news.values().for_each(|lanes| lanes[usize::from(partition) % LANES].raise());
        }
    }

    /// Sends the entries of every `LANES`th partition, one batch at a time.
    pub(super) async fn send(&self, region: &str, lane: usize) {
        loop {
            let (by_node, is_behind) = self.unsent(region, lane);
            if by_node.is_empty() {
                select(self.has_news[region][lane].wait().boxed(), self.around.sleep(self.settings.tick_ms)).await;
                continue;
            }
            let began_ms = self.around.now_ms();
            let reads = by_node.into_iter().map(|(node, its)| self.read(node, its));
            let mut runs = Vec::from_iter(join_all(reads.collect::<Vec<_>>()).await.into_iter().flatten());
            let mut versions = BTreeMap::<FollowedId, Vec<Version>>::new();
            for (id, wanted, run) in &mut runs {
                versions.entry(*id).or_default().append(&mut run.versions);
                self.with(*id, |table| {
                    let Some(flow) = table.flows.get_mut(region) else { return };
                    flow.is_broken |= run.has_gap;
                    flow.parts[usize::from(wanted.partition)].since = Some(Since::age(run.age_ms, began_ms));
                });
            }
            let arrived = self.deliver(region, versions).await;
            let mut entries = 0;
            let is_cut = runs.iter().any(|(_, wanted, run)| run.last < wanted.last);
            for (id, Wanted { partition, after, last, .. }, run) in runs.iter().filter(|(id, ..)| arrived.contains(id))
            {
                entries += run.last.saturating_sub(*after);
                self.with(*id, |table| {
                    let known = table.parts[usize::from(*partition)].last;
                    let Some(sent) = table.flows.get_mut(region).map(|flow| &mut flow.parts[usize::from(*partition)])
                    else {
                        return;
                    };
                    sent.position = sent.position.max(run.last);
                    let is_backlog = run.last < *last || last - after == RUN_ENTRIES;
                    sent.since = if is_backlog { sent.since } else { Some(Since::age(0, began_ms)) }
                        .filter(|_| sent.position < known);
                });
            }
            let pause_ms = match entries {
                0 => self.settings.tick_ms / 4,
                _ if is_behind || is_cut => continue,
                _ => (entries * PAUSE_PER_ENTRY_MS).min(PAUSE_MAX_MS).saturating_sub(self.around.now_ms() - began_ms),
            };
            self.around.sleep(pause_ms).await;
        }
    }

    /// A lane's next batch, by the nodes that lead its logs, and whether more is left. The oldest entries come first.
    fn unsent(&self, region: &str, lane: usize) -> (ByLeader, bool) {
        let now_ms = self.around.now_ms();
        let state = self.state.lock();
        let mut due = Vec::new();
        for (id, table) in state.tables.iter().filter(|(_, followed)| followed.may_send_to(region, &state.peers)) {
            let Some(flow) = table.flows.get(region).filter(|flow| flow.is_ready(now_ms)) else { continue };
            let parts = (0..).zip(table.parts.iter().zip(&flow.parts)).skip(lane).step_by(LANES);
            for (partition, (part, sent)) in
                parts.filter(|(at, (part, sent))| sent.position < part.last && table.may_send(*at))
            {
                let after = sent.position;
                let skips_noted = table.table.awaits_acceptance;
                let link = TableId(flow.link);
                let last = part.last.min(after + RUN_ENTRIES);
                let wanted = Wanted { table: table.id(), partition, link, after, last, noted: part.noted, skips_noted };
                due.push((sent.since, part.node, *id, wanted));
            }
        }
        due.sort_by_key(|(since, ..)| *since);
        let (mut by_node, mut entries, mut is_behind) = (BTreeMap::<_, Vec<_>>::new(), 0, false);
        for (_, node, id, wanted) in due {
            is_behind |= entries >= BATCH_ENTRIES || wanted.last - wanted.after == RUN_ENTRIES;
            if entries < BATCH_ENTRIES {
                entries += wanted.last - wanted.after;
                by_node.entry(node).or_default().push((id, wanted));
            }
        }
        (by_node, is_behind)
    }

    /// What can't be read now stays for a later batch, and for another node.
    async fn read(&self, node: Option<usize>, wanted: Vec<(FollowedId, Wanted)>) -> Vec<(FollowedId, Wanted, Run)> {
        let call = LocalCall::Read(wanted.iter().map(|(_, wanted)| *wanted).collect());
        let runs: Vec<Option<Run>> = self.local(node.map_or(Route::Any, Route::Node), call).await.unwrap_or_default();
        for (id, wanted) in wanted.iter().filter(|_| runs.is_empty()) {
            self.with(*id, |table| table.parts[usize::from(wanted.partition)].node = None);
        }
        wanted.into_iter().zip(runs).filter_map(|((id, wanted), run)| Some((id, wanted, run?))).collect()
    }

    /// Returns the tables whose versions have all arrived. The others pause.
    async fn deliver(&self, region: &str, mut left: BTreeMap<FollowedId, Vec<Version>>) -> Vec<FollowedId> {
        let mut arrived = Vec::new();
        loop {
            arrived.extend(left.extract_if(.., |_, versions| versions.is_empty()).map(|(id, _)| id));
            let mut ids = Vec::new();
            let mut batches = Vec::new();
            let mut bytes = 0;
            for (id, versions) in &mut left {
                let Some(table) = self.with(*id, |table| table.name()).filter(|_| bytes < MESSAGE_BYTES) else {
                    continue;
                };
                let fits = |version: &&Version| {
                    let before = bytes;
                    bytes += version.bytes();
                    before < MESSAGE_BYTES
                };
                let count = versions.iter().take_while(fits).count();
                batches.push(Batch { table, generation: id.1, versions: versions.drain(..count).collect() });
                ids.push(*id);
            }
            if ids.is_empty() {
                return arrived;
            }
            let results = self.remote::<Vec<Result<bool, String>>>(region, LinkCall::Receive(batches)).await;
            for (at, id) in ids.into_iter().enumerate() {
                let own =
                    results.as_ref().map(|all| all.get(at).cloned().unwrap_or_else(|| Err("no answer".to_owned())));
                let problem = own.map_err(String::clone).flatten().err();
                if problem.is_some() {
                    left.remove(&id);
                }
                self.note(id, region, problem);
            }
        }
    }

    fn note(&self, id: FollowedId, region: &str, problem: Option<String>) {
        let retry_ms = self.around.now_ms() + self.settings.tick_ms / 2;
        self.with(id, |table| {
            let Some(flow) = table.flows.get_mut(region) else { return };
            flow.retry_ms = if problem.is_some() { retry_ms } else { flow.retry_ms };
            flow.problem = problem;
        });
    }

    /// Sends one page of a copy after the other: first a partition's items, and then its tombstones.
    pub(super) async fn copy(&self, region: &str) {
        let mut turn = 0;
        loop {
            turn += 1;
            let Some((id, partition, of_tombstones, after)) = self.uncopied(region, turn) else {
                self.idle().await;
                continue;
            };
            let call = LocalCall::Scan { table: TableId(id.0), partition, of_tombstones, after: after.clone() };
            let mut next = CopyState::Due(of_tombstones, after);
            let mut items = 0;
            let mut page = self.local::<(Vec<Version>, bool)>(Route::Partition(partition), call).await;
            if !of_tombstones && page.as_ref().is_ok_and(|(versions, _)| !versions.is_empty()) {
                page = self.check_disks(id, partition).await.and(page);
            }
            match page {
                Err(why) => self.note(id, region, Some(format!("this region can't read its copy: {why}"))),
                Ok((versions, is_end)) => {
                    let last = versions.last().filter(|_| !is_end).map(|version| version.key.clone());
                    let count = versions.len();
                    if count == 0 {
                        self.note(id, region, None);
                    }
                    if !self.deliver(region, [(id, versions)].into()).await.is_empty() {
                        items = count as u64;
                        next = match last {
                            None if of_tombstones => CopyState::Done,
                            None => CopyState::Due(true, None),
                            after => CopyState::Due(of_tombstones, after),
                        };
                    }
                }
            }
            self.with(id, |table| {
                let Some(flow) = table.flows.get_mut(region) else { return };
                flow.parts[usize::from(partition)].copy = next;
                flow.copied_items += items;
            });
        }
    }

    /// Takes the next page of a copy. The tables take turns.
    fn uncopied(&self, region: &str, turn: usize) -> Option<(FollowedId, u16, bool, Option<Key>)> {
        let now_ms = self.around.now_ms();
        let mut state = self.state.lock();
        let mut due = Vec::new();
        for (id, table) in state.tables.iter().filter(|(_, followed)| followed.may_copy_to(region, &state.peers)) {
            let Some(flow) = table.flows.get(region).filter(|flow| flow.is_ready(now_ms)) else { continue };
            let mut parts = (0..=u16::MAX).zip(&flow.parts);
            let next = parts.find(|(at, sent)| matches!(sent.copy, CopyState::Due(..)) && table.may_send(*at));
            due.extend(next.map(|(partition, _)| (*id, partition)));
        }
        let (id, partition) = due[turn.checked_rem(due.len())?];
        let copy = &mut state.tables.get_mut(&id)?.flows.get_mut(region)?.parts[usize::from(partition)].copy;
        let CopyState::Due(of_tombstones, after) = std::mem::replace(copy, CopyState::Running) else { return None };
        Some((id, partition, of_tombstones, after))
    }
}
