//! Signature Version 4. `tests/sdk` checks it with the signatures of real SDKs.

use std::time::Duration;

use dynamo_dynamodb_server::signature::{Secret, Sender, Service, Signed};

use crate::memory::START_SECONDS;

const HEADERS: &str = "host: node:1
x-amz-date: 20270115T080000Z
x-amz-target: DynamoDB_20120810.ListTables
x-note:  a   b
x-note: c
authorization: AWS4-HMAC-SHA256 Credential=app/20270115/here/dynamodb/aws4_request, \
    SignedHeaders=host;x-amz-date;x-amz-target;x-note, \
    Signature=9d3aa6a3fe6fae385bc5965c4027db2749988e1739131e195b4e06392abfbb92";

/// The key and the region, or the error.
fn check(headers: &str, body: &str, secret: &str, seconds: u64) -> String {
    check_with(headers, body, &Secret::new(secret.to_owned()), seconds)
}

fn check_with(headers: &str, body: &str, secret: &Secret, seconds: u64) -> String {
    let headers = headers.lines().filter_map(|line| line.split_once(": "));
    let request = headers.fold(http::Request::post("/"), |request, (name, value)| request.header(name, value));
    let parts = request.body(()).unwrap().into_parts().0;
    let verified = Signed::parse(&parts).and_then(|signed| {
        signed.verify(Service::DynamoDb, &parts, body.as_bytes(), secret, seconds * 1000)?;
        Ok(format!("{} {}", signed.key_id(), signed.region()))
    });
    verified.unwrap_or_else(|error| error.to_string())
}

#[test]
fn a_call_with_a_session_token_is_signed_as_botocore_signs_it() {
    let sender = Sender { key_id: "app", region: "eu-west-1", token: Some("session/+=") };
    let now = Duration::from_secs(START_SECONDS);
    let headers =
        Secret::new("secret".to_owned()).sign_as(sender, "node:1", "/", "DynamoDB_20120810.ListTables", b"{}", now);
    let headers = String::from_iter(headers.iter().map(|(name, value)| format!("{name}: {value}\n")));
    assert!(headers.contains("Signature=1582b691fcc9f738a9fd243052777e615830df5793841dd4ae36832d7e8697d1"));
    assert_eq!(check(&headers, "{}", "secret", START_SECONDS), "app eu-west-1");
}

#[test]
fn the_host_may_be_signed_without_its_port() {
    let now = Duration::from_secs(START_SECONDS);
    for (signed, sent, text) in [
        ("node", "node:8000", "app "),
        ("::1", "[::1]:8000", "app "),
        ("other", "node:8000", "does not match"),
        ("node:8001", "node:8000", "does not match"),
    ] {
        let headers = Secret::new("secret".to_owned()).sign("app", signed, "DynamoDB_20120810.ListTables", b"{}", now);
        let line = |(name, value): &(&str, String)| format!("{name}: {}\n", if *name == "host" { sent } else { value });
        let result = check(&String::from_iter(headers.iter().map(line)), "{}", "secret", START_SECONDS);
        assert!(result.contains(text), "{signed}: {result}");
    }
}

#[test]
fn a_signature_holds_for_fifteen_minutes_each_way() {
    for (offset, text) in [(-901, "not yet current"), (-900, "app here"), (900, "app here"), (901, "expired")] {
        let result = check(HEADERS, "{}", "secret", START_SECONDS.saturating_add_signed(offset));
        assert!(result.contains(text), "{result}");
    }
}

#[test]
fn a_changed_request_is_refused() {
    assert!(check(HEADERS, "{ }", "secret", START_SECONDS).contains("does not match"));
    assert!(check(HEADERS, "{}", "other", START_SECONDS).contains("does not match"));
    for (old, new, text) in [
        ("ListTables", "DeleteTable", "does not match"),
        ("node:1", "node:2", "does not match"),
        ("authorization", "other", "MissingAuthenticationTokenException"),
        ("Signature=", "Other=", "requires 'Signature'"),
        ("/here", "", "IncompleteSignatureException"),
        ("0115T", "1315T", "ISO-8601"),
        ("/20270115", "/20270114", "Credential scope"),
        ("/dynamodb", "/s3", "correct service"),
        (";x-amz-target", "", "must be a 'SignedHeader'"),
        (";x-note", ";x-note;x-note", "distinct"),
    ] {
        let result = check(&HEADERS.replace(old, new), "{}", "secret", START_SECONDS);
        assert!(result.contains(text), "{old}: {result}");
    }
    for end in 0..HEADERS.len() {
        assert!(check(&HEADERS[..end], "{}", "secret", START_SECONDS).contains("Exception"));
    }
}

#[test]
fn the_fields_may_stand_between_commas_or_spaces() {
    for headers in [HEADERS.replace(", ", " "), HEADERS.replace(", ", ","), HEADERS.replacen(", ", "  ", 1)] {
        assert_eq!(check(&headers, "{}", "secret", START_SECONDS), "app here", "{headers}");
    }
    assert_eq!(check(&HEADERS.replace("=app", "=my app"), "{}", "secret", START_SECONDS), "my app here");
}

#[test]
fn a_date_of_rfc_2822_is_signed_in_the_basic_format() {
    let headers = "host: node:1\nx-amz-target: DynamoDB_20120810.ListTables\nauthorization: AWS4-HMAC-SHA256 \
        Credential=app/20270115/here/dynamodb/aws4_request, SignedHeaders=host;x-amz-target, \
        Signature=0f28b9fa934e15cd80e298535e9fa0005f3d25ed1c4d023ec77f9e0e456a6fd5";
    for (date, text) in [
        ("Fri, 15 Jan 2027 08:00:00 GMT", "app here"),
        ("Fri, 15 Jan 2027 08:00:00 -0000", "app here"),
        ("Thu, 14 Jan 2027 23:00:00 -0900", "app here"),
        ("Fri, 15 Jan 2027 08:00:01 GMT", "does not match"),
        ("Fri, 15 Jan 2027 09:00:00 GMT", "not yet current"),
        ("Fri, 31 Dec 9999 23:59:59 -2359", "ISO-8601"),
    ] {
        let result = check(&format!("date: {date}\n{headers}"), "{}", "secret", START_SECONDS);
        assert!(result.contains(text), "{date}: {result}");
    }
}

#[test]
fn a_cached_signing_key_serves_only_its_own_scope() {
    let there = |signature: &str| HEADERS[..HEADERS.len() - 64].replace("/here", "/there") + signature;
    let with_its_key = there("68c375662d3177398bdc2ea38bc53dd8653a31453097be3c99e4e8b1f94dd599");
    let with_the_cached_key = there("36b9464404ec3929c054620db5d7953f627333742fadac328cbbb1e920aca150");
    let secret = Secret::new("secret".to_owned());
    for (headers, body, text) in [
        (HEADERS, "{}", "app here"),
        (HEADERS, "{}", "app here"),
        (HEADERS, "{ }", "does not match"),
        (with_the_cached_key.as_str(), "{}", "does not match"),
        (with_its_key.as_str(), "{}", "app there"),
        (HEADERS, "{}", "app here"),
    ] {
        let result = check_with(headers, body, &secret, START_SECONDS);
        assert!(result.contains(text), "{headers}: {result}");
    }
}
