//! Prints what the resource's status says.

use std::io::{self, Write};

use dynamo_crd::{
    DynamoCluster, DynamoClusterStatus,
    status::{ConditionKind, PlannedStep, RotationPhase, StepState, readiness::READY},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use serde::Serialize;
use serde_json::json;

use crate::{backup, declared, failure::Failure, freshness, target::Target};

pub async fn status(target: &Target, as_json: bool) -> Result<(), Failure> {
    let cluster = &target.cluster;
    let status = written_status(&target.cluster)?;
    let stale = freshness::why_stale(target).await;
    if as_json {
        let name = cluster.name_any();
        let namespace = cluster.namespace();
        return print_json(&json!({ "name": name, "namespace": namespace, "status": status, "stale": stale }));
    }
    print(&(stale_warning(target, stale.as_deref()) + &status_text(cluster, &status)))
}

pub async fn plan(target: &Target, as_json: bool) -> Result<(), Failure> {
    let plan = written_status(&target.cluster)?.plan.unwrap_or_default();
    let stale = freshness::why_stale(target).await;
    if as_json {
        let mut plan = json!(plan);
        plan["stale"] = json!(stale);
        return print_json(&plan);
    }
    print(&(stale_warning(target, stale.as_deref()) + &generation_note(&target.cluster) + &plan_text(&plan.steps)))
}

pub async fn why(target: &Target, as_json: bool) -> Result<(), Failure> {
    let status = written_status(&target.cluster)?;
    let (stale, backups, resources) =
        tokio::join!(freshness::why_stale(target), backup::problems(target), declared::problems(target));
    let steps: Vec<PlannedStep> = status.plan.clone().unwrap_or_default().steps;
    let waits: Vec<PlannedStep> = steps.into_iter().filter(|step| !step.waits_for.is_empty()).collect();
    if as_json {
        let bad: Vec<_> = status.conditions.iter().filter(|condition| is_bad(condition)).collect();
        return print_json(
            &json!({ "conditions": bad, "waits": waits, "backups": backups, "resources": resources, "stale": stale }),
        );
    }
    let mut text = why_text(&status, &waits);
    text.extend(backups.iter().chain(&resources).map(|problem| format!("{problem}\n")));
    if text.is_empty() && stale.is_none() {
        let is_busy = |condition: &Condition| condition.type_ == READY && condition.status == "False";
        let state = if status.conditions.iter().any(is_busy) { "under way" } else { "nothing waits" };
        text = format!("{state}: {}\n", status.summary);
    }
    print(&(stale_warning(target, stale.as_deref()) + &generation_note(&target.cluster) + &text))
}

/// The lines that go before everything else if the status is old.
pub fn stale_warning(target: &Target, stale: Option<&str>) -> String {
    let advice = format!("The nodes serve without an operator, and `{} nodes` asks them.", target.command_line);
    stale.map(|why| format!("warning: the status is old: {why}.\n{advice}\n\n")).unwrap_or_default()
}

fn written_status(cluster: &DynamoCluster) -> Result<DynamoClusterStatus, Failure> {
    cluster.status.clone().filter(DynamoClusterStatus::is_written).ok_or_else(|| {
        let name = cluster.name_any();
        Failure::Unavailable(format!(
            "no operator has looked at {name} yet: is one running, and does it tend this namespace?"
        ))
    })
}

/// A note if the operator has not handled the latest change of the spec yet.
fn generation_note(cluster: &DynamoCluster) -> String {
    let observed = cluster.status.as_ref().and_then(|status| status.observed_generation);
    match (cluster.metadata.generation, observed) {
        (Some(now), Some(observed)) if observed < now => {
            "note: the operator has not acted on the latest change of the spec yet\n\n".to_owned()
        }
        _ => String::new(),
    }
}

/// Whether a person should attend to a condition.
fn is_bad(condition: &Condition) -> bool {
    let bad_when = if condition.type_ == ConditionKind::Degraded.as_str() { "True" } else { "False" };
    // `Ready` only repeats another condition.
    condition.status == bad_when
        && ![ConditionKind::Progressing.as_str(), READY].contains(&condition.type_.as_str())
        && condition.reason != "Hibernated"
}

fn status_text(cluster: &DynamoCluster, status: &DynamoClusterStatus) -> String {
    let mut text = generation_note(cluster);
    let or_dash = |value: &Option<String>| value.clone().unwrap_or_else(|| "-".to_owned());
    let epoch = status.ring.as_ref().map_or("-".to_owned(), |ring| ring.epoch.to_string());
    text += &format!("{}: {}\n", cluster.name_any(), status.summary);
    text += &format!(
        "{} of {} nodes serve, {} wanted; ring epoch {epoch}, balance {}, version {}\n\n",
        status.ready_replicas,
        status.replicas,
        cluster.spec.nodes(),
        or_dash(&status.balance),
        or_dash(&status.version)
    );

    let conditions = status.conditions.iter().map(|condition| {
        let marker = if is_bad(condition) { "!" } else { "" };
        let kind = format!("{}{marker}", condition.type_);
        vec![kind, condition.status.clone(), condition.reason.clone(), condition.message.clone()]
    });
    text += &table(&["CONDITION", "STATUS", "REASON", "MESSAGE"], conditions.collect());
    text.push('\n');

    let nodes = status.nodes.iter().map(|node| {
        let used = node.disk_used_percent.map_or("-".to_owned(), |percent| format!("{percent}%"));
        vec![
            node.name.clone(),
            node.zone.clone(),
            format!("{:?}", node.state),
            or_dash(&node.kubernetes_node),
            node.tokens.to_string(),
            node.hints_about.to_string(),
            node.receiving.to_string(),
            format!("{:?} {used}", node.disk),
        ]
    });
    let header = ["NODE", "ZONE", "STATE", "MACHINE", "TOKENS", "HINTS", "FILLING", "DISK"];
    text += &table(&header, nodes.collect());

    if let Some(tls) = status.tls.as_ref().filter(|tls| tls.phase != RotationPhase::Settled) {
        text += &format!(
            "\nthe certificate authority is being changed ({:?}); behind: {}\n",
            tls.phase,
            tls.behind.join(", ")
        );
    }
    let steps = status.plan.clone().unwrap_or_default().steps;
    if !steps.is_empty() {
        text += &format!("\n{}", plan_text(&steps));
    }
    text
}

fn plan_text(steps: &[PlannedStep]) -> String {
    if steps.is_empty() {
        return "nothing is to be done: everything is as it is wanted\n".to_owned();
    }
    let mut text = String::new();
    for (number, step) in steps.iter().enumerate() {
        let state = match step.state {
            StepState::UnderWay => "under way",
            StepState::Blocked => "waits",
            StepState::Later => "later",
        };
        text += &format!("{}. {} ({state})\n", number + 1, step.what);
        text.extend(step.waits_for.iter().map(|why| format!("   - {why}\n")));
    }
    text
}

fn why_text(status: &DynamoClusterStatus, waits: &[PlannedStep]) -> String {
    let mut text = String::new();
    let mut is_described = false;
    // Two conditions and a step have the long sentence about a loss.
    let mut shortened = |why: &String| match &status.possible_loss {
        Some(loss) if why.contains(&loss.message) && std::mem::replace(&mut is_described, true) => {
            format!("{}, as above", loss.id)
        }
        _ => why.clone(),
    };
    for condition in status.conditions.iter().filter(|condition| is_bad(condition)) {
        text += &format!("{} is {}: {}\n", condition.type_, condition.status, shortened(&condition.message));
    }
    for step in waits {
        text += &format!("the step \"{}\" waits:\n", step.what);
        text.extend(step.waits_for.iter().map(|why| format!("  - {}\n", shortened(why))));
    }
    text
}

/// Formats a table. Each column is as wide as its longest cell.
pub fn table(header: &[&str], rows: Vec<Vec<String>>) -> String {
    let header = header.iter().map(|name| (*name).to_owned()).collect();
    let rows: Vec<Vec<String>> = std::iter::once(header).chain(rows).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..rows[0].len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells: Vec<String> = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        format!("{}\n", cells.join("  ").trim_end())
    };
    rows.iter().map(line).collect()
}

