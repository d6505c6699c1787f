//! `SSESpecification`. Nodes encrypt nothing, so a table can ask for encryption only where the cluster's owner has
//! declared that the volumes have it.

use dynamo_table_layer::definition::Encryption;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::{
    Declarations,
    api::Context,
    arn::ArnScope,
    error::{INVALID, Result, ensure},
    parameters::{check_text, one_of},
};

#[derive(Deserialize)]
pub(super) struct SseSpecification {
    #[serde(rename = "Enabled")]
    enabled: Option<bool>,
    #[serde(rename = "KMSMasterKeyId")]
    kms_key: Option<String>,
    #[serde(rename = "SSEType")]
    kind: Option<String>,
}

impl SseSpecification {
    /// `None` if it asks for no encryption.
    pub fn wanted(&self) -> Result<Option<Encryption>> {
        one_of(self.kind.as_deref(), "sSESpecification.sSEType", &["AES256", "KMS"])?;
        let kms_key = self.kms_key.clone().filter(|key| !key.is_empty());
        if let Some(key) = &kms_key {
            check_text(key, "sSESpecification.kMSMasterKeyId", 1..=2048)?;
        }
        if self.enabled == Some(true) {
            return Ok(Some(Encryption { kms_key }));
        }
        ensure!(
            kms_key.is_none() && self.kind.is_none(),
            "{INVALID} SSEType and KMSMasterKeyId can be specified only if Enabled is true"
        );
        Ok(None)
    }

    /// Refuses an encryption that the cluster does not have.
    pub fn check(&self, declared: &Declarations) -> Result<()> {
        let Some(wanted) = self.wanted()? else { return Ok(()) };
        ensure!(
            declared.volumes_encrypted,
            "the table asks for encryption, and the cluster does not declare that its volumes are encrypted: nothing \
             was changed; declare that, or leave SSESpecification out, see docs/using/DYNAMODB.md#encryption-at-rest"
        );
        check_kms_key(wanted.kms_key.as_deref(), declared)
    }
}

/// Refuses a KMS key. A client could rely on it, for example to lock the data by disabling it.
pub(crate) fn check_kms_key(key: Option<&str>, declared: &Declarations) -> Result<()> {
    ensure!(
        key.is_none_or(str::is_empty) || declared.accept_kms_keys,
        "the parameter KMSMasterKeyId is not supported, because only the volumes' own key encrypts a table: nothing \
         was changed; leave it out, see docs/using/DYNAMODB.md#encryption-at-rest"
    );
    Ok(())
}

/// The `SSEDescription`. A stored table may ask for more than the cluster has, and shows only what it gets.
pub(crate) fn describe(wanted: Option<&Encryption>, context: &Context<'_>) -> Option<Json> {
    let wanted = wanted?;
    if !context.declared.volumes_encrypted {
        return None;
    }
    let mut description = json!({ "Status": "ENABLED", "SSEType": "KMS" });
    if let Some(key) = &wanted.kms_key
        && context.declared.accept_kms_keys
    {
        description["KMSMasterKeyArn"] = key_arn(key, context.arn_scope()).into();
    }
    Some(description)
}

/// `key` is an id, an alias or an ARN.
fn key_arn(key: &str, ArnScope { region, account }: ArnScope<'_>) -> String {
    if key.starts_with("arn:") {
        return key.to_owned();
    }
    let kind = if key.starts_with("alias/") { "" } else { "key/" };
    format!("arn:aws:kms:{region}:{account}:{kind}{key}")
}
