//! The web console: a server on loopback that has the user's credentials (docs/using/CONSOLE.md). [`listen`] starts it
//! for a [`Source`]. It is just another client of the cluster, and keeps no data.
//!
//! | part | what it is for |
//! | --- | --- |
//! | `server` | decides which HTTP requests to answer, and serves the pages |
//! | `calls` | what the pages can ask, and which of that only reads |
//! | `cluster` | the nodes, their load and the ring |
//! | `buckets` | lists and reads keys, and makes sample traffic |
//! | `tables` | signs the pages' calls of the DynamoDB API, and passes them on |
//! | `parsing` | what the API makes of a statement or a number |
//! | `../pages/` | plain ES modules, which need no build |

mod buckets;
mod calls;
mod cluster;
mod parsing;
mod server;
mod source;
mod tables;

pub use self::{server::listen, source::Source};
