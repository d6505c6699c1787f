//! What both the command and the console read from a cluster, and the JSON documents that they make of it.
//!
//! The command prints these documents with `-o json`, so scripts rely on their keys. The crate prints nothing, and
//! changes nothing in the cluster.
//!
//! | module | command |
//! | --- | --- |
//! | [`status`] | `dynamo status` |
//! | [`ring`] | `dynamo ring status` |
//! | [`tasks`] | `dynamo tasks` |
//! | [`hot`] | `dynamo hot` |
//! | [`regions`] | `dynamo region status` |
//! | [`keys`] | `dynamo get`, in a bucket of any mode |

pub mod hot;
pub mod keys;
pub mod regions;
pub mod ring;
pub mod status;
pub mod tasks;

/// Protocol buffers have an empty string where our JSON has null.
fn non_empty(text: &str) -> Option<&str> {
    if text.is_empty() { None } else { Some(text) }
}
