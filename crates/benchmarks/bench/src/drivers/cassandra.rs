//! Apache Cassandra. The driver is maintained for it and for ScyllaDB. It uses prepared statements, and sends each
//! request directly to a replica.

use std::{num::NonZeroUsize, ops::Range, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use dynamo_history::ledger::Ledger;
use futures_util::{TryStreamExt, stream};
use scylla::{
    client::{PoolSize, session::Session, session_builder::SessionBuilder},
    statement::{
        Consistency, SerialConsistency,
        batch::{Batch, BatchType},
        prepared::PreparedStatement,
    },
    value::{CqlValue, Row},
};

use crate::workload::{
    Driver,
    draw::{base64_text, key},
};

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
        if let Some((update, ledger)) = &self.update
            && ledger.has(number)
        {
            let response = self.session.execute_unpaged(update, (&value[..], &key(number)[..])).await?;
            let row: Row = response.into_rows_result()?.first_row()?;
            ensure!(row.columns.first() == Some(&Some(CqlValue::Boolean(true))), "the transaction was not applied");
            return Ok(());
        }
        self.session.execute_unpaged(&self.put, (&key(number)[..], &value[..])).await?;
        Ok(())
    }
}

/// The tables of `dynamo-bench neighbours`. The quiet one has connections of its own.
#[derive(Clone)]
pub struct Neighbours {
    quiet: Cassandra,
    busy: Cassandra,
    put: Arc<PreparedStatement>,
    scan: Arc<PreparedStatement>,
}

impl Neighbours {
    /// Creates the tables, and fills the one that is scanned.
    ///
    /// # Errors
    /// No node answers, or a node refuses.
    pub async fn fill(scanned_mib: u64) -> Result<Self> {
        const NODES: [&str; 1] = ["127.0.0.1:9042"];
        let quiet = Cassandra::connect(&NODES).await?;
        let busy = Cassandra::connect(&NODES).await?;
        let session = &busy.session;
        for table in ["busy", "scanned"] {
            let create = format!("CREATE TABLE IF NOT EXISTS bench.{table} (k blob PRIMARY KEY, v text, n int)");
            session.query_unpaged(create, &[]).await?;
        }
        session.await_schema_agreement().await?;

        let mut put = session.prepare("INSERT INTO bench.busy (k, v) VALUES (?, ?)").await?;
        put.set_consistency(Consistency::Quorum);
        let filtered = "SELECT * FROM bench.scanned WHERE token(k) > ? AND token(k) <= ? AND n = 1 ALLOW FILTERING";
        let mut scan = session.prepare(filtered).await?;
        // A Scan of the DynamoDB API reads one replica.
        scan.set_consistency(Consistency::One);

        let fill = &session.prepare("INSERT INTO bench.scanned (k, v) VALUES (?, ?)").await?;
        let write = |number| async move {
            session.execute_unpaged(fill, (&key(number)[..], base64_text(1006))).await?;
            anyhow::Ok(())
        };
        stream::iter((0..scanned_mib << 10).map(Ok)).try_for_each_concurrent(16, write).await?;
        Ok(Self { put: Arc::new(put), scan: Arc::new(scan), quiet, busy })
    }

    /// Reads a key of the quiet table.
    pub async fn get_quiet(&self, number: u64) -> Result<()> {
        self.quiet.get(0, number).await?;
        Ok(())
    }

    /// Writes a key of the quiet table.
    pub async fn put_quiet(&self, number: u64, value: String) -> Result<()> {
        self.quiet.put(0, number, value.into()).await
    }

    /// Writes keys of the busy table, several of them as an unlogged batch.
    pub async fn put_busy(&self, numbers: Range<u64>, value: &str) -> Result<()> {
        let rows = Vec::from_iter(numbers.map(|number| (key(number).to_vec(), value)));
        if let [row] = &rows[..] {
            self.busy.session.execute_unpaged(&self.put, row).await?;
            return Ok(());
        }
        let mut batch = Batch::new(BatchType::Unlogged);
        batch.set_consistency(Consistency::Quorum);
        for _ in &rows {
            batch.append_statement(PreparedStatement::clone(&self.put));
        }
        self.busy.session.batch(&batch, rows).await?;
        Ok(())
    }

    /// Reads one of so many equal parts of the ring, with a filter that no row passes.
    pub async fn scan(&self, part: u64, parts: u64) -> Result<()> {
        let token = |part: u64| i64::MIN.wrapping_add_unsigned(u64::MAX / parts * part);
        self.busy.session.execute_unpaged(&self.scan, (token(part), token(part + 1))).await?;
        Ok(())
    }
}
