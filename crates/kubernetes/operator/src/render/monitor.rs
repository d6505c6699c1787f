//! The ServiceMonitor, which tells the Prometheus operator where metrics are.
//!
//! Without TLS they are on the HTTP port. With TLS they are on the clients' port, for clients that may see them
//! (docs/operating/SECURITY.md).

use dynamo_crd::{ClientAuth, TlsMode, names};
use serde_json::{Value, json};

use super::{LABEL_SERVICE, RenderInputs, TRUST_KEY};

pub(super) fn monitor(inputs: &RenderInputs<'_>) -> Value {
    let cluster = inputs.resource();
    let mut selector = names::selector(&cluster);
    selector.insert(LABEL_SERVICE.to_owned(), "nodes".to_owned());
    let mut metadata = inputs.metadata(cluster);
    // The operator's own come last, so they win.
    let labels = inputs.cluster.spec.service_monitor_labels.clone().into_iter();
    metadata.labels = Some(labels.chain(metadata.labels.unwrap_or_default()).collect());
    json!({
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "ServiceMonitor",
        "metadata": metadata,
        "spec": {
            "selector": {"matchLabels": selector},
            "endpoints": [endpoint(inputs)],
            "podTargetLabels": [names::LABEL_CLUSTER, names::LABEL_ZONE],
        },
    })
}

fn endpoint(inputs: &RenderInputs<'_>) -> Value {
    let cluster = inputs.resource();
    let tls = &inputs.cluster.spec.tls;
    let authorities = match tls.mode {
        TlsMode::Plaintext => return json!({"port": "http", "path": "/metrics", "scheme": "http"}),
        TlsMode::OperatorCA => json!({"configMap": {"name": names::trust(&cluster), "key": TRUST_KEY}}),
        TlsMode::Secret => json!({"secret": {"name": tls.secret_name, "key": "ca.crt"}}),
    };
    let host = format!("{}.{}.svc", names::client_service(&cluster), inputs.namespace());
    let mut endpoint = json!({
        "port": "client",
        "path": "/metrics",
        "scheme": "https",
        "tlsConfig": {"ca": authorities, "serverName": host},
    });
    match inputs.cluster.spec.required_auth() {
        ClientAuth::None => {}
        ClientAuth::Token => {
            let credentials = json!({"name": tls.tokens_secret_name, "key": "metrics"});
            endpoint["authorization"] = json!({"type": "Bearer", "credentials": credentials});
        }
        ClientAuth::Certificate => {
            let secret = names::metrics(&cluster);
            endpoint["tlsConfig"]["cert"] = json!({"secret": {"name": secret, "key": "tls.crt"}});
            endpoint["tlsConfig"]["keySecret"] = json!({"name": secret, "key": "tls.key"});
        }
    }
    endpoint
}
