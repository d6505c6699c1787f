//! What the commands say when a gateway in front of the API fails.

use std::sync::atomic::{AtomicU32, Ordering};

use dynamo_test_cluster::user::{KEY, SECRET};
use serde_json::json;

use super::mock::Mock;

#[test]
fn a_write_that_a_gateway_may_have_passed_on_is_neither_repeated_nor_denied() {
    for status in [408, 502, 504] {
        let gateway = Mock::start(move |head| {
            if head.contains("DescribeTable") {
                (200, json!({"Table": {"TableName": "things", "DeletionProtectionEnabled": true}}).to_string())
            } else {
                (status, "<html>".to_owned())
            }
        });
        let user = gateway.user().with_keys(KEY, SECRET);
        for (line, operation, fate) in [
            ("table update things --no-protect", "UpdateTable", "read it again. See `dynamo table describe`"),
            ("sql DELETE;DELETE", "ExecuteStatement", "read it again. This was statement 1 of 2. Those before it"),
        ] {
            user.start(line).ends(3, &format!("status {status}: the change may or may not have been made; {fate}"));
            assert_eq!(gateway.take().matches(operation).count(), 1, "{line}");
        }
    }
}

#[test]
fn a_write_that_a_gateway_throttles_is_repeated() {
    let calls = AtomicU32::new(0);
    let gateway = Mock::start(move |_| match calls.fetch_add(1, Ordering::Relaxed) {
        0..2 => (429, String::new()),
        _ => (200, json!({"Items": []}).to_string()),
    });
    gateway.user().with_keys(KEY, SECRET).ok("sql DELETE");
    assert_eq!(gateway.take().matches("ExecuteStatement").count(), 3);
}
