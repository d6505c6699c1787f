//! The ARNs of tables and of what belongs to them: how the API writes them, reads them, and checks their account.

use dynamo_policy::is_own_account;
use serde_json::value::RawValue;

use crate::{
    error::{ApiError, ErrorKind, Result},
    parameters::{Members, parse},
};

/// The longest ARN that AWS allows.
const ARN_BYTES_MAX: usize = 1024;
/// More parameters than any request has at its top level.
const PARAMETERS_MAX: usize = 256;

/// The region and the account in the ARNs of a response.
#[derive(Clone, Copy)]
pub(crate) struct ArnScope<'a> {
    pub region: &'a str,
    pub account: &'a str,
}

impl ArnScope<'_> {
    pub fn table_arn(self, name: &str) -> String {
        format!("arn:aws:dynamodb:{}:{}:table/{name}", self.region, self.account)
    }
}

struct Parts<'a> {
    region: &'a str,
    account: &'a str,
    /// The table's name, and what follows it.
    name: &'a str,
}

fn parts(arn: &str) -> Option<Parts<'_>> {
    if arn.len() > ARN_BYTES_MAX {
        return None;
    }
    let rest = arn.strip_prefix("arn:")?;
    let [_partition, "dynamodb", region, account, resource] = Vec::from_iter(rest.splitn(5, ':'))[..] else {
        return None;
    };
    Some(Parts { region, account, name: resource.strip_prefix("table/")? })
}

/// The table's name in an ARN.
pub(crate) fn name_in_arn(arn: &str) -> Option<&str> {
    parts(arn).map(|parts| parts.name)
}

/// The region in the ARN of a table.
pub(crate) fn region_in_arn(arn: &str) -> Option<&str> {
    parts(arn).map(|parts| parts.region)
}

/// Refuses an ARN of another account than `own_account`. A plain name passes.
pub(crate) fn check_account(name: &str, own_account: &str) -> Result<()> {
    let Some(Parts { account, .. }) = parts(name) else { return Ok(()) };
    if is_own_account(account, own_account) {
        return Ok(());
    }
    let message = format!(
        "the ARN names the account {account}, and this cluster is the account {own_account}: nothing was read or \
         written; send the call to that account, or declare it as the cluster's, see docs/using/DYNAMODB.md#arns"
    );
    Err(ApiError::new(ErrorKind::AccessDenied, message))
}

/// The same for each parameter that can hold an ARN, in a call that is not about items.
pub(crate) fn check_accounts(body: &[u8], own_account: &str) -> Result<()> {
    let parameters: Members<Box<RawValue>, PARAMETERS_MAX> = parse(body)?;
    for (name, value) in parameters.iter() {
        if (name.ends_with("Arn") || name.ends_with("TableName"))
            && let Ok(text) = serde_json::from_str::<String>(value.get())
        {
            check_account(&text, own_account)?;
        }
    }
    Ok(())
}
