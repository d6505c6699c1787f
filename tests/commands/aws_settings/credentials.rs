//! Which keys a command signs with.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use dynamo_test_cluster::{
    pki::Authority,
    user::{SECRET, User},
};
use serde_json::json;

use super::mock::{DENIED, Mock, deny, error};

const BACKUP: &str = "backup list s3://backups/shop";
const COPY: &str = "copy --table things=copy --from aws --to aws --state move";
const TABLE: &str = "table list";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const FUTURE: &str = "2999-01-01T00:00:00Z";

/// Keys as a program or an agent gives them.
fn keys(id: &str, token_member: &str, expiry: &str) -> String {
    let token = format!("session-of-{id}");
    json!({ "Version": 1, "AccessKeyId": id, "SecretAccessKey": SECRET, token_member: token, "Expiration": expiry })
        .to_string()
}

/// Runs a command, and checks its key. Returns the heads of its requests.
#[track_caller]
fn signs_with(server: &Mock, user: &User, line: &str, key: &str) -> String {
    user.refused(line, DENIED);
    let heads = server.take();
    assert!(heads.contains(&format!("Credential={key}/")), "{line}: not {key}: {heads}");
    heads
}

/// Gives the default profile SSO, without a login.
fn write_sso_profile(user: &User) {
    let profile = "[default]\nsso_session = work\nsso_account_id = 1\nsso_role_name = reader\nregion = eu-west-1\n";
    let session = "[sso-session work]\nsso_region = eu-west-1\nsso_start_url = https://sso.example\n";
    user.write(".aws/config", format!("{profile}{session}"));
}

fn keys_in_profile(id: &str) -> String {
    format!("aws_access_key_id = {id}\naws_secret_access_key = {SECRET}\n")
}

/// The text between two others.
fn between<'a>(text: &'a str, before: &str, after: char) -> Option<&'a str> {
    text.split_once(before)?.1.split(after).next()
}

/// Answers as STS. The key's id is the role and the caller, as in `reader-by-token`, so it shows the whole chain.
fn assume_role(request: &str) -> (u16, String) {
    let [action, role] = ["Action=", "RoleArn="].map(|field| between(request, field, '&').unwrap());
    let caller = between(request, "Credential=", '/').or(between(request, "WebIdentityToken=", '&')).unwrap();
    if role == "forbidden" {
        return error(request, "AccessDenied", &format!("not for {caller}"));
    }
    let keys = format!(
        "<AccessKeyId>{role}-by-{caller}</AccessKeyId><SecretAccessKey>{SECRET}</SecretAccessKey>\
         <SessionToken>session</SessionToken><Expiration>{FUTURE}</Expiration>"
    );
    let result = format!("<{action}Result><Credentials>{keys}</Credentials></{action}Result>");
    (200, format!("<{action}Response>{result}</{action}Response>"))
}

/// Starts STS, and returns it with a user in a pod that has a web identity for the role `pod`.
fn in_pod(server: &Mock) -> (Mock, User) {
    let authority = Authority::new("sts");
    let sts = Mock::start_with_tls(&authority, assume_role);
    let user = server.user().with("AWS_WEB_IDENTITY_TOKEN_FILE", "token").with("AWS_ROLE_ARN", "pod");
    user.write("token", "podtoken\n");
    user.write("ca.pem", &authority.pem);
    let user = user.with("AWS_ENDPOINT_URL_STS", &sts.url).with("AWS_CA_BUNDLE", "ca.pem");
    (sts, user)
}

#[test]
fn all_commands_look_in_the_same_order() {
    let agent = Mock::start(|_| (200, keys("container", "Token", FUTURE)));
    for line in [BACKUP, COPY, TABLE] {
        let server = Mock::start(deny);
        let user = server.user().with(FULL_URI, &agent.url);
        signs_with(&server, &user, line, "container");

        let user = user.with("AWS_PROFILE", "work");
        user.refused(line, "the profile work has no credentials");
        user.write("keys.json", keys("process", "SessionToken", FUTURE));
        let profile = format!("[profile work]\n{}", keys_in_profile("config"));
        user.write(".aws/config", &profile);
        signs_with(&server, &user, line, "config");
        user.write(".aws/config", profile + "credential_process = cat keys.json\n");
        signs_with(&server, &user, line, "process");

        user.write(".aws/credentials", format!("[work]\n{}", keys_in_profile("file")));
        signs_with(&server, &user, line, "file");
        signs_with(&server, &user.with_keys("variable", SECRET), line, "variable");
    }
}

