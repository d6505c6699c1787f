//! The resources of requests, and the ARNs by which statements name resources and principals.
//!
//! An ARN's account is checked once, when its policy is accepted, and never compared afterwards. So a stored denial
//! still holds after the cluster has declared another account.

use crate::pattern::{Pattern, Syntax};

/// The account of a cluster that declares none. No account of AWS has this number.
pub const DEFAULT_ACCOUNT: &str = "000000000000";

/// Whether the account in an ARN is this cluster's. Clients keep the ARNs that they got before the cluster declared its
/// account, and a tool that knows no account leaves it empty.
pub fn is_own_account(account: &str, own_account: &str) -> bool {
    [own_account, DEFAULT_ACCOUNT, ""].contains(&account)
}

/// The kinds of resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceKind {
    /// A table, or its index, stream, backup, export or import.
    Table,
    /// A global table of the version 2017. A cluster has none, but tools ask.
    GlobalTable,
    /// A role.
    Role,
    /// A bucket.
    Bucket,
    /// The action has no resource, so only `*` names it.
    Cluster,
}

/// What a request is about.
#[derive(Debug, Clone, Copy)]
pub struct Resource<'a> {
    /// Its kind.
    pub kind: ResourceKind,
    /// What its ARN has behind the kind: `orders`, or `orders/index/by-day`.
    pub path: &'a str,
    /// The region that a statement's ARN must name. With `None`, the resource is in every region. This is never the
    /// region of a signature, because the caller chooses that.
    pub region: Option<&'a str>,
}

impl<'a> Resource<'a> {
    /// A resource that is in every region.
    pub fn new(kind: ResourceKind, path: &'a str) -> Self {
        Self { kind, path, region: None }
    }

    /// Its ARN, for a message.
    pub fn arn(&self, region: &str, account: &str) -> String {
        let path = self.path;
        let region = self.region.unwrap_or(region);
        match self.kind {
            ResourceKind::Table => format!("arn:aws:dynamodb:{region}:{account}:table/{path}"),
            ResourceKind::GlobalTable => format!("arn:aws:dynamodb::{account}:global-table/{path}"),
            ResourceKind::Role => format!("arn:aws:iam::{account}:role/{path}"),
            ResourceKind::Bucket => format!("arn:aws:bucket:::{path}"),
            ResourceKind::Cluster => "*".to_owned(),
        }
    }

    /// What the path has behind the table's name.
    pub(crate) fn within_table(&self) -> &'a str {
        self.path.find('/').map_or("", |slash| &self.path[slash..])
    }
}

/// The fields of an ARN in a policy.
struct Fields<'a> {
    service: &'a str,
    region: &'a str,
    account: &'a str,
    resource: &'a str,
}

impl<'a> Fields<'a> {
    /// As in IAM, a `*` at the end also stands for the fields that are missing.
    fn of(arn: &'a str) -> Option<Self> {
        let mut fields = arn.strip_prefix("arn:")?.splitn(5, ':').skip(1);
        let mut next = || fields.next().or(arn.ends_with('*').then_some("*"));
        Some(Self { service: next()?, region: next()?, account: next()?, resource: next()? })
    }
}

/// An ARN with a sign that no name has would match nothing, so a denial with it would deny nothing.
fn check_signs(arn: &str) -> Result<(), String> {
    let mut outside_of_variables = arn.split('}').flat_map(|part| part.split("${").take(1)).flat_map(str::chars);
    match outside_of_variables.find(|sign| !sign.is_ascii_graphic()) {
        Some(sign) => Err(format!("{arn:.200} has the sign {sign:?}, which no name has")),
        None => Ok(()),
    }
}

/// What a policy's ARNs say that [`Policy::check`](crate::Policy::check) compares with the cluster.
#[derive(Debug, Default)]
pub(crate) struct Named {
    pub accounts: Vec<String>,
    /// Of a table's policy: the patterns for the table's name.
    pub tables: Vec<String>,
}

impl Named {
    fn note_account(&mut self, account: &str) {
        if account != "*" && !self.accounts.iter().any(|known| known == account) {
            self.accounts.push(account.to_owned());
        }
    }
}