pub fn print(text: &str) -> Result<(), Failure> {
    Ok(io::stdout().lock().write_all(text.as_bytes())?)
}

pub fn print_json(document: &impl Serialize) -> Result<(), Failure> {
    print(&format!("{}\n", serde_json::to_string_pretty(document).expect("plain data can be written")))
}

#[cfg(test)]
mod tests {
    use dynamo_crd::{DynamoClusterSpec, status::PlanStatus};

    use super::*;

    fn step(what: &str, state: StepState, waits: &[&str]) -> PlannedStep {
        let waits_for = waits.iter().map(|why| (*why).to_owned()).collect();
        PlannedStep { what: what.to_owned(), state, waits_for }
    }

    #[test]
    fn a_plan_is_numbered_with_what_each_step_waits_for() {
        let steps = [
            step("changing the ring", StepState::UnderWay, &[]),
            step("restart nodes", StepState::Blocked, &["up to 10 hints are not delivered yet"]),
        ];
        let expected =
            "1. changing the ring (under way)\n2. restart nodes (waits)\n   - up to 10 hints are not delivered yet\n";
        assert_eq!(plan_text(&steps), expected);
        assert!(plan_text(&[]).contains("nothing is to be done"));
    }

    #[test]
    fn a_loss_is_described_once() {
        let loss = json!({"id": "loss-1", "noticedAt": "2026-01-01T00:00:00Z", "partitions": 1, "message": "gone"});
        let status = DynamoClusterStatus { possible_loss: serde_json::from_value(loss).unwrap(), ..Default::default() };
        let waits = [step("go on", StepState::Blocked, &["gone; accept it", "no majority", "gone; accept it"])];
        let expected = "the step \"go on\" waits:\n  - gone; accept it\n  - no majority\n  - loss-1, as above\n";
        assert_eq!(why_text(&status, &waits), expected);
    }

    #[test]
    fn columns_are_as_wide_as_what_is_in_them() {
        let rows = vec![vec!["a-long-name".to_owned(), "1".to_owned()], vec!["b".to_owned(), "two words".to_owned()]];
        assert_eq!(table(&["NODE", "X"], rows), "NODE         X\na-long-name  1\nb            two words\n");
    }

    #[test]
    fn a_spec_that_the_operator_has_not_seen_is_told_before_anything_else() {
        let mut cluster = DynamoCluster::new("shop", DynamoClusterSpec::default());
        assert!(matches!(written_status(&cluster), Err(Failure::Unavailable(_))));
        cluster.metadata.generation = Some(4);
        let plan = Some(PlanStatus { steps: vec![step("restart nodes", StepState::Blocked, &["why"])] });
        let status = DynamoClusterStatus { observed_generation: Some(3), plan, ..DynamoClusterStatus::default() };
        cluster.status = Some(status.clone());
        assert!(status_text(&cluster, &status).starts_with("note: the operator has not acted"));
        assert!(status_text(&cluster, &status).ends_with("1. restart nodes (waits)\n   - why\n"));
        cluster.status.as_mut().unwrap().observed_generation = Some(4);
        assert_eq!(generation_note(&cluster), "");
    }
}
