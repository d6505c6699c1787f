//! Starts all nodes of a local cluster, watches them, and stops them. Requests of other commands are in
//! the module `requests`.

use std::{
    collections::BTreeMap,
    fs, io,
    path::PathBuf,
    process::{Command, ExitStatus},
    time::Duration,
};

use dynamo_files::{Readers, write_atomically};
use dynamo_node_launcher::{NodePlan, NodeProcess, Signal};
use dynamo_terminal::{
    failure::Failure,
    hints,
    progress::{counted, spinner},
};
use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use serde_json::json;
use tokio::sync::{mpsc, oneshot};

use crate::{
    control::{NodeEntry, PendingRequest, Reply},
    dynamodb::{self, Endpoint},
    layout::{Layout, address},
    node_config::{Flags, node_yaml},
    roster::id_of,
    settings::Settings,
};

/// The time limit for a node to become ready.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// A node that has not ended this long after SIGTERM is killed.
pub(super) const STOP_WITHIN: Duration = Duration::from_secs(10);
/// The length of the queue of events. When it is full, senders wait.
const EVENTS_WAITING: usize = 64;

/// An event of a node.
pub(super) enum Event {
    Ended { id: String, pid: u32, status: ExitStatus },
    Started { id: String, ended: Result<(), Failure>, reply: oneshot::Sender<Reply> },
    Stopped { id: String, after: AfterStop, reply: oneshot::Sender<Reply> },
}

/// What happens to a node after it was stopped.
pub(super) enum AfterStop {
    Remove,
    Replace,
}

/// A node and its last process.
pub(super) struct Node {
    pub(super) plan: NodePlan,
    pub(super) process: NodeProcess,
    dynamodb: Option<Endpoint>,
    /// Whether it has been ready once.
    pub(super) serves: bool,
    /// Whether it is being stopped. Then its end is not reported.
    pub(super) stopping: bool,
}

impl Node {
    /// Waits until the present process is ready. The future does not borrow the node.
    pub(super) fn ready(&self) -> impl Future<Output = Result<(), Failure>> + use<> {
        let id = self.plan.id.clone();
        let process = self.process.clone();
        async move { process.ready(READY_WITHIN).await.map_err(|why| Failure::unavailable(format!("{id} {why}"))) }
    }

    pub(super) fn row(&self) -> NodeEntry {
        NodeEntry {
            id: self.plan.id.clone(),
            zone: self.plan.zone.clone(),
            pid: self.process.pid(),
            endpoint: self.plan.client(),
            dynamodb: self.dynamodb.as_ref().map(|endpoint| endpoint.url.clone()),
            http: self.plan.http(),
            dir: self.plan.dir.display().to_string(),
        }
    }
}

/// Supervises the present nodes.
pub struct Supervisor {
    pub(super) layout: Layout,
    pub(super) settings: Settings,
    flags: Flags,
    /// Each node's port for the DynamoDB API.
    dynamodb_ports: BTreeMap<String, u16>,
    pub(super) nodes: Vec<Node>,
    pub(super) sender: mpsc::Sender<Event>,
    events: mpsc::Receiver<Event>,
}

impl Supervisor {
    /// Writes the configuration of each node, and starts its process. The nodes are not ready yet.
    ///
    /// # Errors
    /// The first node that could not be started. The others are stopped.
    pub fn start(layout: Layout, settings: Settings, flags: Flags) -> Result<Self, Failure> {
        remove_cluster_file(&layout);
        settings.finish_moves(&layout)?;
        let (sender, events) = mpsc::channel(EVENTS_WAITING);
        let plans = settings.present(&layout);
        let mut supervisor =
            Self { layout, settings, flags, dynamodb_ports: BTreeMap::new(), nodes: Vec::new(), sender, events };
        // All configurations are written before the first start, so that a wrong `--set` starts nothing.
        for plan in &plans {
            supervisor.configure(plan)?;
        }
        for plan in plans {
            supervisor.launch(plan)?;
        }
        Ok(supervisor)
    }

