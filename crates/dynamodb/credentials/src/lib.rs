//! Who a caller is: access keys, roles, their sessions, and the tokens of web identities. docs/using/ROLES.md has the
//! user's view.
//!
//! All of it comes from the files in one [`Folder`]. Its [`Directory`] never changes: a changed file makes a new one.
//! A session stores nothing. Its token is sealed, and has all that a node needs besides the role.
//!
//! | module | subject |
//! | --- | --- |
//! | `folder` | which files count, and what a file with a mistake keeps |
//! | `file`, `settings` | the format of a file |
//! | `entries` | keys, roles, and what the audit log says about them |
//! | `directory` | from a request's credentials to its caller |
//! | `sealing`, `session` | a session's token |
//! | `issuer` | the check of a web identity's token |
//! | [`sts`] | the calls that make sessions |
//! | [`create`] | new files, for `dynamo access` |
//! | [`check`] | whether a caller may do something, and why, for `dynamo policy check` |
//!
//! This crate knows no listener. `dynamo-policy` decides what a caller may do.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod check;
pub mod create;
mod directory;
mod entries;
mod file;
mod folder;
mod issuer;
mod sealing;
mod session;
mod settings;
pub mod sts;

pub use directory::{Claim, Directory, WebCaller};
pub use entries::{AccessKey, Entry, EntryKind, Role};
pub use file::check_file;
pub use folder::{Folder, FolderChange, POLICY_SUFFIX, PUBLIC_KEYS_SUFFIX};
pub use session::{EXPIRY_LEEWAY_S, SESSION_SECONDS};
