//! `AssumeRole`, and the life of a session.

use dynamo_credentials::{EXPIRY_LEEWAY_S, sts::Request};
use dynamo_test_support::fuzz::with_random_bytes;

use crate::support::*;

const KEYS: &str = "[a]\naws_access_key_id = web\naws_secret_access_key = 0123456789abcdef\n\
    [b]\naws_access_key_id = stranger\naws_secret_access_key = 0123456789abcdef\nread = *\n";
const ROLE: &str = "role = tenant\nrole_id = 1\nread = *\ntrusted_callers = key:web, role:tenant\n\
    session_tags = tenant\nmax_session_seconds = 7200\n";
const TAG: [(&str, &str); 2] = [("Tags.member.1.Key", "tenant"), ("Tags.member.1.Value", "acme")];

fn keys() -> Keys {
    Keys::with(&[("keys", KEYS), ("role", ROLE), ("sealing", SEALING)])
}

#[test]
fn a_session_works_at_another_node_until_its_end() {
    let session = keys().assume(Some(keys().key("web")), "tenant", &TAG).unwrap();
    let other = keys();
    let caller = other.sign_in(&session, 3600).unwrap();
    assert_eq!((&**caller.name(), caller.session.as_ref().unwrap().subject.as_str()), ("role:tenant", "key:web"));
    assert_eq!(caller.rights.identities[0].tags, [("tenant".into(), "acme".into())]);
    assert!(other.sign_in(&session, 3600 + EXPIRY_LEEWAY_S).unwrap_err().contains("ExpiredTokenException"));
}

#[test]
fn a_session_follows_its_role_and_a_new_role_of_that_name_does_not_revive_it() {
    let mut keys = keys();
    let session = keys.assume(Some(keys.key("web")), "tenant", &[]).unwrap();
    assert_eq!(keys.sign_in(&session, 0).unwrap().read_units, None);
    keys.write(&[("role", &format!("{ROLE}read_units = 5\n"))]);
    assert_eq!(keys.sign_in(&session, 0).unwrap().read_units, Some(5));
    for role in ["", &ROLE.replace("role_id = 1", "role_id = 2")] {
        keys.write(&[("role", role)]);
        assert!(keys.sign_in(&session, 0).unwrap_err().contains("its role tenant was deleted"));
    }
}

#[test]
fn a_session_lasts_while_its_sealing_key_is_listed() {
    let mut keys = keys();
    let old = keys.assume(Some(keys.key("web")), "tenant", &[]).unwrap();
    let second = SEALING.replace("first", "second");
    keys.write(&[("sealing", &format!("{second}{SEALING}"))]);
    let new = keys.assume(Some(keys.key("web")), "tenant", &[]).unwrap();
    assert!(keys.sign_in(&old, 0).is_ok());
    keys.write(&[("sealing", &second)]);
    assert!(keys.sign_in(&old, 0).is_err() && keys.sign_in(&new, 0).is_ok());
}

#[test]
fn a_token_that_is_made_up_changed_or_borrowed_is_refused() {
    let keys = keys();
    let session = keys.assume(Some(keys.key("web")), "tenant", &TAG).unwrap();
    let is_refused = |id: &str, token: Option<&str>| keys.directory().claim(id, token, now_s()).is_err();
    assert!(!is_refused(&session.id, Some(&session.token)));
    assert!(is_refused(&session.id, None) && is_refused("web", Some(&session.token)) && is_refused("web", Some("x")));
    for (position, sign) in session.token.char_indices() {
        let mut changed = session.token.clone();
        changed.replace_range(position..=position, if sign == 'A' { "B" } else { "A" });
        assert!(is_refused(&session.id, Some(&changed)) && is_refused(&session.id, Some(&session.token[..position])));
    }
    with_random_bytes(2000, |bytes| assert!(is_refused(&session.id, Some(&String::from_utf8_lossy(bytes)))));
}

#[test]
fn a_session_can_neither_shed_nor_change_its_tags_nor_leave_its_policy() {
    let keys = keys();
    let begin =
        |more: &[(&str, &str)]| keys.sign_in(&keys.assume(Some(keys.key("web")), "tenant", more).unwrap(), 0).unwrap();
    let first = begin(&TAG);
    let second = keys.sign_in(&keys.assume(Some(first.clone()), "tenant", &[]).unwrap(), 0).unwrap();
    assert_eq!(second.rights.identities[0].tags, first.rights.identities[0].tags);
    let other = [("Tags.member.1.Key", "TENANT"), ("Tags.member.1.Value", "other")];
    refused(keys.assume(Some(first.clone()), "tenant", &other), "InvalidParameterValue", "twice");

    let narrow = begin(&[("Policy", &ALLOW_ALL.replacen("\"*\"", "\"dynamodb:GetItem\"", 1))]);
    refused(keys.assume(Some(narrow.clone()), "tenant", &[]), "AccessDenied", "the session's policy does not allow");
    assert_eq!(first.rights.tenant, begin(&TAG).rights.tenant);
    assert!(first.rights.tenant != begin(&other).rights.tenant && narrow.rights.tenant != begin(&[]).rights.tenant);
}

#[test]
fn a_call_that_asks_for_too_much_is_refused() {
    let keys = keys();
    refused(keys.assume(Some(keys.key("stranger")), "tenant", &[]), "AccessDenied", "does not trust the caller");
    refused(keys.assume(Some(keys.key("web")), "missing", &[]), "AccessDenied", "does not trust the caller");
    let names =
        Vec::from_iter((1..=51).flat_map(|number| ["Key", "Value"].map(|part| format!("Tags.member.{number}.{part}"))));
    let many_tags = Vec::from_iter(names.iter().map(|name| (name.as_str(), name.as_str())));
    for (more, code, cause) in [
        (&[("DurationSeconds", "7201")][..], "ValidationError", "at most 7200"),
        (&[("DurationSeconds", "899")], "ValidationError", "from 900"),
        (&[("Tags.member.1.Key", "admin"), TAG[1]], "AccessDenied", "does not list admin"),
        (&[TAG[0], ("Tags.member.1.Value", "a#b")], "ValidationError", "a tag has"),
        (&[("Tags.member.2.Key", "tenant")], "ValidationError", "not supported"),
        (&many_tags, "ValidationError", "at most 50 tags"),
        (&[("Policy", &format!("{ALLOW_ALL:2049}"))], "MalformedPolicyDocument", "at most 2048"),
        (&[("Policy", "")], "MalformedPolicyDocument", "no valid JSON"),
        (&[("PolicyArns.member.1.arn", "arn:aws:iam::aws:policy/ReadOnly")], "ValidationError", "not supported"),
        (&[("ExternalId", "secret")], "ValidationError", "not supported"),
        (&[("RoleSessionName", "again")], "ValidationError", "twice"),
    ] {
        refused(keys.assume(Some(keys.key("web")), "tenant", more), code, cause);
    }
}

#[test]
fn any_form_is_read_or_refused_in_well_formed_xml() {
    let form = b"Action=AssumeRole&RoleArn=arn%3Aa&RoleSessionName=ab&Tags.member.1.Key=a&Tags.member.1.Value=b";
    with_random_bytes(5000, |bytes| {
        let (start, end) = form.split_at(bytes.len() % form.len());
        let Err(error) = Request::parse(&[start, bytes, end].concat()) else { return };
        let xml = error.to_xml("id");
        assert!(xml.matches('<').count() == 12 && !xml.trim_end().contains(char::is_control), "{xml}");
    });
}
