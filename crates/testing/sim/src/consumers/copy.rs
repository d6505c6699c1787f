//! A person moves the table `old` to `new` while the application writes and the copy is killed, and may move it back.
//!
//! - `cut`: after a successful `--finish`, both tables have equal items and definitions.
//! - `late-writes`: a write to the old table after the cut stops the way back, and is saved before it is replaced.

use std::{cell::Cell, rc::Rc};

use dynamo_copy_and_trigger::{
    copy::{End, Goal, Proof, QUIET_MS, Role, Run, Settings, TableNames},
    host::Folder,
};
use dynamo_dynamodb_client::{Error, Result, host::Host, json::list, retry::LOST_WRITE_MS};
use dynamo_dynamodb_server::Operation;
use futures_util::future::{join, join3};
use serde_json::{Value, json};

use super::{
    Finding,
    application::{self, Application, key, number},
    folder::SimFolder,
    stage::Stage,
};
use crate::coverage::cover;

pub const OLD: &str = "old";
const NEW: &str = "new";
/// A cut in a calm cluster succeeds at the latest with this attempt.
const CALM_ATTEMPTS: u32 = 5;
/// By then the nodes have found all possible losses, after the faults have ended.
const LOSSES_KNOWN_MS: u64 = 10_000;

/// One direction of the move.
struct Direction<'a> {
    stage: &'a Rc<Stage>,
    application: &'a Rc<Application>,
    source: &'static str,
    target: &'static str,
    folder: Rc<SimFolder>,
    /// In the way back: the folder of the move, and the time of its cut.
    forward: Option<Rc<SimFolder>>,
    since_ms: Option<u64>,
    overwrites_late_writes: Cell<bool>,
}

/// Creates the table, moves it, and in a quarter of the runs moves it back.
pub async fn story(stage: &Rc<Stage>) -> Result<(), Finding> {
    let application = &Application::new(stage, stage.pick(&[8, 60, 60]));
    let stop_ms = stage.plan.stop_ms.into();
    create_tables(stage, application).await;
    let outbound = Direction {
        stage,
        application,
        source: OLD,
        target: NEW,
        folder: Rc::default(),
        forward: None,
        since_ms: None,
        overwrites_late_writes: false.into(),
    };
    join3(application.write_until(OLD, stop_ms), administer(stage, application), outbound.follow_until(stop_ms)).await;
    if stage.plan.old_is_aws && stage.permille(400) {
        outbound.give_up_a_cut().await;
    }
    outbound.finish().await?;

    if stage.permille(750) {
        return Ok(());
    }
    let back = Direction {
        source: NEW,
        target: OLD,
        folder: Rc::default(),
        forward: Some(outbound.folder.clone()),
        since_ms: Some(stage.wall_ms()),
        overwrites_late_writes: false.into(),
        ..outbound
    };
    move_back(&outbound, &back).await
}

async fn create_tables(stage: &Stage, application: &Rc<Application>) {
    stage.sleep(2000).await;
    application.create(OLD, stage.permille(600)).await;
    application.fill(OLD).await;
    if stage.permille(300) {
        application.add_index(OLD, "by_g", "g").await;
    }
    if stage.permille(400) {
        let ttl = json!({ "TimeToLiveSpecification": { "Enabled": true, "AttributeName": "until" } });
        application.change(Operation::UpdateTimeToLive, OLD, ttl).await;
    }
    // The target was declared, with an index on another attribute.
    if stage.permille(100) {
        application.create(NEW, false).await;
        application.add_index(NEW, "by_g", "v").await;
    }
}

/// Changes the source while it is followed.
async fn administer(stage: &Stage, application: &Application) {
    stage.host().sleep_until(stage.below(stage.plan.stop_ms.into())).await;
    match stage.below(8) {
        0 | 1 => application.add_index(OLD, "by_v", "v").await,
        2 => {
            for stream in [json!({ "StreamEnabled": false }), application::stream()] {
                application.change(Operation::UpdateTable, OLD, json!({ "StreamSpecification": stream })).await;
                stage.sleep(stage.below(1500)).await;
            }
        }
        _ => {}
    }
}

