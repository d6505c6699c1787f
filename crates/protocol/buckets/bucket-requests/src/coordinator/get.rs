//! Coordinates a get (§4.5): asks R replicas, and answers the client with the merge of their states.

use bytes::Bytes;
use dynamo_quorum::{Found, GetEffect, GetEffects, GetSettings, NotEnough, Refusal};
use dynamo_ring::NodeId;
use dynamo_version::SiblingSet;
use dynamo_wire::{
    Fetched,
    v1::{ErrorCode, GetRequest, GetResponse, ReplicaRead, UpdateRequest, replica_request::Request},
};
use smallvec::SmallVec;

use super::{
    Event, Progress, ReplicaState, read_repair,
    request::Call,
    retry,
    target::{Target, quorum},
    timeline::{Deed, name},
};
use crate::{
    ClientResponse, ClientResult, Host, Notice, Observation, Refused, Surroundings, Waiter,
    errors::not_enough,
    memory::{Claim, when_sent},
    preference_list::candidates,
    replica, types,
    waiter::own_state,
};

pub(super) struct Get {
    pub request: GetRequest,
    purpose: Purpose,
    state: State,
}

/// What a key is read for.
pub(super) enum Purpose {
    Values,
    /// For the value of a set, a map or a counter.
    Fetch,
    /// For the context that this update lacks.
    Update(Box<UpdateRequest>),
}

#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation for each request")]
enum State {
    Waiting { due_us: u64 },
    Asking(GetAttempt),
}

/// One attempt of a get.
struct GetAttempt {
    target: Target,
    quorum: dynamo_quorum::Get,
    epoch: u64,
    began_us: u64,
    /// Replicas that refused because they are being filled. The error names them.
    filling: SmallVec<[NodeId; 2]>,
    /// The size of the different states that have come in, and the digest of the last one.
    held: (usize, u64),
    /// Whether a replica has refused because it is overloaded.
    met_busy: bool,
    /// Set once a request that holds memory has answered: when it stops waiting for the other replicas.
    ends_us: Option<u64>,
}

/// This node has no memory for a state.
struct NoMemory;

impl Get {
    pub fn new(request: GetRequest, purpose: Purpose) -> Self {
        Self { request, purpose, state: State::Waiting { due_us: 0 } }
    }

    /// The update for which the key was read, once it has its context.
    #[inline]
    pub fn ready_update(&mut self) -> Option<Box<UpdateRequest>> {
        match &mut self.purpose {
            Purpose::Update(update) if !update.context.is_empty() => Some(std::mem::take(update)),
            _ => None,
        }
    }

    pub fn next_time(&self) -> Option<u64> {
        match &self.state {
            State::Waiting { due_us } => Some(*due_us),
            State::Asking(asking) => asking.ends_us.or_else(|| asking.quorum.next_time()),
        }
    }

    pub fn awaited(&self) -> Vec<NodeId> {
        match &self.state {
            State::Waiting { .. } => Vec::new(),
            State::Asking(asking) => asking.quorum.awaited().collect(),
        }
    }

    pub fn attempt<H: Host>(&mut self, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        if !call.memory.reserve(0, host) {
            return self.wait(retry::for_memory(call, host), call, host);
        }
        call.next_attempt();
        let mut effects = GetEffects::new();
        match self.prepare(&mut effects, host) {
            Ok(known) if call.memory.reserve(when_sent(known, 1), host) => self.carry_out(&mut effects, call, host),
            Ok(_) => self.wait(retry::for_memory(call, host), call, host),
            Err(refused) => call.fail(refused, host),
        }
    }

    /// Drops the attempt with its states, for lack of memory. After the response that costs only the read repair.
    #[cold]
    fn wait<H: Host>(&mut self, due_us: Option<u64>, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        let Some(due_us) = due_us else { return call.fail(Refused::no_memory(), host) };
        self.state = State::Waiting { due_us };
        Progress::Pending
    }

    /// Returns the size that the record had lately.
    fn prepare(&mut self, effects: &mut GetEffects, host: &mut impl Host) -> Result<usize, Refused> {
        let target = Target::new(&self.request.bucket, &self.request.key, host)?;
        let bucket = &target.bucket;
        let now = host.now_us();
        match (&self.purpose, bucket.data_type) {
            (Purpose::Values, None) | (Purpose::Fetch, Some(_)) => {}
            (Purpose::Update(update), _) => _ = types::check(update, false, bucket, host.settings())?,
            _ => return Err(types::wrong_mode(bucket)),
        }
        let settings = GetSettings {
            r: quorum('R', self.request.r, bucket.r, host.ring().n())?,
            sloppy: !bucket.strict,
            mode: bucket.mode,
            hedge_after_us: host.settings().hedge_after_us(host.get_p95_us()),
            replica_timeout_us: host.settings().replica_us,
            deadline_us: host.settings().deadline_us,
        };
        let candidates = candidates(host, target.record.partition(), bucket.strict);
        let mut quorum = dynamo_quorum::Get::new(host.me(), &candidates, settings, now).map_err(|error| {
            host.observe(Observation::GetFailed(&error));
            not_enough(&error)
        })?;
        quorum.start(now, effects);
        let epoch = host.ring().epoch();
        let known = host.known_size(&target.record);
        let (filling, held, met_busy, ends_us) = Default::default();
        self.state =
            State::Asking(GetAttempt { target, quorum, epoch, began_us: now, filling, held, met_busy, ends_us });
        Ok(known)
    }

