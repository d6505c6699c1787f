//! What global indexes need besides the [delivery](crate::delivery) of logs. Two [tasks](crate::tasks) fill new ones.
//!
//! | module | subject |
//! | --- | --- |
//! | `own_writes` | lets a client read its own writes in an index |
//! | `checker` | compares tables and indexes |

mod checker;
mod own_writes;

pub(crate) use self::checker::Checker;
pub use self::own_writes::{OwnWrites, key_hash};
