//! Simulated clients. Each client does one operation after the other. It waits for a response for a limited time, and
//! then tries again at another node. A write that is tried again counts as a new write, with its own value.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_bucket_requests::{ClientRequest as Operation, ClientResponse};
use dynamo_wire::{
    Fetched,
    v1::{DeleteRequest, ErrorCode, FetchRequest, GetRequest, GetResponse, PutRequest, UpdateRequest},
};

use crate::{
    check::types::TypedRead,
    coverage::cover,
    guarantee::guarantee_of,
    history::{Guarantee, ReadRecord, Seen, WriteId, WriteOutcome, WriteRecord, value_of},
    message::{About, ClientReply, ClientRequest},
    network::Delivery,
    plan::{OpKind, PlannedOp},
    type_client,
    world::{Event, Kernel, Power, say},
};

/// How long a client waits for a response, microseconds. Some clients are patient, and some are not.
const LONG_TIMEOUT_US: u64 = 6_000_000;
const SHORT_TIMEOUT_US: u64 = 1_500_000;
/// How often a client tries an operation.
const TRIES: u32 = 4;
/// The pause between two tries, microseconds.
const PAUSE_US: u64 = 20_000;

/// What a client remembers of a key: the sealed context, and the writes that it had really seen when it got the
/// context.
#[derive(Clone)]
struct Context {
    sealed: Bytes,
    seen: Seen,
}

/// The client's current operation.
struct OpenOperation {
    op: PlannedOp,
    /// Whether it has reached its write. An update and a delete read first.
    writing: bool,
    tries: u32,
    write: Option<WriteId>,
    began_us: u64,
}

/// A client.
pub struct Client {
    index: u8,
    ops: Vec<PlannedOp>,
    next: usize,
    current: Option<OpenOperation>,
    contexts: BTreeMap<u16, Context>,
    /// Rises when a request is sent and when it ends, so that late responses and timeouts are ignored.
    attempt: u32,
}

impl Client {
    pub fn new(index: u8, ops: Vec<PlannedOp>) -> Self {
        Self { index, ops, next: 0, current: None, contexts: BTreeMap::new(), attempt: 0 }
    }

    /// Whether the client is doing an operation, or has planned ones left.
    pub fn is_busy(&self) -> bool {
        self.current.is_some() || self.next < self.ops.len()
    }

    /// Drops all planned operations that have not begun.
    pub fn stop(&mut self) {
        self.next = self.ops.len();
    }

    /// Schedules the client's next operation.
    pub fn plan_next(&self, kernel: &mut Kernel) {
        if let Some(op) = self.ops.get(self.next) {
            let at = (u64::from(op.at_ms) * 1000).max(kernel.now + 1);
            kernel.at(at, Event::ClientBegins { client: self.index });
        }
    }

    /// Begins the next operation, or tries the current one again.
    pub fn begin(&mut self, kernel: &mut Kernel) {
        if self.current.is_none() {
            let Some(op) = self.ops.get(self.next) else { return };
            self.next += 1;
            let writing = matches!(op.what, OpKind::Put | OpKind::BlindPut);
            self.current = Some(OpenOperation { op: *op, writing, tries: 0, write: None, began_us: kernel.now });
        }
        self.send(kernel);
    }

    fn has_long_timeout(&self) -> bool {
        self.index.is_multiple_of(2)
    }

    fn timeout(&self) -> u64 {
        if self.has_long_timeout() { LONG_TIMEOUT_US } else { SHORT_TIMEOUT_US }
    }

    fn send(&mut self, kernel: &mut Kernel) {
        let Some(mut current) = self.current.take() else { return };
        self.attempt += 1;
        let key = current.op.key;
        let node = node_of(&current, kernel);
        current.began_us = kernel.now;
        let request = if current.writing {
            let (write, request) = self.new_write(&current, node, kernel);
            current.write = Some(write);
            request
        } else {
            say!(kernel, "client-{} gets key-{key} at node-{node}", self.index);
            let (bucket, key) = names(key, kernel);
            if kernel.shape.plan.typed {
                Operation::Fetch(FetchRequest { bucket, key, r: 0 })
            } else {
                Operation::Get(GetRequest { bucket, key, r: 0 })
            }
        };
        let about = About { key, write: current.write };
        self.current = Some(current);
        let request = ClientRequest { client: self.index, attempt: self.attempt, about, request };
        self.dispatch(node, request, kernel);
    }

