//! What the node reports about itself: its log, its metrics, and the latency of requests.

pub mod exposition;
pub mod latency;
pub mod log;
pub mod metrics;
