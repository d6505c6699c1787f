//! `dynamo backup` with real clusters and folders (docs/operating/tasks/BACKUP.md).

mod fixture;
mod folders;
