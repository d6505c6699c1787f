//! Buckets of the mode `table` (docs/using/TABLES.md): commands, failures under load, and refusals.

mod commands;
mod failures;
mod refusals;
