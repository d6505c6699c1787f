//! The nodes' ServiceAccount. It has no rights, because nodes do not talk to the API server. The token by which a
//! node identifies itself to the signer is valid for the signer only.

use dynamo_crd::names;
use k8s_openapi::api::core::v1::ServiceAccount;

use super::RenderInputs;

pub(super) fn nodes(inputs: &RenderInputs<'_>) -> ServiceAccount {
    ServiceAccount {
        metadata: inputs.metadata(names::node_account(&inputs.resource())),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    }
}
