//! `dynamo backup` with real clusters, folders and a real S3 server (docs/operating/tasks/BACKUP.md).

mod fixture;
mod folders;
mod in_place;
