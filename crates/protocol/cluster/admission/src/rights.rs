//! What a caller may do. A token or a certificate gives a [`Right`] to the whole cluster. An access key or a role
//! has policies, which give access to single tables, items and buckets.

use std::sync::Arc;

use dynamo_policy::{Action, Identity, NoFacts, Policy, Reason, Request, Resource, ResourceKind};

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

    /// The action by which a policy gives it for single buckets.
    pub(crate) fn action(self) -> Option<Action> {
        match self {
            Self::Read => Some(Action::ReadKey),
            Self::Write => Some(Action::WriteKey),
            Self::List => Some(Action::ListKeys),
            _ => None,
        }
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

/// What all access keys and roles of a team share. Its prefix also stands in a bound of each of their identities.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Grant {
    /// How the names of the team's tables and buckets begin.
    pub prefix: String,
    /// The most tables with that prefix.
    pub tables: Option<u64>,
    /// The read units that the team may use in a second.
    pub read_units: Option<u64>,
    /// The write units that it may use in a second.
    pub write_units: Option<u64>,
}

/// The rights of a caller, from all its credentials together.
#[derive(Debug, Clone, Default)]
pub struct Rights {
    /// What its tokens and certificates give.
    pub cluster: Vec<Right>,
    /// Its access key or its session. A web identity on the clients' port has one for each of its roles.
    pub identities: Vec<Identity>,
    /// The folders in S3 to which it may export tables. No other right includes these: the archiver uses its own keys.
    pub export_to: Vec<String>,
    /// Those from which it may import tables.
    pub import_from: Vec<String>,
    /// The grant to which it belongs.
    pub grant: Option<Arc<Grant>>,
    /// Keeps the tokens of its transactions apart from those of other tenants. Callers without one share their tokens.
    pub tenant: Option<u128>,
}

impl Rights {
    /// Those of an administrator. No policy applies to one, so it can mend a policy that locks all others out.
    pub fn all() -> Rights {
        Rights { cluster: vec![Right::Admin], ..Rights::default() }
    }

    /// Those of one policy. `name` is as in [`Identity::name`].
    pub fn of_policy(name: &str, policy: Policy) -> Rights {
        let identity = Identity { name: name.to_owned(), policies: vec![Arc::new(policy)], ..Identity::default() };
        Rights { identities: vec![identity], ..Rights::default() }
    }

    /// Whether they are those of a caller that the node does not know.
    pub fn are_none(&self) -> bool {
        self.cluster.is_empty() && self.identities.is_empty()
    }

    /// Whether they include this right to the whole cluster.
    pub fn have(&self, right: Right) -> bool {
        self.cluster.iter().any(|held| held.includes(right))
    }

    /// Whether a policy may give this right to some bucket.
    pub(crate) fn may_have_for_a_bucket(&self, right: Right) -> bool {
        let mut policies = self.identities.iter().flat_map(|identity| &identity.policies);
        right.action().is_some_and(|action| policies.any(|policy| policy.may_allow(action)))
    }

    /// Judges a request by the policies. `attached` is that of its resource.
    ///
    /// # Errors
    /// No identity may make it. The error has the first one, with its reason.
    pub fn decide<'a>(
        &'a self,
        request: &Request<'_>,
        attached: Option<&'a Policy>,
    ) -> Result<(), Option<(&'a Identity, Reason<'a>)>> {
        let mut refusal = None;
        for identity in &self.identities {
            match identity.decide(request, attached) {
                Ok(_) => return Ok(()),
                Err(reason) => refusal = refusal.or(Some((identity, reason))),
            }
        }
        Err(refusal)
    }

    /// The same for an action on a bucket.
    pub(crate) fn decide_for_bucket(
        &self,
        action: Action,
        bucket: &str,
    ) -> Result<(), Option<(&Identity, Reason<'_>)>> {
        self.decide(&Request { action, resource: Resource::new(ResourceKind::Bucket, bucket), facts: &NoFacts }, None)
    }
}
