//! Inspects both ends of a table, and refuses or asks before anything is changed. Then it prepares them.

use dynamo_dynamodb_client::{
    DynamoDb, Error, Result, Rule,
    definition::Key,
    retry::Backoff,
    stream::{Bookmark, Position},
    types::{TableDescription, Tag, TagResource},
};
use dynamo_dynamodb_server::Operation;
use serde_json::{Value, json};

use super::{
    Goal, Proof, Run, TAG,
    definition::{self, Definitions},
    end::{Pages, STALE_MS},
    expiry::Expiries,
    state::{Segment, TableState},
    writer::TAG_MS,
};
use crate::host::Folder;

/// The source's clock may differ by this much, or it would refuse the signatures.
const SKEW_MS: u64 = 15 * 60_000;

/// The names of a table at both ends.
#[derive(Debug, Clone)]
pub struct TableNames {
    /// At the source.
    pub source: String,
    /// At the target.
    pub target: String,
}

/// What is to be done for one table.
pub struct Plan {
    /// What the user has to agree to.
    pub questions: Vec<String>,
    pub(super) name: String,
    pub(super) state: TableState,
    pub(super) source: TableDescription,
    pub(super) target_arn: String,
    pub(super) target_ttl: Option<String>,
    pub(super) source_expiries: Expiries,
    pub(super) target_expiries: Expiries,
    /// Whether an earlier run has written to the target.
    pub(super) is_resumed: bool,
    target_step: TargetStep,
    needs_stream: bool,
}

/// What the target needs before the first item.
enum TargetStep {
    Nothing,
    Tag,
    /// With these parameters.
    Create(Value),
}

impl Plan {
    pub(super) async fn make(run: &Run, names: &TableNames, forward: Option<&dyn Folder>) -> Result<Self> {
        let TableNames { source: name, target } = names;
        let saved = TableState::load(&*run.folder, name)?;
        if let Some(TableState { target: known, .. }) = &saved
            && known != target
        {
            return Err(Error::Usage(format!("the folder of --state copies {name} to {known}, not {target}")));
        }
        let is_of_earlier_cut =
            |saved: &TableState| saved.old_table.is_some() && run.settings.since_ms > Some(saved.since_ms + SKEW_MS);
        if saved.as_ref().is_some_and(is_of_earlier_cut) {
            return Err(Error::Usage(
                "the folder of --state has the way back of an earlier cut. Name a new one".into(),
            ));
        }
        let source = run.source.describe(name, saved.as_ref().map_or("", |saved| &saved.source_id)).await?;
        let mut state = match saved {
            Some(saved) => saved,
            None => first_state(run, names, &source, forward).await?,
        };
        // The writers may have worked since a cut has failed, and silence would not show that.
        if !run.settings.is_still_stopped && run.host.keeps(Rule::ComparisonIsFinal) {
            state.on_write();
            state.closed_ms = None;
        }
        let mut plan = Self {
            questions: Vec::new(),
            name: name.clone(),
            is_resumed: !state.target_id.is_empty(),
            state,
            source_expiries: Expiries::of(&run.source, &source).await?,
            target_expiries: Expiries::default(),
            source,
            target_arn: String::new(),
            target_ttl: None,
            target_step: TargetStep::Nothing,
            needs_stream: false,
        };
        if !plan.is_finished() {
            plan.check_source(run).await?;
            plan.check_target(run).await?;
        }
        Ok(plan)
    }

    /// Whether the table is cut over already.
    pub fn is_finished(&self) -> bool {
        self.state.finished_ms.is_some()
    }

    /// Whether the run needs a stream that records each write.
    fn follows(&self, run: &Run) -> bool {
        run.settings.goal != Goal::Once && self.state.closed_ms.is_none()
    }

    async fn check_source(&mut self, run: &Run) -> Result<()> {
        let name = &self.name;
        let is_untagged = async || match run.source.mark(&self.source.table_arn).await? {
            None => Ok(()),
            Some(_) => Err(Error::Usage(format!(
                "another copy fills the source's table {name}, so changes could go round in a loop. Run that copy with \
                 --finish first. If it was given up, remove the table's tag {TAG}"
            ))),
        };
        run.source.despite_staleness(is_untagged).await?;
        if !self.follows(run) {
            return Ok(());
        }
        self.needs_stream = match self.source.stream() {
            // The description may be from before a cut has switched the stream off.
            Some(stream) => self.state.closed_view.is_some() && !run.source.is_enabled(stream).await?,
            None => true,
        };
        if self.needs_stream {
            self.questions.push(format!("Switch on a stream for {name} at the source, to follow its changes?"));
        }
        if run.settings.goal == Goal::Finish && run.settings.fallback == Proof::ClosedStream {
            if self.source.needs_its_stream() {
                return Err(Error::Usage(format!(
                    "--close-stream can't cut {name} over, because a global table has to keep its stream. Leave the \
                     flag out, or first remove the table's other regions"
                )));
            }
            self.questions.push(format!(
                "Switch the stream of {name} off at the source, and a new one on? That ends it for all its readers."
            ));
        }
        // No call of the API shows whether the other regions have delivered everything.
        if run.settings.goal == Goal::Finish && self.source.is_global() {
            self.questions.push(format!(
                "Have all writes to {name} in its other regions reached this one? The cut covers no others."
            ));
        }
        Ok(())
    }