/// Writes a few items to the old table after the cut, and checks that the way back neither misses nor loses them.
async fn move_back(outbound: &Direction<'_>, back: &Direction<'_>) -> Result<(), Finding> {
    let Direction { stage, application, .. } = *back;
    let violation = |what: String| Err(Finding::new("late-writes", what));
    let write_and_follow = async || {
        let stop_ms = stage.now_ms() + stage.pick(&[1000, 8000]);
        join(application.write_until(NEW, stop_ms), back.follow_until(stop_ms)).await;
        application.until_idle().await;
    };
    // Behind enough empty pages, a late write is found only by the first comparison. That needs a key which the
    // application leaves alone.
    let is_aws = stage.plan.old_is_aws;
    let has_begun = !is_aws && stage.permille(400);
    if has_begun {
        write_and_follow().await;
        stage.sleep(LOST_WRITE_MS).await;
    }

    // A forgotten writer still uses the old table.
    let mut late = Vec::new();
    for at in 0..stage.below(3) {
        let mut item = key(at + if is_aws { application.items } else { 0 });
        item["late"] = json!({ "BOOL": true });
        stage.must_call(Operation::PutItem, &json!({ "TableName": OLD, "Item": item })).await?;
        late.push(item);
    }

    // A second `--finish` of the move has to notice exactly these writes.
    if !has_begun && !is_aws {
        match outbound.run(Settings { compares: false, ..outbound.settings(Goal::Finish) }, None).await {
            Ok(_) if late.is_empty() => {}
            Err(Error::Differs(_)) if !late.is_empty() => {}
            ended => return violation(format!("with {} late writes, a second --finish gives {ended:?}", late.len())),
        }
    }
    write_and_follow().await;

    // The way back has to stop at a late write, and leave it as it is.
    if !late.is_empty() {
        let ended = back.run(back.settings(Goal::Finish), None).await;
        let old = application.scan(OLD).await?;
        let is_kept = |item: &Value| number(&item["id"]).and_then(|id| old.get(&id)) == Some(item);
        if ended.is_ok() || !late.iter().all(is_kept) {
            return violation(format!("the way back passes over a late write, and gives {ended:?}"));
        }
        cover!("copy.late_writes");
        back.overwrites_late_writes.set(true);
    }

    // With permission it overwrites late writes, but has to export them first.
    back.finish().await?;
    let exported = back.folder.exported.borrow();
    match late.iter().find(|item| !exported.contains(&item.to_string())) {
        Some(item) => violation(format!("{item} is overwritten, and not saved")),
        None => Ok(()),
    }
}

