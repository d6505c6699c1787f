//! Whether a cluster admits clients without credentials, and the rules that keep it from doing so by accident.
//!
//! A cluster is closed unless `spec.clients.anonymous` is true. Release 0.5 had open defaults, and applications may
//! rely on them. So a cluster of that release keeps them until its owner sets this field.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    ClientAuth, DynamoCluster, DynamoClusterSpec,
    rules::{Check, on_change},
};

/// Who may use a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Access {
    /// Each client needs credentials.
    Closed,
    /// Clients of buckets need none.
    Anonymous,
    /// The same for a cluster of release 0.5 that was never closed. Its NetworkPolicy still admits all by default.
    Open,
    /// A cluster of release 0.5 whose owner has not chosen yet. It is as open as it was.
    Undecided,
}

impl DynamoCluster {
    /// Who may use this cluster. The operator records the result in `status.access`.
    pub fn access(&self) -> Access {
        let recorded = match &self.status {
            Some(status) if status.access.is_some() => status.access,
            // Only an operator of release 0.5 writes the name without the access.
            Some(status) if status.cluster_name.is_some() => Some(Access::Undecided),
            _ => None,
        };
        match (self.spec.clients.anonymous, recorded) {
            (Some(false), _) => Access::Closed,
            (Some(true), Some(Access::Undecided | Access::Open)) => Access::Open,
            (Some(true), _) => Access::Anonymous,
            // The API server has stored the former default. It refuses that value in a new resource.
            (None, _) if self.spec.tls.client_auth == ClientAuth::None => Access::Undecided,
            (None, Some(Access::Undecided)) if self.spec.has_open_defaults() => Access::Undecided,
            (None, _) => Access::Closed,
        }
    }
}

impl DynamoClusterSpec {
    /// The credentials that the nodes demand at the clients' port.
    pub fn required_auth(&self) -> ClientAuth {
        if self.clients.anonymous == Some(true) { ClientAuth::None } else { self.tls.client_auth }
    }

    /// Whether release 0.5 opens a port to all namespaces, or puts a key into the connection Secret, for this spec.
    fn has_open_defaults(&self) -> bool {
        let api = self.dynamodb.as_ref();
        let lacks_a_list = self.clients.allow_from.is_none() || api.is_some_and(|api| api.allow_from.is_none());
        (self.network_policies && lacks_a_list) || api.is_some_and(|api| !api.generated_keys.is_empty())
    }
}

/// A stored cluster of release 0.5 is exempt, so that it takes edits until its owner has chosen.
pub const ANONYMOUS_IS_ASKED_FOR: Check = on_change(
    "anonymous is asked for",
    ".clients.anonymous",
    "(self.tls.mode != 'Plaintext' && self.tls.clientAuth != 'None') || (has(self.clients.anonymous) \
     ? self.clients.anonymous \
     : oldSelf.hasValue() && oldSelf.value().tls.clientAuth == 'None' && !has(oldSelf.value().clients.anonymous))",
    "with tls.mode Plaintext or tls.clientAuth None, each client that reaches the cluster can read and write without \
     credentials: use TLS with tls.clientAuth Certificate, or ask for that with clients.anonymous: true",
);

/// `kubectl replace` with an old manifest would fill in the new default, and cut all clients off.
pub const CLOSING_IS_ASKED_FOR: Check = on_change(
    "closing is asked for",
    ".clients.anonymous",
    "oldSelf.tls.clientAuth != 'None' || self.tls.clientAuth != 'Certificate' || has(self.clients.anonymous)",
    "tls.clientAuth would change from None to Certificate, its default, which cuts off all clients without \
     credentials: set clients.anonymous to false if they all have some, or to true to go on admitting them",
);

