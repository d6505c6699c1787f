//! Handles the requests of other commands. These functions never wait. What takes time runs in a task, which sends an
//! event at its end, and then the command gets its response. A change of the cluster's nodes is saved before it is
//! carried out.

use std::time::{SystemTime, UNIX_EPOCH};

use dynamo_node_launcher::{NodePlan, Signal};
use dynamo_terminal::{failure::Failure, hints};
use tokio::sync::oneshot;

use crate::{
    control::{Reply, Request},
    layout::{check_ports, is_free},
    roster::{Replacing, id_of, kept_as},
    settings::Settings,
    supervisor::{AfterStop, Event, Node, STOP_WITHIN, Supervisor},
};

type ReplySender = oneshot::Sender<Reply>;

impl Supervisor {
    pub(super) fn on_request(&mut self, request: Request, reply: ReplySender) {
        match request {
            Request::Restart(id) => self.with_node(&id, reply, Self::restart),
            Request::Kill(id) => self.with_node(&id, reply, Self::kill),
            Request::Find(id) => self.with_node(&id, reply, Self::find),
            Request::Add { zone, weight } => self.add(zone, weight, reply),
            Request::Joined(id) => self.with_node(&id, reply, |this, id, reply| {
                let settings = this.settings.with_joined(id);
                this.record(settings, id, reply);
            }),
            Request::Remove(id) => {
                self.with_node(&id, reply, |this, id, reply| this.stop_one(id, AfterStop::Remove, reply))
            }
            Request::Replace(id) => self.with_node(&id, reply, Self::replace),
            Request::Refilled(id) => self.with_node(&id, reply, |this, id, reply| {
                let mut settings = this.settings.clone();
                settings.replacing = settings.replacing.filter(|replacing| replacing.id != id);
                this.record(settings, id, reply);
            }),
        }
    }

    /// Runs `act` if the node exists. Otherwise answers that it does not.
    fn with_node(&mut self, id: &str, reply: ReplySender, act: impl FnOnce(&mut Self, &str, ReplySender)) {
        if self.node(id).is_some() {
            return act(self, id, reply);
        }
        let response = match self.settings.kept_of(id) {
            Some(kept) => Reply::Left(self.layout.node_dir(kept).display().to_string()),
            None => {
                let known: Vec<&str> = self.nodes.iter().map(|node| node.plan.id.as_str()).collect();
                Reply::Refused(format!("there is no node {id}; there are {}", known.join(", ")))
            }
        };
        respond(reply, response);
    }

    fn existing_node(&mut self, id: &str) -> &mut Node {
        self.node(id).expect("with_node has found it")
    }

    fn restart(&mut self, id: &str, reply: ReplySender) {
        let node = self.existing_node(id);
        if node.process.is_running() {
            let pid = node.process.pid();
            return respond(reply, Reply::Refused(format!("{id} is still running, pid {pid}")));
        }
        if node.stopping {
            return respond(reply, Reply::Refused(format!("{id} is being stopped by another command")));
        }
        let plan = node.plan.clone();
        self.launch_for(plan, reply);
    }

    fn kill(&mut self, id: &str, reply: ReplySender) {
        let node = self.existing_node(id);
        if !node.process.is_running() {
            return respond(reply, Reply::Refused(format!("{id} is not running")));
        }
        let killed = node.row();
        let process = node.process.clone();
        tokio::spawn(async move {
            process.kill().await;
            respond(reply, Reply::Done(killed));
        });
    }

    fn find(&mut self, id: &str, reply: ReplySender) {
        let row = self.existing_node(id).row();
        let is_joining = self.settings.joining().is_some_and(|added| id_of(added.number) == id);
        let is_refilling = self.settings.replacing.as_ref().is_some_and(|replacing| replacing.id == id);
        let response = if is_joining {
            Reply::Joining(row)
        } else if is_refilling {
            Reply::Refilling(row)
        } else {
            Reply::Done(row)
        };
        respond(reply, response);
    }

    /// Starts another node. If an earlier command was interrupted, it goes on with that command's node.
    fn add(&mut self, zone: Option<String>, weight: Option<u32>, reply: ReplySender) {
        if let Some(joining) = self.settings.joining() {
            let same =
                zone.is_none_or(|zone| zone == joining.zone) && weight.is_none_or(|weight| weight == joining.weight);
            if !same {
                let dynamo = hints::program();
                let dir = self.layout.to_copy();
                return respond(
                    reply,
                    Reply::Refused(format!(
                        "{} is being added already, in {} and with weight {}. Finish that first, with\n  \
                         {dynamo} local add-node --dir {dir}",
                        id_of(joining.number),
                        joining.zone,
                        joining.weight
                    )),
                );
            }
            let id = id_of(joining.number);
            return self.ensure_running(&id, reply);
        }
        let layout = self.layout.clone();
        let added = self.settings.with_added(zone, weight.unwrap_or(1), |port| is_free(&layout, port));
        match added.and_then(|settings| self.save(settings)) {
            Ok(()) => {
                let id = self.settings.joining().map(|added| id_of(added.number)).expect("it was just added");
                self.ensure_running(&id, reply);
            }
            Err(failure) => respond(reply, Reply::Refused(failure.message().to_owned())),
        }
    }