    async fn check_target(&mut self, run: &Run) -> Result<()> {
        let target = self.state.target.clone();
        let found = match run.target.find(&target).await? {
            _ if self.is_resumed => self.check_own_target(run).await?,
            Some(found) => self.check_existing_target(run, found).await?,
            None if self.state.segments.is_empty() => {
                return Err(Error::Usage(format!(
                    "--since needs a target with items, and that has no table {target}. Leave the flag out"
                )));
            }
            None => return self.define_target(run).await,
        };
        self.target_expiries = Expiries::of(&run.target, &found).await?;
        let definitions = Definitions::of(run, self.source.clone(), found).await?;
        if !self.is_resumed && matches!(self.target_step, TargetStep::Tag) {
            self.state.left_out_indexes = definitions.missing_indexes().map(|index| index.name.clone()).collect();
        }
        definitions.judge(run, &self.state)?;
        self.target_ttl = definitions.target_ttl;
        Ok(())
    }

    async fn check_own_target(&mut self, run: &Run) -> Result<TableDescription> {
        let target = &self.state.target;
        let found = run.target.describe(target, &self.state.target_id).await?;
        if run.target.mark(&found.table_arn).await?.as_ref() != Some(&self.state.mark) {
            self.questions.push(format!(
                "The target's table {target} has lost this copy's tag, through an interrupted cut or because it is in \
                 use. Make it equal to the source anyway?"
            ));
            self.target_step = TargetStep::Tag;
            self.state.doubt_all();
        }
        Ok(found)
    }

    async fn check_existing_target(&mut self, run: &Run, found: TableDescription) -> Result<TableDescription> {
        let Self { name, source, state, questions, .. } = self;
        let target = &state.target;
        let refuse = |why: &str| Err(Error::Usage(format!("the target's table {target} {why}")));
        if found.identity() == source.identity() && found.table_arn == source.table_arn {
            return refuse("is the source itself. Check --from and --to");
        }
        // An ARN begins with `arn:aws:dynamodb:REGION`.
        let region = source.table_arn.split(':').nth(3).unwrap_or_default();
        let is_replica = found.replicas().iter().any(|replica| replica.region_name == region);
        if is_replica && *name == *target && source.is_global() {
            return refuse("is a replica of the source, so changes would go round in a loop");
        }
        let own_key = Key::of_table(&found);
        let wanted_key = Key::of_table(source);
        if own_key != wanted_key {
            return refuse(&format!(
                "has the key {own_key}, not {wanted_key}. Delete it, or give --table {name}=OTHER"
            ));
        }
        let mark = run.target.mark(&found.table_arn).await?;
        let is_own = mark.as_ref() == Some(&state.mark);
        // With --since, the user says that the target has the items already.
        let skips_scan = state.segments.is_empty();
        if !skips_scan && !is_own && mark.is_some() {
            return refuse("is filled by another copy. Give that copy's --state, or take over with --since 0");
        }
        if !skips_scan && has_items(run, target).await? {
            return refuse(&format!(
                "has items. Delete it, or give --table {name}=OTHER. If it has the source's items of some time, give \
                 that time with --since"
            ));
        }
        if found.stream().is_some() {
            questions.push(format!(
                "The target's table {target} has a stream, which gets all that is copied. Are its triggers switched \
                 off? The cut says where they have to start."
            ));
        }
        if skips_scan {
            let question = format!("Make the target's table {target} equal to the source, also by deleting items?");
            questions.push(question);
        }
        if !is_own {
            self.target_step = TargetStep::Tag;
        }
        Ok(found)
    }