/// A Service that a cluster of release 0.5 already has may stay.
pub const ANONYMOUS_STAYS_INSIDE: Check = on_change(
    "anonymous stays inside",
    ".clients.serviceType",
    "self.clients.serviceType == 'ClusterIP' || \
     !(self.tls.clientAuth == 'None' || (has(self.clients.anonymous) && self.clients.anonymous)) || \
     (oldSelf.hasValue() && oldSelf.value().clients.serviceType == self.clients.serviceType && \
     (oldSelf.value().tls.clientAuth == 'None' || \
     (has(oldSelf.value().clients.anonymous) && oldSelf.value().clients.anonymous)))",
    "clients outside Kubernetes could read and write without credentials: close the cluster with clients.anonymous: \
     false and tls.clientAuth Certificate, or leave clients.serviceType out",
);

/// The DynamoDB API always demands an access key, but a signature does not encrypt.
pub const PLAINTEXT_STAYS_INSIDE: Check = on_change(
    "plaintext stays inside",
    ".dynamodb.service",
    "self.tls.mode != 'Plaintext' || !has(self.dynamodb) || has(self.dynamodb.certificateSecretName) || \
     !has(self.dynamodb.service) || self.dynamodb.service.type == 'ClusterIP' || \
     (oldSelf.hasValue() && has(oldSelf.value().dynamodb) && has(oldSelf.value().dynamodb.service) && \
     !has(oldSelf.value().dynamodb.certificateSecretName) && \
     oldSelf.value().dynamodb.service.type == self.dynamodb.service.type)",
    "items would leave Kubernetes unencrypted: set dynamodb.certificateSecretName, or give dynamodb.service the type \
     ClusterIP",
);

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn access(spec: &Value, status: &Value) -> Access {
        let resource = json!({"metadata": {"name": "shop"}, "spec": spec, "status": status});
        serde_json::from_value::<DynamoCluster>(resource).unwrap().access()
    }

    fn recorded(access: Access) -> Value {
        json!({"clusterName": "prod/shop/1a2b3c4d", "access": access})
    }

    #[test]
    fn a_new_cluster_is_closed_unless_it_asks_for_anonymous_clients() {
        for status in [Value::Null, json!({"observedGeneration": -1}), recorded(Access::Closed)] {
            for spec in [json!({}), json!({"dynamodb": {}}), json!({"tls": {"clientAuth": "Token"}})] {
                assert_eq!(access(&spec, &status), Access::Closed, "{spec} {status}");
            }
            assert_eq!(access(&json!({"clients": {"anonymous": true}}), &status), Access::Anonymous);
        }
        assert_eq!(DynamoClusterSpec::default().required_auth(), ClientAuth::Certificate);
    }

    #[test]
    fn a_cluster_of_0_5_is_undecided_until_its_owner_chooses() {
        for status in [json!({"clusterName": "prod/shop/1a2b3c4d"}), recorded(Access::Undecided)] {
            for auth in ["None", "Certificate", "Token"] {
                assert_eq!(access(&json!({"tls": {"clientAuth": auth}}), &status), Access::Undecided, "{auth}");
            }
            assert_eq!(access(&json!({"clients": {"anonymous": false}}), &status), Access::Closed);
            assert_eq!(access(&json!({"clients": {"anonymous": true}}), &status), Access::Open);
        }
        assert_eq!(access(&json!({"tls": {"clientAuth": "None"}}), &Value::Null), Access::Undecided);
    }

    #[test]
    fn a_choice_lasts_and_removing_the_field_closes() {
        assert_eq!(access(&json!({"clients": {"anonymous": true}}), &recorded(Access::Open)), Access::Open);
        for before in [Access::Closed, Access::Anonymous, Access::Open] {
            assert_eq!(access(&json!({}), &recorded(before)), Access::Closed, "{before:?}");
        }
    }

    #[test]
    fn a_cluster_of_0_5_that_relies_on_no_open_default_has_nothing_to_decide() {
        let status = json!({"clusterName": "prod/shop/1a2b3c4d"});
        let with = |api: Value| access(&json!({"clients": {"allowFrom": []}, "dynamodb": api}), &status);
        assert_eq!(with(json!({"generatedKeys": [], "allowFrom": []})), Access::Closed);
        assert_eq!(with(json!({"allowFrom": []})), Access::Undecided);
        assert_eq!(with(json!({"generatedKeys": []})), Access::Undecided);
    }
}
