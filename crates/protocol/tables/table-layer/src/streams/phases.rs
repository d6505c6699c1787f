//! Takes a stream through its [phases](Phase). Any node may make each step, also again or while another one does.

use std::sync::Arc;

use dynamo_item::{Error, TableId, stream::ShardAction};
use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};

use super::{Phase, ShardEnd, ShardName, Stream, View, approximate_now_ms, ended, late_now_ms, shards};
use crate::{
    Backend, DatabaseError, TableSchema,
    backend::CONCURRENCY,
    catalog::Catalog,
    definition::Table,
    delivery::{access::LogAccess, shipping::drain},
    error::Result,
};

/// More steps than this are needed only if other calls switch the table's stream all the time.
const STEPS_MAX: usize = 32;

/// The table's definition after a step. `None` if the table is gone.
type NewestTable<S> = Result<Option<Arc<Table<S>>>>;

/// A new stream, whose first shard is stored. No definition has it yet.
pub async fn prepare(backend: &dyn Backend, view: View) -> Result<Stream> {
    let id = TableId::of_stream(backend.random());
    let created_ms = approximate_now_ms(backend);
    let name = ShardName { created_ms, number: 0 };
    let first = shards::create(backend, id, name, 0..backend.partitions().get(), Vec::new()).await?;
    Ok(Stream {
        id: id.0,
        created_ms,
        view,
        phase: Phase::Enabling,
        is_original: false,
        losses: backend.losses(),
        shards: vec![first],
    })
}

/// Works until the table has an enabled stream or none. Returns its definition, unless the table is gone.
pub fn settle<'a, S: TableSchema>(
    catalog: &'a Catalog<S>,
    backend: &'a dyn Backend,
    mut table: Arc<Table<S>>,
) -> BoxFuture<'a, NewestTable<S>> {
    Box::pin(async move {
        for _ in 0..STEPS_MAX {
            let losses = backend.losses();
            // The newest first, so that a stream that can't end does not keep its successor from beginning.
            let Some(stream) = table.definition.streams.iter().rfind(|stream| !stream.is_settled(losses)) else {
                return Ok(Some(table));
            };
            let step = PhaseStep { catalog, backend, table: &table, stream };
            let newest = match stream.phase {
                Phase::Closing | Phase::Ended => step.close().await?,
                _ if stream.losses < losses => step.replace().await?,
                Phase::Draining => step.drain().await?,
                Phase::Enabling | Phase::Enabled => step.subscribe().await?,
            };
            let Some(newest) = newest else { return Ok(None) };
            table = newest;
        }
        Err(DatabaseError::Contended)
    })
}

/// One step of one stream towards its next phase.
struct PhaseStep<'a, S> {
    catalog: &'a Catalog<S>,
    backend: &'a dyn Backend,
    table: &'a Table<S>,
    stream: &'a Stream,
}

impl<S: TableSchema> PhaseStep<'_, S> {
    fn partitions(&self) -> Vec<u16> {
        self.backend.partitions().iter().map(|partition| partition.0).collect()
    }

    /// Stores a later phase, unless another node has gone further.
    async fn reach(&self, phase: Phase) -> NewestTable<S> {
        let raise = |streams: &mut Vec<Stream>| {
            for stream in streams.iter_mut().filter(|stream| stream.id == self.stream.id) {
                stream.phase = stream.phase.max(phase);
            }
        };
        self.catalog.change_streams(self.backend, self.table, &raise).await
    }

    /// Gives the stream a cursor in each log, and then enables it.
    async fn subscribe(&self) -> NewestTable<S> {
        let PhaseStep { backend, table, .. } = *self;
        let subscribe = |partition| LogAccess::via_leader(backend, partition, table.id).subscribe(&table.definition);
        let all = stream::iter(self.partitions()).map(subscribe).buffer_unordered(CONCURRENCY).boxed();
        all.try_collect::<Vec<_>>().await?;
        self.reach(Phase::Enabled).await
    }

    /// Delivers each change that was acknowledged before the stream was switched off.
    async fn drain(&self) -> NewestTable<S> {
        let PhaseStep { catalog, backend, table, stream } = *self;
        let Err(error) = drain(backend, table, stream).await else {
            return self.reach(Phase::Closing).await;
        };
        // The definition may be outdated, or the task that has closed a shard may have stopped halfway.
        let newest = catalog.read(backend, &table.name).await?.filter(|other| other.id == table.id);
        if newest.as_ref().is_none_or(|other| other.version != table.version) {
            return Ok(newest);
        }
        if error != Error::ShardClosed.into() {
            return Err(error);
        }
        for shard in Vec::from_iter(stream.open_shards()) {
            if shards::state(backend, stream, shard).await?.is_some_and(|state| state.is_closed) {
                return shards::roll_over(catalog, backend, table, stream, &[shard]).await;
            }
        }
        Err(error)
    }

    /// Closes the open shards, and moves the stream from the definition to the ended streams.
    async fn close(&self) -> NewestTable<S> {
        let mut ended = Stream { phase: Phase::Ended, ..self.stream.clone() };
        for shard in &mut ended.shards {
            if shard.end.is_none() {
                let state = shards::change(self.backend, self.stream.table(), shard, ShardAction::Close).await?;
                let last = state.map_or(0, |state| state.last);
                shard.end = Some(ShardEnd { last, at_ms: late_now_ms(self.backend) });
            }
        }
        // In this order, so that a reader always finds the stream in one of the two places.
        ended::add(self.backend, self.table, ended).await?;
        let remove = |streams: &mut Vec<Stream>| streams.retain(|stream| stream.id != self.stream.id);
        self.catalog.change_streams(self.backend, self.table, &remove).await
    }

    /// After a possible loss, a log may use a position twice, and a shard may lack what it had confirmed. The stream
    /// ends, so that its readers notice.
    async fn replace(&self) -> NewestTable<S> {
        if self.stream.phase == Phase::Draining {
            return self.reach(Phase::Closing).await;
        }
        let successor = prepare(self.backend, self.stream.view).await?;
        let replace = |streams: &mut Vec<Stream>| {
            // Another node may have replaced the stream, or a client may have switched it off.
            if let Some(old) = streams.last_mut()
                && old.id == self.stream.id
                && old.phase <= Phase::Enabled
            {
                old.phase = Phase::Closing;
                // Clients tell a table's streams apart by their times.
                let created_ms = successor.created_ms.max(old.created_ms + 1);
                streams.push(Stream { created_ms, ..successor.clone() });
            }
        };
        self.catalog.change_streams(self.backend, self.table, &replace).await
    }
}
