//! Commands for the operator. Each is written into the resource's spec. So every user who may edit the resource may
//! use them, and other users can see what was asked for.

use std::io::{self, BufRead, IsTerminal, Write};

use dynamo_crd::{
    DynamoCluster, Replacement, TlsMode, names,
    status::{NodeState, NodeStatus},
};
use k8s_openapi::{
    api::core::v1::{Node, PersistentVolumeClaim},
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::Timestamp,
};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

use crate::{
    args::Sure,
    failure::{CONFLICT, Failure},
    target::Target,
};

const MANAGER: &str = "kubectl-dynamo";
/// How often to try an edit. Others may edit the resource at the same time.
const ATTEMPTS: u32 = 4;
/// The most replacements, or moves, that the resource accepts.
const REPLACED_MAX: usize = 16;

pub async fn restart(target: &Target, anyway: bool, sure: &Sure) -> Result<(), Failure> {
    let patch = if anyway {
        // This is valid only for the template that the nodes should have now.
        let template = target.cluster.status.as_ref().and_then(|status| status.template.clone()).ok_or_else(|| {
            Failure::Unavailable("no operator has looked at the cluster yet: there is nothing to restart".to_owned())
        })?;
        confirm(sure, "keys lose their quorum while single nodes restart: reads and writes of them fail for a moment")?;
        json!({ "restartAnyway": template })
    } else {
        json!({ "restartRequestedAt": Time(Timestamp::now()) })
    };
    set_maintenance(target, patch).await?;
    let how = if anyway { "one at a time" } else { "a safe set at a time" };
    print_line(&format!("{} restarts, {how}: `{} plan` says how far it is", target.name, target.command_line))
}

/// Asks for empty disks for the nodes in `replaced`, and for successors of those in `moved`.
pub async fn give_up(target: &Target, replaced: &[String], moved: &[String], sure: &Sure) -> Result<(), Failure> {
    let replace = disks_of(target, replaced).await?;
    let moves = disks_of(target, moved).await?;
    let mut warnings = Vec::new();
    if !replaced.is_empty() {
        warnings.push(format!(
            "{} will get empty disks, one at a time and while enough other replicas have everything; what is on the \
             present ones is deleted",
            replaced.join(", ")
        ));
    }
    if !moved.is_empty() {
        warnings.push(format!(
            "{} and the nodes with lower numbers in the same zone will hand their data to new nodes, and then leave",
            moved.join(", ")
        ));
    }
    confirm(sure, &warnings.join("; "))?;

    edit_maintenance(target, |cluster| {
        let maintenance = &cluster.spec.maintenance;
        let mut patch = json!({});
        if !replace.is_empty() {
            patch["replace"] = merged_requests(cluster, &maintenance.replace, &replace)?;
        }
        if !moves.is_empty() {
            patch["move"] = merged_requests(cluster, &maintenance.moves, &moves)?;
        }
        Ok(patch)
    })
    .await?;
    print_line(&format!("asked for; `{} why` says what it waits for", target.command_line))
}

/// The disks that these nodes have now.
async fn disks_of(target: &Target, nodes: &[String]) -> Result<Vec<Replacement>, Failure> {
    let known = known_nodes(target)?;
    let mut wanted = Vec::new();
    for name in nodes {
        if !known.iter().any(|node| node.name == *name) {
            let names: Vec<&str> = known.iter().map(|node| node.name.as_str()).collect();
            return Err(Failure::NotFound(format!(
                "{} has no node {name}: its nodes are {}",
                target.name,
                names.join(", ")
            )));
        }
        wanted.push(Replacement { node: name.clone(), claim_uid: claim_uid(target, name).await? });
    }
    Ok(wanted)
}

/// Moves all nodes off a machine. A node that is down can't hand over, so its disk is given up.
pub async fn drain(target: &Target, machine: &str, sure: &Sure) -> Result<(), Failure> {
    let mut down = Vec::new();
    let mut running = Vec::new();
    for node in known_nodes(target)?.iter().filter(|node| node.kubernetes_node.as_deref() == Some(machine)) {
        let nodes = if node.state == NodeState::Down { &mut down } else { &mut running };
        nodes.push(node.name.clone());
    }
    if down.is_empty() && running.is_empty() {
        return Err(Failure::NotFound(format!("no node of {} is on machine {machine}", target.name)));
    }
    // If the user may not read machines, the command takes the user's word for it.
    let machines: Api<Node> = Api::all(target.client.clone());
    let found = machines.get(machine).await.ok();
    if found.is_some_and(|found| found.spec.and_then(|spec| spec.unschedulable) != Some(true)) {
        return Err(Failure::Usage(format!(
            "machine {machine} still takes pods, so they would come back to it: `kubectl cordon {machine}` first"
        )));
    }
    give_up(target, &down, &running, sure).await
}

