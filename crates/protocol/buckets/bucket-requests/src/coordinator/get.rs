//! Coordinates a get (§4.5): asks R replicas, and answers the client with the merge of their states.
//!
//! [`dynamo_quorum::Get`] chooses the replicas and counts their responses. This module sends its requests, reserves
//! memory for the states, and begins another attempt after a short obstacle.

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
    timeline::{TimelineStep, name},
};
use crate::{
    ClientResponse, ClientResult, Host, NodeContext, Notice, Observation, Refused, Waiter,
    errors::not_enough,
    memory::{Claim, when_sent},
    preference_list::candidates,
    replica, types,
    waiter::own_state,
};

/// A time after all of the quorum's timeouts.
const END_OF_TIME_US: u64 = u64::MAX - 1;

/// A read, over all its attempts.
pub(super) struct Get {
    pub request: GetRequest,
    purpose: Purpose,
    state: State,
}

/// What a key is read for.
pub(super) enum Purpose {
    /// For the values of a plain key.
    Values,
    /// For the value of a set, a map or a counter.
    Fetch,
    /// For the context that this update lacks.
    Update(Box<UpdateRequest>),
}

#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation for each request")]
enum State {
    Waiting { due_us: u64 },
    Reading(GetAttempt),
}

/// One attempt of a get.
struct GetAttempt {
    target: Target,
    quorum: dynamo_quorum::Get,
    epoch: u64,
    began_us: u64,
    /// Replicas that refused because they are being filled. The error names them.
    filling: SmallVec<NodeId, 2>,
    /// The size of the different states that have come in.
    held_bytes: usize,
    /// The digest of the last of them.
    last_digest: u64,
    /// Whether a replica has refused because it is overloaded.
    met_overload: bool,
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
            State::Reading(attempt) => attempt.ends_us.or_else(|| attempt.quorum.next_time()),
        }
    }

    pub fn awaited(&self) -> Vec<NodeId> {
        match &self.state {
            State::Waiting { .. } => Vec::new(),
            State::Reading(attempt) => attempt.quorum.awaited().collect(),
        }
    }

    /// Begins an attempt.
    pub fn attempt<H: Host>(&mut self, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        // After a wait for memory, this reserves all that the request has needed before.
        if !call.memory.reserve(0, host) {
            return self.wait(retry::for_memory(call, host), call, host);
        }
        call.next_attempt();
        let mut effects = GetEffects::new();
        match self.prepare(&mut effects, host) {
            Ok(known_bytes) if call.memory.reserve(when_sent(known_bytes, 1), host) => {
                self.carry_out(&mut effects, call, host)
            }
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

    /// Checks the request, chooses its replicas, and starts the quorum. Returns the size that the record had lately.
    fn prepare(&mut self, effects: &mut GetEffects, host: &mut impl Host) -> Result<usize, Refused> {
        let target = Target::new(&self.request.bucket, &self.request.key, host)?;
        let bucket = &target.bucket;
        let now = host.now_us();
        match (&self.purpose, bucket.data_type) {
            (Purpose::Values, None) | (Purpose::Fetch, Some(_)) => {}
            // An update that will be refused is refused before its read.
            (Purpose::Update(update), _) => {
                types::check(update, false, bucket, host.settings())?;
            }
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

        let known_bytes = host.known_size(&target.record);
        self.state = State::Reading(GetAttempt {
            target,
            quorum,
            epoch: host.ring().epoch(),
            began_us: now,
            filling: SmallVec::new(),
            held_bytes: 0,
            last_digest: 0,
            met_overload: false,
            ends_us: None,
        });
        Ok(known_bytes)
    }

    pub fn step<H: Host>(&mut self, event: Event<'_>, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        let mut effects = GetEffects::new();
        let now = host.now_us();
        match (&mut self.state, event) {
            (State::Waiting { .. }, Event::Time) => return self.attempt(call, host),
            (State::Reading(attempt), Event::Time) => {
                // At `ends_us` all the quorum's timeouts count as over, so that the request gives its memory back.
                let quorum_time = if attempt.ends_us.is_some() { END_OF_TIME_US } else { now };
                attempt.quorum.on_time(quorum_time, &mut effects);
                if effects.iter().any(|effect| matches!(effect, GetEffect::Request { .. })) {
                    host.observe(Observation::Hedged);
                    call.record_step(TimelineStep::Hedge, host);
                }
            }
            (State::Reading(attempt), Event::State { from, state }) => {
                host.notify(Notice::Latency(from, now - attempt.began_us));
                if attempt.on_response(from, Ok(state), &mut effects, call, host).is_err() {
                    return self.wait(retry::for_memory(call, host), call, host);
                }
            }
            (State::Reading(attempt), Event::Refused { from, refusal }) => {
                attempt.on_refusal(from, refusal, now, &mut effects);
            }
            _ => {}
        }
        self.carry_out(&mut effects, call, host)
    }

    fn carry_out<H: Host>(&mut self, effects: &mut GetEffects, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        let State::Reading(attempt) = &mut self.state else { return Progress::Pending };
        let mut next = 0;
        let mut progress = Progress::Pending;
        let mut retry_us = None;
        // An effect may add further ones. Each is taken out, and `Finished` only fills its place.
        while let Some(effect) = effects.get_mut(next) {
            next += 1;
            match std::mem::replace(effect, GetEffect::Finished) {
                // A fallback would answer that the key does not exist, although a replica can tell in a moment.
                GetEffect::Request { to, .. }
                    if attempt.met_overload && !host.ring().is_replica(attempt.target.record.partition(), to) =>
                {
                    return self.wait(retry::for_busy_replicas(call, host), call, host);
                }
                GetEffect::Fail(_) if attempt.met_overload => {
                    return self.wait(retry::for_busy_replicas(call, host), call, host);
                }
                GetEffect::Request { to, digest } => {
                    if let Some(response) = attempt.send_read(to, digest, call, host) {
                        if call.has_timeline() && to == host.me() {
                            // This node's own response does not pass `Request::step`, which records all others.
                            call.record_event(&Event::of_read(to, response.clone()), host);
                        }
                        if attempt.on_response(to, response, effects, call, host).is_err() {
                            return self.wait(retry::for_memory(call, host), call, host);
                        }
                    }
                }
                GetEffect::Response(response) => {
                    let took_us = host.now_us() - attempt.began_us;
                    host.observe(Observation::Got { took_us, diverged: response.diverged });
                    if call.memory.is_held() {
                        attempt.ends_us = Some(host.now_us() + host.settings().replica_us);
                    }
                    match (attempt.client_response(response.found, host), &mut self.purpose) {
                        // The client gets no response yet. The request goes on as the update.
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
                        call.answer(Err(attempt.refusal(&error, host)), host);
                    }
                }
                GetEffect::Repair { to, state } => {
                    call.record_step(TimelineStep::Repair(to), host);
                    read_repair::send(&attempt.target, to, state, attempt.epoch, host);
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
    fn send_read<H: Host>(
        &self,
        to: NodeId,
        digest: bool,
        call: &mut Call<H::Caller>,
        host: &mut H,
    ) -> Option<Result<ReplicaState, Refusal>> {
        let Target { bucket, key, record } = &self.target;
        call.record_step(TimelineStep::Read { to, digest }, host);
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
            match replica::state_read(record.clone(), bucket.mode, bucket.strict.then_some(self.epoch), digest, host) {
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

    /// Passes a replica's response to the quorum.
    fn on_response<H: Host>(
        &mut self,
        from: NodeId,
        response: Result<ReplicaState, Refusal>,
        effects: &mut GetEffects,
        call: &mut Call<H::Caller>,
        host: &mut H,
    ) -> Result<(), NoMemory> {
        let now = host.now_us();
        match response {
            // A response without bytes has only the digest.
            Ok(Some((set, digest))) if set.is_empty() => self.quorum.on_digest(from, digest, now, effects),
            Ok(state) => {
                self.reserve_for(&state, &mut call.memory, host)?;
                self.quorum.on_state(from, state, now, effects);
            }
            Err(refusal) => self.on_refusal(from, refusal, now, effects),
        }
        Ok(())
    }

    /// Reserves memory for the states so far, for their join if they differ, and for the copy that is sent.
    #[inline]
    fn reserve_for(&mut self, state: &ReplicaState, memory: &mut Claim, host: &mut impl Host) -> Result<(), NoMemory> {
        let (bytes, digest) = state.as_ref().map_or((0, 0), |(set, digest)| (set.len(), *digest));
        let held_before = self.held_bytes;
        if bytes >= held_before {
            memory.note(&self.target.record, bytes, host);
        }
        if bytes == 0 || digest == self.last_digest {
            return Ok(());
        }

        self.held_bytes += bytes;
        self.last_digest = digest;
        // One copy goes to the client. If the states differ, their join is another.
        let copies = if held_before > 0 { 2 } else { 1 };
        if memory.reserve(when_sent(self.held_bytes, copies), host) { Ok(()) } else { Err(NoMemory) }
    }

    fn on_refusal(&mut self, from: NodeId, refusal: Refusal, now: u64, effects: &mut GetEffects) {
        if refusal == Refusal::Refilling {
            self.filling.push(from);
        }
        self.met_overload |= refusal == Refusal::Overloaded;
        self.quorum.on_refusal(from, refusal, now, effects);
    }

    /// The client's response for the merged state.
    fn client_response(&self, found: Option<Found>, host: &mut impl Host) -> ClientResult {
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
    fn refusal(&self, error: &NotEnough, node: &impl NodeContext) -> Refused {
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