#[test]
fn backups_and_copies_use_the_session_of_sso() {
    let portal = Mock::start(|_| {
        let keys = json!({
            "accessKeyId": "sso",
            "secretAccessKey": SECRET,
            "sessionToken": "session-of-sso",
            "expiration": 32_472_144_000_000_u64,
        });
        (200, json!({ "roleCredentials": keys }).to_string())
    });
    for line in [BACKUP, COPY] {
        let server = Mock::start(deny);
        let user = server.user().with("AWS_ENDPOINT_URL_SSO", &portal.url);
        write_sso_profile(&user);
        user.refused(line, "run `aws sso login`");

        // The file's name is the SHA-1 of the session's name.
        let login = json!({ "accessToken": "of-the-login", "expiresAt": FUTURE });
        user.write(".aws/sso/cache/e274eeff768c6396088ec6eb091f4bf4d47ab1e0.json", login.to_string());
        assert!(signs_with(&server, &user, line, "sso").contains("x-amz-security-token: session-of-sso"));
        let request = portal.take();
        assert!(request.contains("role_name=reader") && request.contains("of-the-login"), "{request}");
    }
}

#[test]
fn the_aws_cli_gets_the_keys_that_need_mfa_or_its_own_login() {
    let server = Mock::start(deny);
    let user = server.user();
    user.write("bin/aws", "#!/bin/sh\necho \"$@\" >asked\ncat keys.json\n");
    fs::set_permissions(user.path("bin/aws"), Permissions::from_mode(0o755)).unwrap();
    let user = user.with("PATH", &format!("{}:{}", user.path("bin").display(), std::env::var("PATH").unwrap()));
    let user = user.with("AWS_PROFILE", "it's");
    for settings in ["login_session = me", "role_arn = admin\nsource_profile = base\nmfa_serial = phone"] {
        user.write(".aws/config", format!("[profile it's]\n{settings}\n"));
        user.write("keys.json", "");
        user.refused(BACKUP, "a valid login");
        user.write("keys.json", keys("cli", "SessionToken", FUTURE));
        signs_with(&server, &user, BACKUP, "cli");
        let arguments = fs::read_to_string(user.path("asked")).unwrap();
        assert_eq!(arguments, "configure export-credentials --format=process --profile=it's\n");
    }
}

#[test]
fn backups_and_copies_exchange_a_web_identity() {
    for line in [BACKUP, COPY] {
        let server = Mock::start(deny);
        let (_, user) = in_pod(&server);
        signs_with(&server, &user, line, "pod-by-podtoken");
        signs_with(&server, &user, TABLE, "local");
        user.with("AWS_ENDPOINT_URL_STS", "").refused(line, "never sent in plaintext");
        user.with("AWS_ROLE_ARN", "").refused(line, "the web identity has no role");
        user.with("AWS_ROLE_ARN", "forbidden")
            .refused(line, "answers 403 AccessDenied: not for [token]. Check AWS_ROLE");
        assert_eq!(server.take(), "");
    }
}

#[test]
fn both_variables_name_the_profile() {
    let server = Mock::start(deny);
    let user = server.user().with("AWS_DEFAULT_PROFILE", "old");
    let profiles = ["default", "old", "new"].map(|name| format!("[{name}]\n{}", keys_in_profile(name)));
    user.write(".aws/credentials", profiles.concat());
    for line in [BACKUP, COPY, TABLE, &format!("{BACKUP} --s3-credentials .aws/credentials")] {
        signs_with(&server, &user, line, "old");
        signs_with(&server, &user.with("AWS_PROFILE", "new"), line, "new");
    }
}

#[test]
fn in_a_pod_each_profile_gives_the_identity_that_the_aws_cli_has() {
    let server = Mock::start(deny);
    let (sts, user) = in_pod(&server);
    user.write("other-token", "othertoken");
    let own_keys = keys_in_profile("own");
    let profiles = format!(
        "[profile keys]\n{own_keys}\
         [profile role]\nrole_arn = reader\nsource_profile = keys\nexternal_id = partner\nrole_session_name = me\n\
         [profile chain]\nrole_arn = writer\nsource_profile = role\n\
         [profile itself]\nrole_arn = reader\nsource_profile = itself\n{own_keys}\
         [profile web]\nrole_arn = other\nweb_identity_token_file = other-token\n\
         [profile after-web]\nrole_arn = reader\nsource_profile = web\n\
         [profile agent]\nrole_arn = reader\ncredential_source = EcsContainer\n"
    );
    user.write(".aws/config", profiles);
    let agent = Mock::start(|_| (200, keys("container", "Token", FUTURE)));
    let user = user.with(FULL_URI, &agent.url);

    for (profile, by_variable, by_flag) in [
        ("keys", "pod-by-podtoken", "own"),
        ("web", "pod-by-podtoken", "other-by-othertoken"),
        ("role", "reader-by-own", "reader-by-own"),
        ("chain", "writer-by-reader-by-own", "writer-by-reader-by-own"),
        ("itself", "reader-by-own", "reader-by-own"),
        ("after-web", "reader-by-other-by-othertoken", "reader-by-other-by-othertoken"),
        ("agent", "reader-by-container", "reader-by-container"),
    ] {
        signs_with(&server, &user.with("AWS_PROFILE", profile), BACKUP, by_variable);
        signs_with(&server, &user, &format!("{COPY} --from-profile {profile} --to-profile {profile}"), by_flag);
    }
    let requests = sts.take();
    assert!(requests.contains("ExternalId=partner") && requests.contains("RoleSessionName=me"), "{requests}");
}