    /// Answers once a node is ready. The node is in the settings already, and is started if it does not run.
    fn ensure_running(&mut self, id: &str, reply: ReplySender) {
        if let Some(node) = self.node(id).filter(|node| node.process.is_running()) {
            let row = node.row();
            let ready = node.ready();
            tokio::spawn(async move { respond(reply, or_failed(ready.await, Reply::Done(row))) });
            return;
        }
        let plan = self.settings.present(&self.layout).into_iter().find(|plan| plan.id == id);
        let plan = plan.expect("it is recorded");
        match check_ports(std::slice::from_ref(&plan)) {
            Ok(()) => self.launch_for(plan, reply),
            Err(failure) => respond(reply, Reply::Failed(failure.message().to_owned())),
        }
    }

    fn replace(&mut self, id: &str, reply: ReplySender) {
        match &self.settings.replacing {
            None => self.stop_one(id, AfterStop::Replace, reply),
            Some(replacing) if replacing.id == id => self.ensure_running(id, reply),
            Some(Replacing { id: other, .. }) => {
                let dynamo = hints::program();
                let dir = self.layout.to_copy();
                let refusal = format!(
                    "{other} is being filled anew: with two empty disks at once, data could be lost. Finish that \
                     first, with\n  \
                     {dynamo} local replace-node {other} --dir {dir}"
                );
                respond(reply, Reply::Refused(refusal));
            }
        }
    }

    fn launch_for(&mut self, plan: NodePlan, reply: ReplySender) {
        let id = plan.id.clone();
        if let Err(failure) = self.launch(plan) {
            return respond(reply, Reply::Failed(failure.message().to_owned()));
        }
        let ready = self.existing_node(&id).ready();
        let sender = self.sender.clone();
        tokio::spawn(async move {
            let ended = ready.await;
            let _ = sender.send(Event::Started { id, ended, reply }).await;
        });
    }

    pub(super) fn on_started(&mut self, id: &str, ended: Result<(), Failure>, reply: ReplySender) {
        // The node may have been removed meanwhile.
        let Some(node) = self.node(id) else {
            return respond(reply, Reply::Failed(format!("{id} was removed while it was started")));
        };
        let ready = ended.is_ok();
        node.serves |= ready;
        let row = node.row();
        if !ready {
            node.process.signal(Signal::KILL);
        }
        let response = match ended.and_then(|()| self.write_cluster_file()) {
            Ok(()) => {
                dynamo_output::errln!("{id} serves, pid {}", row.pid);
                Reply::Done(row)
            }
            Err(failure) => Reply::Failed(failure.message().to_owned() + &self.removal_advice(id)),
        };
        if ready && let Some(node) = self.nodes.iter().find(|node| node.plan.id == id) {
            self.watch(node);
        }
        respond(reply, response);
    }

    /// Tells how to remove a node that can't be started and is no member. If its join was cancelled, it can never
    /// start again with its present disk.
    fn removal_advice(&self, id: &str) -> String {
        if self.settings.joining().is_none_or(|added| id_of(added.number) != id) {
            return String::new();
        }
        let dynamo = hints::program();
        let dir = self.layout.to_copy();
        format!("\nIt has not joined, and can be taken away with\n  {dynamo} local remove-node {id} --dir {dir}")
    }

    /// Stops a node. If it does not stop in time, it is killed.
    fn stop_one(&mut self, id: &str, after: AfterStop, reply: ReplySender) {
        let node = self.existing_node(id);
        if node.stopping {
            return respond(reply, Reply::Refused(format!("{id} is being stopped by another command")));
        }
        node.stopping = true;
        let id = id.to_owned();
        let process = node.process.clone();
        let sender = self.sender.clone();
        tokio::spawn(async move {
            process.stop(STOP_WITHIN).await;
            let _ = sender.send(Event::Stopped { id, after, reply }).await;
        });
    }

    pub(super) fn on_stopped(&mut self, id: &str, after: AfterStop, reply: ReplySender) {
        let why = match after {
            AfterStop::Remove => "left",
            AfterStop::Replace => "replaced",
        };
        let unix_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let (kept, path) = kept_as(&self.layout, id, why, unix_s);
        let settings = match after {
            AfterStop::Remove => self.settings.without(id, kept),
            AfterStop::Replace => {
                let replacing = Some(Replacing { id: id.to_owned(), kept });
                Settings { replacing, ..self.settings.clone() }
            }
        };
        let moved = self.save(settings).and_then(|()| self.settings.finish_moves(&self.layout));
        if let Err(failure) = moved {
            self.existing_node(id).stopping = false;
            return respond(reply, Reply::Failed(failure.message().to_owned()));
        }
        let path = path.display().to_string();
        match after {
            AfterStop::Remove => {
                self.nodes.retain(|node| node.plan.id != id);
                dynamo_output::errln!("{id} has left; its files are in {path}");
                respond(reply, or_failed(self.write_cluster_file(), Reply::Left(path)));
            }
            AfterStop::Replace => {
                dynamo_output::errln!("{id} begins anew with an empty disk; its files are in {path}");
                let plan = self.existing_node(id).plan.clone();
                self.launch_for(plan, reply);
            }
        }
    }

    fn record(&mut self, settings: Settings, id: &str, reply: ReplySender) {
        let row = self.existing_node(id).row();
        respond(reply, or_failed(self.save(settings), Reply::Done(row)));
    }

    /// Saves the settings to disk before they take effect.
    fn save(&mut self, settings: Settings) -> Result<(), Failure> {
        settings.save(&self.layout)?;
        self.settings = settings;
        Ok(())
    }
}

fn or_failed(result: Result<(), Failure>, success: Reply) -> Reply {
    match result {
        Ok(()) => success,
        Err(failure) => Reply::Failed(failure.message().to_owned()),
    }
}

/// The command that asked may have ended.
fn respond(reply: ReplySender, response: Reply) {
    let _ = reply.send(response);
}