pub async fn accept_loss(target: &Target, id: Option<&str>, sure: &Sure) -> Result<(), Failure> {
    let Some(loss) = target.cluster.status.as_ref().and_then(|status| status.possible_loss.as_ref()) else {
        return print_line(&format!("{} reports no possible loss: nothing was changed", target.name));
    };
    if let Some(id) = id.filter(|id| *id != loss.id) {
        return Err(Failure::Usage(format!(
            "{} reports {}, and not {id}: nothing was accepted; look at `{} why` again",
            target.name, loss.id, target.command_line
        )));
    }
    confirm(sure, &format!("{}; backups will go on, and prune those from before the loss", loss.message))?;
    set_maintenance(target, json!({ "acceptLoss": loss.id })).await?;
    print_line(&format!("the operator accepts {}: `{} status` shows when it has", loss.id, target.command_line))
}

pub async fn cancel(target: &Target) -> Result<(), Failure> {
    let maintenance = &target.cluster.spec.maintenance;
    if maintenance.replace.is_empty() && maintenance.moves.is_empty() && maintenance.restart_anyway.is_none() {
        return print_line("nothing was asked for that could be taken back");
    }
    set_maintenance(target, json!({ "replace": null, "move": null, "restartAnyway": null })).await?;
    print_line("taken back; work that has begun still finishes, because stopping halfway would be worse")
}

pub async fn rotate(target: &Target, authority: bool, sure: &Sure) -> Result<(), Failure> {
    let mode = target.cluster.spec.tls.mode;
    if mode != TlsMode::OperatorCA {
        return Err(Failure::Usage(format!(
            "the certificates of {} are not the operator's (tls.mode {mode:?}): renew them with their issuer",
            target.name
        )));
    }
    // New certificates also come from a new authority.
    let what = "a new authority is made, and clients that keep a copy of the bundle have to fetch it again before the \
        old authority is withdrawn";
    confirm(sure, what)?;
    let key = if authority { "caRequestedAt" } else { "certificatesRequestedAt" };
    set_maintenance(target, json!({ key: Time(Timestamp::now()) })).await?;
    let what = if authority { "a new authority" } else { "new certificates" };
    print_line(&format!("{what} for {}: `{} plan` says how far it is", target.name, target.command_line))
}

pub async fn rotate_sealing_key(target: &Target) -> Result<(), Failure> {
    set_maintenance(target, json!({ "sealingKeyRequestedAt": Time(Timestamp::now()) })).await?;
    let Target { name, command_line, .. } = target;
    print_line(&format!("a new sealing key for {name}, and no session ends: `{command_line} roles` says how far it is"))
}

pub async fn pause(target: &Target, plan_only: bool) -> Result<(), Failure> {
    let maintenance = &target.cluster.spec.maintenance;
    let is_set = if plan_only { maintenance.plan_only } else { maintenance.pause };
    if is_set {
        return print_line("it is paused already");
    }
    let key = if plan_only { "planOnly" } else { "pause" };
    set_maintenance(target, json!({ key: true })).await?;

    let command_line = &target.command_line;
    let what = if plan_only {
        format!("the operator only says what it would do (`{command_line} plan`)")
    } else {
        "paused: no pod is stopped and no data moved by the operator".to_owned()
    };
    print_line(&format!("{what} until `{command_line} resume`; a change of the ring that is under way goes on"))
}

pub async fn resume(target: &Target) -> Result<(), Failure> {
    let maintenance = &target.cluster.spec.maintenance;
    if !maintenance.pause && !maintenance.plan_only {
        return print_line("it is not paused");
    }
    set_maintenance(target, json!({ "pause": false, "planOnly": false })).await?;
    print_line("the operator works again")
}

pub async fn hibernate(target: &Target, sure: &Sure) -> Result<(), Failure> {
    let name = &target.name;
    let command_line = &target.command_line;
    if target.cluster.spec.maintenance.hibernate {
        return print_line(&format!("{name} is set to hibernate already: `{command_line} wake` ends that"));
    }
    confirm(
        sure,
        &format!("all pods of {name} stop, and all requests fail until `{command_line} wake`; the volumes stay"),
    )?;
    set_maintenance(target, json!({ "hibernate": true })).await?;
    print_line(&format!(
        "{name} hibernates once the work under way is done: `{command_line} status` says how far it is"
    ))
}

pub async fn wake(target: &Target) -> Result<(), Failure> {
    if !target.cluster.spec.maintenance.hibernate {
        return print_line(&format!("{} does not hibernate", target.name));
    }
    set_maintenance(target, json!({ "hibernate": null })).await?;
    print_line(&format!("{} wakes: `{} status` says how far it is", target.name, target.command_line))
}

fn known_nodes(target: &Target) -> Result<&[NodeStatus], Failure> {
    match &target.cluster.status {
        Some(status) if status.is_written() => Ok(&status.nodes),
        _ => Err(Failure::Unavailable("no operator has looked at the cluster yet: its nodes are not known".to_owned())),
    }
}

