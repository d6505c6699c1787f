//! Protects the cluster from a disk that went back in time, such as a restored snapshot (RING.md, "Stale disks").
//!
//! `rollback` detects such a disk, with the help of `nonces`. `quarantine` keeps its records from bringing deleted keys
//! back.

pub(crate) mod nonces;
pub(crate) mod quarantine;
pub(crate) mod rollback;
