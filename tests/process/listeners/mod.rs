//! Holds all four listeners against the same refusals.

mod audit;
mod idle;
mod raw_client;

use dynamo_test_cluster::{
    nodes::Nodes,
    pki::{Authority, CLUSTER, Pki},
};
use futures_util::future::join_all;
use serde_json::{Value, json};

use self::raw_client::{LISTENERS, Listener, Put, RawClient, secret};

/// Three nodes with tokens and access keys of the same names, and a bucket and a table `things`.
struct Fixture {
    nodes: Nodes,
    client: RawClient,
    _pki: Pki,
}

const GOOD: Put<'_> = Put { who: Some("writer"), cluster: Some(CLUSTER), dataset: "things", key: "refused", bytes: 1 };

impl Fixture {
    async fn new(sections: &Value) -> Self {
        let pki = Pki::new(3, &Authority::new("ours"));
        let tokens = pki.mount("tokens", &[("read.reader", &secret("reader")), ("client.writer", &secret("writer"))]);
        let key = |who, rights| {
            format!("[{who}]\naws_access_key_id = {who}\naws_secret_access_key = {}\nread = *\n{rights}\n", secret(who))
        };
        let keys = pki.mount("keys", &[("all", &(key("reader", "") + &key("writer", "write = *\nmanage = *")))]);
        let mut settings = pki.settings(&json!({ "client_auth": "token", "tokens_dir": tokens }));
        settings["dynamodb"] = json!({ "listen": "$DYNAMODB", "keys_dir": keys });
        settings.as_object_mut().unwrap().extend(sections.as_object().unwrap().clone());
        let nodes = Nodes::start_for(3, &settings, Some(pki.caller("boss")));
        nodes.ok(&["bucket", "create", "things"]);
        let fixture = Self { client: RawClient::new(&nodes, &pki), nodes, _pki: pki };
        let table = json!({
            "TableName": "things", "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": [{ "AttributeName": "k", "KeyType": "HASH" }],
            "AttributeDefinitions": [{ "AttributeName": "k", "AttributeType": "S" }],
        });
        for listener in LISTENERS {
            fixture
                .until(listener, Put { key: "first", ..GOOD }, "ok", async || fixture.call("CreateTable", &table).await)
                .await;
        }
        fixture
    }

    async fn call(&self, operation: &str, parameters: &Value) -> Value {
        self.client.call("writer", operation, parameters).await
    }

    /// Repeats `before` and the put until that has this result. Returns the message.
    async fn until<T>(&self, listener: Listener, put: Put<'_>, result: &str, before: impl AsyncFn() -> T) -> String {
        let mut last = (String::new(), String::new());
        let repeat = async {
            while last.0 != result {
                before().await;
                last = self.client.put(listener, put).await;
            }
        };
        let is_in_time = tokio::time::timeout(dynamo_test_cluster::cluster::TIMEOUT, repeat).await.is_ok();
        assert!(is_in_time, "{listener:?} never says {result}, but {last:?}");
        last.1
    }

    /// Sends large puts until one is refused for its caller's share, while another caller's get has a response that
    /// `will_do`. Returns the refusal's name, and the put's key.
    async fn overload(&self, listener: Listener, will_do: fn(&Value) -> bool) -> (String, String) {
        let began = std::time::Instant::now();
        let mut rounds =
            (0..).map(|round| Vec::from_iter((0..40).map(|number| format!("{listener:?}-{round}-{number}"))));
        loop {
            assert!(began.elapsed() < dynamo_test_cluster::cluster::TIMEOUT, "{listener:?} refuses nothing, or all");
            let keys = rounds.next().unwrap();
            let puts = join_all(keys.iter().map(|key| self.client.put(listener, Put { key, bytes: 400_000, ..GOOD })));
            let get = json!({ "TableName": "things", "Key": { "k": { "S": "first" } } });
            let (results, other) = tokio::join!(puts, self.client.call("reader", "GetItem", &get));
            assert!(!other.to_string().contains("its share"), "{other}");
            let refused = results.into_iter().zip(keys).find(|(result, _)| result.1.contains("its share"));
            if let Some(((name, _), key)) = refused.filter(|_| will_do(&other)) {
                return (name, key);
            }
        }
    }

