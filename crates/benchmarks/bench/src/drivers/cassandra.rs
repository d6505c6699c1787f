//! Apache Cassandra. The driver is maintained for it and for ScyllaDB. It uses prepared statements, and sends each
//! request directly to a replica.

use std::{num::NonZeroUsize, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use scylla::{
    client::{PoolSize, session::Session, session_builder::SessionBuilder},
    statement::{Consistency, SerialConsistency, prepared::PreparedStatement},
    value::{CqlValue, Row},
};
use std::sync::Arc;

use crate::workload::{Driver, draw::key, ledger::Ledger};

/// Connections to each node. Other measurements of it use the same number.
const CONNECTIONS: NonZeroUsize = NonZeroUsize::MIN;
const KEYSPACE: &str = "CREATE KEYSPACE IF NOT EXISTS bench \
                        WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}";
const TABLE: &str = "CREATE TABLE IF NOT EXISTS bench.kv (k blob PRIMARY KEY, v blob)";

/// A connected client. It reads and writes with QUORUM, at three replicas.
#[derive(Clone)]
pub struct Cassandra {
    session: Arc<Session>,
    get: Arc<PreparedStatement>,
    put: Arc<PreparedStatement>,
    /// The lightweight transaction that replaces a value, and the ledger that knows which keys exist.
    update: Option<(Arc<PreparedStatement>, Arc<Ledger>)>,
}

impl Cassandra {
    /// Connects, and creates the table if it does not exist.
    ///
    /// # Errors
    /// No node answers, or a node refuses.
    pub async fn connect(endpoints: &[&str]) -> Result<Self> {
        let session = SessionBuilder::new()
            .known_nodes(endpoints)
            .pool_size(PoolSize::PerHost(CONNECTIONS))
            .connection_timeout(Duration::from_secs(20))
            .build()
            .await
            .with_context(|| format!("Cassandra can't be reached at {}", endpoints.join(", ")))?;
        for statement in [KEYSPACE, TABLE] {
            session.query_unpaged(statement, &[]).await?;
        }
        session.await_schema_agreement().await?;
        let mut get = session.prepare("SELECT v FROM bench.kv WHERE k = ?").await?;
        let mut put = session.prepare("INSERT INTO bench.kv (k, v) VALUES (?, ?)").await?;
        for statement in [&mut get, &mut put] {
            statement.set_consistency(Consistency::Quorum);
            statement.set_is_idempotent(true);
        }
        Ok(Self { session: Arc::new(session), get: Arc::new(get), put: Arc::new(put), update: None })
    }

    /// Makes reads serial, and writes lightweight transactions. A key's first write stays plain: it fills the table.
    ///
    /// # Errors
    /// A node refuses.
    pub async fn with_transactions(mut self, ledger: Arc<Ledger>) -> Result<Self> {
        Arc::make_mut(&mut self.get).set_consistency(Consistency::Serial);
        let mut update = self.session.prepare("UPDATE bench.kv SET v = ? WHERE k = ? IF EXISTS").await?;
        update.set_consistency(Consistency::Quorum);
        update.set_serial_consistency(Some(SerialConsistency::Serial));
        Ok(Self { update: Some((Arc::new(update), ledger)), ..self })
    }
}

impl Driver for Cassandra {
    async fn get(&self, _: usize, number: u64) -> Result<Option<usize>> {
        let rows = self.session.execute_unpaged(&self.get, (&key(number)[..],)).await?.into_rows_result()?;
        Ok(rows.maybe_first_row::<(&[u8],)>()?.map(|(value,)| value.len()))
    }

    async fn put(&self, _: usize, number: u64, value: Bytes) -> Result<()> {
        if let Some((update, _)) = self.update.as_ref().filter(|(_, ledger)| ledger.has(number)) {
            let answer = self.session.execute_unpaged(update, (&value[..], &key(number)[..])).await?;
            let row: Row = answer.into_rows_result()?.first_row()?;
            ensure!(row.columns.first() == Some(&Some(CqlValue::Boolean(true))), "the transaction was not applied");
            return Ok(());
        }
        self.session.execute_unpaged(&self.put, (&key(number)[..], &value[..])).await?;
        Ok(())
    }
}
