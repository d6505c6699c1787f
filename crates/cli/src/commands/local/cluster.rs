//! What `dynamo local` does once it has started the nodes: it waits for them, loads the seeds, tells the user, and
//! then runs the archiver, the replicator and the listeners beside them.

use std::{fs, time::Duration};

use dynamo_client::{Client, Config};
use dynamo_local_cluster::{
    archiver, control, kept_flags::KeptFlags, layout::Layout, settings::REPLICAS_DEFAULT, supervisor::Supervisor,
};
use dynamo_table_admin::seed::Seeds;
use dynamo_wire::v1::ProgressResponse;
use tokio::sync::mpsc;

use super::link;
use crate::{args, change::watch, failure::Failure, hints, output};

/// How long to wait until the replicas of a new cluster are complete. The nodes serve requests in any case.
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(15);

/// One start of a local cluster.
pub struct Cluster<'a> {
    pub layout: &'a Layout,
    pub kept: KeptFlags,
    pub seeds: Option<Seeds>,
    /// Whether the directory had no cluster before.
    pub is_new: bool,
    /// The clients' port of the first node.
    pub first_port: u16,
    /// N.
    pub replicas: u8,
    pub console_url: String,
}

impl Cluster<'_> {
    /// Returns only if the start fails. It polls `listeners` only once the cluster is ready and has its seeds, so
    /// applications wait until then.
    pub async fn run(
        &self,
        supervisor: &mut Supervisor,
        requests: &mut mpsc::Receiver<control::PendingRequest>,
        listeners: impl Future<Output = !>,
    ) -> Result<(), Failure> {
        let Self { layout, kept, .. } = self;
        supervisor.ready(self.is_new).await?;
        kept.save(layout)?;

        let mut archiver = Box::pin(archiver::run(layout, endpoints(supervisor)));
        let links = Box::pin(link::replicate(layout, endpoints(supervisor), kept.region.clone(), &kept.links));
        if let Some(seeds) = &self.seeds {
            // A seed may switch recovery on, which needs the archiver.
            tokio::select! {
                seeded = self.load_seeds(seeds, supervisor) => seeded?,
                never = &mut archiver => match never {},
            }
        }
        supervisor.write_cluster_file()?;
        if self.is_new {
            self.wait_until_founded(supervisor).await;
        }
        self.print_ready(supervisor);

        tokio::select! {
            never = supervisor.supervise(requests) => match never {},
            never = archiver => match never {},
            never = links => match never {},
            never = listeners => match never {},
        }
    }

    fn client_config(&self, supervisor: &Supervisor) -> Config {
        Config { tls: self.layout.caller(), ..Config::new(endpoints(supervisor)) }
    }

    /// The file DIR/seeded says that the last start has loaded its seeds to their end.
    async fn load_seeds(&self, seeds: &Seeds, supervisor: &Supervisor) -> Result<(), Failure> {
        let marker = self.layout.dir().join("seeded");
        let urls = Vec::from_iter(supervisor.rows().iter().filter_map(|row| row.dynamodb.as_ref()?.parse().ok()));
        let was_seeded = fs::remove_file(&marker).is_ok();
        seeds.load(self.client_config(supervisor), &urls, was_seeded).await?;
        fs::write(&marker, "").map_err(|error| Failure::file(format!("can't write {}", marker.display()), &error))
    }

    /// Waits until the replicas of a new cluster have compared their empty disks. Before that, the nodes do not know
    /// that no data was ever lost, and a node that dies could not be removed from the ring.
    async fn wait_until_founded(&self, supervisor: &Supervisor) {
        let polling = async {
            let client = Client::connect(self.client_config(supervisor)).await.ok()?;
            let complete = |response: Result<&ProgressResponse, &_>| (response.ok()?.refilling == 0).then_some(());
            watch::poll(&client, complete).await.ok()
        };
        let _ = tokio::time::timeout(FOUNDING_TIMEOUT, polling).await;
    }

    /// Tells the user that the nodes are ready. The cluster continues if this message can't be written.
    fn print_ready(&self, supervisor: &Supervisor) {
        let Self { layout, replicas, console_url, .. } = self;
        let nodes = supervisor.rows();
        let rows = nodes.iter().map(|row| {
            let dir = layout.given().join("nodes").join(&row.id).display().to_string();
            vec![row.id.clone(), row.zone.clone(), row.pid.to_string(), row.endpoint.clone(), dir]
        });
        let table = output::table(&["ID", "ZONE", "PID", "ENDPOINT", "DIRECTORY"], &["PID"], rows.collect());
        dynamo_output::outln!("{}", output::trimmed(&table));

        if *replicas < REPLICAS_DEFAULT {
            dynamo_output::outln!(
                "\nN is {replicas}: this many nodes store each key, also when nodes are added. Use --replication with \
                 a new DIR to choose another N."
            );
        }
        if let Some(endpoint) = supervisor.dynamodb() {
            dynamo_output::outln!("\n{}", endpoint.advice(layout, self.kept.region.as_deref().unwrap_or("us-east-1")));
        }
        dynamo_output::outln!("\nThe console is at {console_url}");
        self.print_examples(&nodes);
    }

    fn print_examples(&self, nodes: &[control::NodeEntry]) {
        let endpoint = if self.layout.caller().is_some() {
            format!(" --profile {}", hints::shell_quote(self.layout.given().join("profile.json")))
        } else if self.first_port == args::LOCAL_PORT {
            String::new()
        } else {
            format!(" --endpoint {}", nodes.first().map_or("", |row| &row.endpoint))
        };
        // The other examples may name the first node, so this one spares it.
        let victim = nodes.get(1).or(nodes.first()).map_or("", |row| &row.id);
        // Uses the name by which this program was called: after a build alone, `dynamo` is not on the PATH.
        let dynamo = hints::program();
        let dir = self.layout.to_copy();
        dynamo_output::outln!(
            "\nReady. Ctrl-C stops all nodes; their data stays in {dir}.\n\nIn another terminal, try:\n  \
             {dynamo} table list{endpoint}\n  \
             {dynamo} put greeting hello{endpoint}\n  \
             {dynamo} get greeting{endpoint}\n  \
             {dynamo} local kill-node {victim} --dir {dir}"
        );
    }
}

fn endpoints(supervisor: &Supervisor) -> Vec<String> {
    supervisor.rows().into_iter().map(|row| row.endpoint).collect()
}
