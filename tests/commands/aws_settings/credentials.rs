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

/// Gives the default profile SSO, and puts a script in the place of the AWS CLI.
fn with_sso(user: &User, script: &str) -> User {
    user.write(".aws/config", "[default]\nsso_session = work\nregion = eu-west-1\n");
    user.write("bin/aws", format!("#!/bin/sh\necho \"$@\" >asked\n{script}\n"));
    fs::set_permissions(user.path("bin/aws"), Permissions::from_mode(0o755)).unwrap();
    user.with("PATH", &format!("{}:{}", user.path("bin").display(), std::env::var("PATH").unwrap()))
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
        user.write(".aws/config", "[profile work]\ncredential_process = cat keys.json\n");
        signs_with(&server, &user, line, "process");

        user.write(".aws/credentials", format!("[work]\naws_access_key_id = file\naws_secret_access_key = {SECRET}"));
        signs_with(&server, &user, line, "file");
        signs_with(&server, &user.with_keys("variable", SECRET), line, "variable");
    }
}

#[test]
fn backups_and_copies_get_the_keys_of_sso_from_the_aws_cli() {
    for line in [BACKUP, COPY] {
        let server = Mock::start(deny);
        let user = with_sso(&server.user(), "cat keys.json");
        user.refused(line, "a valid login");
        user.write("keys.json", keys("sso", "SessionToken", FUTURE));
        assert!(signs_with(&server, &user, line, "sso").contains("x-amz-security-token: session-of-sso"));
        let asked = fs::read_to_string(user.path("asked")).unwrap();
        assert_eq!(asked, "configure export-credentials --format=process --profile=default\n");
    }
}

#[test]
fn backups_and_copies_exchange_a_web_identity() {
    let authority = Authority::new("sts");
    let response = format!(
        "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
         <AccessKeyId>web</AccessKeyId><SecretAccessKey>{SECRET}</SecretAccessKey>\
         <SessionToken>session</SessionToken><Expiration>{FUTURE}</Expiration>\
         </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
    );
    let sts = Mock::start_with_tls(&authority, response);
    for line in [BACKUP, COPY] {
        let server = Mock::start(deny);
        let user = server.user().with("AWS_WEB_IDENTITY_TOKEN_FILE", "token").with("AWS_ROLE_ARN", "mover");
        user.write("token", "of-the-pod");
        user.write("ca.pem", &authority.pem);
        user.refused(line, "never sent in plaintext");
        let user = user.with("AWS_ENDPOINT_URL_STS", &sts.url).with("AWS_CA_BUNDLE", "ca.pem");
        signs_with(&server, &user, line, "web");
        assert!(sts.take().contains("WebIdentityToken=of-the-pod"));
        signs_with(&server, &user, TABLE, "local");
    }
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
    let expired = with_sso(&user, "exit 255");
    signs_with(&server, &expired, TABLE, "local");
    assert!(!user.path("asked").exists(), "no program runs");

    let copy = COPY.replace("aws", &server.url);
    assert!(signs_with(&server, &expired, &copy, "local").contains("/eu-west-1/dynamodb/aws4_request"));
    expired.refused(&format!("{copy} --from-profile default --to-profile default"), "a valid login");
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
    user.write("token", "first\n");
    let mut copy = user.with("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "token").start(COPY);
    copy.until("the old keys are used", || server.take().contains("session-of-old"));
    user.write("token", "second\n");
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
        for (status, body, says) in
            [(403, "", "answers 403"), (200, "", "expected JSON"), (200, "[1]", "expected JSON")]
        {
            let agent = Mock::start(move |_| (status, body.to_owned()));
            server.user().with(FULL_URI, &agent.url).refused(line, says);
        }
        let user = server.user().with(FULL_URI, &server.url);
        user.with("AWS_CONTAINER_AUTHORIZATION_TOKEN", "two\nlines").refused(line, "several lines");
        user.with("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "missing").refused(line, "can't read missing");
    }
    assert_eq!(server.take(), "");
}
