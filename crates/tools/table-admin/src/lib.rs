//! The work on whole tables that takes many calls of the DynamoDB API. It has the rights of an access key.
//!
//! The crate reads no flags and asks no questions. The command and the console confirm a change before they call it.
//!
//! | module | subject |
//! | --- | --- |
//! | [`create`] | creates the tables of definitions, with their items |
//! | [`seed`] | the same for a cluster that starts with `--seed` |
//! | [`changes`] | the calls that make a table equal to a definition |
//! | [`store`] | lets an export or an import go through the API |
//! | [`truncate`] | empties a table |

pub mod changes;
pub mod create;
pub mod seed;
pub mod store;
pub mod truncate;
