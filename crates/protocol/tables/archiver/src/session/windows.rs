//! Begins and ends recovery windows and histories, as the tables and the cluster's state require it.

use dynamo_item::TableId;
use dynamo_table_layer::archive::orders::{OrderedTable, Orders};

use super::{QUICK_ROUNDS, Session, is_wanted};
use crate::{End, Ending, Event, Failure, History, Host, RecoveryWindow, StoredWindow, archiver::Result};

const DAY_S: u64 = 24 * 3600;

impl<H: Host> Session<'_, H> {
    /// The history that new windows join, unless they begin a new one.
    pub(super) fn history(&self) -> Option<History> {
        self.contents.histories().pop().filter(|newest| newest.cluster == self.cluster && newest.ending.is_none())
    }

    /// Goes on with the windows of the last session, or ends them if their history is over.
    pub(super) async fn resume(&mut self) -> Result<(), H> {
        // `prune` could change the numbers that only follow from the other windows.
        for id in std::mem::take(&mut self.contents.unnumbered) {
            let window = self.contents.windows.iter().find(|window| window.id == id).expect("it was read");
            self.host.write_window(window).await?;
        }
        let Some(newest) = self.contents.histories().pop() else { return Ok(()) };
        if newest.cluster != self.cluster && self.archiver.replaces.as_ref() != Some(&newest.cluster) {
            return Err(Failure::OtherCluster(Some(newest.cluster)));
        }
        let is_other = newest.cluster != self.cluster || self.live().any(|window| window.partitions != self.partitions);
        if is_other {
            return self.fork(Ending::OtherCluster).await;
        }
        if let Some(reason) = newest.ending {
            return self.fork(reason).await;
        }
        for window in self.contents.windows.iter().filter(|window| window.end.is_none()) {
            self.collector.follow(TableId(window.id), TableId(window.table_id), window.losses, false);
        }
        Ok(())
    }

    /// Ends the newest history. The next window begins a new one.
    async fn fork(&mut self, reason: Ending) -> Result<(), H> {
        for id in Vec::from_iter(self.live().map(|window| window.id)) {
            self.end(id, reason).await?;
        }
        self.collector.fork();
        Ok(())
    }

    /// Stores a new or changed window.
    pub(super) async fn save(&mut self, window: RecoveryWindow) -> Result<(), H> {
        self.host.write_window(&window).await?;
        match self.contents.windows.iter_mut().find(|known| known.id == window.id) {
            Some(known) => *known = window,
            None => self.contents.windows.push(window),
        }
        self.are_ranges_new = true;
        Ok(())
    }

    /// Ends a window. The next segment will not have it.
    pub(super) async fn end(&mut self, id: u64, reason: Ending) -> Result<(), H> {
        let Some(window) = self.live().find(|window| window.id == id).cloned() else { return Ok(()) };
        self.host.observe(Event::WindowEnds(&window, reason));
        self.collector.leave(TableId(id));
        self.save(RecoveryWindow { end: Some(End { segment: self.contents.next_segment(), reason }), ..window }).await
    }

    /// Begins and ends windows as the tables want it. A deleted table's window ends when its logs are read.
    pub(super) async fn follow(&mut self, orders: &Orders) -> Result<(), H> {
        if self.history().is_some_and(|history| orders.losses > history.losses) {
            self.fork(Ending::Loss).await?;
        }
        for table in orders.tables.iter().filter(|table| table.restore.is_none()) {
            self.follow_table(table, orders).await?;
        }
        Ok(())
    }

    async fn follow_table(&mut self, table: &OrderedTable, orders: &Orders) -> Result<(), H> {
        let settings = &self.archiver.settings;
        let keep_seconds = match table.recovery_days {
            Some(days) => Some(u64::from(days) * DAY_S),
            None if settings.all_tables => Some(settings.keep.as_secs()),
            None => None,
        };
        let has_order = orders.backups.iter().any(|backup| backup.table_id == table.id && is_wanted(backup));
        let known = self.live().find(|window| window.table_id == table.id).cloned();
        if keep_seconds.is_none() && !has_order {
            if let Some(window) = known {
                self.end(window.id, Ending::SwitchedOff).await?;
            }
            return Ok(());
        }

        let mut window = match &known {
            Some(window) => window.clone(),
            None => self.begin(table, orders.losses),
        };
        window.is_for_backup &= keep_seconds.is_none();
        window.keep_seconds = keep_seconds.unwrap_or(window.keep_seconds);
        window.definition = table.template.clone();
        window.encryption = table.encryption.clone();
        if known.as_ref() != Some(&window) {
            self.save(window).await?;
        }
        Ok(())
    }

    /// Follows a table from now on. The caller stores the window.
    fn begin(&mut self, table: &OrderedTable, losses: u64) -> RecoveryWindow {
        assert!(self.live().all(|window| window.table_id != table.id), "a table gets no second live window");
        let current = self.history();
        let next_number = self.contents.histories().pop().map_or(1, |newest| newest.number + 1);
        let history = current.as_ref().map_or(next_number, |history| history.number);
        let losses = current.map_or(losses, |history| history.losses);

        let id = TableId::of_recovery_window(self.host.random());
        self.collector.follow(id, TableId(table.id), losses, true);
        self.round_at = self.host.now();
        self.quick_rounds = QUICK_ROUNDS;
        RecoveryWindow {
            id: id.0,
            history,
            cluster: self.cluster.name.clone(),
            cluster_id: self.cluster.id.clone(),
            partitions: self.partitions,
            losses,
            table: table.name.clone(),
            table_id: table.id,
            table_created_ms: table.created_ms,
            first_segment: self.contents.next_segment(),
            is_for_backup: true,
            ..RecoveryWindow::default()
        }
    }

    /// Another cluster's archiver ends all windows when it takes the location over. In an emptied location, no restore
    /// could use further segments.
    pub(super) async fn check_is_not_replaced(&self) -> Result<(), H> {
        let Some(own) = self.live().next() else { return Ok(()) };
        match self.host.read_window(own).await? {
            StoredWindow::Missing => Err(Failure::WindowLost { table: own.table.clone() }),
            StoredWindow::Found(stored) if stored.end.is_some_and(|end| end.reason == Ending::OtherCluster) => {
                Err(Failure::OtherCluster(None))
            }
            StoredWindow::Found(_) | StoredWindow::Unreadable => Ok(()),
        }
    }
}
