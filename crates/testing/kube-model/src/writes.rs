//! Carries out the operator's writes, as the API server and the nodes would: each with its preconditions. The judge
//! checks each one.

use std::collections::BTreeMap;

use dynamo_operator_planner::{Action, Mark, PARKED, PodId, SetView, ZoneWanted};

use crate::{RingChange, Store, World, kube::Kube, sets::Set};

type WriteResult = Result<(), String>;

fn conflict() -> String {
    "the object is another by now".to_owned()
}

impl Kube {
    /// A StatefulSet, if it still has this version.
    fn set(&self, name: &str, version: &str) -> Result<&Set, String> {
        self.sets.get(name).filter(|set| set.version == version).ok_or_else(conflict)
    }
}

impl<S: Store> World<S> {
    /// Carries out one write.
    ///
    /// # Errors
    /// The write is refused.
    pub fn write(&mut self, action: &Action) -> WriteResult {
        self.write_by(0, action)
    }

    /// Carries out one write of this operator.
    pub(crate) fn write_by(&mut self, operator: usize, action: &Action) -> WriteResult {
        let outcome = self.try_write(operator, action);
        if outcome.is_ok() && !matches!(action, Action::CheckSets(_)) {
            self.writes += 1;
        }
        self.last_writes.push((action.clone(), outcome.is_ok()));
        let line = format!("{:>5} {action:?} {outcome:?}", self.now);
        self.log.push(line);
        outcome
    }

    fn try_write(&mut self, operator: usize, action: &Action) -> WriteResult {
        match action {
            Action::RecordZones(zones) => self.kube.zones.clone_from(zones),
            Action::CreateFounders(founders) => {
                if self.kube.founders.is_some() {
                    return Err("it exists".to_owned());
                }
                self.kube.founders = Some(founders.clone());
                let pods = founders.zones.iter().flat_map(|(zone, count)| {
                    (0..*count).map(move |ordinal| (PodId::new(&format!("c-{zone}"), ordinal), 1))
                });
                self.nodes.found(pods.collect());
            }
            Action::Retire(incarnations) => {
                self.retired_before = std::mem::replace(&mut self.kube.retired, incarnations.clone())
            }
            Action::SetBudget(allowed) => self.kube.budget = Some(*allowed),
            Action::CheckSets(seen) => {
                let now = self.kube.sets.iter().map(|(set, view)| (set.clone(), view.generation));
                if now.collect::<BTreeMap<String, u64>>() != *seen {
                    return Err(conflict());
                }
            }
            Action::TakeSlot { version, slot } => {
                if self.kube.slot.version != *version || self.kube.slot.current.is_some() {
                    return Err(conflict());
                }
                self.kube.slot.last = slot.id;
                self.kube.slot.current = Some(slot.clone());
                self.kube.slot.version = Some(self.kube.fresh());
            }
            Action::ReleaseSlot { version, id } => {
                let is_held = self.kube.slot.current.as_ref().is_some_and(|slot| slot.id == *id);
                if self.kube.slot.version.as_ref() != Some(version) || !is_held {
                    return Err(conflict());
                }
                self.kube.slot.current = None;
                self.kube.slot.version = Some(self.kube.fresh());
            }
            Action::ChangeRing { version, edits, fewer_zones, .. } => {
                let change = RingChange { version: *version, edits, fewer_zones: *fewer_zones };
                self.nodes.apply(operator, change, self.now, &mut self.rng)?;
            }
            Action::CancelChange { id } => self.nodes.cancel(operator, *id, self.now)?,
            Action::Certificates(_) => return Err("no authorities here".to_owned()),
            Action::CreateClaim { pod, size_bytes, storage_class, .. } => {
                if self.kube.claims.contains_key(pod) {
                    return Err("it exists".to_owned());
                }
                self.kube.create_claim(pod, *size_bytes, storage_class.clone());
            }
            Action::MarkClaim { .. } | Action::DeleteClaim { .. } | Action::GrowClaim { .. } => {
                self.write_claim(action)?
            }
            _ => self.write_set_or_pod(action)?,
        }
        Ok(())
    }

    /// Whether the spec names zones without this StatefulSet's, now or when some operator last looked.
    fn is_unwanted(&self, set: &str) -> bool {
        let specs = self.operators.iter().map(|leader| &leader.spec).chain([&self.wanted]);
        let names = |zones: &Vec<ZoneWanted>| zones.iter().any(|zone| format!("c-{}", zone.name) == *set);
        specs.into_iter().any(|spec| spec.zones.as_ref().is_some_and(|zones| !names(zones)))
    }

