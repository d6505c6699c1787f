//! `dynamo backup` with real clusters and folders (docs/operating/BACKUP.md).

mod fixture;
mod folders;
