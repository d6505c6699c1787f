//! The load generator behind `dynamo bench`.

pub mod report;
pub mod run;
pub mod staleness;
pub mod store;
pub mod workload;
