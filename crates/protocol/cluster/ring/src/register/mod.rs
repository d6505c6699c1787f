//! The register that holds the ring configuration. It changes by a compare-and-set on which a majority agrees, so two
//! administrators cannot fork the ring.
//!
//! The protocol is CASPaxos (Rystsov 2018): the single-decree Paxos of Lamport (2001, "Paxos Made Simple") over a value
//! that changes, without a log and without a leader. An [`Acceptor`] is a node's vote, with what its disk must
//! remember. A [`Proposer`] is one attempt to change or read the value.
//!
//! Gossip spreads chosen [`Value`]s. This module does not know gossip: a node that learns a value keeps the one that
//! [`is_newer`](Value::is_newer). Nothing here measures time or uses randomness. The driver resends, gives up, and
//! waits for a random time before it tries again.
//!
//! # What is chosen
//! A value has a version, its voters, and the voters of the value before it (*previous voters*). It is *chosen* once a
//! majority of its previous voters and a majority of its voters accepted it under one [`Ballot`]. Version 1 is chosen
//! by configuration, before any ballot. Each voter is one incarnation of one disk ([`Voter`]). A change may name any
//! voters, and its proposer need not be one. So the proof also holds if only some members of the ring vote.
//!
//! An attempt at ballot b, by a proposer that knows the chosen value K, proposes at most one value:
//! 1. It asks the voters of K to promise b. Of all values that they report as accepted, let X be the one with the
//!    highest ballot. If X is another value than K, the proposer asks X's previous voters and X's voters as well, and
//!    so on with what they report.
//! 2. *Change*: nothing but K is found, and a majority of K's voters promised. The proposer proposes the version after
//!    K.
//! 3. *Finish*: X is found, and majorities of X's previous voters and of X's voters promised. The proposer proposes X
//!    again, unless their reports already say that X is chosen. A change that expected K has then failed: it is
//!    outdated.
//! 4. The proposer reports the value as chosen when majorities of its previous voters and of its voters accepted it
//!    under b.
//!
//! # Why that is safe
//! Value W *descends from* V when V is W, or W was made as a change of a descendant of V.
//!
//! **K was chosen below b.** K was chosen at some ballot by a majority of its voters, before the attempt began. A
//! majority of the same voters promised b, so some voter did both. It accepted first, because after the promise it
//! would have refused. So the ballots at which the values of a chain were first chosen rise along the chain.
//!
//! **Claim: when V is chosen at ballot v, everything that is proposed at a ballot b > v descends from V.** The proof
//! is by induction on b. Let the claim hold below b. The following is used several times as *(m)*: let a value N be
//! chosen at n < b, and let majorities of N's previous voters or of its voters promise b. One of these voters accepted
//! at n and promised b later. So the newest report X has a ballot of n or more, and X descends from N (by the claim at
//! n; a ballot has one value).
//! - *Change of K.* Suppose K does not descend from V. K was first chosen at k < b. If k ≥ v, K descends from V by the
//!   claim. If k < v, V descends from K by the claim. So V's chain has a change N of K, which is V itself or a value
//!   chosen before V was proposed, and N is chosen at n ≤ v. N's previous voters are K's voters, and a majority of
//!   them promised b. By (m) X descends from N and is not K. But a change is made only when nothing but K is found.
//! - *Finish X*, reported with ballot x < b. Suppose X does not descend from V. Then x < v, as before. Let K be the
//!   value of which X is a change. K was chosen below x, so V descends from K by the claim. V is not K, because X
//!   descends from K. Let N be the change of K in V's chain, chosen at n ≤ v. N's previous voters are K's voters, and
//!   so are X's, and a majority of them promised b. By (m) X descends from N. As it has N's version, it is N. So V
//!   descends from X and is not X (X would descend from V). Let M be the change of X in V's chain, chosen at m ≤ v.
//!   Its previous voters are X's voters, and a majority of *those* promised b, too. By (m) X descends from its own
//!   change M, which is impossible.
//!
//! So chosen values form one chain. Each is a change of the one before, and there is one of each version. The proof
//! does not depend on how many changes old K is, or on whether voters that left and came back still hold what they
//! accepted long ago. It is enough that each majority was asked under b. An old K costs availability only: if most of
//! its voters are gone, the attempt finds no majority, and the proposer needs a newer value from gossip.
//!
//! Both majorities are needed in both steps:
//! - Without X's voters in step 3 a proposer that finishes X could overwrite M at voters that accepted M and never
//!   heard of b. They would accept X again.
//! - Without the new voters in step 4 the next change, which asks only them, would not find the value.
//! - Without the previous voters in step 4 two changes of K would be chosen side by side.
//!
//! Step 2 asks the new voters to promise, too, but not for safety. This keeps a change from being half accepted when
//! the voters that are needed to finish it do not exist.
//!
//! A read is steps 1 to 4 without a change. If it finds only K it proposes nothing: a change of K chosen before the
//! read began would have been reported, as in (m). A [`QuorumRead`] needs no ballot, and is for callers that read
//! often.
//!
//! # After the majority is lost
//! If a majority of K's voters are gone for good, no value can follow K. [`Proposer::recover`] then begins a new chain,
//! whose first value names its own voters as the previous ones. All of them promise, so its ballot is above all that
//! they accepted before, and the proof holds from that value on. Two recoveries have the same version and the same
//! voters, so Paxos chooses one. What only the lost voters knew is lost.
//!
//! # Assumptions
//! - A voter's promise is on disk before the voter tells it. A disk that lost a promise is another voter. The driver
//!   makes sure that a wiped, cloned or rolled-back disk never answers under an incarnation that has a vote.
//! - That holds for the first voters, too. The incarnations in version 1 have to be those of disks that never voted. A
//!   first member that starts with an empty disk must not conclude from its name in the configuration that this is its
//!   first start.
//! - A ballot is used for one attempt. [`Acceptor::mint`] makes ballots, and its disk remembers them.
//! - The value that a proposer is given as known is chosen: it is version 1, or an [`AttemptOutcome`] or gossip
//!   reported it as chosen.
//! - Voters are not malicious.

mod acceptor;
mod ballot;
mod encoding;
mod error;
mod message;
mod message_encoding;
mod outcome;
mod proposer;
mod quorum_read;
mod state;
mod value;
mod votes;

pub use acceptor::{Acceptor, AcceptorEffect};
pub use ballot::{Ballot, Voter};
pub use encoding::REGISTER_FORMAT;
pub use error::RegisterError;
pub use message::{Accepted, PaxosRequest, PaxosResponse, RegisterRequest, RegisterResponse};
pub use outcome::AttemptOutcome;
pub use proposer::{Change, Proposer, ProposerEffect};
pub use quorum_read::{QuorumRead, ReadOutcome};
pub use state::State;
pub use value::{PAYLOAD_BYTES_MAX, Value};
