//! Refuses edits that name an unfit node, or would leave too few replicas (RING.md, "Joins and leaves"). Each refusal
//! says what to do instead.

use std::collections::BTreeSet;

use dynamo_gossip::PeerState;
use dynamo_ring::{Member, NodeId, ring_config::Gone};

use super::{EditError, Edits, KnownNode};
use crate::topology::step::sources_needed;

impl Edits<'_> {
    /// Checks whether enough replicas are left so that one of them has each write that W nodes acknowledged. If a loss
    /// was accepted, returns the sentence that says what may be lost.
    pub(super) fn check_sources(&self, lost: &[NodeId]) -> Result<Option<String>, EditError> {
        let ring = self.ring_config.ring();
        let mut short = 0;
        for partition in ring.partitions().iter() {
            let replicas = ring.preference_list(partition);
            let gone = replicas.iter().filter(|id| lost.contains(id)).count();
            short += usize::from(replicas.len() - gone < sources_needed(self.needed, replicas.len(), gone));
        }
        if self.accept_loss {
            return Ok(Some(
                "a loss is accepted: writes that were acknowledged are gone if only nodes had them that are down for \
                 good, or homes that are not filled yet"
                    .to_owned(),
            ));
        }
        if short == 0 {
            return Ok(None);
        }
        let name = |id: &NodeId| ring.member(*id).map_or_else(|| id.to_string(), |member| member.name.clone());
        let names: Vec<String> = lost.iter().map(name).collect();
        Err(EditError::Unfit(format!(
            "without {} too few homes are left of {short} partitions to have every write that was acknowledged: \
             nothing was changed; start one of them again, or, if they will never return, accept that what only they \
             had is lost (--accept-loss)",
            names.join(" and ")
        )))
    }

    /// Refuses to go below N nodes or zones, unless the administrator allows that.
    pub(super) fn check_enough(&self, members: &[Member]) -> Result<(), EditError> {
        if members.is_empty() {
            return Err(EditError::Unfit("the last node can't leave: stop the cluster instead".to_owned()));
        }
        let n = usize::from(self.ring_config.ring().n());
        let zones =
            |members: &[Member]| members.iter().map(|member| member.zone.clone()).collect::<BTreeSet<_>>().len();
        let before = self.ring_config.ring().members();
        let after = members;
        let fewer = |what: &str, before: usize, after: usize| {
            if self.allow_fewer || after >= n.min(before) {
                return Ok(());
            }
            let plural = if after == 1 { "" } else { "s" };
            Err(EditError::Unfit(format!(
                "the cluster would have {after} {what}{plural}, and each key has {n} replicas: nothing was changed; \
                 join others first, or say that it is meant (--allow-fewer-than-n)"
            )))
        };
        fewer("node", before.len(), after.len())?;
        fewer("zone", zones(before), zones(after))
    }

    /// The node with this name.
    pub(super) fn named(&self, name: &str) -> Result<&KnownNode, EditError> {
        self.known.iter().find(|known| known.info.name == name).ok_or_else(|| {
            let mut names: Vec<&str> = self.known.iter().map(|known| known.info.name.as_str()).collect();
            names.sort_unstable();
            EditError::Unknown(format!(
                "no node {name:?} is known (known are {}): nothing was changed; a node that is to join has to run, \
                 with this cluster's name and an address of one of its members in cluster.seeds",
                names.join(", ")
            ))
        })
    }

    /// The node with this name, which must be a member.
    pub(super) fn member(&self, name: &str) -> Result<&KnownNode, EditError> {
        let known = self.named(name)?;
        if self.ring_config.ring().member(known.info.id).is_none() {
            return Err(EditError::Unfit(format!(
                "{name} is no member of the ring: nothing was changed; `dynamo ring` shows the members"
            )));
        }
        Ok(known)
    }

    /// The node with this name, which must be fit to join.
    pub(super) fn newcomer(&self, name: &str) -> Result<&KnownNode, EditError> {
        let known = self.named(name)?;
        if self.ring_config.ring().member(known.info.id).is_some() {
            return Err(EditError::Unfit(format!("{name} is a member of the ring already: nothing was changed")));
        }
        let gone = Gone { id: known.info.id, incarnation: known.info.incarnation };
        if self.ring_config.gone().contains(&gone) {
            return Err(EditError::Unfit(format!(
                "{name} left this cluster with the data that it has: nothing was changed; start it with an empty data \
                 directory, or with node.retired={}, which empties the one that it has",
                known.info.incarnation
            )));
        }
        self.check_protocol(known)?;
        if known.state != PeerState::Up {
            return Err(EditError::Unfit(format!(
                "{name} does not answer: nothing was changed; start it, or wait a moment if it has just started"
            )));
        }
        Ok(known)
    }

    /// A new node that speaks another protocol version than the members could not exchange anything with them.
    fn check_protocol(&self, newcomer: &KnownNode) -> Result<(), EditError> {
        let members = self.known.iter().filter(|known| self.ring_config.ring().member(known.info.id).is_some());
        let mut why = members.filter_map(|member| (self.mismatch)(&newcomer.info, &member.info));
        why.next().map_or(Ok(()), |why| Err(EditError::Unfit(why)))
    }

    /// The node with this name, which must be a member that is down.
    pub(super) fn dead(&self, name: &str) -> Result<&KnownNode, EditError> {
        let known = self.member(name)?;
        not_alive(known)?;
        Ok(known)
    }
}

/// A node that has just started does not know yet which others are up.
pub(super) fn state_is_known(known: &KnownNode) -> Result<(), EditError> {
    if known.state == PeerState::Unknown {
        return Err(EditError::Unfit(format!(
            "the asked node does not know yet whether {} is up: nothing was changed; try again in a few seconds",
            known.info.name
        )));
    }
    Ok(())
}

pub(super) fn not_alive(known: &KnownNode) -> Result<(), EditError> {
    state_is_known(known)?;
    if matches!(known.state, PeerState::Up | PeerState::Suspect) {
        let name = &known.info.name;
        return Err(EditError::Unfit(format!(
            "{name} is alive: nothing was changed; let it leave (`dynamo node leave {name}`), so that it hands over \
             what it has, or stop it first"
        )));
    }
    Ok(())
}
