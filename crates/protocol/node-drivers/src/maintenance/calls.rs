//! The requests that the driver has sent. Maintenance gets exactly one result for each: the response, or none.

use std::collections::BTreeMap;

use dynamo_maintenance::CALL_TIMEOUT_US;
use dynamo_ring::NodeId;

/// This node's requests that have no result yet.
#[derive(Debug, Default)]
pub struct OpenCalls {
    /// By number: the peer, and when it was asked.
    open: BTreeMap<u64, (NodeId, u64)>,
    unsent: Vec<u64>,
}

impl OpenCalls {
    /// Notes a request, before it is sent.
    pub fn open(&mut self, call: u64, to: NodeId, now: u64) {
        self.open.insert(call, (to, now));
    }

    /// The request could not be sent.
    pub fn not_sent(&mut self, call: u64) {
        self.unsent.push(call);
    }

    /// Closes a request. Returns whether it was open. Only then pass its result to maintenance.
    pub fn close(&mut self, call: u64) -> bool {
        self.open.remove(&call).is_some()
    }

    /// Closes a request that could not be sent. After the effects of an event, report each of these as unanswered.
    /// Maintenance may react with further requests.
    pub fn close_unsent(&mut self) -> Option<u64> {
        loop {
            let call = self.unsent.pop()?;
            if self.close(call) {
                return Some(call);
            }
        }
    }

    /// The requests that have waited too long.
    pub fn late(&self, now: u64) -> Vec<u64> {
        self.open
            .iter()
            .filter(|(_, (_, since))| now.saturating_sub(*since) > CALL_TIMEOUT_US)
            .map(|(call, _)| *call)
            .collect()
    }

    /// The requests that are lost when the link to this peer breaks.
    pub fn to(&self, peer: NodeId) -> Vec<u64> {
        self.open.iter().filter(|(_, (to, _))| *to == peer).map(|(call, _)| *call).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_closes_once_whether_it_is_late_lost_or_unsent() {
        let mut calls = OpenCalls::default();
        (1..=3).for_each(|call| calls.open(call, NodeId(call.into()), call));
        assert_eq!((calls.late(CALL_TIMEOUT_US + 2), calls.to(NodeId(3))), (vec![1], vec![3]));
        calls.not_sent(2);
        calls.not_sent(3);
        assert!(calls.close(3));
        assert_eq!([calls.close_unsent(), calls.close_unsent()], [Some(2), None]);
        assert_eq!([1, 2, 3].map(|call| calls.close(call)), [true, false, false]);
    }
}
