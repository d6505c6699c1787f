//! What a policy may say.

use dynamo_policy::{Policy, PolicyKind};
use dynamo_test_support::{
    fuzz::with_random_bytes,
    random::{SeededRng, seed},
};

const TEXT: &str = r#"{"Version": "2012-10-17",
    "Statement": [{"Sid": "Own", "Effect": "Allow", "Action": ["dynamodb:Get*"],
    "Resource": "arn:aws:dynamodb:*:111122223333:table/orders",
    "Condition": {"ForAllValues:StringLike": {"dynamodb:LeadingKeys": ["${aws:PrincipalTag/tenant}#*"]}}}]}"#;

fn refusal(text: &str, kind: PolicyKind) -> String {
    Policy::parse(text, kind).and_then(|policy| policy.check("111122223333", None)).expect_err(text)
}

#[test]
fn all_that_would_not_be_obeyed_is_refused_with_its_cause() {
    Policy::parse(TEXT, PolicyKind::Identity).unwrap().check("111122223333", None).unwrap();
    for (right, wrong, cause) in [
        ("]}}}]}", "]}}}]", "no valid JSON"),
        ("\"Sid\"", "“Sid”", "which has '“' (U+201C)"),
        ("{\"Version", "\u{feff}{\"Version", "(U+FEFF)"),
        ("\n    \"Res", "\n\u{a0}\"Res", "(U+00A0)"),
        ("table/orders", "table/orders ", "has the sign ' '"),
        ("table/orders", "table/${aws:PrincipalTag/a, 'b'}\u{200b}", "has the sign '\\u{200b}'"),
        (r#""Sid": "Own""#, r#""Effect": "Deny""#, "has Effect twice"),
        ("2012-10-17", "2012-10-18", "its Version must be"),
        (r#""Version": "2012-10-17","#, "", "Variables need"),
        ("\"Allow\"", "\"allow\"", "statement 1 (Own): its Effect"),
        ("\"Condition\"", "\"Conditions\"", "Conditions is not supported"),
        (r#""Sid": "Own""#, r#""Principal": "*""#, "only a table's policy"),
        (r#""Sid": "Own""#, r#""NotAction": "*""#, "either Action or NotAction"),
        ("[\"dynamodb:Get*\"]", "[]", "an empty list"),
        ("dynamodb:Get*", "dynamodb:GetItems", "check its spelling"),
        ("dynamodb:Get*", "dynamodb:TransactWriteItems", "a transaction needs"),
        ("dynamodb:Get*", "s3:GetObject", "only actions of dynamodb"),
        ("table/orders", "tables/orders", "is no resource here"),
        ("111122223333", "444455556666", "names the account 444455556666"),
        ("StringLike", "NumericEquals", "is no operator here"),
        ("dynamodb:LeadingKeys", "aws:SourceVpc", "is no condition key here"),
        (
            "ForAllValues:StringLike\": {\"dynamodb:LeadingKeys",
            "StringLike\": {\"dynamodb:Attributes",
            "several values",
        ),
        ("aws:PrincipalTag/tenant", "cognito-identity.amazonaws.com:sub", "is no variable here"),
        ("tenant}", "tenant", "no closing brace"),
        ("#*", &"*#".repeat(16), "over 16 wildcards"),
    ] {
        let why = refusal(&TEXT.replace(right, wrong), PolicyKind::Identity);
        assert!(why.contains(cause), "{wrong}: {why}");
    }
    assert!(refusal(TEXT, PolicyKind::Table).contains("it has no Principal"));
}

#[test]
fn the_policy_of_a_copy_names_the_copy() {
    let text = |names: [&str; 3]| {
        let arns = names.map(|name| format!("arn:aws:dynamodb:*:*:table/{name}"));
        format!(r#"{{"Statement": {{"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": {arns:?}}}}}"#)
    };
    let renamed = Policy::text_for_copy(&text(["orders", "orders/index/orders", "ord*"]), "old");
    assert_eq!(renamed, text(["old", "old/index/orders", "old*"]));
    let full = format!("{renamed:20480}");
    assert_eq!(Policy::text_for_copy(&full, "longer"), full);
}

#[test]
fn a_policy_past_a_limit_is_refused() {
    for (kind, bytes) in [(PolicyKind::Identity, 20_480), (PolicyKind::Session, 2048)] {
        assert!(Policy::parse(&format!("{TEXT:bytes$}"), kind).is_ok());
        assert!(refusal(&format!("{TEXT:bytes$} "), kind).ends_with(&format!("at most {bytes}")));
    }
    assert!(refusal(&"[".repeat(20_000), PolicyKind::Identity).contains("recursion limit"));
}

#[test]
fn any_text_is_read_or_refused() {
    let parts = ["*", "?", "$", "${", "}", ":", "/", ",", "'", "é", "\\u0000", "arn:", "\"", "[", "{", "null", "Not"];
    let mut rng = SeededRng(seed());
    let mut accepted = 0;
    for _ in 0..20_000 {
        let mut text = TEXT.to_owned();
        for _ in 0..=rng.index(3) {
            let start = text.floor_char_boundary(rng.index(text.len()));
            let end = text.floor_char_boundary(start + rng.index(4));
            text.replace_range(start..end, rng.pick(&parts).unwrap());
        }
        accepted += usize::from(Policy::parse(&text, PolicyKind::Identity).is_ok());
        let _ = Policy::parse(&text.replace(r#""Sid": "Own""#, r#""Principal": "*""#), PolicyKind::Table);
    }
    assert!(accepted > 100, "{accepted}");
    with_random_bytes(2000, |bytes| {
        assert!(Policy::parse(&String::from_utf8_lossy(bytes), PolicyKind::Table).is_err())
    });
}