#[test]
fn a_profile_that_can_t_be_followed_leads_to_no_other_identity() {
    let server = Mock::start(deny);
    let (sts, user) = in_pod(&server);
    for (config, says) in [
        ("", "the profile work has no credentials"),
        ("role_arn = reader", "either source_profile or credential_source"),
        ("role_arn = reader\nsource_profile = missing", "the source_profile missing, which has no credentials"),
        ("role_arn = reader\nsource_profile = work", "leads back to it"),
        ("role_arn = a\nsource_profile = b\n[profile b]\nrole_arn = b\nsource_profile = work", "leads back to it"),
        ("role_arn = reader\ncredential_source = Environment", "Set the variables for it"),
        ("role_arn = reader\ncredential_source = Laptop", "unknown credential_source"),
        ("role_arn = a\nsource_profile = b\n[profile b]\nsso_role_name = b\nsso_session = c", "[sso-session c]"),
    ] {
        user.write(".aws/config", format!("[profile work]\n{config}\n"));
        user.with("AWS_PROFILE", "work").refused(BACKUP, says);
    }
    assert_eq!(sts.take() + &server.take(), "");
}

#[test]
fn a_cluster_of_ours_needs_no_keys_whatever_is_set_up_for_aws() {
    let server = Mock::start(deny);
    let user = server.user().with("AWS_REGION", "eu-west-1");
    assert!(signs_with(&server, &user, TABLE, "local").contains("/local/dynamodb/aws4_request"));
    let half = user.with_keys("shop", "").with("AWS_SESSION_TOKEN", "for-aws");
    assert!(!signs_with(&server, &half, TABLE, "shop").contains("for-aws"));
    signs_with(&server, &user.with("AWS_PROFILE", "missing"), TABLE, "local");
    signs_with(&server, &user.with(FULL_URI, &Mock::start(deny).url), TABLE, "local");

    user.write(".aws/config", "[default]\ncredential_process = touch asked\n");
    signs_with(&server, &user, TABLE, "local");
    assert!(!user.path("asked").exists(), "no program runs");
    write_sso_profile(&user);
    signs_with(&server, &user, TABLE, "local");

    let copy = COPY.replace("aws", &server.url);
    assert!(signs_with(&server, &user, &copy, "local").contains("/eu-west-1/dynamodb/aws4_request"));
    user.refused(&format!("{copy} --from-profile default --to-profile default"), "a valid login");
}

#[test]
fn the_keys_of_a_container_are_renewed_with_the_newest_token() {
    let server = Mock::start(|head| match head.contains("session-of-new") {
        true => deny(head),
        false => error(head, "ExpiredToken", "too old"),
    });
    let agent = Mock::start(|head| match head.contains("authorization: second\r\n") {
        true => (200, keys("new", "Token", FUTURE)),
        false => (200, keys("old", "Token", "2020-01-01T00:00:00Z")),
    });
    let user = server.user().with(FULL_URI, &agent.url).with("AWS_CONTAINER_AUTHORIZATION_TOKEN", "unused");
    user.write("token", "first");
    let mut copy = user.with("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "token").start(COPY);
    copy.until("the old keys are used", || server.take().contains("session-of-old"));
    user.write("token", "second");
    copy.ends(2, DENIED);
}

#[test]
fn an_agent_is_asked_again_after_an_outage_and_not_while_its_keys_last() {
    let has_failed = AtomicBool::new(false);
    let agent = Mock::start(move |_| match has_failed.swap(true, Relaxed) {
        true => (200, keys("container", "Token", FUTURE)),
        false => (503, String::new()),
    });
    let server = Mock::start(deny);
    // The server is also the proxy, which the request for keys must not use.
    let user = server.user().with(FULL_URI, &agent.url).with("NO_PROXY", "");
    signs_with(&server, &user.with("AWS_CONTAINER_AUTHORIZATION_TOKEN", "Basic abc"), BACKUP, "container");
    assert_eq!(agent.take().matches("authorization: Basic abc\r\n").count(), 2);
}

#[test]
fn without_credentials_a_backup_or_a_copy_says_why_and_sends_nothing() {
    let server = Mock::start(deny);
    server.user().refused(BACKUP, "there are no keys for S3");
    server.user().refused(COPY, "the profile default has no credentials");
    for line in [BACKUP, COPY] {
        for (status, body, says) in [(403, "", "answers 403"), (200, "", "JSON"), (200, "[1]", "JSON")] {
            let agent = Mock::start(move |_| (status, body.to_owned()));
            server.user().with(FULL_URI, &agent.url).refused(line, says);
        }
        let user = server.user().with(FULL_URI, &server.url);
        user.with("AWS_CONTAINER_AUTHORIZATION_TOKEN", "two\nlines").refused(line, "the auth token could not be used");
        user.with("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "missing").refused(line, "No such file");
        user.with(FULL_URI, server.url.trim_start_matches("http://")).refused(line, "is no URL");
    }
    assert_eq!(server.take(), "");
}
