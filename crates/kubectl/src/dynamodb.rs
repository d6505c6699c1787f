//! Gives `dynamo` a way to the DynamoDB API: a second forwarded port, and an access key.

use dynamo_crd::{TlsMode, names};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use tokio::process::Command;

use crate::{
    failure::Failure,
    forward::{self, Forwarded},
    passthrough::is_set,
    target::Target,
};

const DYNAMODB_PORT: u16 = 8000;
/// The variables of an access key, and where the Secret of the generated key has them.
const ACCESS_KEY: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "dynamodb-access-key-id"), ("AWS_SECRET_ACCESS_KEY", "dynamodb-secret-access-key")];

/// Sets the child's variables, unless the user has. `None` if the cluster does not serve the API.
pub async fn prepare(target: &Target, child: &mut Command) -> Result<Option<Forwarded>, Failure> {
    let spec = &target.cluster.spec;
    // The user's own value may name another cluster.
    child.env_remove("DYNAMO_DYNAMODB_ENDPOINT");
    let Some(dynamodb) = &spec.dynamodb else { return Ok(None) };

    let forwarded = forward::start(target, forward::ANY_PORT, DYNAMODB_PORT).await?;
    let is_plain = spec.tls.mode == TlsMode::Plaintext && dynamodb.certificate_secret_name.is_none();
    let scheme = if is_plain { "http" } else { "https" };
    child.env("DYNAMO_DYNAMODB_ENDPOINT", format!("{scheme}://127.0.0.1:{}", forwarded.port));
    if !is_set("DYNAMO_DYNAMODB_SERVER_NAME") && !is_set("DYNAMO_TLS_SERVER_NAME") {
        child.env("DYNAMO_DYNAMODB_SERVER_NAME", target.service_host());
    }

    if !is_set("AWS_ACCESS_KEY_ID") {
        let secrets = Api::<Secret>::namespaced(target.client.clone(), &target.namespace);
        let name = names::admin_key(&target.name);
        let data = secrets.get(&name).await.ok().and_then(|secret| secret.data).unwrap_or_default();
        let found = ACCESS_KEY.map(|(variable, key)| Some((variable, str::from_utf8(&data.get(key)?.0).ok()?)));
        if found.contains(&None) {
            dynamo_output::errln!(
                "note: no access key can be read from the Secret {name}. To use tables, set AWS_ACCESS_KEY_ID and \
                 AWS_SECRET_ACCESS_KEY"
            );
        }
        child.envs(found.into_iter().flatten());
    }
    Ok(Some(forwarded))
}