    fn dispatch(&self, node: u8, request: ClientRequest, kernel: &mut Kernel) {
        let client = self.index;
        let attempt = self.attempt;
        let endpoint = kernel.shape.nodes() + client;
        kernel.after(self.timeout(), Event::ClientTimeout { client, attempt });
        let Delivery::Arrives { after_us, .. } = kernel.network.datagram(endpoint, node) else { return };
        match kernel.powers[usize::from(node)] {
            Power::On => kernel.after(after_us, Event::Request { node, request: Box::new(request) }),
            Power::Down => kernel.after(2 * after_us, Event::ConnectionRefused { client, attempt }),
            Power::Off => {}
        }
    }

    /// Creates a new write, for the checkers and for the node.
    fn new_write(&self, current: &OpenOperation, node: u8, kernel: &mut Kernel) -> (WriteId, Operation) {
        let key = current.op.key;
        let Context { sealed, seen } = match self.contexts.get(&key) {
            Some(context) if current.op.what != OpKind::BlindPut => context.clone(),
            _ => Context { sealed: Bytes::new(), seen: Seen::from([]) },
        };

        // For the checkers of plain writes, an update has no value and replaces none.
        let is_typed = kernel.shape.plan.typed;
        let delete = is_typed || current.op.what == OpKind::Delete;
        if current.write.is_some() {
            cover!("client.retried_write");
        }
        // An impatient client may give up before the promised answer.
        let guarantee =
            if self.has_long_timeout() { guarantee_of(kernel, self.index, node, key) } else { Guarantee::None };
        let write = kernel.history.begin_write(WriteRecord {
            client: self.index,
            key,
            delete,
            seen: if is_typed { Seen::from([]) } else { seen.clone() },
            began_us: kernel.now,
            ended_us: None,
            outcome: WriteOutcome::Unknown,
            minted: None,
            guarantee,
            refused: None,
        });
        if is_typed {
            say!(kernel, "client-{} sends write {write} of key-{key} to node-{node}", self.index);
            let changes = type_client::changes(current.op, write, (!sealed.is_empty()).then_some(&seen), kernel);
            // A node that reads for the client needs no more replicas for that than for the write.
            let settings = kernel.shape.bucket_of(key);
            let (bucket, key) = names(key, kernel);
            let r = if settings.strict { 0 } else { settings.r.min(settings.w).into() };
            return (write, Operation::Update(Box::new(UpdateRequest { bucket, key, context: sealed, r, ..changes })));
        }

        let what = if delete { "deletes" } else { "puts" };
        say!(kernel, "client-{} {what} write {write} of key-{key} at node-{node}, having seen {seen:?}", self.index);
        let (bucket, key) = names(key, kernel);
        let context = sealed;
        if delete {
            return (write, Operation::Delete(DeleteRequest { bucket, key, context, w: 0 }));
        }
        let value = value_of(write, kernel.shape.plan.value_bytes);
        (write, Operation::Put(PutRequest { bucket, key, value, context, w: 0 }))
    }

    /// Takes a response. The client ignores one that comes too late.
    pub fn on_response(&mut self, attempt: u32, ClientReply { response, covered }: ClientReply, kernel: &mut Kernel) {
        if attempt != self.attempt || self.current.is_none() {
            return;
        }
        self.attempt += 1;
        match response {
            Ok(ClientResponse::Get(GetResponse { values, context })) => {
                self.on_values(&values, &covered, context, kernel)
            }
            Ok(ClientResponse::Fetched(value)) => self.on_fetched(*value, &covered, kernel),
            Ok(ClientResponse::Written { context, .. }) => self.on_written(context, kernel),
            Err(refused) => self.on_refused(refused.code, kernel),
        }
    }

    fn on_values(&mut self, values: &[Bytes], deletes: &[WriteId], sealed: Bytes, kernel: &mut Kernel) {
        let Some(current) = &mut self.current else { return };
        let key = current.op.key;
        let mut found = deletes.to_vec();
        let mut strange = Vec::new();
        for value in values {
            match kernel.history.write_in(key, value) {
                Some(write) => found.push(write),
                None => strange.push(value.clone()),
            }
        }
        found.sort_unstable();
        let seen: Seen = found.into();
        say!(kernel, "client-{} finds {seen:?} in key-{key}", self.index);
        let client = self.index;
        let began_us = current.began_us;
        let ended_us = kernel.now;
        kernel.history.reads.push(ReadRecord { client, key, began_us, ended_us, found: seen.clone(), strange });
        self.end_read(Context { sealed, seen }, !values.is_empty(), kernel);
    }

