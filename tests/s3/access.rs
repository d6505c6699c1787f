//! Endpoints, keys, rights and certificates: the forms that work, and what the user reads about the others.

use dynamo_test_cluster::{
    backups::small_cluster,
    nodes::Nodes,
    pki::{Authority, Pki},
    user::{KEY, SECRET, User},
};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};
use serde_json::json;

use crate::{
    proxy::{Fate, Proxy},
    server::{KMS_KEY, RIGHTS, Server, credentials_file},
};

const LIST: &str = "backup list s3://backups/shop";
const CREATE: &str = "backup create --to s3://backups/shop";

#[test]
fn a_wrong_url_endpoint_bucket_or_key_is_refused_with_its_cause() {
    let mut server = Server::start();
    let proxy = Proxy::start(&server);
    let user = User::new().with_s3(&proxy.url);
    for (url, says) in [
        ("s3://", "name of an S3 bucket"),
        (&format!("s3://{KEY}:{SECRET}@backups"), "name of an S3 bucket"),
        ("s3:/backups", "s3://BUCKET/PATH"),
        ("ftp://backups", "not supported"),
        ("s3://backups/../other", "plain names"),
        ("file://backups", "three slashes"),
        (&proxy.url, "--s3-endpoint"),
    ] {
        user.refused(&format!("backup list {url}"), says);
    }
    user.with_s3(&server.address).refused(LIST, "http://HOST:PORT");
    user.with("AWS_REGION", "EU (Ireland)").refused(LIST, "no region");
    user.with_keys(KEY, "").refused(LIST, "lacks AWS_SECRET_ACCESS_KEY");
    user.with_keys("two\nlines", SECRET).refused(LIST, "several lines");
    user.refused(&format!("{LIST} --s3-credentials missing"), "can't read missing");
    assert!(!proxy.did(Fate::Pass), "none of these needs a request");

    user.refused("backup list s3://misspelt/shop", "no such bucket");
    user.with_keys("unknown", SECRET).refused(LIST, "does not know the access key from the environment");
    user.with_keys(KEY, "wrong").refused(LIST, "refuses the secret key");
    for status in [200, 404] {
        proxy.rule(move |_| Fate::Answer(status, ""));
        user.refused(LIST, "does not answer like an S3 server");
    }
    let virtual_hosted = format!("{LIST} --s3-addressing virtual-hosted");
    user.refused(&virtual_hosted, "is an IP address");
    user.refused(&format!("{LIST} --s3-kms-key é"), "no KMS key");
    for (fate, says) in [
        (Fate::Answer(403, "PathStyleDomainForbidden"), "Add --s3-addressing virtual-hosted"),
        (Fate::Say(200, "<ListAllMyBucketsResult/>"), "other --s3-addressing"),
        (
            Fate::Say(400, "<Code>Odd</Code><Message>It&apos;s\nodd: my-token.</Message>"),
            "(400 Odd: It's odd: [token])",
        ),
        (Fate::Say(403, "blocked by the gateway\n"), "(403: blocked by the gateway)"),
    ] {
        proxy.rule(move |_| fate);
        user.with("AWS_SESSION_TOKEN", "my-token").refused(LIST, says);
    }
    server.kill();
    user.with_s3(&server.url).start(LIST).ends(3, "Check --s3-endpoint");
}

#[test]
fn keys_are_read_as_people_save_them_and_need_only_the_documented_rights() {
    let server = Server::start();
    let cluster = small_cluster();
    let user = User::new().at(&cluster).with_s3(&server.url).with_keys("", "");
    user.ok("put greeting hello");
    user.write(".aws/credentials", credentials_file(&server.temporary_keys(&RIGHTS)));
    user.ok(CREATE);
    assert_eq!(user.json(&format!("{CREATE} --full --keep-last 1"))["pruned"], 1);

    user.write(".aws/credentials", credentials_file(&server.temporary_keys(&RIGHTS[..2])));
    user.refused(CREATE, "s3:PutObject");
    user.ok("backup verify s3://backups/shop");
    user.ok("backup restore --from s3://backups/shop --bucket default --as copy --verify");

    let profile = format!("[work] ; ours\r\nAWS_Access_Key_Id={KEY} # new\r\n  aws_secret_access_key = {SECRET}\r\n");
    user.write("windows", format!("\u{feff}{profile}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    user.write("shell", format!("export AWS_ACCESS_KEY_ID=\"{KEY}\"\nexport AWS_SECRET_ACCESS_KEY='{SECRET}'"));
    user.write("secret/AWS_ACCESS_KEY_ID", format!("\u{feff}{KEY}\r\n"));
    user.refused(&format!("{LIST} --s3-credentials secret"), "lacks AWS_SECRET_ACCESS_KEY");
    user.refused(&format!("{LIST} --s3-credentials windows"), "AWS_PROFILE to one of: work");
    user.write("secret/AWS_SECRET_ACCESS_KEY", SECRET);
    for path in ["windows", "shell", "secret"] {
        user.with("AWS_PROFILE", "work").with_keys("other", "keys").ok(&format!("{LIST} --s3-credentials {path}"));
    }
}

