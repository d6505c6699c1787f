//! What every server process needs: a log, signals that stop it, and metrics about itself. Nodes, operators and
//! `dynamo local` use it.

pub mod log;
pub mod metrics;
pub mod signals;
