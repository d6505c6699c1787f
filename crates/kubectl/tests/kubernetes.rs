//! Runs the plugin against a real API server. The test writes what an operator and the kubelets would.

use std::{path::Path, process::Stdio, time::Duration};

use dynamo_crd::{backup_definitions, declared_definitions, definition_yaml_value, names};
use dynamo_test_apiserver::{ADMIN, ControlPlane, Controllers};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::MicroTime, jiff::Timestamp};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
    process::Command,
    time::{sleep, timeout},
};

const TIMEOUT: Duration = Duration::from_secs(60);
const OURS: &str = "dynamo-k8s.io/v1alpha1";
const RBAC: &str = "rbac.authorization.k8s.io/v1";

/// Applies an object and its status. It tries again, because a new kind is served a moment later.
async fn apply(client: &Client, version: &str, kind: &str, mut object: Value) {
    object["apiVersion"] = json!(version);
    object["kind"] = json!(kind);
    let (group, version) = version.rsplit_once('/').unwrap_or(("", version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    let api: Api<DynamicObject> = match object["metadata"]["namespace"].as_str() {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    };
    let name = object["metadata"]["name"].as_str().unwrap();
    let params = PatchParams::apply("test").force();
    let applied = async {
        while let Err(error) = api.patch(name, &params, &Patch::Apply(&object)).await {
            assert!(matches!(&error, kube::Error::Api(status) if status.code == 404), "{kind}: {error}");
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(TIMEOUT, applied).await.expect(kind);
    if let Some(mut status) = object.get("status").cloned() {
        // Removes the default of a new resource.
        status["observedGeneration"] = Value::Null;
        api.patch_status(name, &PatchParams::default(), &Patch::Merge(json!({"status": status}))).await.unwrap();
    }
}

fn named(name: &str) -> Value {
    json!({"name": name, "namespace": "default"})
}

fn conditions(kind: &str, status: &str, reason: &str, message: &str) -> Value {
    let at = "2026-01-01T00:00:00Z";
    json!([{"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": at}])
}

async fn set_pod(client: &Client, ready: &str) {
    let pod = json!({
        "metadata": {"name": "shop-a-0", "namespace": "default", "labels": names::selector("shop")},
        "spec": {"containers": [{"name": "node", "image": "node"}]},
        "status": {"conditions": [{"type": "Ready", "status": ready}]},
    });
    apply(client, "v1", "Pod", pod).await;
}

async fn renew(client: &Client, second: i64) {
    let spec = json!({"holderIdentity": "one", "renewTime": MicroTime(Timestamp::from_second(second).unwrap())});
    let lease = json!({"metadata": {"name": "operator", "namespace": "kube-system"}, "spec": spec});
    apply(client, "coordination.k8s.io/v1", "Lease", lease).await;
}

/// A settled cluster of one node, and a user `nina` who may look at its namespace only.
async fn prepare(client: &Client) {
    for definition in backup_definitions().into_iter().chain(declared_definitions()).chain([definition_yaml_value()]) {
        apply(client, "apiextensions.k8s.io/v1", "CustomResourceDefinition", definition).await;
    }
    let rules = json!([{"apiGroups": ["", "dynamo-k8s.io"], "resources": ["*"], "verbs": ["get", "list"]}]);
    apply(client, RBAC, "Role", json!({"metadata": named("view"), "rules": rules})).await;
    let binding = json!({"metadata": named("view"), "subjects": [{"kind": "User", "name": "nina"}],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "view"}});
    apply(client, RBAC, "RoleBinding", binding).await;
    apply(client, "v1", "ServiceAccount", json!({"metadata": named("default")})).await;
    set_pod(client, "True").await;
    let status = json!({
        "summary": "settled", "operator": "kube-system/operator",
        "conditions": conditions("Degraded", "False", "AllServe", "all nodes serve"),
        "nodes": [{"name": "shop-a-0", "zone": "a", "state": "Serving"}],
    });
    apply(client, OURS, "DynamoCluster", json!({"metadata": named("shop"), "spec": {}, "status": status})).await;
}

/// What a command prints to standard output and to standard error.
async fn plugin(user: &Path, line: &str) -> (String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kubectl-dynamo"));
    command.arg("--kubeconfig").arg(user).args(["-n", "default"]).args(line.split(' ')).kill_on_drop(true);
    let output = timeout(TIMEOUT, command.output()).await.expect(line).unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{line}: {err}");
    (out, err)
}

#[tokio::test]
async fn the_plugin_says_when_the_status_is_old_and_when_a_backup_has_failed() {
    let plane = ControlPlane::start(Controllers::None).await;
    let client = plane.admin();
    let admin = plane.kubeconfig(ADMIN, Some("system:masters"));
    let nina = plane.kubeconfig("nina", None);
    prepare(&client).await;
    let (out, _) = plugin(&admin, "why").await;
    assert!(out.starts_with("warning: the status is old: no operator works"), "{out}");
    assert!(!out.contains("nothing waits"), "{out}");

    // An operator works, and its clock is years behind.
    renew(&client, 1_000_000_000).await;
    let operator = async {
        for second in 1_000_000_001..2_000_000_000 {
            renew(&client, second).await;
            sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        () = operator => unreachable!("it works for ever"),
        output = plugin(&admin, "why") => assert_eq!(output, ("nothing waits: settled\n".to_owned(), String::new())),
    }

    renew(&client, 1_000_000_000).await;
    let run = async |line| plugin(&admin, line).await.0;
    let (status, plan, backups, json) = tokio::join!(run("status"), run("plan"), run("backups"), run("status -o json"));
    let since = "no operator in namespace kube-system has worked since 2001-09-09T01:46:40Z";
    for out in [status, plan, backups] {
        assert!(out.starts_with(&format!("warning: the status is old: {since}")), "{out}");
    }
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["stale"], since);

    let (out, err) = plugin(&nina, "status").await;
    assert!(out.starts_with("shop: settled") && err.contains("you may not get Lease operator"), "{out}{err}");
    set_pod(&client, "False").await;
    let (out, _) = plugin(&nina, "status").await;
    assert!(out.starts_with("warning: the status is old") && out.contains("not ready: shop-a-0"), "{out}");
    set_pod(&client, "True").await;

    names_failed_backups(&client, &nina).await;
}

#[tokio::test]
async fn why_does_not_say_that_nothing_waits_while_the_operator_works() {
    let plane = ControlPlane::start(Controllers::None).await;
    let client = plane.admin();
    prepare(&client).await;
    let status = json!({"summary": "growing", "conditions": conditions("Ready", "False", "Acting", "growing")});
    apply(&client, OURS, "DynamoCluster", json!({"metadata": named("shop"), "spec": {}, "status": status})).await;
    assert_eq!(plugin(&plane.kubeconfig("nina", None), "why").await.0, "under way: growing\n");
}

async fn names_failed_backups(client: &Client, user: &Path) {
    let mut spec = json!({"cluster": "shop", "destination": {"volume": {"claimName": "nfs"}}});
    let backup = async |name: &str, phase: &str| {
        let status = json!({"phase": phase, "conditions": conditions("Complete", "False", "Any", "no room")});
        apply(client, OURS, "DynamoBackup", json!({"metadata": named(name), "spec": spec, "status": status})).await;
        plugin(user, "why").await.0
    };
    assert_eq!(backup("first", "Pending").await, "the backup first waits: no room\n");
    assert_eq!(backup("first", "Failed").await, "the last backup, first, has failed: no room\n");
    assert_eq!(backup("second", "Completed").await, "nothing waits: settled\n");
    spec["schedule"] = json!("@daily");
    let status = json!({"conditions": conditions("BackedUp", "False", "JobFailed", "no room")});
    let schedule = json!({"metadata": named("nightly"), "spec": spec, "status": status});
    apply(client, OURS, "DynamoBackupSchedule", schedule).await;
    assert_eq!(plugin(user, "why").await.0, "BackedUp of schedule nightly is False: no room\n");
}

#[tokio::test]
async fn the_plugin_lists_tables_and_keys_and_names_those_that_need_a_person() {
    let plane = ControlPlane::start(Controllers::None).await;
    let client = plane.admin();
    let nina = plane.kubeconfig("nina", None);
    prepare(&client).await;
    let spec = json!({"cluster": "shop", "keySchema": [{"attributeName": "id", "keyType": "HASH"}],
        "attributeDefinitions": [{"attributeName": "id", "attributeType": "S"}]});
    let status = json!({"itemCount": 12, "tableSizeBytes": 340, "backfill": "25%",
        "globalSecondaryIndexes": [{"indexName": "by-city", "indexStatus": "CREATING", "itemCount": 3}],
        "conditions": conditions("Ready", "False", "Backfilling", "the nodes fill by-city")});
    apply(&client, OURS, "DynamoTable", json!({"metadata": named("users"), "spec": spec, "status": status})).await;
    for (name, cluster) in [("web", "shop"), ("of-another", "billing")] {
        let status = json!({"conditions": conditions("Ready", "False", "NameIsTaken", "rename it")});
        let key = json!({"metadata": named(name), "spec": {"cluster": cluster, "read": ["users"]}, "status": status});
        apply(&client, OURS, "DynamoAccessKey", key).await;
    }
    let rows = async |line| {
        let words = |row: &str| Vec::from_iter(row.split_whitespace()).join(" ");
        Vec::from_iter(plugin(&nina, line).await.0.lines().skip(1).map(words))
    };
    let table = "users users 12 340 by-city(25%) Retain Backfilling";
    assert_eq!(rows("tables").await, [table, "", "users: the nodes fill by-city"]);
    assert_eq!(rows("keys").await, ["web web - users - - - NameIsTaken", "", "web: rename it"]);
    let listed: Value = serde_json::from_str(&plugin(&nina, "tables -o json").await.0).unwrap();
    assert_eq!(listed["tables"][0]["status"]["itemCount"], 12);
    assert_eq!(plugin(&nina, "why").await.0, "DynamoAccessKey web: rename it\n");
}

/// The certificate that `forward` hands to other programs, or else its note. It must leave no file when it is stopped.
async fn forwarded_certificate(user: &Path) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kubectl-dynamo"));
    command.arg("--kubeconfig").arg(user).args(["-n", "default", "forward", "--port", "0"]).kill_on_drop(true);
    let files = tempfile::tempdir().unwrap();
    let mut child = command.env("TMPDIR", files.path()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let output = BufReader::new(child.stdout.take().unwrap());
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
    let certificate = async {
        let mut lines = output.lines();
        loop {
            let line = lines.next_line().await.unwrap().expect("the plugin has ended");
            if let Some(file) = line.strip_prefix("export DYNAMO_TLS_CERT=") {
                return std::fs::read_to_string(file).unwrap();
            }
        }
    };
    let first = async {
        tokio::select! {
            certificate = certificate => certificate,
            note = notes.next_line() => note.unwrap().unwrap(),
        }
    };
    let first = timeout(TIMEOUT, first).await.unwrap();
    let ended = Command::new("sh").args(["-c", &format!("kill {}", child.id().unwrap())]).status().await.unwrap();
    assert!(ended.success());
    timeout(TIMEOUT, child.wait()).await.unwrap().unwrap();
    assert_eq!(std::fs::read_dir(files.path()).unwrap().count(), 0, "a key was left in a file");
    first
}

#[tokio::test]
async fn the_plugin_shows_the_best_certificate_that_its_user_may_read() {
    let plane = ControlPlane::start(Controllers::None).await;
    let client = plane.admin();
    prepare(&client).await;
    apply(&client, "v1", "ConfigMap", json!({"metadata": named("shop-trust"), "data": {"ca.crt": "authority"}})).await;
    let admin = plane.kubeconfig(ADMIN, Some("system:masters"));
    let note = forwarded_certificate(&admin).await;
    assert!(note.contains("demand credentials") && note.contains("shop-client-kubectl"), "{note}");

    for name in ["shop-client-kubectl", "shop-client-default"] {
        let secret = json!({"metadata": named(name), "stringData": {"tls.crt": name, "tls.key": "key"}});
        apply(&client, "v1", "Secret", secret).await;
    }
    assert_eq!(forwarded_certificate(&admin).await, "shop-client-kubectl");

    let rules = json!([
        {"apiGroups": ["", "dynamo-k8s.io"], "resources": ["pods", "configmaps", "dynamoclusters"],
            "verbs": ["get", "list"]},
        {"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["shop-client-default"], "verbs": ["get"]},
    ]);
    apply(&client, RBAC, "Role", json!({"metadata": named("view"), "rules": rules})).await;
    let nina = plane.kubeconfig("nina", None);
    // The API server learns of a changed role a moment later.
    let narrowed = async { while forwarded_certificate(&nina).await != "shop-client-default" {} };
    timeout(TIMEOUT, narrowed).await.expect("the certificate of a client");
}

/// A proxy that leads each `CONNECT` to this address.
async fn proxy_to(server: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            let mut caller = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                assert_ne!(caller.read_line(&mut head).await.unwrap(), 0);
            }
            assert!(head.starts_with("CONNECT api.test:6443 "), "{head}");
            caller.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let mut server = TcpStream::connect(&server).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut caller, &mut server).await });
        }
    });
    address
}

#[tokio::test]
async fn the_plugin_uses_https_proxy_as_kubectl_does() {
    let plane = ControlPlane::start(Controllers::None).await;
    prepare(&plane.admin()).await;
    let direct = plane.kubeconfig(ADMIN, Some("system:masters"));
    let mut config: Value = std::fs::read_to_string(&direct).unwrap().parse().unwrap();
    let cluster = &mut config["clusters"][0]["cluster"];
    let proxy = proxy_to(cluster["server"].as_str().unwrap().replace("https://", "")).await;
    cluster["server"] = json!("https://api.test:6443");
    cluster["tls-server-name"] = json!("127.0.0.1");
    let distant = direct.with_extension("distant");
    std::fs::write(&distant, config.to_string()).unwrap();
    // The proxy fails the test at a request for loopback.
    for (kubeconfig, url) in
        [(&direct, format!("http://{proxy}")), (&distant, format!("http://{proxy}")), (&distant, proxy)]
    {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kubectl-dynamo"));
        command.env("HTTPS_PROXY", url).env("NO_PROXY", "127.0.0.1").arg("--kubeconfig").arg(kubeconfig);
        let output = timeout(TIMEOUT, command.args(["-n", "default", "why"]).output()).await.unwrap().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
