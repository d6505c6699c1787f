//! Tests of the API over a cluster in memory. `tests/conformance` compares it with other implementations.

mod absent_features;
mod arns;
mod batches;
mod expressions;
mod fields;
mod formats;
mod global_indexes;
mod index_upkeep;
mod items;
mod known_bad;
mod limits;
mod memory;
mod messages;
mod ranges;
mod recovery;
mod regions;
mod replay;
mod rubbish;
mod signatures;
mod statements;
mod streams;
mod support;
mod tables;
mod tasks;
mod transactions;
mod watermarks;