/// The uid of a node's present claim. The next claim has another one, so the disk is replaced only once.
async fn claim_uid(target: &Target, node: &str) -> Result<String, Failure> {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(target.client.clone(), &target.namespace);
    let name = names::volume_claim(node);
    let found = claims.get_opt(&name).await;
    let found = found.map_err(|error| Failure::api(format!("reading the volume claim {name}"), &error))?;
    found.and_then(|claim| claim.uid()).ok_or_else(|| Failure::NotFound(format!("{node} has no volume claim {name}")))
}

/// The listed requests together with these. A new request for a node replaces its former one. Those for nodes that the
/// cluster no longer has are done, and are dropped.
fn merged_requests(cluster: &DynamoCluster, listed: &[Replacement], wanted: &[Replacement]) -> Result<Value, Failure> {
    let stays = |former: &&Replacement| {
        let mut nodes = cluster.status.iter().flat_map(|status| &status.nodes);
        nodes.any(|node| node.name == former.node) && !wanted.iter().any(|request| request.node == former.node)
    };
    let earlier = listed.iter().filter(stays);
    let all: Vec<&Replacement> = earlier.chain(wanted).collect();
    if all.len() > REPLACED_MAX {
        return Err(Failure::Usage(format!(
            "{} requests would be listed, and the limit is {REPLACED_MAX}: `kubectl dynamo cancel` takes those back \
             that are done",
            all.len()
        )));
    }
    Ok(json!(all))
}

/// Sets these keys of `spec.maintenance`. A null removes its key.
async fn set_maintenance(target: &Target, patch: Value) -> Result<(), Failure> {
    edit_maintenance(target, |_| Ok(patch.clone())).await
}

/// Merges a patch into `spec.maintenance`. If another client has changed the resource meanwhile, the patch is made
/// again from the new one.
async fn edit_maintenance(
    target: &Target,
    patch_for: impl Fn(&DynamoCluster) -> Result<Value, Failure>,
) -> Result<(), Failure> {
    let clusters = target.clusters();
    let doing = format!("editing DynamoCluster {}", target.name);
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    let mut cluster = target.cluster.clone();
    for _ in 0..ATTEMPTS {
        let maintenance = patch_for(&cluster)?;
        let document = json!({
            "metadata": { "resourceVersion": cluster.resource_version() },
            "spec": { "maintenance": maintenance },
        });
        match clusters.patch(&target.name, &params, &Patch::Merge(document)).await {
            Ok(_) => return Ok(()),
            Err(kube::Error::Api(status)) if status.code == CONFLICT => {
                cluster = clusters.get(&target.name).await.map_err(|error| Failure::api(&doing, &error))?;
            }
            Err(error) => return Err(Failure::api(&doing, &error)),
        }
    }
    Err(Failure::Unavailable(format!(
        "{doing}: other clients keep editing the resource; nothing was changed, try again"
    )))
}

/// Asks the user whether to go on, unless `--yes` was given.
fn confirm(sure: &Sure, what: &str) -> Result<(), Failure> {
    if sure.yes {
        return Ok(());
    }
    if !io::stdin().is_terminal() {
        return Err(Failure::Usage(format!("{what}: say --yes if that is meant; nothing was changed")));
    }
    dynamo_output::err!("{what}. Go on? [y/N] ");
    io::stderr().flush()?;
    let mut reply = String::new();
    io::stdin().lock().read_line(&mut reply)?;
    if matches!(reply.trim(), "y" | "Y" | "yes") {
        return Ok(());
    }
    Err(Failure::Usage("nothing was changed".to_owned()))
}

fn print_line(text: &str) -> Result<(), Failure> {
    Ok(writeln!(io::stdout().lock(), "{text}")?)
}

#[cfg(test)]
mod tests {
    use dynamo_crd::DynamoClusterSpec;

    use super::*;

    fn replacement(node: &str, uid: &str) -> Replacement {
        Replacement { node: node.to_owned(), claim_uid: uid.to_owned() }
    }

    #[test]
    fn requests_that_stand_stay_and_one_for_a_node_takes_the_place_of_its_former() {
        let mut cluster = DynamoCluster::new("shop", DynamoClusterSpec::default());
        let nodes = ["shop-a-1", "shop-b-0"].map(|name| json!({"name": name, "zone": "a", "state": "Serving"}));
        cluster.status = serde_json::from_value(json!({ "nodes": nodes })).unwrap();
        let listed = [replacement("shop-a-0", "0"), replacement("shop-a-1", "1"), replacement("shop-b-0", "2")];
        let all = merged_requests(&cluster, &listed, &[replacement("shop-b-0", "3")]).unwrap();
        assert_eq!(all, json!([replacement("shop-a-1", "1"), replacement("shop-b-0", "3")]));
        let many: Vec<Replacement> = (0..16).map(|number| replacement(&format!("shop-c-{number}"), "4")).collect();
        assert!(matches!(merged_requests(&cluster, &listed, &many), Err(Failure::Usage(_))));
    }
}
