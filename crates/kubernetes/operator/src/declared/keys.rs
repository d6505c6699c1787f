//! Reconciles one DynamoAccessKey.

use dynamo_crd::{
    DynamoAccessKey, DynamoCluster,
    declared::{Declared, DynamoAccessKeyStatus, READY, ROTATED},
};
use dynamo_operator_planner::{
    access_keys::{self, KeyStep, KeysView},
    listed,
};
use dynamo_wire::v1::AccessKeyRights;
use kube::ResourceExt;

use super::{
    callers::{Loaded, check_mounted},
    condition_of,
    entries::{Entries, Settings, stem},
    grants::Reach,
    key_file::{KeyPair, KeyRecord},
    key_secret, pause_s, unready, warnings,
};
use crate::{
    authority::DECLARED,
    context::Context,
    dependent::{self, Conditions, reported_error, with_timeout},
    events::Notice,
    status::{ReportedError, time},
};

/// One reconcile of one resource.
pub(super) struct KeyReconciler<'a> {
    context: &'a Context,
    key: &'a DynamoAccessKey,
    record: KeyRecord,
    /// That of its settings.
    revision: Option<String>,
    notices: Vec<Notice>,
    /// What a rotation waits for.
    rotation: Option<ReportedError>,
    /// Why it is not ready.
    problem: Option<ReportedError>,
}

impl<'a> KeyReconciler<'a> {
    /// Takes all steps that are possible now, and adds the key's entry. The caller stores the entries afterwards.
    pub async fn run(context: &'a Context, key: &'a DynamoAccessKey, entries: &mut Entries, loaded: &Loaded) -> Self {
        let record = KeyRecord::default();
        let mut reconciler =
            Self { context, key, record, revision: None, notices: Vec::new(), rotation: None, problem: None };
        reconciler.problem = reconciler.add_entry(entries, loaded).await.err();
        reconciler
    }

    /// The entries could not be stored.
    pub fn fail(&mut self, why: &ReportedError) {
        self.notices.clear();
        self.problem = Some(why.clone());
    }

    async fn add_entry(&mut self, entries: &mut Entries, loaded: &Loaded) -> Result<(), ReportedError> {
        let key = self.key;
        let reach = Reach::of(self.context, key)?;
        let stem = if key.is_guest() { stem("key", &key.namespace().unwrap_or_default()) } else { DECLARED.to_owned() };
        let name = stem + &key.uid().unwrap_or_default();
        let wanted = Settings::new(format!("#! name = {}\n", key.qualified_name()), false, &key.spec.rights, &reach);
        let (settings, chosen) = entries.choose(&name, &reach, wanted);
        let Some(settings) = settings else { return chosen };

        self.record = entries.before.get(&name).and_then(|entry| KeyRecord::parse(entry)).unwrap_or_default();
        self.revision = settings.revision().map(str::to_owned);
        let advanced = with_timeout(self.advance(&reach.cluster, loaded)).await;
        if self.record != KeyRecord::default() {
            entries.insert(name, self.record.entry(&settings.lines), settings);
        }
        chosen.and(advanced)
    }

    async fn advance(&mut self, cluster: &DynamoCluster, loaded: &Loaded) -> Result<(), ReportedError> {
        let context = self.context;
        let key = self.key;
        check_mounted(context, cluster)?;

        let mut secret = key_secret::find(context, key).await?;
        let published = secret.as_ref().and_then(key_secret::pair_in);
        if self.record == KeyRecord::default() {
            // The cluster is new, or its Secret was deleted. Applications keep the key that they have.
            self.record.current.clone_from(&published);
            self.record.requested_at.clone_from(&key.spec.rotation_requested_at);
        }

        let mut old_pods = None;
        loop {
            match access_keys::next(&self.view(loaded, published.as_ref(), old_pods.take())) {
                KeyStep::Generate => self.record.generate(&key.spec.rotation_requested_at)?,
                KeyStep::Publish => {
                    let next = self.record.next.clone().expect("the planner publishes only a next key");
                    key_secret::ensure(context, key, cluster, &next, &mut secret).await?;
                    self.notify("KeyPublished", format!("Secret {} has the key {}", key.secret_name(), next.id));
                    self.record.publish();
                }
                KeyStep::FindPods => {
                    old_pods = Some(key_secret::old_pods(context, key, self.record.published_s).await?);
                }
                KeyStep::Revoke => {
                    let id = self.record.previous.take().map(|previous| previous.id).unwrap_or_default();
                    self.notify("KeyRevoked", format!("the previous key {id} is revoked"));
                }
                wait => {
                    self.rotation = self.explain(wait, loaded);
                    break;
                }
            }
        }

        let Some(current) = &self.record.current else {
            // The first key is on its way, and the resource is not ready before it has arrived.
            return self.rotation.take().map_or(Ok(()), Err);
        };
        key_secret::ensure(context, key, cluster, current, &mut secret).await?;
        self.check_loaded(current, loaded)
    }