    async fn define_target(&mut self, run: &Run) -> Result<()> {
        let name = &self.name;
        let mut notes = Vec::new();
        let mut source = self.source.clone();
        // The principals of a policy at AWS do not exist here.
        if !run.source.is_aws {
            run.source.add_policy(&mut source).await?;
        }
        let mut parameters = definition::to_create(&source, &self.state.target, &mut notes)?;
        let mut tags = run.source.tags(&self.source.table_arn).await?;
        // These belong to CloudFormation and to the operator, which do not manage the new table.
        tags.retain(|tag| !["aws:", "dynamo-k8s.io/"].iter().any(|prefix| tag.key.starts_with(prefix)));
        tags.push(Tag::new(TAG, &self.state.mark));
        parameters["Tags"] = json!(tags);

        let mut left_out = Vec::new();
        if self.source.is_global() {
            left_out.push("its other regions");
        }
        if self.source.sse_description.is_some() {
            left_out.push("its key for encryption");
        }
        if run.source.is_aws {
            left_out.push("backups, resource policies, auto scaling, warm throughput, Kinesis streams and triggers");
        }
        if !left_out.is_empty() {
            notes.push(format!("{name} is copied without {}", left_out.join(", or ")));
        }
        if run.source.is_aws && parameters["BillingMode"] == "PROVISIONED" {
            notes.push(format!("the copy shares the read units of {name} with its users. --read-units limits it"));
        }
        for note in notes {
            run.host.note(&format!("note: {note}"));
        }
        self.target_step = TargetStep::Create(parameters);
        Ok(())
    }

    /// Afterwards the target exists with the tag, and the source's stream records each write.
    pub(super) async fn carry_out(&mut self, run: &Run) -> Result<()> {
        let name = &self.name;
        let target = &self.state.target;
        self.state.owns_stream |= self.needs_stream && self.state.closed_view.is_none();
        // The mark is stored before the target gets it, so that a run after a crash knows its own table.
        run.folder.commit(vec![self.state.entry(name)])?;
        if self.needs_stream {
            run.source.switch_stream_on(name, self.state.closed_view.as_deref().unwrap_or("KEYS_ONLY")).await?;
        }
        if let TargetStep::Create(parameters) = &self.target_step {
            match run.target.call(Operation::CreateTable, parameters).await {
                // The tag shows whether an attempt of this call has made it.
                Err(error) if !error.is("ResourceInUseException") => return Err(error),
                _ => run.host.note(&format!("created the table {target} at the target")),
            }
        }
        self.source = run.source.until_active(name, self.follows(run)).await?;
        let found = run.target.until_active(target, false).await?;
        found.table_arn.clone_into(&mut self.target_arn);
        if let TargetStep::Tag = self.target_step {
            let replaces_copy = run.target.mark(&found.table_arn).await?.is_some();
            let tags = vec![Tag::new(TAG, &self.state.mark)];
            run.target.send(&TagResource { resource_arn: found.table_arn.clone(), tags }).await?;
            if replaces_copy {
                run.host.waiting(&format!("the other copy into {target} gets time to notice that it is replaced"));
                run.host.sleep(STALE_MS + TAG_MS).await;
            }
        }
        // AWS shows a tag only after a while.
        let mut backoff = Backoff::new(&run.target.client);
        while run.target.mark(&found.table_arn).await?.as_ref() != Some(&self.state.mark) {
            let why = format!("the target's table {target} does not keep this copy's tag");
            backoff.pause(Error::Unavailable(why), 0).await?;
        }
        if !self.is_resumed {
            self.state.target_id = found.identity();
            self.state.position.bookmark = Bookmark::in_stream(name, self.source.stream().unwrap_or_default());
            self.state.source_losses = self.source.possible_losses();
            self.state.target_losses = found.possible_losses();
        }
        run.folder.commit(vec![self.state.entry(name)])
    }
}

/// The state of a copy that begins now. A way back also learns where the old table's stream was at the cut.
async fn first_state(
    run: &Run,
    names: &TableNames,
    source: &TableDescription,
    forward: Option<&dyn Folder>,
) -> Result<TableState> {
    let settings = &run.settings;
    let since_ms = settings.since_ms.unwrap_or(u64::MAX).min(run.host.wall_ms()).saturating_sub(SKEW_MS);
    let mut state = TableState {
        mark: format!("{:016x}", run.host.random()),
        target: names.target.clone(),
        source_id: source.identity(),
        since_ms,
        segments: vec![Segment::New; if settings.since_ms.is_some() { 0 } else { settings.segments }],
        position: Position::new(Bookmark::new(&names.source), since_ms),
        is_in_doubt: true,
        ..TableState::default()
    };
    if let Some(forward) = forward
        && run.host.keeps(Rule::LateWritesStop)
    {
        let is_reverse = |cut: &TableState| cut.finished_ms.is_some() && cut.target == names.source;
        let Some(cut) = TableState::load(forward, &names.target)?.filter(is_reverse) else {
            let TableNames { source, target } = names;
            return Err(Error::Usage(format!("the folder of --back-from has no cut from {target} to {source}")));
        };
        run.target.describe(&names.target, &cut.source_id).await?;
        state.old_table = Some(cut.as_old_table());
    }
    Ok(state)
}

async fn has_items(run: &Run, table: &str) -> Result<bool> {
    let mut pages = Pages::new(table, &[Segment::New], 0);
    while let Some(items) = run.target.scan(&mut pages).await? {
        if !items.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