    /// Chooses the port for the DynamoDB API of a node that does not run. A restarted node keeps its port.
    fn dynamodb_port(&mut self, plan: &NodePlan) -> Result<u16, Failure> {
        if let Some(port) = self.dynamodb_ports.get(&plan.id) {
            return Ok(*port);
        }
        let choices: Vec<u16> = match self.flags.dynamodb_port {
            Some(first) => first.checked_add(plan.port.abs_diff(self.settings.port)).into_iter().collect(),
            None => dynamodb::choices(plan.port).collect(),
        };
        let present = self.settings.present(&self.layout);
        self.dynamodb_ports.retain(|id, _| present.iter().any(|plan| plan.id == *id));
        let others = present.iter().flat_map(|plan| [plan.client(), plan.peer(), plan.http()]);
        let planned: Vec<String> = others.chain(self.dynamodb_ports.values().copied().map(address)).collect();
        let port = dynamodb::first_free(&plan.id, &choices, &planned)?;
        self.dynamodb_ports.insert(plan.id.clone(), port);
        Ok(port)
    }

    /// Writes a node's configuration, and returns its text.
    fn configure(&mut self, plan: &NodePlan) -> Result<String, Failure> {
        let dynamodb_port = self.dynamodb_port(plan)?;
        let text = node_yaml(&self.settings, &self.layout, plan, dynamodb_port, &self.flags)?;
        plan.write_config(&text)
            .map_err(|error| Failure::file(format!("can't write {}", plan.config().display()), &error))?;
        Ok(text)
    }

    /// Starts a process for a node. It replaces the former one.
    pub(super) fn launch(&mut self, plan: NodePlan) -> Result<(), Failure> {
        // Written again each time, because the list of nodes that it can ask has changed.
        let dynamodb = Endpoint::of(&self.configure(&plan)?);
        let process = this_program().and_then(|program| NodeProcess::start(&plan, Command::new(program), &[]));
        let process = process.map_err(|error| Failure::file(format!("can't start {}", plan.id), &error))?;
        match self.node(&plan.id) {
            Some(node) => {
                node.process = process;
                node.stopping = false;
            }
            None => self.nodes.push(Node { plan, process, dynamodb, serves: false, stopping: false }),
        }
        Ok(())
    }

    pub(super) fn node(&mut self, id: &str) -> Option<&mut Node> {
        self.nodes.iter_mut().find(|node| node.plan.id == id)
    }

    /// Waits until all nodes are ready, then watches them. In a cluster with data, a node may be missing, for example
    /// because its disk is damaged. The other nodes have its data and serve in its place.
    ///
    /// # Errors
    /// The first node that has ended or was not ready in time, with the end of its log. This is an error only if the
    /// cluster is new, or if no node is ready.
    pub async fn ready(&mut self, is_new: bool) -> Result<(), Failure> {
        let all_nodes = counted(self.nodes.len() as u64, "node");
        let spinner = spinner(format!("starting {all_nodes}"));
        let mut starting = FuturesUnordered::new();
        for node in &self.nodes {
            let id = node.plan.id.clone();
            let ready = node.ready();
            starting.push(async move { (id, ready.await) });
        }

        let mut missing = Vec::new();
        while let Some((id, readiness)) = starting.next().await {
            match readiness {
                Ok(()) => self.node(&id).expect("it was started").serves = true,
                Err(failure) if is_new => return Err(failure),
                Err(failure) => missing.push((id, failure)),
            }
            let ready = self.nodes.iter().filter(|node| node.serves).count();
            spinner.set_message(format!("{ready} of {all_nodes} are ready"));
        }
        spinner.finish_and_clear();

        if missing.len() == self.nodes.len() {
            let (_, first_failure) = missing.swap_remove(0);
            return Err(first_failure);
        }
        for (id, failure) in missing {
            self.report_missing(&id, failure);
        }
        for node in self.nodes.iter().filter(|node| node.serves) {
            self.watch(node);
        }
        Ok(())
    }

    /// Reports a node that can't be started.
    fn report_missing(&mut self, id: &str, failure: Failure) {
        if let Some(node) = self.node(id) {
            node.process.signal(Signal::KILL);
        }
        let dynamo = hints::program();
        let dir = self.layout.to_copy();
        dynamo_output::errln!("{id} is missing: {}", failure.message());
        if self.settings.joining().is_some_and(|added| id_of(added.number) == id) {
            return dynamo_output::errln!(
                "The others run. It was being added: try it again, or take it away, with\n  \
                 {dynamo} local add-node --dir {dir}\n  \
                 {dynamo} local remove-node {id} --dir {dir}"
            );
        }
        dynamo_output::errln!(
            "The others run. Fix the cause and restart the node. If its disk is lost, replace it with an empty one \
             (its files are kept):\n  \
             {dynamo} local restart-node {id} --dir {dir}\n  \
             {dynamo} local replace-node {id} --dir {dir}"
        );
    }

