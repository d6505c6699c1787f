//! What each role may do with many keys at once (docs/operating/SECURITY.md, "Who may do what").

use bytes::Bytes;
use dynamo_client::{CallerFiles, Client, Code, Config, Error, Put};
use dynamo_test_cluster::{
    cluster::TIMEOUT,
    nodes::Nodes,
    pki::{Authority, CLUSTER, Pki, Validity},
    scans::{bucket, first_page, numbered, record, rest_of},
};
use dynamo_tls::{Name, Role};
use dynamo_wire::v1::{Bucket, Coverage};
use serde_json::json;

/// Each role of a token, the same role of a certificate, and the calls that they allow.
const ROLES: [(&str, Option<Role>, &str); 6] = [
    ("read", None, "get"),
    ("client", Some(Role::Client), "get put"),
    ("list", None, "get list"),
    ("backup", Some(Role::Backup), "get list describe scan"),
    ("restore", Some(Role::Restore), "get put list describe scan store create"),
    ("admin", Some(Role::Admin), "get put list describe scan store create administer"),
];

fn token(role: &str) -> String {
    format!("{role}-token-0123456789")
}

async fn connect(nodes: &Nodes, caller: CallerFiles) -> Client {
    Client::connect(Config { tls: Some(caller), timeout: TIMEOUT, ..nodes.client_config() }).await.unwrap()
}

/// Makes each call, and returns those that succeed. The others must name the role that they need.
async fn allowed(nodes: &Nodes, caller: CallerFiles) -> String {
    let client = connect(nodes, caller).await;
    let records = client.records();
    let default = bucket("default");
    let made = Bucket { name: "made".to_owned(), ..Bucket::default() };
    let calls: [(&str, &str, Option<Error>); 8] = [
        ("get", "reads", client.get("", "k", None).await.err()),
        ("put", "client", client.put(Put::new("", "k", "v")).await.err()),
        ("list", "role `list`", records.list_keys("", Bytes::new()).next().await.err()),
        ("describe", "role `backup`", records.describe(Coverage::AllNodes).await.err()),
        ("scan", "role `backup`", records.scan(first_page(&default)).await.err()),
        ("store", "role `restore`", records.store(&default, vec![record("k", &[])], false).await.err()),
        ("create", "role `restore`", records.create(bucket("restored")).await.err()),
        ("administer", "administrator", client.create_bucket(made).await.err()),
    ];
    let mut allowed = Vec::new();
    for (call, needs, error) in calls {
        match error {
            None => allowed.push(call),
            Some(error) => assert!(error.code == Code::NotAllowed && error.message.contains(needs), "{call}: {error}"),
        }
    }
    allowed.join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_allows_its_calls_and_no_others() {
    let authority = Authority::new("ours");
    let pki = Pki::new(3, &authority);
    let tokens = ROLES.map(|(role, ..)| (role, token(role)));
    let tokens = pki.mount("tokens", &tokens.each_ref().map(|(role, token)| (*role, token.as_str())));
    let settings = pki.settings(&json!({ "client_auth": "token", "tokens_dir": tokens }));
    let nodes = Nodes::start_for(3, &settings, Some(pki.caller("boss")));

    for (name, role, calls) in ROLES {
        assert_eq!(allowed(&nodes, pki.bearer(Some(&token(name)))).await, calls, "a token of role {name}");
        let Some(role) = role else { continue };
        pki.give(name, authority.sign(&Name::new(CLUSTER, role, "job"), Validity::Now));
        assert_eq!(allowed(&nodes, pki.caller(name)).await, calls, "a certificate of role {name}");
    }
    let both = CallerFiles { token: pki.bearer(Some(&token("list"))).token, ..pki.caller("client") };
    assert_eq!(allowed(&nodes, both).await, "get put list");
    let delete = nodes.run_as(Some(&pki.caller("restore")), &["bucket", "delete", "restored", "--yes"]);
    super::refused(&delete, 2, "administrator");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_without_credentials_lists_nothing_and_a_removed_token_ends_its_listing() {
    let pki = Pki::new(3, &Authority::new("ours"));
    let tokens = pki.mount("tokens", &[("list", &token("list"))]);
    let mut settings = pki.settings(&json!({ "client_auth": "none", "tokens_dir": tokens }));
    // At this rate the listing would take half a minute.
    settings["background"] = json!({ "rate_min_bytes_per_s": 1024, "rate_max_bytes_per_s": 32_768, "compare_ms": 200 });
    let nodes = Nodes::start_for(3, &settings, Some(pki.caller("boss")));
    assert_eq!(allowed(&nodes, pki.bearer(None)).await, "get put");

    let boss = connect(&nodes, pki.caller("boss")).await.records();
    boss.store(&bucket("default"), numbered(1000, &"v".repeat(1000)), false).await.unwrap();
    let mut listing = connect(&nodes, pki.bearer(Some(&token("list")))).await.records().list_keys("", Bytes::new());
    listing.next().await.unwrap();
    pki.mount("tokens", &[("read", &token("list"))]);
    assert_eq!(rest_of(listing).await.unwrap_err().code, Code::NotAllowed);
}
