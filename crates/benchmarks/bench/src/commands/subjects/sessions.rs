//! `dynamo-bench sessions`: the nodes' CPU for a consistent GetItem by a tenant's session, whose role has a condition
//! on `LeadingKeys`, beside that of one by a plain key. Both take turns on one cluster.

use std::{fs, time::UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, ensure};
use dynamo_credentials::{
    Folder,
    sts::{Request, Sts},
};
use dynamo_dynamodb_server::DEFAULT_ACCOUNT;
use dynamo_load_generator::Completion;
use serde_json::{Value, json};

use super::items::count;
use super::testbed::{Testbed, until};
use super::{Lab, at_least};
use crate::drivers::dynamodb::{
    api::{Api, put},
    http::KEY_ID,
};
use crate::workload::{draw::base64_text, repeated::repeated};

const CLIENTS: usize = 32;
const POLICY: &str = r#"{"Version": "2012-10-17", "Statement": {
    "Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "arn:aws:dynamodb:*:*:table/items",
    "Condition": {"ForAllValues:StringLike": {"dynamodb:LeadingKeys": "${aws:PrincipalTag/tenant}#*"}}}}"#;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with both callers
    #[arg(long, default_value_t = 30, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for each caller
    #[arg(long, default_value_t = 2, value_parser = at_least(1))]
    seconds: u64,
}

fn key(client: usize) -> Value {
    json!({ "p": { "S": format!("acme#{client}") } })
}

async fn get(api: Api, client: usize) -> Result<Completion> {
    let call = json!({ "TableName": "items", "ConsistentRead": true, "Key": key(client) });
    ensure!(api.call(client, "GetItem", &call).await?["Item"].is_object(), "GetItem has missed an item");
    Ok(Completion::Read)
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let bed = lab.start_build(None).await?;
    bed.api.create("items", false, json!({})).await?;
    bed.api.write_all("items", (0..CLIENTS).map(|client| put(key(client), &base64_text(1024)))).await?;
    let session = begin_session(&bed)?;
    for node in 0..bed.cluster.pids().len() {
        until("a node to load the role", 0.25, async || Ok(get(session.clone(), node).await.is_ok())).await?;
    }
    bed.settle().await?;

    let mut callers = [("key_us", &bed.api), ("session_us", &session)];
    for _ in 0..flags.rounds {
        let mut row = json!({ "store": "dynamo" });
        for (name, api) in callers {
            let watch = bed.stopwatch();
            let calls = count(repeated(CLIENTS, api.clone(), get), flags.seconds).await?;
            row[name] = watch.cpu_us_each(calls).into();
        }
        lab.report(row)?;
        callers.reverse();
    }
    Ok(())
}

/// Gives the nodes the role, and makes a session as they would.
fn begin_session(bed: &Testbed) -> Result<Api> {
    let role = format!(
        "role = tenant\nrole_id = 0a1b2c3d-0a1b-0a1b-0a1b-0a1b2c3d4e5f\npolicy = tenant.policy.json\n\
         trusted_callers = key:{KEY_ID}\nsession_tags = tenant\n[sessions]\nsealing_key = only-for-nodes-on-loopback\n"
    );
    let dirs = bed.cluster.key_folders();
    for dir in &dirs {
        fs::write(dir.join("tenant.policy.json"), POLICY)?;
        fs::write(dir.join("tenant"), &role)?;
    }
    let mut folder = Folder::new(dirs[0].clone(), DEFAULT_ACCOUNT);
    folder.reread();
    let directory = folder.directory();
    let sts = Sts { directory: Some(directory), account: DEFAULT_ACCOUNT, now_s: UNIX_EPOCH.elapsed()?.as_secs() };
    let form = "Action=AssumeRole&RoleArn=arn:aws:iam:::role/tenant&RoleSessionName=botocore-session-1800000000\
        &Tags.member.1.Key=tenant&Tags.member.1.Value=acme";
    let signer = directory.key_named(KEY_ID).context("the nodes have no access key")?.clone();
    let response = Request::parse(form.as_bytes()).and_then(|request| sts.answer(&request, Some(signer)).result);
    let xml = response.map_err(|error| anyhow!(error.message))?.to_xml("");
    let text =
        |name: &str| xml.split(&format!("<{name}>")).nth(1).and_then(|rest| rest.split('<').next()).unwrap_or_default();
    Ok(bed.api.in_session(text("AccessKeyId"), text("SecretAccessKey"), text("SessionToken")))
}