    pub fn step<H: Host>(&mut self, event: Event<'_>, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        let mut effects = GetEffects::new();
        let now = host.now_us();
        match (&mut self.state, event) {
            (State::Waiting { .. }, Event::Time) => return self.attempt(call, host),
            (State::Asking(asking), Event::Time) => {
                asking.quorum.on_time(asking.ends_us.map_or(now, |_| u64::MAX - 1), &mut effects);
                if effects.iter().any(|effect| matches!(effect, GetEffect::Request { .. })) {
                    host.observe(Observation::Hedged);
                    call.did(Deed::Hedge, host);
                }
            }
            (State::Asking(asking), Event::State { from, state }) => {
                host.notify(Notice::Latency(from, now - asking.began_us));
                if asking.take(from, Ok(state), &mut effects, call, host).is_err() {
                    return self.wait(retry::for_memory(call, host), call, host);
                }
            }
            (State::Asking(asking), Event::Refused { from, refusal }) => {
                asking.refused(from, refusal, now, &mut effects);
            }
            _ => {}
        }
        self.carry_out(&mut effects, call, host)
    }

    fn carry_out<H: Host>(&mut self, effects: &mut GetEffects, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        let State::Asking(asking) = &mut self.state else { return Progress::Pending };
        let mut next = 0;
        let mut progress = Progress::Pending;
        let mut retry_us = None;
        // An effect may add further ones.
        while let Some(effect) = effects.get_mut(next) {
            next += 1;
            match std::mem::replace(effect, GetEffect::Finished) {
                // A fallback would answer that the key does not exist, although a replica can tell in a moment.
                GetEffect::Request { to, .. }
                    if asking.met_busy && !host.ring().is_replica(asking.target.record.partition(), to) =>
                {
                    return self.wait(retry::for_busy_replicas(call, host), call, host);
                }
                GetEffect::Fail(_) if asking.met_busy => {
                    return self.wait(retry::for_busy_replicas(call, host), call, host);
                }
                GetEffect::Request { to, digest } => {
                    if let Some(response) = asking.ask(to, digest, call, host) {
                        if call.has_timeline() && to == host.me() {
                            call.heard(&Event::of_read(to, response.clone()), host);
                        }
                        if asking.take(to, response, effects, call, host).is_err() {
                            return self.wait(retry::for_memory(call, host), call, host);
                        }
                    }
                }
                GetEffect::Response(response) => {
                    let took_us = host.now_us() - asking.began_us;
                    host.observe(Observation::Got { took_us, diverged: response.diverged });
                    asking.ends_us = call.memory.is_held().then(|| host.now_us() + host.settings().replica_us);
                    match (asking.answer(response.found, host), &mut self.purpose) {
                        (Ok(ClientResponse::Fetched(fetched)), Purpose::Update(update)) => {
                            update.context = fetched.context;
                            progress = Progress::Ended;
                        }
                        (response, _) => call.answer(response.map(|found| with_memory(found, &call.memory)), host),
                    }
                }
                GetEffect::Fail(error) => {
                    retry_us = retry::after_failure(&error, call, host);
                    if retry_us.is_none() {
                        host.observe(Observation::GetFailed(&error));
                        call.answer(Err(asking.refusal(&error, host)), host);
                    }
                }
                GetEffect::Repair { to, state } => {
                    call.did(Deed::Repair(to), host);
                    read_repair::send(&asking.target, to, state, asking.epoch, host);
                }
                GetEffect::Finished => progress = Progress::Ended,
            }
        }
        let Some(due_us) = retry_us else { return progress };
        self.state = State::Waiting { due_us };
        Progress::Pending
    }
}

/// The memory stays reserved until the listener has sent the response, and drops its context.
#[inline]
fn with_memory(mut found: ClientResponse, memory: &Claim) -> ClientResponse {
    let context = match &mut found {
        ClientResponse::Get(get) => &mut get.context,
        ClientResponse::Fetched(fetched) => &mut fetched.context,
        ClientResponse::Written { context, .. } => context,
    };
    *context = memory.attach(std::mem::take(context));
    found
}

