//! Tests of the files, the sessions and the tokens. `tests/sdk` tries them with real nodes and real SDKs.

mod files;
mod sessions;
mod support;
mod tokens;
