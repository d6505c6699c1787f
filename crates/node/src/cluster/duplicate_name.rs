//! Detects two processes with the same node name. As long as the first one is alive, other nodes refuse the second.
//!
//! A node's id is derived from its name. Two nodes with one name would act as one node: each would get messages for
//! the other, and neither would have all the writes that it acknowledged. A node that comes back at another address,
//! with its disk or an empty one, is no duplicate: nothing answers at its old address.

use std::{sync::Arc, time::Duration};

use dynamo_gossip::Message;
use dynamo_ring::NodeId;
use dynamo_wire::v1::GossipReceipt;
use futures_util::future::join_all;
use tonic::{Code, Status};

use crate::cluster::{gossip_wire, membership::Membership};

/// How long a node waits for a response from the known address. A host that is gone may not even refuse, and the caller
/// waits for this.
const TIMEOUT: Duration = Duration::from_millis(250);

/// An empty message that tells the receiver who sends it, and from which address.
const INTRODUCTION: Message = Message::Ping { seq: 0 };

impl Membership {
    /// Introduces this node to the nodes at these addresses. Returns the nodes that answered.
    ///
    /// # Errors
    /// One of them knows another process with this name that is alive.
    pub async fn introduce(self: &Arc<Self>, addresses: Vec<String>) -> anyhow::Result<Vec<NodeId>> {
        let introduce_to = async |address: String| {
            let receipt = self.send_envelope(&address, None, self.my_address(), INTRODUCTION).await;
            (address, receipt)
        };
        let mut answered = Vec::new();
        for (address, receipt) in join_all(addresses.into_iter().map(introduce_to)).await {
            let refusal = match receipt {
                Ok(receipt) => {
                    answered.extend(gossip_wire::id_from_wire(&receipt.from));
                    continue;
                }
                Err(refusal) => refusal,
            };
            match refusal.code() {
                Code::AlreadyExists => return Err(anyhow::anyhow!("{}", refusal.message())),
                Code::FailedPrecondition => {
                    tracing::error!(target: "dynamo_node::namesake", address, "refused: {}", refusal.message())
                }
                // The node is not up yet or can't be reached. It hears of this node by gossip.
                _ => {}
            }
        }
        Ok(answered)
    }

    /// Confirms that this node is alive, with its id and address.
    pub fn receipt(&self) -> GossipReceipt {
        GossipReceipt { from: gossip_wire::id_to_wire(self.me()), address: self.my_address().to_owned() }
    }

    /// Checks a node that sends from `address`. If another address is known for it, it has moved, unless a node still
    /// answers there.
    ///
    /// # Errors
    /// A node of this name answers at the known address.
    pub async fn check_duplicate_name(&self, from: NodeId, address: &str) -> Result<(), Status> {
        let known = self.address(from);
        if address.is_empty() || known.is_empty() || known == address {
            return Ok(());
        }
        // This node knows that it is alive itself. Any other has to answer at its known address.
        if from != self.me() {
            // Sent without an address, so that the receiver does not check this node in turn.
            let probe = self.send_envelope(&known, None, "", INTRODUCTION);
            let Ok(Ok(receipt)) = tokio::time::timeout(TIMEOUT, probe).await else { return Ok(()) };
            // One process may be reached at several addresses: the configured one, and the one that it publishes.
            let is_another = gossip_wire::id_from_wire(&receipt.from) == Some(from) && receipt.address != address;
            if !is_another {
                return Ok(());
            }
        }
        let name = self.name_of(from);
        Err(Status::already_exists(format!(
            "{name} is alive at {known}, and another node of the same name, at {address}, is refused: nothing was \
             taken from it; stop the one that is alive, or give the other a node.name of its own"
        )))
    }
}
