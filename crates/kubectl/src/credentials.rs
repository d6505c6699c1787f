//! Finds a certificate for `dynamo` in the cluster's Secrets. So Kubernetes' rights decide what a user may do.

use std::{ffi::OsString, path::Path};

use dynamo_crd::{ClientAuth, ClientRole, names};
use dynamo_files::{Readers, write_atomically};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use crate::{
    failure::{FORBIDDEN, Failure, NOT_FOUND},
    passthrough::is_set,
    target::Target,
};

/// Whether the user has named credentials, by a variable or by one of these arguments of `dynamo`.
pub fn are_given(arguments: &[OsString]) -> bool {
    let is_flag = |word: &OsString| {
        ["--tls-cert", "--token", "--profile"].iter().any(|flag| word.as_encoded_bytes().starts_with(flag.as_bytes()))
    };
    ["DYNAMO_TLS_CERT", "DYNAMO_TOKEN_FILE", "DYNAMO_PROFILE"].into_iter().any(is_set) || arguments.iter().any(is_flag)
}

/// Writes the certificate with the most rights that the user may read into a folder, and returns its variables.
pub async fn certificate(target: &Target, folder: &Path) -> Result<Option<[(&'static str, String); 2]>, Failure> {
    let listed = target.cluster.spec.tls.clients.iter();
    let admins = listed.filter(|client| client.role == ClientRole::Admin).map(|client| client.name.as_str());
    let secrets: Api<Secret> = Api::namespaced(target.client.clone(), &target.namespace);
    let mut candidates = vec![names::PLUGIN_CLIENT];
    candidates.extend(admins);
    candidates.push(names::DEFAULT_CLIENT);
    for client in candidates {
        let name = names::client(&target.name, client);
        let data = match secrets.get(&name).await {
            Ok(secret) => secret.data.unwrap_or_default(),
            Err(kube::Error::Api(status)) if [FORBIDDEN, NOT_FOUND].contains(&status.code) => continue,
            Err(error) => return Err(Failure::api(format!("reading Secret {name}"), &error)),
        };
        let (Some(certificate), Some(key)) = (data.get("tls.crt"), data.get("tls.key")) else { continue };
        let write = |name: &str, content: &[u8]| {
            let file = folder.join(name);
            write_atomically(&file, content, Readers::Owner).map(|()| file.display().to_string())
        };
        let certificate = write("tls.crt", &certificate.0)?;
        let key = write("tls.key", &key.0)?;
        return Ok(Some([("DYNAMO_TLS_CERT", certificate), ("DYNAMO_TLS_KEY", key)]));
    }
    Ok(None)
}

/// Returns the advice for a user without credentials, or `None` if the nodes demand none.
pub fn note_if_needed(target: &Target) -> Option<String> {
    let variables = match target.cluster.spec.required_auth() {
        ClientAuth::None => return None,
        ClientAuth::Certificate => "DYNAMO_TLS_CERT and DYNAMO_TLS_KEY",
        ClientAuth::Token => "DYNAMO_TOKEN_FILE",
    };
    let secret = names::client(&target.name, names::PLUGIN_CLIENT);
    Some(format!(
        "note: the nodes demand credentials, and the Secret {secret} does not exist or you may not get it. Ask for \
         that right, or set {variables}"
    ))
}
