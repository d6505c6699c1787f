//! The events of a run.

use dynamo_gossip::Message;
use dynamo_peer_link::{Class, Lost};
use dynamo_store::{OpOutcome, Read, StoreError};
use dynamo_wire::v1::ReplicaReply;

use super::backups::{BackupEvent, Process};
use crate::{
    api_plan::ApiCall,
    message::{ClientReply, ClientRequest, PeerRequest},
    node::{Done, ListenerEvent, Owner},
    table_plan::TableRequest,
};

/// An event that happens at its time.
pub enum Event {
    /// An event of a node. It is ignored if the node was started again since.
    Node { node: u8, boot: u32, what: NodeEvent },
    /// A client's request reaches a node.
    Request { node: u8, request: Box<ClientRequest> },
    /// A node is asked to switch tables on, unless they are.
    SwitchTablesOn,
    /// A client of the table begins a request.
    TableRequest(TableRequest),
    /// A client of the table repeats a write, unless this attempt has had its response.
    TableRetry(u64),
    /// A client of the DynamoDB API begins a call.
    ApiCall(ApiCall),
    /// A backup of the plan begins.
    BackupBegins { number: u16 },
    /// Something happens in a call of a backup or a restore.
    Backup { call: u32, at: Option<Process>, what: Box<BackupEvent> },
    /// A client begins its next operation.
    ClientBegins { client: u8 },
    /// A response reaches a client.
    Response { client: u8, attempt: u32, response: Box<ClientReply> },
    /// No process listens for a client at a node.
    ConnectionRefused { client: u8, attempt: u32 },
    /// A client's timeout is over.
    ClientTimeout { client: u8, attempt: u32 },
    /// A request reaches the server of a stream.
    StreamRequest { stream: u16, generation: u32, request: Box<PeerRequest> },
    /// A reply reaches the client of a stream.
    StreamReply { stream: u16, generation: u32, reply: Box<ReplicaReply> },
    /// A stream is opened, if both processes are still the same and can reach each other.
    StreamOpens { stream: u16, client_boot: u32, server_boot: u32 },
    /// A stream could not be opened.
    StreamFails { stream: u16, client_boot: u32, lost: Lost },
    /// The client of a stream notices that it is broken.
    StreamBreaks { stream: u16, generation: u32 },
    /// A stream was silent for long. It is closed if it still is.
    StreamSilent { stream: u16, generation: u32 },
    /// Messages that waited for the end of a cut are sent again.
    StreamFlush { stream: u16, generation: u32 },
    /// A gossip message arrives.
    Gossip { from: u8, to: u8, from_boot: u32, message: Box<Message> },
    /// A fault begins.
    FaultBegins { fault: u16 },
    /// A fault ends.
    FaultEnds { fault: u16 },
    /// An administrator asks for a change of the ring.
    AdminActs { edit: u16, tries: u8 },
    /// A node is asked whether its ring is the newest. The number counts these requests.
    QuorumRead { number: u64 },
    /// One second of Kubernetes and its operators passes.
    KubernetesTick,
    /// An event of the plan happens to the cluster in Kubernetes.
    Kubernetes { number: u16 },
    /// A flood makes its next call.
    Flood { fault: u16 },
    /// A flood has ended so long ago that no call may wait.
    FloodIsOver,
    /// A flapping cut opens or closes.
    CutFlaps { fault: u16, cut: bool },
}

/// An event of a single node.
pub enum NodeEvent {
    /// Open a stream to a peer.
    Connect { peer: u8, class: Class },
    /// The receipt of a gossip message arrived.
    GossipReceipt { peer: u8 },
    /// There will be no receipt.
    GossipFailed { peer: u8, lost: Lost },
    /// Something happens at the listener.
    Listener(Box<ListenerEvent>),
    /// Check links and disk. Every tenth check also makes a round of gossip.
    Poll,
    /// The store applies the operations that wait for this shard.
    Apply(usize),
    /// The store has synced.
    Synced,
    /// The store has flushed its frozen buffers.
    Flushed,
    /// The store has read.
    Read { done: Done, result: Box<Result<OpOutcome, StoreError>> },
    /// Check the open requests.
    Tick,
    /// Check the tables.
    TableTick,
    /// The store begins a read for the tables.
    TableRead { io_id: u64, read: Box<Read> },
    /// A future of the DynamoDB API was woken.
    ApiPoll(Owner),
    /// The pause of the background tasks is over.
    ApiWork,
    /// A pause of one of the API's futures ends.
    ApiTimer(u64),
    /// Check handoff.
    HandoffTick,
    /// Check maintenance.
    MaintenanceTick,
    /// Another part of the node acts on a notice of the request path.
    Notice(Box<dynamo_bucket_requests::Notice>),
    /// A wait of the start, the drain or the shutdown is over.
    Lifecycle,
    /// A stopping node has finished.
    Drained,
    /// The node's disk turned out to be old.
    Outlived,
}
