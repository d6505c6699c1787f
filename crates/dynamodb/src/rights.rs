//! What an access key may do.

use crate::error::{ApiError, ErrorKind, Result};

/// The tables that a key may use. A trailing `*` matches any rest of a name. No right implies another, and each lets
/// the key list and describe the table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    /// It may read items, also as the return values of a write.
    pub read: Vec<String>,
    /// It may write and delete items.
    pub write: Vec<String>,
    /// It may create, change and delete the tables.
    pub manage: Vec<String>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Access {
    Read,
    Write,
    Manage,
    Describe,
}

impl Rights {
    /// Every right to every table.
    pub fn all() -> Rights {
        let all = || vec!["*".to_owned()];
        Rights { read: all(), write: all(), manage: all() }
    }

    pub(crate) fn allow(&self, access: Access, table: &str) -> bool {
        let matches = |name: &String| name.strip_suffix('*').map_or(name == table, |prefix| table.starts_with(prefix));
        match access {
            Access::Read => self.read.iter().any(matches),
            Access::Write => self.write.iter().any(matches),
            Access::Manage => self.manage.iter().any(matches),
            Access::Describe => self.read.iter().chain(&self.write).chain(&self.manage).any(matches),
        }
    }

    pub(crate) fn check(&self, access: Access, table: &str) -> Result<()> {
        if self.allow(access, table) {
            return Ok(());
        }
        let verb = format!("{access:?}").to_lowercase();
        let message = format!(
            "the access key is not authorized to {verb} the table {table}: nothing was read or written; use a key \
             with that right"
        );
        Err(ApiError::new(ErrorKind::AccessDenied, message))
    }
}
