//! Reads IAM policies, and decides by them what a caller may do. docs/using/POLICIES.md has the language.
//!
//! [`Policy::parse`] refuses all that the evaluator would not obey. [`Identity::decide`] then judges one [`Request`]:
//! one action, on one resource, for at most one partition key. A batch is many requests.
//!
//! | module | subject |
//! | --- | --- |
//! | `action` | the actions, and sets of them |
//! | `pattern` | texts with wildcards and variables |
//! | `arn` | the resources and principals that a statement names |
//! | `condition` | condition keys and operators |
//! | `document`, `json` | from a policy's text to its statements |
//! | `lists` | the statements that `read`, `write`, `manage` and a grant stand for |
//! | `decide` | the verdict, and its reason |
//!
//! This crate does not know how a caller proves who it is, or which requests a call makes.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod action;
mod arn;
mod condition;
mod decide;
mod document;
mod json;
mod lists;
mod pattern;

pub use action::Action;
pub use arn::{DEFAULT_ACCOUNT, Resource, ResourceKind, is_own_account};
pub use condition::{CallKey, Facts, NoFacts, Values};
pub use decide::{Identity, Reason, Request, Tags};
pub use document::{Policy, PolicyKind};
pub use lists::TableLists;