/// An element of `Resource`.
#[derive(Debug, Clone)]
pub(crate) struct ResourcePattern {
    pub kinds: &'static [ResourceKind],
    /// `None` is every region.
    pub region: Option<Pattern>,
    pub path: Pattern,
}

impl ResourcePattern {
    pub fn any() -> Self {
        use ResourceKind::*;
        Self { kinds: &[Table, GlobalTable, Role, Bucket, Cluster], region: None, path: Pattern::beginning_with("") }
    }

    /// In a table's policy, the pattern has only what follows the table's name. So the policy also guards a copy under
    /// another name or in another region.
    pub fn parse(arn: &str, syntax: Syntax, is_of_table: bool, named: &mut Named) -> Result<Self, String> {
        use ResourceKind::*;
        if arn == "*" {
            return Ok(Self::any());
        }
        check_signs(arn)?;
        let unknown = || {
            format!(
                "{arn:.200} is no resource here: write * or an ARN such as arn:aws:dynamodb:*:*:table/NAME, \
                 arn:aws:iam::*:role/NAME or arn:aws:bucket:::NAME"
            )
        };
        let Fields { service, region, account, resource } = Fields::of(arn).ok_or_else(unknown)?;
        let (kinds, mut path): (&[_], _) = match (service, resource.split_once('/')) {
            ("dynamodb", None) if resource == "*" => (&[Table, GlobalTable, Cluster], "*"),
            ("dynamodb", Some(("table", path))) => (&[Table], path),
            ("dynamodb", Some(("global-table", path))) => (&[GlobalTable], path),
            ("iam", Some(("role", path))) => (&[Role], path),
            ("bucket", _) => (&[Bucket], resource),
            _ => return Err(unknown()),
        };
        named.note_account(account);

        if is_of_table {
            if kinds[0] != Table {
                return Err(format!("{arn:.200} is no table, and this is a table's policy"));
            }
            let (table, within) = path.split_at(path.find('/').unwrap_or(path.len()));
            // It has no variable, because its name must be known now.
            Pattern::with_wildcards(table)?;
            named.tables.push(table.to_owned());
            path = if within.is_empty() && table.ends_with('*') { "*" } else { within };
        }
        let region =
            if is_of_table || ["*", ""].contains(&region) { None } else { Some(Pattern::with_wildcards(region)?) };
        Ok(Self { kinds, region, path: Pattern::parse(path, syntax)? })
    }

    pub fn matches(&self, resource: &Resource<'_>, tags: &[(String, String)]) -> bool {
        self.kinds.contains(&resource.kind)
            && self.path.matches(resource.path, tags)
            && self.region.as_ref().zip(resource.region).is_none_or(|(pattern, region)| pattern.matches(region, &[]))
    }
}

/// An element of `Principal`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Principal {
    /// `*`: each caller that has signed in.
    Everyone,
    /// A denial holds for each caller. An allowance leaves the decision to the caller's own policy.
    Account,
    /// As [`Identity::name`](crate::Identity::name).
    Named(String),
}

impl Principal {
    pub fn parse(text: &str, named: &mut Named) -> Result<Self, String> {
        if text == "*" {
            return Ok(Self::Everyone);
        }
        check_signs(text)?;
        let is_number = text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit());
        let (account, name) = match Fields::of(text) {
            Some(Fields { service: "iam", account, resource, .. }) if !text.contains(['*', '?', '$']) => {
                (account, resource)
            }
            _ if is_number => (text, "root"),
            _ => ("", ""),
        };
        named.note_account(account);
        match name {
            "root" => Ok(Self::Account),
            _ if name.starts_with("role/") => Ok(Self::Named(name.to_owned())),
            _ => Err(format!(
                "{text:.200} is no principal here: write *, the account's number, or a role's ARN without wildcards"
            )),
        }
    }
}

/// The pattern for [`Identity::name`](crate::Identity::name) in a value of `aws:PrincipalArn`.
pub(crate) fn principal_pattern(arn: &str, syntax: Syntax, named: &mut Named) -> Result<Pattern, String> {
    check_signs(arn)?;
    let Some(Fields { service: "iam", account, resource, .. }) = Fields::of(arn) else {
        return Err(format!("{arn:.200} is no caller's ARN: write it as arn:aws:iam::*:role/NAME"));
    };
    named.note_account(account);
    Pattern::parse(resource, syntax)
}