impl Direction<'_> {
    fn settings(&self, goal: Goal) -> Settings {
        Settings {
            goal,
            fallback: self.stage.pick(&[Proof::Comparison, Proof::ClosedStream]),
            is_still_stopped: false,
            compares: self.stage.permille(50),
            since_ms: self.since_ms,
            segments: self.stage.pick(&[1, 3]),
            keeps_definition: false,
            overwrites_late_writes: self.overwrites_late_writes.get(),
        }
    }

    /// One process of `dynamo copy --yes`.
    async fn run(&self, settings: Settings, read_units: Option<u32>) -> Result<Option<Proof>> {
        let stage = self.stage;
        stage.note(&format!("copy from {} with {read_units:?} units: {settings:?}", self.source));
        let end = |role, table, read_units| {
            let is_aws = if table == OLD { stage.plan.old_is_aws } else { stage.plan.new_is_aws };
            End::new(role, stage.client(is_aws), is_aws, read_units)
        };
        let source = end(Role::Source, self.source, read_units);
        let run = Run::new(source, end(Role::Target, self.target, None), self.folder.clone(), settings);
        let names = [TableNames { source: self.source.to_owned(), target: self.target.to_owned() }];
        let work = async {
            let plans = run.plan(&names, self.forward.as_deref().map(|folder| folder as &dyn Folder)).await?;
            let copy = run.prepare(plans).await?;
            let ended = copy.run().await;
            copy.save().and(ended).map(|()| copy.tables[0].state().proof)
        };
        let ended = Box::pin(work).await;
        stage.note(&format!("the copy ends: {ended:?}"));
        ended
    }

    /// Starts one following copy after the other, and kills each at a random time.
    async fn follow_until(&self, until_ms: u64) {
        let stage = self.stage;
        while let left_ms @ 1.. = until_ms.saturating_sub(stage.now_ms()) {
            let lifetime_ms = stage.below(stage.pick(&[300, 3000, 100_000, 100_000])).min(left_ms);
            stage.host().within(lifetime_ms, self.run(self.settings(Goal::Follow), None)).await;
            self.folder.crash(stage);
            stage.sleep(100).await;
        }
    }

    /// A cut is killed in its quiet seconds, which were enough for a comparison. The application writes again.
    async fn give_up_a_cut(&self) {
        let stage = self.stage;
        let settings = Settings { fallback: Proof::Comparison, ..self.settings(Goal::Finish) };
        let ended = stage.host().within(QUIET_MS - 1000, self.run(settings, None)).await;
        assert!(!matches!(ended, Some(Ok(_))), "a cut at AWS waits for its quiet seconds");
        self.folder.crash(stage);
        self.application.write_until(self.source, stage.now_ms() + 300).await;
    }

    /// Runs `--finish` until it succeeds, and checks its promise.
    async fn finish(&self) -> Result<(), Finding> {
        let stage = self.stage;
        // So few that the quiet seconds are too short for a comparison, which would hide a wrong proof.
        let read_units = stage.pick(&[None, Some(2), Some(4)]);
        let mut kills = stage.pick(&[0, 0, 1, 2]);
        let mut calm_attempts = 0;
        let mut is_still_stopped = false;
        loop {
            let began_ms = stage.now_ms();
            let lifetime_ms = if kills > 0 { stage.below(25_000) } else { u64::from(u32::MAX) };
            let settings = Settings { is_still_stopped, ..self.settings(Goal::Finish) };
            match stage.host().within(lifetime_ms, self.run(settings, read_units)).await {
                Some(Ok(proof)) => {
                    let is_excused_by_loss = began_ms < stage.calm_ms + LOSSES_KNOWN_MS;
                    let proof = proof.expect("a cut says what it relies on");
                    return self.check_cut(proof).await.map_err(|found| Finding { is_excused_by_loss, ..found });
                }
                Some(Err(error)) => {
                    calm_attempts += u32::from(began_ms > stage.calm_ms);
                    if calm_attempts == CALM_ATTEMPTS {
                        return Err(Finding::new("settle", format!("the cut keeps failing: {error}")));
                    }
                    self.follow_advice(&error).await;
                }
                None => {
                    kills -= 1;
                    self.folder.crash(stage);
                }
            }
            // After a failed cut, the application may go back to the source for a while.
            is_still_stopped = stage.permille(500);
            if !is_still_stopped {
                self.application.write_until(self.source, stage.now_ms() + 300).await;
            }
            stage.sleep(1000).await;
        }
    }

    /// Does what the message of a failed cut tells the person to do.
    async fn follow_advice(&self, error: &Error) {
        let Self { stage, application, target, .. } = *self;
        let advice = error.to_string();
        if advice.contains("has the index by_g") {
            cover!("copy.definition_refused");
            let updates = json!({ "GlobalSecondaryIndexUpdates": [{ "Delete": { "IndexName": "by_g" } }] });
            application.change(Operation::UpdateTable, target, updates).await;
        }
        for attribute in ["g", "v"].into_iter().filter(|name| advice.contains(&format!("lacks the index by_{name}"))) {
            application.add_index(target, &format!("by_{attribute}"), attribute).await;
        }
        // A record that AWS shows only later may raise a false alarm.
        if advice.contains("LATE WRITES") && (stage.plan.old_is_aws || stage.plan.new_is_aws) {
            self.overwrites_late_writes.set(true);
        }
    }

    /// Checks that source and target have equal definitions and items. Expired items do not count.
    async fn check_cut(&self, proof: Proof) -> Result<(), Finding> {
        match proof {
            Proof::Watermark => cover!("copy.by_watermark"),
            Proof::ClosedStream => cover!("copy.by_closed_stream"),
            Proof::Comparison => cover!("copy.by_comparison"),
            Proof::Silence => unreachable!("the person never allows it"),
        }
        let violation = |what: String| Err(Finding::new("cut", format!("after a cut by {proof:?}, {what}")));
        let found = self.definition(self.target).await?;
        let wanted = self.definition(self.source).await?;
        if found != wanted {
            return violation(format!("the target is {found}, and the source {wanted}"));
        }

        let source = self.application.scan(self.source).await?;
        let target = self.application.scan(self.target).await?;
        let has_ttl = wanted["ttl"]["AttributeName"] == "until";
        let is_live =
            |item: &&Value| !has_ttl || number(&item["until"]).is_none_or(|s| 1000 * s > self.stage.wall_ms());
        let differs = |id: &&u64| source.get(id).filter(is_live) != target.get(id).filter(is_live);
        if let Some(id) = source.keys().chain(target.keys()).find(differs) {
            return violation(format!(
                "the target has {}, and the source {}",
                json!(target.get(id)),
                json!(source.get(id))
            ));
        }
        Ok(())
    }

    /// The parts of a table's definition that a copy has to carry over.
    async fn definition(&self, table: &str) -> Result<Value, Finding> {
        let named = json!({ "TableName": table });
        let found = self.stage.must_call(Operation::DescribeTable, &named).await?["Table"].take();
        let ttl = self.stage.must_call(Operation::DescribeTimeToLive, &named).await?["TimeToLiveDescription"].take();
        let tags =
            self.stage.must_call(Operation::ListTagsOfResource, &json!({ "ResourceArn": found["TableArn"] })).await?;
        let shape = |index: &Value| {
            let is_usable = table == self.source || index["IndexStatus"] == "ACTIVE";
            json!([index["IndexName"], index["KeySchema"], index["Projection"], is_usable])
        };
        let mut indexes = Vec::from_iter(list(&found["GlobalSecondaryIndexes"]).map(shape));
        indexes.sort_by_key(Value::to_string);
        Ok(json!({ "indexes": indexes, "stream": found["StreamSpecification"], "ttl": ttl, "tags": tags }))
    }
}

/// Counts the rare branches that a line of the copy shows.
pub fn count_branches(line: &str) {
    if line.contains("the comparison resumes") {
        cover!("copy.comparison_resumed");
    } else if line.contains("Both sides will be compared") {
        cover!("copy.gap");
    } else if line.contains("adding the index") {
        cover!("copy.index_added");
    } else if line.contains("that no stream explains") {
        cover!("copy.difference_may_be_late");
    }
}
