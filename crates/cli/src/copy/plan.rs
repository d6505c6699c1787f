//! Looks at both ends of each table, and refuses or asks before anything is changed. Then it prepares them.

use std::time::Duration;

use dynamo_dynamodb::{Operation, streams::Bookmark};
use dynamo_wire::COPY_TAG;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    Goal, Run,
    end::{End, Pages, identity},
    state::TableState,
};
use crate::{
    confirm,
    exchange::definitions::TableDefinition,
    failure::Failure,
    tables::{
        description::{Description, list, text},
        reading::{Position, now_ms},
    },
};

/// The source's clock may differ by this much, or it would refuse the signatures.
const SKEW_MS: u64 = 15 * 60_000;

/// What the user has asked for, beside the tables.
pub struct Wishes {
    /// The target has the changes before this time.
    pub since_ms: Option<u64>,
    pub segments: usize,
    pub yes: bool,
}

/// What is to be done for one table.
pub struct Plan {
    pub name: String,
    pub state: TableState,
    pub source: Description,
    /// Whether an earlier run has written to the target.
    pub is_resumed: bool,
    /// The parameters of `CreateTable`, if the target lacks the table.
    create: Option<Value>,
    needs_tag: bool,
    needs_stream: bool,
    questions: Vec<String>,
}

/// The mark of the copy that fills a table.
pub fn mark_in(tags: &[Value]) -> Option<&str> {
    tags.iter().find(|tag| tag["Key"] == COPY_TAG).map(|tag| text(&tag["Value"]))
}

impl Plan {
    /// It changes nothing.
    pub async fn make(run: &Run, (name, target): &(String, String), wishes: &Wishes) -> Result<Self, Failure> {
        let saved = run.folder.load(name)?;
        if let Some(saved) = saved.as_ref().filter(|saved| saved.target != *target) {
            return Err(Failure::usage(format!(
                "the folder of --state copies {name} to {}, not {target}",
                saved.target
            )));
        }
        let source = run.source.describe(name, saved.as_ref().map_or("", |saved| &saved.source_id)).await?;
        let since_ms = wishes.since_ms.unwrap_or(u64::MAX).min(now_ms()).saturating_sub(SKEW_MS);
        let state = saved.unwrap_or_else(|| TableState {
            mark: format!("{:016x}", rand::random::<u64>()),
            target: target.clone(),
            source_id: identity(&source),
            since_ms,
            segments: vec![Value::Null; if wishes.since_ms.is_some() { 0 } else { wishes.segments }],
            position: Position::new(Bookmark::new(name), since_ms),
            is_in_doubt: true,
            ..TableState::default()
        });
        let (is_resumed, needs_stream) =
            (!state.target_id.is_empty(), run.goal != Goal::Once && source.stream().is_none());
        let (name, questions) = (name.clone(), Vec::new());
        let mut plan =
            Self { name, state, source, is_resumed, create: None, needs_tag: false, needs_stream, questions };
        if plan.state.finished_ms.is_none() {
            plan.look(run).await?;
        }
        Ok(plan)
    }

    async fn look(&mut self, run: &Run) -> Result<(), Failure> {
        let (name, target, tags) = (&self.name, &self.state.target, run.source.tags(&self.source).await?);
        if mark_in(&tags).is_some() {
            return Err(Failure::usage(format!(
                "another copy fills the source's table {name}, so changes could go round in a loop. Run that copy with \
                 --finish first. If it was given up, remove the table's tag {COPY_TAG}"
            )));
        }
        if self.needs_stream {
            self.questions.push(format!("Switch on a stream for {name} at the source, to follow its changes?"));
        }
        match run.target.find(target).await? {
            _ if self.is_resumed => {
                let found = run.target.describe(target, &self.state.target_id).await?;
                self.needs_tag = mark_in(&run.target.tags(&found).await?) != Some(&self.state.mark);
                self.questions.extend(self.needs_tag.then(|| {
                    format!(
                        "The target's table {target} has lost this copy's tag, and may be in use. Make it equal to the \
                         source anyway?"
                    )
                }));
                self.state.is_in_doubt |= self.needs_tag;
                Ok(())
            }
            Some(found) => self.look_at_existing(run, &found).await,
            None if self.state.segments.is_empty() => Err(Failure::usage(format!(
                "--since needs a target with items, and that has no table {target}. Leave the flag out"
            ))),
            None => self.define(run, tags),
        }
    }

    async fn look_at_existing(&mut self, run: &Run, found: &Description) -> Result<(), Failure> {
        let (name, target, source) = (&self.name, &self.state.target, &self.source);
        let refuse = |why: String| Err(Failure::usage(format!("the target's table {target} {why}")));
        let region = text(&source.0["TableArn"]).split(':').nth(3).unwrap_or_default();
        let [own, other] = [found, source].map(|table| table.key_of(&table.0));
        if identity(found) == identity(source) && found.0["TableArn"] == source.0["TableArn"] {
            return refuse("is the source itself. Check --from and --to".to_owned());
        }
        let is_replica = list(&found.0["Replicas"]).any(|replica| replica["RegionName"] == region);
        if is_replica && name == target && list(&source.0["Replicas"]).next().is_some() {
            return refuse("is a replica of the source, so changes would go round in a loop".to_owned());
        }
        if own != other {
            return refuse(format!("has the key {own}, not {other}. Delete it, or give --table {name}=OTHER"));
        }
        let tags = run.target.tags(found).await?;
        self.needs_tag = mark_in(&tags) != Some(&self.state.mark);
        if self.state.segments.is_empty() {
            self.questions
                .push(format!("Make the target's table {target} equal to the source, also by deleting items?"));
        } else if self.needs_tag && mark_in(&tags).is_some() {
            return refuse(
                "is filled by another copy. Give that copy's --state, or take over with --since 0".to_owned(),
            );
        } else if has_items(&run.target, target).await? {
            return refuse(format!(
                "has items. Delete it, or give --table {name}=OTHER. If it has the source's items of some time, give \
                 that time with --since"
            ));
        }
        let warn = |what: &str| run.progress.note(format_args!("warning: the target's table {target} {what}"));
        let indexes = source.indexes().map(|index| text(&index["IndexName"]));
        for index in indexes.filter(|index| found.indexes().all(|own| own["IndexName"] != *index)) {
            warn(&format!("lacks the index {index}"));
        }
        if found.stream().is_some() {
            warn("has a stream, which gets all that is copied. Switch its triggers off");
        }
        Ok(())
    }