#[test]
fn a_private_authority_is_enough_on_a_system_without_certificates() {
    let authority = Authority::new("storage");
    let server = Server::start_with_tls(authority.sign_server());
    let cluster = small_cluster();
    let user = User::new().at(&cluster).with_s3(&server.url);
    user.write("ca.pem", &authority.pem);
    user.write("other.pem", Authority::new("other").pem);
    user.write("notes.txt", "no certificate");
    user.ok(&format!("{CREATE} --s3-ca ca.pem"));
    user.refused(LIST, "no certificate authorities");
    user.refused(&format!("{LIST} --s3-ca other.pem"), "is not trusted");
    user.refused(&format!("{LIST} --s3-ca notes.txt"), "PEM");
}

#[test]
fn a_server_is_trusted_if_its_own_certificate_is_given() {
    // As `openssl req -x509` makes it.
    let self_signed = |hosts: &[&str], until| {
        let mut params = CertificateParams::new(Vec::from_iter(hosts.iter().map(|host| host.to_string()))).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(until, 1, 1);
        let key = KeyPair::generate().unwrap();
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    };
    let user = User::new();
    let list = format!("{LIST} --s3-ca given.pem");
    let other = self_signed(&["127.0.0.1"], 4000).0;
    for (hosts, until, says) in [
        (&["127.0.0.1"][..], 4000, "holds no backups"),
        (&[], 4000, "holds no backups"),
        (&["other.example"], 4000, "not valid for name"),
        (&["127.0.0.1"], 2001, "Expired"),
    ] {
        let own = self_signed(hosts, until);
        let server = Server::start_with_tls(own.clone());
        user.write("given.pem", &other);
        user.with_s3(&server.url).refused(&list, "is not trusted");
        user.write("given.pem", format!("{other}{}", own.0));
        user.with_s3(&server.url).refused(&list, says);
    }
}

#[test]
fn a_bucket_may_demand_checksums_encryption_and_its_name_in_the_host_and_keep_versions() {
    let server = Server::start();
    let proxy = Proxy::start(&server);
    let cluster = small_cluster();
    server.create_locked_bucket("vault");
    // As an HTTP proxy it gets the requests for `vault.localhost`, so that name needs no resolver.
    let user = User::new().at(&cluster).with_s3(&server.url.replace("127.0.0.1", "localhost"));
    let user = user.with("HTTP_PROXY", &proxy.url);
    proxy.rule(|head| match head.starts_with("PUT") {
        _ if !head.contains("host: vault.localhost") => Fate::Answer(403, "SecondLevelDomainForbidden"),
        true if !head.contains("SignedHeaders=content-md5;") => Fate::Answer(400, "InvalidRequest"),
        true if !head.contains("aws:kms") => Fate::Answer(403, "AccessDenied"),
        _ => Fate::Pass,
    });
    user.ok("put greeting hello");
    user.refused("backup create --to s3://vault/shop", "Add --s3-addressing virtual-hosted");
    let vault = "s3://vault/shop --s3-addressing virtual-hosted";
    user.refused(&format!("backup create --to {vault}"), "--s3-kms-key");
    user.refused(&format!("backup create --to {vault} --s3-kms-key unknown"), "kms:GenerateDataKey");
    let vault = format!("{vault} --s3-kms-key {KMS_KEY}");
    user.ok(&format!("backup create --to {vault}"));
    user.ok(&format!("backup create --to {vault} --full"));
    assert!(server.is_encrypted("/vault/shop/FORMAT"));

    assert!(user.ok(&format!("backup prune {vault} --keep-last 1 --dry-run")).contains("keeps versions"));
    let pruned = user.json(&format!("backup prune {vault} --keep-last 1"));
    assert!(pruned["freed_bytes"] == 0 && pruned["noncurrent_bytes"] != 0, "{pruned}");
    user.ok(&format!("backup verify {vault}"));
    user.ok(&format!("backup restore --from {vault} --bucket default --as copy --verify"));
}

#[test]
fn backup_and_restore_each_need_their_role_and_no_more() {
    let pki = Pki::new(3, &Authority::new("ours"));
    let user = User::new();
    for role in ["client", "backup", "restore"] {
        user.write(&format!("tokens/{role}"), format!("{role}-token-0123456789"));
    }
    let settings = pki.settings(&json!({ "client_auth": "token", "tokens_dir": user.path("tokens") }));
    let nodes = Nodes::start_for(3, &settings, Some(pki.caller("boss")));
    let create = "backup create --to";
    let restore = "backup restore --bucket default --as copy --verify --from";
    nodes.ok(&["put", "key", "value"]);
    let folder = user.path("backups");
    for (role, line, code) in
        [("client", create, 2), ("backup", create, 0), ("backup", restore, 2), ("restore", restore, 0)]
    {
        let words: Vec<_> = line.split(' ').chain(folder.to_str()).collect();
        let ended = nodes.run_as(Some(&pki.bearer(Some(&format!("{role}-token-0123456789")))), &words);
        assert_eq!(ended.status.code(), Some(code), "{role}: {ended:?}");
    }
}