impl GetAttempt {
    /// Asks a replica. Returns its response if that is known at once.
    fn ask<H: Host>(
        &self,
        to: NodeId,
        digest: bool,
        call: &mut Call<H::Caller>,
        host: &mut H,
    ) -> Option<Result<ReplicaState, Refusal>> {
        let Target { bucket, key, record } = &self.target;
        call.did(Deed::Read { to, digest }, host);
        if to != host.me() {
            let read = ReplicaRead {
                bucket: bucket.stored_name().to_owned(),
                key: key.clone(),
                digest,
                strict: bucket.strict,
            };
            return call.send(to, self.epoch, Request::Read(read), host).err().map(Err);
        }
        let read =
            match replica::read_of(record.clone(), bucket.mode, bucket.strict.then_some(self.epoch), digest, host) {
                Ok(read) => read,
                Err(incomplete) => {
                    host.observe(Observation::Rejected(&incomplete));
                    return Some(Err(Refusal::Refilling));
                }
            };
        if let Some(result) = host.read_cached(&read) {
            return Some(own_state(result, host));
        }
        host.read(read, Waiter::Read(call.attempt()));
        None
    }

    /// Takes a replica's response.
    fn take<H: Host>(
        &mut self,
        from: NodeId,
        response: Result<ReplicaState, Refusal>,
        effects: &mut GetEffects,
        call: &mut Call<H::Caller>,
        host: &mut H,
    ) -> Result<(), NoMemory> {
        let now = host.now_us();
        match response {
            Ok(Some((set, digest))) if set.is_empty() => self.quorum.on_digest(from, digest, now, effects),
            Ok(state) => {
                self.hold(&state, &mut call.memory, host)?;
                self.quorum.on_state(from, state, now, effects);
            }
            Err(refusal) => self.refused(from, refusal, now, effects),
        }
        Ok(())
    }

    /// Reserves memory for the states so far, for their join if they differ, and for the copy that is sent.
    #[inline]
    fn hold(&mut self, state: &ReplicaState, memory: &mut Claim, host: &mut impl Host) -> Result<(), NoMemory> {
        let (bytes, digest) = state.as_ref().map_or((0, 0), |(set, digest)| (set.len(), *digest));
        let (before, last) = self.held;
        if bytes >= before {
            memory.note(&self.target.record, bytes, host);
        }
        if bytes == 0 || digest == last {
            return Ok(());
        }
        self.held = (before + bytes, digest);
        if memory.reserve(when_sent(before + bytes, 1 + usize::from(before > 0)), host) {
            Ok(())
        } else {
            Err(NoMemory)
        }
    }

    fn refused(&mut self, from: NodeId, refusal: Refusal, now: u64, effects: &mut GetEffects) {
        if refusal == Refusal::Refilling {
            self.filling.push(from);
        }
        self.met_busy |= refusal == Refusal::Overloaded;
        self.quorum.on_refusal(from, refusal, now, effects);
    }

    fn answer(&self, found: Option<Found>, host: &mut impl Host) -> ClientResult {
        let Target { bucket, key, .. } = &self.target;
        let encoded = match found {
            Some(found) => found.encoded,
            // A removal with an empty context would take what was added after this read.
            None if bucket.data_type.is_some() => SiblingSet::new().encode(),
            None => return Ok(ClientResponse::Get(GetResponse::default())),
        };
        let set = SiblingSet::decode(encoded).map_err(|error| {
            let message = format!("the replicas' state of the key can't be read ({error}): nothing was changed");
            Refused::new(ErrorCode::Internal, message)
        })?;
        let context = types::context_of(bucket, key, &set, host);
        let values: Vec<Bytes> = set.values().into_iter().cloned().collect();
        host.observe(Observation::Found { bucket, key, set: &set, values: values.len(), context_bytes: context.len() });
        if let Some(data_type) = bucket.data_type {
            let value = types::value_of(data_type, &set);
            let exists = !set.is_empty() && !set.is_deleted();
            return Ok(ClientResponse::Fetched(Box::new(Fetched { value, context: context.into(), exists })));
        }
        Ok(ClientResponse::Get(GetResponse { values, context: context.into() }))
    }

    /// The message names the replicas that are being filled, because they seem to be up everywhere else.
    fn refusal(&self, error: &NotEnough, node: &impl Surroundings) -> Refused {
        let names: Vec<String> = self.filling.iter().map(|id| name(*id, node)).collect();
        let mut refused = not_enough(error);
        if !names.is_empty() {
            refused.message += &format!(
                " (being filled: {}; `dynamo status` shows how far they are, and a sloppy bucket is read meanwhile)",
                names.join(", ")
            );
        }
        refused
    }
}