    fn view(&self, loaded: &Loaded, published: Option<&KeyPair>, old_pods: Option<Vec<String>>) -> KeysView {
        let spec = &self.key.spec;
        let is_loaded = |next: &KeyPair| published == Some(next) || self.check_loaded(next, loaded).is_ok();
        KeysView { old_pods, ..self.record.view(is_loaded, spec.overlap_seconds.into(), &spec.rotation_requested_at) }
    }

    /// Checks that all ready nodes give a key the rights and limits of the spec.
    fn check_loaded(&self, pair: &KeyPair, loaded: &Loaded) -> Result<(), ReportedError> {
        let what = format!("the key {}", pair.id);
        if let Some(revision) = &self.revision {
            loaded.check(&what, |loaded| loaded.keys.iter().any(|key| key.id == pair.id))?;
            return loaded.check_revision(&what, revision);
        }
        let spec = self.key.spec.rights.clone();
        let wanted = AccessKeyRights {
            id: pair.id.clone(),
            read: spec.read,
            write: spec.write,
            manage: spec.manage,
            read_units: spec.read_units.unwrap_or(0).into(),
            write_units: spec.write_units.unwrap_or(0).into(),
            export_to: spec.export_to,
            import_from: spec.import_from,
        };
        loaded.check(&what, |loaded| loaded.keys.contains(&wanted))
    }

    /// What a step waits for, for the status.
    fn explain(&self, step: KeyStep, loaded: &Loaded) -> Option<ReportedError> {
        let until = time(self.record.published_s + u64::from(self.key.spec.overlap_seconds)).0;
        match step {
            KeyStep::AwaitNodes => self.check_loaded(self.record.next.as_ref()?, loaded).err(),
            KeyStep::AwaitOverlap => Some(reported_error(
                "Overlap",
                format!(
                    "the Secret has the new key: restart the applications; the previous key is valid until {until}"
                ),
            )),
            KeyStep::AwaitPods(pods) => Some(reported_error(
                "OldKeyInUse",
                format!("the previous key stays valid for pods that have started with it: restart {}", listed(pods)),
            )),
            _ => None,
        }
    }

    fn notify(&mut self, reason: &str, note: String) {
        self.notices.push(Notice::normal(reason, note));
    }

    /// Writes the status, and returns the seconds until the next reconcile.
    pub async fn report(mut self) -> Result<u64, ReportedError> {
        let context = self.context;
        let key = self.key;
        let record = &self.record;
        let generation = key.metadata.generation;
        let now_s = context.clock.now_s();
        let conditions = Conditions { before: key.conditions(), generation, now_s };
        let condition = |kind, why: Option<&ReportedError>, reason, message| match why {
            Some(why) => condition_of(&conditions, kind, why),
            None => conditions.make(kind, Some(true), reason, message),
        };

        let why = self.problem.as_ref();
        let is_rotated = record.current.is_some() && record.next.is_none() && record.previous.is_none();
        let is_rotation_open = !is_rotated || key.spec.rotation_requested_at != record.requested_at;
        // What keeps the resource from being ready also holds up a rotation.
        let rotation = match &self.rotation {
            None if is_rotation_open => why,
            rotation => rotation.as_ref(),
        };
        let id = |pair: &Option<KeyPair>| pair.as_ref().map(|pair| pair.id.clone());

        let mut status = DynamoAccessKeyStatus {
            observed_generation: generation,
            conditions: vec![
                condition(READY, why, "Active", "the Secret has a key that all nodes accept"),
                condition(ROTATED, rotation, "Done", "only the key in the Secret is valid"),
            ],
            secret_name: Some(key.secret_name()),
            access_key_id: id(&record.current),
            previous_access_key_id: id(&record.previous),
        };

        status.conditions.extend(unready(&conditions, &status.conditions[0]));
        let is_stale = key.status.as_ref() != Some(&status) && !dependent::write(context, key, &status).await?;
        if !is_stale {
            self.notices.extend(warnings(&conditions, &status.conditions));
            self.notices.dedup();
        }
        context.recorder.send(key, self.notices).await;
        Ok(if is_stale { 0 } else { pause_s(&status.conditions) })
    }
}
