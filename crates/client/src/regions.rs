//! The calls about regions (`regions.proto`): those of `dynamo region`, and of the replicator.

use std::time::Duration;

use bytes::Bytes;
use dynamo_ring::Partition;
use dynamo_wire::v1::{RegionMessage, RegionOrder, regions_client::RegionsClient};
use parking_lot::Mutex;
use tokio::time::timeout;
use tonic::Status;

use crate::{
    Config, Records,
    channel::NodeChannel,
    connect::{Connector, unreachable},
    error::{Code, Error},
    records::attempts::{Attempts, RESPONSE_BYTES},
};

/// The time limit of a call to another region. Pings find a lost connection sooner.
const LINK_TIMEOUT: Duration = Duration::from_secs(60);

fn client(channel: NodeChannel) -> RegionsClient<NodeChannel> {
    RegionsClient::new(channel).max_decoding_message_size(RESPONSE_BYTES)
}

impl Records {
    /// What the cluster knows about its regions, as JSON.
    ///
    /// # Errors
    /// Too few nodes answer, or they have to be upgraded.
    pub async fn describe_regions(&self) -> Result<Bytes, Error> {
        let send = |channel, request| async move { client(channel).describe(request).await };
        Ok(Attempts::new(self, None).call_over(&RegionMessage::default(), send).await?.body)
    }

    /// Changes the regions of a table, without asking the others.
    ///
    /// # Errors
    /// Too few nodes answer, or the table has no other regions.
    pub async fn order_regions(&self, order: RegionOrder) -> Result<(), Error> {
        let send = |channel, request| async move { client(channel).order(request).await };
        Attempts::new(self, None).call_over(&order, send).await?;
        Ok(())
    }

    /// Makes a call of `dynamo region rejoin` or `keep`.
    ///
    /// # Errors
    /// Too few nodes answer, or the cluster refuses it.
    pub async fn rejoin(&self, body: Bytes) -> Result<Bytes, Error> {
        let send = |channel, request| async move { client(channel).rejoin(request).await };
        Ok(Attempts::new(self, None).call_over(&RegionMessage { body }, send).await?.body)
    }

    /// The number of nodes that [`Records::replicate_at`] can ask.
    pub fn nodes(&self) -> usize {
        self.addresses().len()
    }

    /// Makes a call of the replicator. One about a partition goes to one of its replicas if it can.
    ///
    /// # Errors
    /// No node carries it out.
    pub async fn replicate(&self, body: Bytes, partition: Option<u16>) -> Result<Bytes, Error> {
        self.replicate_by(Attempts::new(self, partition.map(Partition)), body).await
    }

    /// The same, at the node with this number alone.
    ///
    /// # Errors
    /// That node does not carry it out.
    pub async fn replicate_at(&self, body: Bytes, node: usize) -> Result<Bytes, Error> {
        let address = self.addresses().into_iter().nth(node).ok_or_else(|| unreachable("a node", "it has left"))?;
        self.replicate_by(Attempts::at(self, address), body).await
    }

    async fn replicate_by(&self, mut attempts: Attempts, body: Bytes) -> Result<Bytes, Error> {
        let send = |channel, request| async move { client(channel).replicate(request).await };
        Ok(attempts.call_over(&RegionMessage { body }, send).await?.body)
    }
}

/// The way to another region. It uses only the given endpoints, and needs no right to read that cluster's ring.
pub struct RegionLink {
    endpoints: Vec<String>,
    connector: Connector,
    state: Mutex<LinkState>,
}

#[derive(Clone, Default)]
struct LinkState {
    /// How many connections have failed. It selects the endpoint.
    failures: usize,
    open: Option<OpenLink>,
}

#[derive(Clone)]
struct OpenLink {
    channel: NodeChannel,
    /// The generation of the credentials with which the channel was opened.
    credentials_generation: u64,
}

impl RegionLink {
    /// It connects with its first call.
    ///
    /// # Errors
    /// The credentials can't be read, or there is no endpoint.
    pub fn new(config: &Config) -> Result<Self, Error> {
        if config.endpoints.is_empty() {
            return Err(Error::new(Code::BadEndpoint, "no endpoint was given: nothing was read or written"));
        }
        let connector = Connector::new(config.connection_timeout(), config.caller()?);
        Ok(Self { endpoints: config.endpoints.clone(), connector, state: Mutex::default() })
    }

    /// Its credentials. `None` in plaintext.
    pub fn caller(&self) -> Option<&dynamo_tls::Caller> {
        self.connector.caller.as_deref()
    }

    /// Makes one attempt. After a failure, the next call connects again, to the next endpoint.
    ///
    /// # Errors
    /// The region can't be reached, or refuses.
    pub async fn call(&self, body: Bytes) -> Result<Bytes, Error> {
        let LinkState { failures, open } = self.state.lock().clone();
        let credentials_generation = self.connector.credentials_generation();
        let address = &self.endpoints[failures % self.endpoints.len()];
        let call = async {
            let channel = match open.filter(|open| open.credentials_generation == credentials_generation) {
                Some(open) => open.channel,
                None => {
                    let opened = timeout(self.connector.timeout, self.connector.unchecked_channel(address)).await;
                    let channel = opened.unwrap_or_else(|_| Err(unreachable(address, "not connected in time")))?;
                    self.state.lock().open = Some(OpenLink { channel: channel.clone(), credentials_generation });
                    channel
                }
            };
            client(channel).link(RegionMessage { body }).await.map_err(|status| refusal(&status, address))
        };
        let response =
            timeout(LINK_TIMEOUT, call).await.unwrap_or_else(|_| Err(unreachable(address, "no answer in time")));

        // Calls that fail together move on by only one endpoint.
        let mut state = self.state.lock();
        if response.is_err() && state.failures == failures {
            *state = LinkState { failures: failures + 1, open: None };
        }
        Ok(response?.into_inner().body)
    }
}

fn refusal(status: &Status, address: &str) -> Error {
    match (status.code(), dynamo_tls::refusal(status)) {
        (_, Some(why)) => crate::connect::untrusted(address, &why),
        (tonic::Code::Unimplemented, _) => Error::new(
            Code::InvalidArgument,
            format!(
                "{address} is no node, or runs a release before 0.5: nothing was sent; check the link, or upgrade it"
            ),
        ),
        _ => Error::from_metadata(status, address)
            .unwrap_or_else(|| unreachable(address, &crate::error::cause_of(status))),
    }
}
