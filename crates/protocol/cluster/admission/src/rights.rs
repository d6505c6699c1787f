//! What a caller may do. A token or a certificate gives a [`Right`] to the whole cluster. An access key gives
//! [`Access`] to single DynamoDB tables.

/// What a call on the clients' port needs. A right may include others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Right {
    /// Read the node's metrics.
    Metrics,
    /// Read keys, and the state of the cluster.
    Read,
    /// Write keys.
    Write,
    /// List the keys of buckets.
    List,
    /// Scan all buckets and DynamoDB tables, and read their streams.
    Backup,
    /// Create buckets and DynamoDB tables, store records in them, and run the archiver and the replicator.
    Restore,
    /// Speak for another region, about the tables that are replicated with it.
    Link,
    /// Create and delete buckets and DynamoDB tables, and change the ring.
    Admin,
}

impl Right {
    /// `Write` does not include `List`: an application may rely on keys that its users can't guess.
    fn includes(self, other: Self) -> bool {
        let directly_included: &[Self] = match self {
            Self::Metrics | Self::Link => &[],
            Self::Read => &[Self::Metrics],
            Self::Write | Self::List => &[Self::Read],
            Self::Backup => &[Self::List],
            Self::Restore => &[Self::Write, Self::Backup],
            Self::Admin => return true,
        };
        self == other || directly_included.iter().any(|right| right.includes(other))
    }

    /// The credentials that give it, for a message.
    pub(crate) fn given_by(self) -> &'static str {
        match self {
            Self::Metrics => "a token for metrics",
            Self::Read => "a token that reads, or a certificate of a client",
            Self::Write => "a token or a certificate of a client",
            Self::List => "a token of role `list`, or a token or a certificate of role `backup`, `restore` or `admin`",
            Self::Backup => "a token or a certificate of role `backup`, `restore` or `admin`",
            Self::Restore => "a token or a certificate of role `restore` or `admin`",
            Self::Link => "a token or a certificate of role `link`",
            Self::Admin => "a token or a certificate of an administrator",
        }
    }
}

/// What a call of the DynamoDB API needs of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Read items, also as the return values of a write.
    Read,
    /// Write and delete items.
    Write,
    /// Create, change and delete the table.
    Manage,
    /// List and describe the table. Each of the others includes this.
    Describe,
}

/// The rights of a caller, from all its credentials together. A trailing `*` in a table's name matches any rest.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    /// What its tokens and certificates give.
    pub cluster: Vec<Right>,
    /// The tables with [`Access::Read`].
    pub read: Vec<String>,
    /// The tables with [`Access::Write`].
    pub write: Vec<String>,
    /// The tables with [`Access::Manage`].
    pub manage: Vec<String>,
    /// The folders in S3 to which it may export tables. No other right includes these: the archiver uses its own keys.
    pub export_to: Vec<String>,
    /// Those from which it may import tables.
    pub import_from: Vec<String>,
}

impl Rights {
    /// Every right.
    pub fn all() -> Rights {
        Rights { cluster: vec![Right::Admin], ..Rights::default() }
    }

    /// Whether they allow nothing at all.
    pub fn are_none(&self) -> bool {
        *self == Rights::default()
    }

    /// Whether they include this right.
    pub fn have(&self, right: Right) -> bool {
        self.cluster.iter().any(|held| held.includes(right))
    }

    /// Whether they give this access to a table.
    pub fn allow(&self, access: Access, table: &str) -> bool {
        let matches = |name: &String| name.strip_suffix('*').map_or(name == table, |prefix| table.starts_with(prefix));
        match access {
            Access::Read => self.have(Right::Backup) || self.read.iter().any(matches),
            Access::Write => self.have(Right::Admin) || self.write.iter().any(matches),
            Access::Manage => self.have(Right::Admin) || self.manage.iter().any(matches),
            Access::Describe => {
                [Access::Read, Access::Write, Access::Manage].iter().any(|access| self.allow(*access, table))
            }
        }
    }
}
