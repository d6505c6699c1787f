//! How a node starts and stops.
//!
//! | module | what it is for |
//! | --- | --- |
//! | `run` | the order of a start and a stop. Begin to read here |
//! | `identity`, `disk`, `first_ring` | the data directory: whose it is, its store, and the ring that it began with |
//! | `assembly`, `settings`, `link_events` | builds the node's parts, and connects them |
//! | `serve` | runs their tasks and the servers |
//! | `startup_peers` | the first contact with the peers, until the node is ready |
//! | `probes` | the port for metrics and readiness |
//! | `signals`, `prestop`, `drain` | the requests to stop, and the handover before a stop |

mod assembly;
mod disk;
pub mod drain;
mod first_ring;
pub mod identity;
mod link_events;
pub mod prestop;
pub mod probes;
pub mod run;
mod serve;
mod settings;
pub mod signals;
pub mod startup_peers;
