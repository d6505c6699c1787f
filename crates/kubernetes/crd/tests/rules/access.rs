//! The test cases for the rules about anonymous clients. `undecided.rs` has those for stored clusters.

use dynamo_crd::rules::{
    ANONYMOUS_IS_ASKED_FOR as ASKED, ANONYMOUS_STAYS_INSIDE as INSIDE, CLOSING_IS_ASKED_FOR as CLOSING,
    CONFIG_OF_OTHERS, PLAINTEXT_STAYS_INSIDE as ENCRYPTED,
};
use serde_json::{Value, json};

use crate::cases::{Case, change, new};

pub fn cases() -> Vec<Case> {
    let none = || json!({ "tls": { "clientAuth": "None" }, "clients": { "anonymous": true } });
    let exposed = |anonymous: bool| json!({ "clients": { "serviceType": "LoadBalancer", "anonymous": anonymous } });
    let plaintext =
        |api: Value| json!({ "tls": { "mode": "Plaintext" }, "clients": { "anonymous": true }, "dynamodb": api });
    let outside = || json!({ "service": { "type": "LoadBalancer" } });
    let encrypted = || json!({ "service": { "type": "LoadBalancer" }, "certificateSecretName": "public" });
    vec![
        new("the former default", json!({ "tls": { "clientAuth": "None" } })).breaks(ASKED),
        new("plaintext alone", json!({ "tls": { "mode": "Plaintext" } })).breaks(ASKED),
        new("closed plaintext", json!({ "tls": { "mode": "Plaintext" }, "clients": { "anonymous": false } }))
            .breaks(ASKED),
        change("a closed cluster is opened", json!({}), json!({ "tls": { "clientAuth": "None" } })).breaks(ASKED),
        change("it is opened on request", json!({}), none()).keeps(&[ASKED, CLOSING]),
        change("a manifest loses both keys", none(), json!({})).breaks(CLOSING),
        change("it is closed on request", none(), json!({ "clients": { "anonymous": false } })).keeps(&[CLOSING]),
        new("a load balancer for all", exposed(true)).breaks(INSIDE),
        change("a load balancer is added", json!({ "clients": { "anonymous": true } }), exposed(true)).breaks(INSIDE),
        change("a load balancer is opened", exposed(false), exposed(true)).breaks(INSIDE),
        new("a load balancer with credentials", exposed(false)).keeps(&[INSIDE]),
        new("only the API is outside", json!({ "clients": { "anonymous": true }, "dynamodb": outside() }))
            .keeps(&[INSIDE, ENCRYPTED]),
        new("the API without keys", json!({ "dynamodb": {}, "config": { "dynamodb.auth": "none" } }))
            .breaks(CONFIG_OF_OTHERS),
        new("the API is outside in plaintext", plaintext(outside())).breaks(ENCRYPTED),
        change("it gets there later", plaintext(json!({})), plaintext(outside())).breaks(ENCRYPTED),
        change("it loses its certificate", plaintext(encrypted()), plaintext(outside())).breaks(ENCRYPTED),
        new("it is inside", plaintext(json!({ "service": {} }))).keeps(&[ENCRYPTED]),
    ]
}
