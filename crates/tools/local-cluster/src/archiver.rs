//! The archiver of a local cluster. It writes to DIR/backups, and creates that folder only when a table asks for it.

use std::{sync::Arc, time::Duration};

use dynamo_backup::{
    Error, Repository,
    archive::{ArchiveOptions, Archiver},
    location::Location,
};
use dynamo_client::{Client, Config};

use crate::layout::Layout;

/// The pause while the nodes can't be reached, or while the user runs another archiver.
const PAUSE: Duration = Duration::from_secs(2);

/// Runs for as long as the cluster does.
pub async fn run(layout: &Layout, endpoints: Vec<String>) -> ! {
    loop {
        // The archive's age shows a lasting failure, and a test that kills nodes should not be told of each.
        let _ = Box::pin(archive(layout, endpoints.clone())).await;
        tokio::time::sleep(PAUSE).await;
    }
}

async fn archive(layout: &Layout, endpoints: Vec<String>) -> Result<(), Error> {
    let folder = layout.dir().join("backups");
    let config = Config { tls: layout.caller(), ..Config::new(endpoints) };
    let options = ArchiveOptions {
        // Users try a restore right after their writes.
        every: Duration::from_secs(2),
        new_cluster: true,
        is_fallback: true,
        log: Arc::new(|sentence| dynamo_output::errln!("archiver: {sentence}")),
        ..ArchiveOptions::default()
    };
    let mut archiver = Archiver::new(Client::connect(config).await?.records(), folder.display().to_string(), options);
    archiver.claim().await?;
    let (_never, stop) = tokio::sync::watch::channel(false);
    archiver.run(Repository::new(Location::folder(&folder)?).archive(), stop).await
}