    fn define(&mut self, run: &Run, mut tags: Vec<Value>) -> Result<(), Failure> {
        let (name, mut given, mut notes) = (&self.name, self.source.0.clone(), Vec::new());
        let members = given.as_object_mut().ok_or_else(|| Failure::usage("the source describes no table"))?;
        let mut has = |member: &str| members.remove(member).is_some_and(|its| its != json!([]) && !its.is_null());
        let left_out = [("Replicas", "its other regions"), ("SSEDescription", "its key for encryption")];
        let mut left_out = Vec::from_iter(left_out.iter().filter(|its| has(its.0)).map(|its| its.1));
        members.retain(|member, _| !["GlobalTableVersion", "StreamSpecification"].contains(&member.as_str()));
        if run.source.is_aws {
            left_out.push("backups, resource policies, auto scaling, warm throughput, Kinesis streams and triggers");
        }
        tags.retain(|tag| !["aws:", "dynamo-k8s.io/"].iter().any(|prefix| text(&tag["Key"]).starts_with(prefix)));
        tags.push(json!({ "Key": COPY_TAG, "Value": self.state.mark }));
        (given["TableName"], given["Tags"]) = (self.state.target.as_str().into(), tags.into());
        let settings = TableDefinition::of(&given, None, &mut notes).map_err(Failure::usage)?.settings;
        notes.extend((!left_out.is_empty()).then(|| format!("{name} is copied without {}", left_out.join(", or "))));
        if run.source.is_aws && settings["BillingMode"] == "PROVISIONED" {
            notes.push(format!("the copy shares the read units of {name} with its users. --read-units limits it"));
        }
        notes.iter().for_each(|note| run.progress.note(format_args!("note: {note}")));
        self.create = Some(settings);
        Ok(())
    }

    /// Asks the user what has to be asked.
    pub fn confirm(&self, wishes: &Wishes) -> Result<(), Failure> {
        for question in &self.questions {
            confirm::ask(question, wishes.yes).map_err(|failure| match failure {
                Failure::Told(exit, why) => Failure::Told(exit, format!("{question} {why}")),
                declined => declined,
            })?;
        }
        Ok(())
    }

    /// Afterwards the target exists with the tag, and the source's stream records each write.
    pub async fn carry_out(&mut self, run: &Run) -> Result<(), Failure> {
        let (name, target) = (self.name.as_str(), self.state.target.clone());
        run.folder.save([(name, self.state.clone())])?;
        if self.needs_stream {
            switch_stream_on(&run.source, name, "KEYS_ONLY").await?;
        }
        if let Some(settings) = &self.create {
            match run.target.try_call(Operation::CreateTable, settings).await {
                // The tag shows whether an attempt of this call has made it.
                Err(error) if !error.is("ResourceInUseException") => {
                    return Err(run.target.failure(Operation::CreateTable, error));
                }
                _ => run.progress.note(format_args!("created the table {target} at the target")),
            }
        }
        self.source = run.source.until_active(name).await?;
        let (found, began) = (run.target.until_active(&target).await?, Instant::now());
        if self.needs_tag {
            let tags = json!([{ "Key": COPY_TAG, "Value": self.state.mark }]);
            let call = json!({ "ResourceArn": found.0["TableArn"], "Tags": tags });
            run.target.call(Operation::TagResource, &call).await?;
        }
        // AWS shows a tag only after a while.
        while mark_in(&run.target.tags(&found).await?) != Some(&self.state.mark) {
            if began.elapsed() > run.patience {
                return Err(Failure::unavailable(format!("the target's table {target} does not keep this copy's tag")));
            }
            sleep(Duration::from_millis(250)).await;
        }
        self.state.target_id = identity(&found);
        run.folder.save([(name, self.state.clone())])
    }
}

/// The stream may not record yet when this returns.
pub async fn switch_stream_on(end: &End, table: &str, view: &str) -> Result<(), Failure> {
    let call = json!({ "TableName": table, "StreamSpecification": { "StreamEnabled": true, "StreamViewType": view } });
    match end.call(Operation::UpdateTable, &call).await {
        // An attempt whose answer was lost may have done it.
        Err(failure) if end.describe(table, "").await?.stream().is_none() => Err(failure),
        _ => Ok(()),
    }
}

async fn has_items(end: &End, table: &str) -> Result<bool, Failure> {
    let mut pages = Pages::new(table, (0, 1), Value::Null);
    loop {
        let has_items = !end.scan(&mut pages).await?.is_empty();
        if has_items || pages.after().is_null() {
            return Ok(has_items);
        }
    }
}