    fn write_set_or_pod(&mut self, action: &Action) -> WriteResult {
        match action {
            Action::CreateSet { set, zone, pods, template, storage_bytes, storage_class } => {
                if !self.kube.create_set(set, zone, pods.clone(), template, *storage_bytes) {
                    return Err("it exists".to_owned());
                }
                self.kube.edit_set(set, |set| set.class.clone_from(storage_class));
                // The operator renders a zone like this if it is being left and no pod ever ran there.
                if self.is_unwanted(set) && self.kube.never_ran(set) {
                    self.kube.anywhere.insert(set.clone());
                } else if self.kube.elsewhere(set).next().is_none() {
                    self.kube.anywhere.remove(set);
                }
            }
            Action::RaiseSet { set, to, partition, version } => {
                let from = self.kube.set(set, version)?.ordinals();
                assert!(to.len() > from.len() && from.into_iter().all(|pod| to.contains(&pod)), "a raise that lowers");
                self.kube.edit_set(set, |set| set.scale(to, *partition));
            }
            Action::ShrinkSet { set, to, version, cleared, .. } => {
                let from = self.kube.set(set, version)?.ordinals();
                self.kube.edit_set(set, |set| set.scale(to, set.first_updated()));
                assert_eq!(from.len() - to.len(), cleared.len(), "a receipt for each pod that goes");
                for pod in PodId::each(set, from).filter(|pod| !to.contains(&pod.ordinal)) {
                    self.judge_departure(&pod);
                }
            }
            Action::StopSet { set, version, .. } => {
                self.kube.set(set, version)?;
                self.kube.edit_set(set, |set| set.replicas = 0);
                // The spec asks for this loss of the quorum.
                let pods: Vec<PodId> = self.kube.pods.keys().filter(|pod| pod.set == *set).cloned().collect();
                for pod in &pods {
                    self.kill(pod);
                }
            }
            Action::DeleteSet { set, uid, version, orphan } => {
                let view = self.kube.set(set, version)?;
                assert_eq!(view.uid, *uid);
                let is_deleted = |pod: &&PodId| !orphan && pod.set == *set;
                let pods: Vec<PodId> = self.kube.pods.keys().filter(is_deleted).cloned().collect();
                assert!(
                    *orphan || view.replicas == 0 || self.is_unwanted(set),
                    "a StatefulSet that is needed is deleted"
                );
                self.kube.delete_set(set, *orphan, self.now, &mut self.rng);
                for pod in pods {
                    self.judge_disruption(&pod);
                    self.nodes.stop(&pod, self.now);
                }
            }
            Action::SetTemplate { set, template, version } => {
                self.kube.set(set, version)?;
                self.kube.edit_set(set, |set| {
                    set.template.clone_from(template);
                    set.partition = PARKED;
                });
            }
            Action::LowerPartition { set, to, version, .. } => {
                self.kube.set(set, version)?;
                self.kube.edit_set(set, |set| set.partition = SetView::partition_for_spec(set.start, *to));
            }
            Action::ParkPartition { set, version } => {
                self.kube.set(set, version)?;
                self.kube.edit_set(set, |set| set.partition = PARKED);
            }
            Action::DeletePod { pod, uid, .. } => {
                let view = self.kube.pods.get(pod).filter(|view| view.uid == *uid).ok_or_else(conflict)?;
                if view.gone_at.is_none() {
                    self.judge_disruption(pod);
                    self.judge_restart(pod);
                    self.kube.delete_pod(pod, self.now, &mut self.rng);
                    self.nodes.stop(pod, self.now);
                }
            }
            other => panic!("an action that nobody carries out: {other:?}"),
        }
        Ok(())
    }

    fn write_claim(&mut self, action: &Action) -> WriteResult {
        let fresh = self.kube.fresh();
        match action {
            Action::MarkClaim { pod, version, mark, .. } => {
                let claim = self.kube.claims.get_mut(pod).filter(|claim| claim.version == *version);
                let claim = claim.ok_or_else(conflict)?;
                claim.mark = *mark;
                claim.version = fresh;
            }
            Action::GrowClaim { pod, version, to_bytes } => {
                let claim = self.kube.claims.get_mut(pod).filter(|claim| claim.version == *version);
                let claim = claim.ok_or_else(conflict)?;
                assert!(*to_bytes > claim.size_bytes, "a volume never shrinks");
                claim.size_bytes = *to_bytes;
                claim.resized_at = self.now + self.kube.resize_s;
                claim.version = fresh;
            }
            Action::DeleteClaim { pod, uid, version, cleared, .. } => {
                assert_eq!(cleared.pod(), pod);
                let claim = self.kube.claims.get(pod).filter(|claim| claim.uid == *uid && claim.version == *version);
                let claim = claim.ok_or_else(conflict)?;
                if !claim.deleting {
                    if cleared.mark() != Mark::Lost {
                        self.judge_departure(pod);
                    }
                    self.judge_deletion(pod);
                    let claim = self.kube.claims.get_mut(pod).expect("it is there");
                    claim.deleting = true;
                    claim.version = fresh;
                }
            }
            other => panic!("not about a claim: {other:?}"),
        }
        Ok(())
    }
}