    /// The nodes for `cluster.json`.
    pub fn rows(&self) -> Vec<NodeEntry> {
        self.nodes.iter().filter(|node| node.serves).map(Node::row).collect()
    }

    /// The DynamoDB API for applications.
    pub fn dynamodb(&self) -> Option<Endpoint> {
        Some(self.nodes.iter().find(|node| node.serves)?.dynamodb.as_ref()?.behind(&self.flags.balancer))
    }

    /// Reports nodes that end, and handles requests, for ever.
    pub async fn supervise(&mut self, requests: &mut mpsc::Receiver<PendingRequest>) -> ! {
        loop {
            tokio::select! {
                event = self.events.recv() => self.on_event(event.expect("this holds a sender itself")),
                Some((request, reply)) = requests.recv() => self.on_request(request, reply),
            }
        }
    }

    /// Stops all nodes. Those that do not stop in time are killed.
    pub async fn stop(self) {
        dynamo_output::errln!("stopping {}", counted(self.nodes.len() as u64, "node"));
        remove_cluster_file(&self.layout);
        let stop = async |node: &Node| {
            if !node.process.stop(STOP_WITHIN).await {
                let id = &node.plan.id;
                dynamo_output::errln!("{id} has not stopped within {} s and is killed", STOP_WITHIN.as_secs());
            }
        };
        join_all(self.nodes.iter().map(stop)).await;
    }

    /// Sends an event when the node's present process ends.
    pub(super) fn watch(&self, node: &Node) {
        let id = node.plan.id.clone();
        let process = node.process.clone();
        let sender = self.sender.clone();
        tokio::spawn(async move {
            let status = process.wait().await;
            let _ = sender.send(Event::Ended { id, pid: process.pid(), status }).await;
        });
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Ended { id, pid, status } => self.on_end(&id, pid, status),
            Event::Started { id, ended, reply } => self.on_started(&id, ended, reply),
            Event::Stopped { id, after, reply } => self.on_stopped(&id, after, reply),
        }
    }

    fn on_end(&mut self, id: &str, pid: u32, status: ExitStatus) {
        // The node may have another process by now, or a command may have stopped it.
        let is_news = self.node(id).is_some_and(|node| node.process.pid() == pid && !node.stopping);
        if is_news {
            let dynamo = hints::program();
            let dir = self.layout.to_copy();
            dynamo_output::errln!(
                "{id} (pid {pid}) has ended: {status}. Bring it back with\n  \
                 {dynamo} local restart-node {id} --dir {dir}"
            );
        }
    }

    /// Writes `cluster.json`, which tells other programs that the cluster is ready.
    pub fn write_cluster_file(&self) -> Result<(), Failure> {
        let rows = self.rows();
        let endpoint = rows.first().map(|row| row.endpoint.as_str());
        let document =
            json!({ "endpoint": endpoint, "dynamodb": self.dynamodb().map(|endpoint| endpoint.url), "nodes": rows });
        let text = serde_json::to_string_pretty(&document).expect("plain data can be written") + "\n";
        let write = |path: PathBuf, text: String| {
            write_atomically(&path, text.as_bytes(), Readers::All)
                .map_err(|error| Failure::file(format!("can't write {}", path.display()), &error))
        };
        write(self.layout.cluster_file(), text)?;
        if self.layout.caller().is_some() {
            let endpoints: Vec<String> = rows.into_iter().map(|row| row.endpoint).collect();
            write(self.layout.profile_file(), format!("{:#}\n", self.layout.profile(&endpoints)))?;
        }
        Ok(())
    }
}

/// The path of this program. It also works if the file was replaced by a newer build.
fn this_program() -> io::Result<PathBuf> {
    let path = std::env::current_exe()?;
    Ok(if path.exists() { path } else { "/proc/self/exe".into() })
}

/// An old file would name processes that do not belong to this cluster.
fn remove_cluster_file(layout: &Layout) {
    match fs::remove_file(layout.cluster_file()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            dynamo_output::errln!("warning: can't remove {}: {error}", layout.cluster_file().display());
        }
        _ => {}
    }
}