    fn on_fetched(&mut self, Fetched { value, context, exists }: Fetched, covered: &[WriteId], kernel: &mut Kernel) {
        let Some(OpenOperation { op, began_us, .. }) = self.current else { return };
        say!(kernel, "client-{} finds {value:?} in key-{}", self.index, op.key);
        let typed_read = TypedRead { value, covered: covered.into(), began_us, ended_us: kernel.now };
        kernel.typed(op.key).typed_reads.push(typed_read);
        self.end_read(Context { sealed: context, seen: covered.into() }, exists, kernel);
    }

    /// Keeps the context of a read, and makes the write that follows it.
    fn end_read(&mut self, context: Context, exists: bool, kernel: &mut Kernel) {
        let Some(current) = &mut self.current else { return };
        let writes_now = current.op.what == OpKind::Update || (current.op.what == OpKind::Delete && exists);
        self.contexts.insert(current.op.key, context);
        if writes_now {
            current.writing = true;
            current.tries = 0;
            return self.send(kernel);
        }
        self.finish(kernel);
    }

    fn on_written(&mut self, sealed: Bytes, kernel: &mut Kernel) {
        let Some(current) = &self.current else { return };
        let key = current.op.key;
        let write = current.write.expect("a write was begun");
        let record = &mut kernel.history.writes[write as usize];
        record.outcome = WriteOutcome::Acknowledged;
        record.ended_us = Some(kernel.now);
        say!(kernel, "client-{} hears that write {write} is safe", self.index);
        if !kernel.shape.plan.typed {
            self.contexts.insert(key, Context { sealed, seen: Seen::from([write]) });
        }
        self.finish(kernel);
    }

    fn on_refused(&mut self, refused: ErrorCode, kernel: &mut Kernel) {
        let Some(current) = &self.current else { return };
        say!(kernel, "client-{} is refused: {refused:?}", self.index);
        let is_full = refused == ErrorCode::TooManySiblings
            || (kernel.shape.plan.typed && matches!(refused, ErrorCode::InvalidArgument | ErrorCode::BadContext));
        if current.writing {
            let write = current.write.expect("a write was begun");
            let record = &mut kernel.history.writes[write as usize];
            record.ended_us = Some(kernel.now);
            record.refused = Some(format!("{refused:?}"));
            if is_full {
                // The limit applies to the key on every node, until a client writes with a context that it has read.
                record.guarantee = Guarantee::None;
            }
            if says_not_written(refused) {
                record.outcome = WriteOutcome::NotWritten;
            }
        } else {
            kernel.history.failed_reads += 1;
        }
        if is_full || refused == ErrorCode::BadContext {
            return self.finish(kernel);
        }
        self.try_again(kernel);
    }

    /// The host reports that no process listens there.
    pub fn on_connection_refused(&mut self, attempt: u32, kernel: &mut Kernel) {
        if attempt == self.attempt && self.current.is_some() {
            cover!("client.refused_connection");
            self.attempt += 1;
            self.try_again(kernel);
        }
    }

    /// The client's timeout is over.
    pub fn on_timeout(&mut self, attempt: u32, kernel: &mut Kernel) {
        if attempt == self.attempt && self.current.is_some() {
            cover!("client.timed_out");
            say!(kernel, "client-{} waits no longer", self.index);
            self.attempt += 1;
            self.try_again(kernel);
        }
    }

    fn try_again(&mut self, kernel: &mut Kernel) {
        let Some(current) = &mut self.current else { return };
        current.tries += 1;
        if current.tries >= TRIES {
            return self.finish(kernel);
        }
        kernel.after(PAUSE_US, Event::ClientBegins { client: self.index });
    }

    fn finish(&mut self, kernel: &mut Kernel) {
        self.current = None;
        self.plan_next(kernel);
    }
}

/// The node for a try. The first try goes to the planned node or to a replica, and further tries to the next nodes.
fn node_of(current: &OpenOperation, kernel: &Kernel) -> u8 {
    let nodes = kernel.shape.nodes();
    match current.op.via {
        Some(node) => ((u32::from(node) + current.tries) % u32::from(nodes)) as u8,
        None => {
            let walk = kernel.newest().walk(kernel.shape.partition(current.op.key));
            walk[current.tries as usize % walk.len()]
        }
    }
}

/// Whether a refusal says that nothing was written on any node.
fn says_not_written(code: ErrorCode) -> bool {
    !matches!(code, ErrorCode::MayBeWritten | ErrorCode::CoordinatorLost | ErrorCode::Internal)
}

/// The names of a key's bucket and of the key.
fn names(key: u16, kernel: &Kernel) -> (String, Bytes) {
    (kernel.shape.bucket_of(key).name.clone(), kernel.shape.key(key).name.clone().into())
}