    async fn check_unwritten(&self, key: &str) {
        assert_eq!(self.nodes.run(&["get", key, "--bucket", "things", "-r", "3"]).status.code(), Some(1));
        let get = json!({ "TableName": "things", "Key": { "k": { "S": key } }, "ConsistentRead": true });
        assert_eq!(self.call("GetItem", &get).await, json!({}));
    }
}

/// What is wrong with a put, and what gRPC, frames, HTTP and the DynamoDB API call that. "-" skips a listener.
const REFUSALS: [(&str, Put<'_>, [&str; 4]); 6] = [
    (
        "no credentials",
        Put { who: None, ..GOOD },
        [
            "Unauthenticated NOT_ALLOWED",
            "Unauthenticated NOT_ALLOWED",
            "401 NOT_ALLOWED",
            "400 MissingAuthenticationTokenException",
        ],
    ),
    (
        "unknown credentials",
        Put { who: Some("stranger"), ..GOOD },
        [
            "Unauthenticated NOT_ALLOWED",
            "Unauthenticated NOT_ALLOWED",
            "401 NOT_ALLOWED",
            "400 UnrecognizedClientException",
        ],
    ),
    (
        "no right to write",
        Put { who: Some("reader"), ..GOOD },
        ["PermissionDenied NOT_ALLOWED", "NOT_ALLOWED", "403 NOT_ALLOWED", "400 AccessDeniedException"],
    ),
    // An SDK names no cluster.
    (
        "another cluster",
        Put { cluster: Some("other"), ..GOOD },
        ["FailedPrecondition OTHER_CLUSTER", "FailedPrecondition OTHER_CLUSTER", "409 OTHER_CLUSTER", "-"],
    ),
    (
        "no such bucket or table",
        Put { dataset: "missing", ..GOOD },
        ["NotFound UNKNOWN_BUCKET", "UNKNOWN_BUCKET", "404 UNKNOWN_BUCKET", "400 ResourceNotFoundException"],
    ),
    (
        "too large",
        Put { bytes: (1 << 20) + 1, ..GOOD },
        ["InvalidArgument INVALID_ARGUMENT", "INVALID_ARGUMENT", "413 INVALID_ARGUMENT", "400 ValidationException"],
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn every_listener_makes_the_same_refusals_and_writes_nothing() {
    let fixture = Fixture::new(&json!({})).await;
    for (wrong, put, names) in REFUSALS {
        for (listener, expected) in LISTENERS.into_iter().zip(names).filter(|(_, name)| *name != "-") {
            let (name, message) = fixture.client.put(listener, put).await;
            assert_eq!(name, expected, "{wrong} at {listener:?}: {message}");
            // DynamoDB's own texts do not say it.
            assert!(
                listener == Listener::DynamoDb || message.contains("nothing was"),
                "{wrong} at {listener:?}: {message}"
            );
        }
    }
    fixture.check_unwritten(GOOD.key).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_listener_refuses_an_overload_with_nothing_written_and_serves_other_callers() {
    // Eight calls may wait. A fast machine fills these places too, although no call would wait for too long there.
    let fixture = Fixture::new(&json!({ "limits": { "inflight": 16 } })).await;
    let names = ["ResourceExhausted OVERLOADED", "OVERLOADED", "503 OVERLOADED", "400 ThrottlingException"];
    for (listener, expected) in LISTENERS.into_iter().zip(names) {
        let (name, key) = fixture.overload(listener, |get| get["Item"].is_object()).await;
        assert_eq!(name, expected);
        fixture.until(listener, Put { key: "after", ..GOOD }, "ok", async || ()).await;
        fixture.check_unwritten(&key).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_that_waits_too_long_for_its_turn_is_refused() {
    let fixture = Fixture::new(&json!({})).await;
    fixture.nodes.kill("node-1");
    fixture.nodes.restart_with("node-1", &["--set", "timeouts.request_ms=20", "--set", "timeouts.replica_ms=20"]);
    // This listener has room for all waiting calls, so only their time can run out.
    assert_eq!(fixture.overload(Listener::Frames, |_| true).await.0, "OVERLOADED");
}
