//! Shows where the load is, and why a request was slow (`insight.proto`). No request depends on it.
//!
//! | module | what it is for |
//! | --- | --- |
//! | `sketch` | counts the busiest keys in bounded memory, and adds up the counts of nodes |
//! | `sampler` | feeds the sketches while a user asks for hot keys |
//! | `service` | the calls of clients and of peers |

mod sampler;
mod service;
mod sketch;

pub use self::{
    sampler::{Sampler, Usage},
    service::InsightService,
};
