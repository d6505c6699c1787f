//! The files of a folder.

use dynamo_credentials::{
    EntryKind, check_file,
    create::{Editor, NewEntry},
};

use crate::support::*;

const FILE: &str = "[shop]\naws_access_key_id = one\naws_secret_access_key = hunter2#hunter2/+:=\nread = a, b*\n\
    write_units = 70\n";

#[test]
fn a_file_is_read_as_people_type_it() {
    for text in [
        FILE.to_owned(),
        format!("\u{feff}{FILE}"),
        FILE.replace('\n', "\r\n\r\n\t"),
        FILE.replace('\n', "\r"),
        FILE.replace('\n', " # why\n; more\n"),
        FILE.replace(" = ", ":\u{a0}"),
        FILE.replace("[shop]\n", "").replace(" = ", "=\"").replace('\n', "\"\n").replace("aws", "AWS"),
    ] {
        let keys = Keys::with(&[("shop", &text)]);
        let [entry] = keys.directory().entries() else { panic!("{text}") };
        let EntryKind::Key(key, lists) = &entry.kind else { panic!("{text}") };
        assert_eq!((key.id.as_str(), key.secret.expose()), ("one", "hunter2#hunter2/+:="), "{text}");
        assert!(lists.read == ["a", "b*"] && lists.write.is_empty(), "{text}");
        assert_eq!((key.caller.read_units, key.caller.write_units), (None, Some(70)), "{text}");
        assert!(!entry.summary.contains("hunter2"));
    }
    let named = Keys::with(&[("shop", &format!("{FILE}#! name = shop\n#! read_units = 5\n#! write = a\n"))]);
    assert_eq!(named.directory().entries()[0].summary, "key:shop id=one read=a,b* write_units=70 read_units=5");
    assert!(Keys::with(&[("shop", "# revoked\n")]).directory().entries().is_empty());
}

#[test]
fn a_mistake_is_named_by_its_line_and_never_repeated_and_the_former_keys_stay() {
    let mut keys = Keys::with(&[("shop", FILE)]);
    for (right, wrong, line) in [
        ("aws_access_key_id = one", "", 1),
        ("one", "hunter2/", 2),
        ("aws_secret_access_key = ", "", 3),
        ("#", " #", 3),
        ("read", "aws_access_key_id", 4),
        ("b*", "b *", 4),
        ("b*", "*b", 4),
        ("70", "0", 5),
        ("70", "7,000", 5),
        ("write_units = 70", "policy = missing.policy.json", 5),
        ("write_units = 70", "policy = ../other.policy.json", 5),
        ("write_units = 70", "grant_prefix = shop.", 5),
        ("write_units = 70", "grant_tables = 5", 1),
        ("write_units = 70", "session_tags = tenant", 5),
    ] {
        let [error] = &keys.write(&[("shop", &FILE.replace(right, wrong))])[..] else { panic!("{wrong}") };
        assert!(error.contains(&format!("shop: line {line}: ")) && !error.contains("hunter2"), "{error}");
        assert_eq!(keys.key("one").write_units, Some(70));
    }
}

#[test]
fn a_change_of_a_policys_file_changes_the_keys_that_name_it() {
    let mut keys = Keys::with(&[("shop", &format!("{FILE}policy = a.policy.json\n")), ("a.policy.json", ALLOW_ALL)]);
    assert!(keys.folder.reread().added.is_empty());
    std::fs::write(keys.dir.path().join("a.policy.json"), ALLOW_ALL.replace("Allow", "Deny")).unwrap();
    let change = keys.folder.reread();
    assert_eq!((change.removed.len(), change.added.len()), (1, 1));
}

#[test]
fn a_command_makes_only_files_that_a_node_loads() {
    let mut keys = Keys::with(&[]);
    let dir = keys.dir.path().to_owned();
    let editor = Editor { dir: &dir, account: ACCOUNT };
    let entry = |name, setting, value: &str, policy| NewEntry { name, settings: vec![(setting, value.into())], policy };
    editor.add_key(entry("web", "read", "orders", None)).unwrap();
    editor.add_role(entry("tenant", "trusted_callers", "key:web", Some(ALLOW_ALL))).unwrap();
    for (new, cause) in [
        (entry("web", "read", "*", None), "exists already"),
        (entry("../web", "read", "*", None), "a name has"),
        (entry("other", "read", "a\nwrite = *", None), "line break"),
        (entry("other", "read", "a b", None), "read: expected table names"),
        (entry("other", "read", "a", Some("{}")), "policy: it has no Statement"),
    ] {
        let why = editor.add_key(new).err().unwrap();
        assert!(why.contains(cause), "{why}");
    }
    assert!(keys.write(&[]).is_empty());
    let session = keys.assume(Some(keys.key("web")), "tenant", &[]).unwrap();
    editor.remove("tenant").unwrap();
    keys.write(&[]);
    assert!(keys.sign_in(&session, 0).is_err());
}

#[test]
fn any_text_is_read_or_refused() {
    let role = "[r]\nrole = r\nrole_id = 1\ntags = a=b\npolicy = a.policy.json\ntrusted_callers = key:a\n";
    let issuer = "[i]\nissuer = a\naudience = b\npublic_keys = a.jwks.json\n";
    let all = [FILE, role, "[s]\n", SEALING, issuer].concat();
    dynamo_test_support::fuzz::with_random_bytes(5_000, |bytes| {
        let (start, end) = all.split_at(bytes.len() % all.len());
        let _ = check_file(&format!("{start}{}{end}", String::from_utf8_lossy(bytes)), ALLOW_ALL, ACCOUNT);
    });
}
