//! Backups and the archive in Azure Blob Storage and Google Cloud Storage.

mod emulators;

use dynamo_test_cluster::{
    backups::{fill, small_cluster},
    user::{Running, SECRET, User},
};
use dynamo_test_support::ports::reserve;
use dynamo_wire::v1::{DescribeArchiverRequest, dynamo_db_admin_client::DynamoDbAdminClient};
use rustix::process::Signal;
use serde_json::json;
use tonic::transport::Endpoint;

use self::emulators::{AZURE_KEY, AZURE_SAS, Store, azure, gcs, with_tokens_at};
use crate::proxy::{Fate, writes_part};

const KEYS: usize = 100;

/// Two backups, a prune, and a restore that is compared.
fn back_up_and_restore(store: &Store, user: &User, credentials: &str) {
    let cluster = small_cluster();
    fill(&cluster, KEYS);
    let user = user.at(&cluster);
    let place = format!("{} {} {credentials}", store.url, store.flags);
    user.ok(&format!("backup create --to {place} --id first"));
    user.ok("put key-later value");
    user.ok(&format!("backup create --to {place} --id second --full"));
    assert_ne!(user.json(&format!("backup prune {place} --keep-last 1"))["freed_bytes"], 0);
    assert_eq!(user.backups(&place), ["second good"]);
    user.ok(&format!("backup verify {place}"));
    user.ok(&format!("backup restore --from {place} --bucket default --as copy"));
    let [original, copy] = ["default", "copy"].map(|bucket| {
        let export = user.ok(&format!("export --bucket {bucket}"));
        let mut lines = Vec::from_iter(export.lines().filter(|line| line.contains("key-")).map(String::from));
        lines.sort();
        lines
    });
    assert!(original.len() == KEYS + 1 && original == copy);
}

fn archive_and_recover(store: &Store, user: &User, credentials: &str) {
    let cluster = small_cluster();
    let user = user.at(&cluster);
    let place = format!("{}/archived {} {credentials}", store.url, store.flags);
    user.ok("table create Orders --partition-key id:S");
    let mut archiver = user.start(&format!("backup archive --to {place} --all-tables --every 500ms"));
    archiver.wait_for_output("can be restored from");
    user.ok(r#"put --table Orders later {"state":"paid"}"#);
    archiver.signal(Signal::TERM);
    archiver.ends(0, "");
    user.ok(&format!("backup restore --from {place} --table Orders --at latest --as Copy"));
    assert!(user.ok("get --table Copy later").contains("paid"));
}

/// A listing has the folder in its query.
fn reads_part(head: &str) -> bool {
    head.starts_with("GET") && head.split('?').next().unwrap().replace("%2F", "/").contains("/parts/")
}

/// The same through overloads, lost answers, and a gateway's 404, which must not pass for a missing object.
fn get_through_faults(store: &Store, user: &User, credentials: &str) {
    let faults = [Fate::Answer(503, store.busy_code), Fate::Slow, Fate::Cut, Fate::Answer(429, ""), Fate::Pass];
    let mut faults = faults.into_iter().cycle();
    let mut gateway = Some(Fate::Answer(404, ""));
    store.proxy.rule(move |head| gateway.take_if(|_| reads_part(head)).or_else(|| faults.next()).unwrap());
    back_up_and_restore(store, user, credentials);
    assert!(store.proxy.did(Fate::Answer(404, "")));

    store.proxy.only(reads_part, Fate::Answer(404, store.not_found_code));
    user.start(&format!("backup verify {} {} {credentials}", store.url, store.flags)).ends(1, "");
}

fn azure_user() -> User {
    let user = User::new();
    user.write("keys/AZURE_STORAGE_KEY", format!("{AZURE_KEY}\r\n"));
    user
}

fn write_google_key(user: &User, id: &str) {
    let key = Running::start(user.program("openssl").args(["genpkey", "-quiet", "-algorithm", "RSA"])).ends(0, "");
    let account =
        json!({"type": "service_account", "private_key": key, "private_key_id": id, "client_email": "a@example.com"});
    user.write("next.json", format!("\u{feff}{account}"));
    std::fs::rename(user.path("next.json"), user.path("key.json")).unwrap();
}

#[test]
fn azure_with_an_account_key() {
    let mut store = azure();
    let user = azure_user();
    archive_and_recover(&store, &user, "--azure-credentials keys");
    store.url = "https://account.blob.localhost/backups/a+b";
    get_through_faults(&store, &user, "--azure-credentials keys");
}

#[test]
fn an_archiver_that_can_only_read_counts_as_silent_until_it_can_write() {
    let store = azure();
    let cluster = small_cluster();
    let user = azure_user().at(&cluster);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let endpoint = Endpoint::from_shared(format!("http://{}", cluster.endpoints()[0])).unwrap();
    let mut admin = DynamoDbAdminClient::new(runtime.block_on(endpoint.connect()).unwrap());
    let mut is_silent = || {
        let response = runtime.block_on(admin.describe_archiver(DescribeArchiverRequest { all_tables: true }));
        response.unwrap().into_inner().silent
    };
    user.ok("table create Orders --partition-key id:S");
    let place = format!("{} {} --azure-credentials keys", store.url, store.flags);
    let mut archiver = user.start(&format!("backup archive --to {place} --all-tables --every 500ms"));
    archiver.wait_for_output("can be restored from");
    assert!(!is_silent());

    store.proxy.only(|head| head.starts_with("PUT"), Fate::Answer(403, "AuthorizationPermissionMismatch"));
    archiver.wait_for_output("the archiver tries again");
    archiver.until("the cluster misses its progress", &mut is_silent);
    store.proxy.pass();
    archiver.until("it works again", || !is_silent());
}

#[test]
fn an_archiver_stops_when_its_location_is_emptied() {
    let store = azure();
    let cluster = small_cluster();
    let user = azure_user().at(&cluster);
    user.ok("table create Orders --partition-key id:S");
    let place = format!("{} {} --azure-credentials keys", store.url, store.flags);
    let mut archiver = user.start(&format!("backup archive --to {place} --all-tables --every 500ms"));
    archiver.wait_for_output("can be restored from");
    let reads_object = |head: &str| head.starts_with("GET") && !head.contains("comp=list");
    store.proxy.only(reads_object, Fate::Answer(404, store.not_found_code));
    archiver.ends(2, "has lost the archive of the table Orders");
}

#[test]
fn azure_with_a_sas_token() {
    back_up_and_restore(&azure(), &User::new().with("AZURE_STORAGE_SAS_TOKEN", &format!("?{AZURE_SAS}")), "");
}

#[test]
fn azure_with_a_workload_identity() {
    let store = azure();
    let user = User::new().with("AZURE_CLIENT_ID", "client").with("AZURE_TENANT_ID", "tenant");
    let user = user.with("AZURE_FEDERATED_TOKEN_FILE", "token");
    let user = user.with("AZURE_AUTHORITY_HOST", &format!("{}/", store.proxy.url));
    user.write("token", "dummy-assertion");
    store.proxy.rule(with_tokens_at("POST /tenant/oauth2/v2.0/token "));
    back_up_and_restore(&store, &user, "");

    store.proxy.only(|_| true, Fate::Say(400, r#"{"error": "invalid_client", "error_description": "AADSTS70021"}"#));
    user.refused(&format!("backup list {} {}", store.url, store.flags), "AADSTS70021");
    for response in [
        r#"{"access_token": "two\nlines", "expires_in": 60}"#,
        r#"{"access_token": "dummy-token", "expires_in": 18446744073709551615}"#,
        "<html>",
    ] {
        store.proxy.only(|_| true, Fate::Say(200, response));
        user.refused(&format!("backup list {} {}", store.url, store.flags), "its answer can't be read");
    }
}

#[test]
fn azure_restores_from_its_read_only_copy_in_the_second_region() {
    let store = azure();
    let cluster = small_cluster();
    let user = azure_user().at(&cluster);
    user.ok("put key value");
    user.ok(&format!("backup create --to {} {} --azure-credentials keys", store.url, store.flags));

    let writes = |head: &str| !head.starts_with("GET") && !head.starts_with("HEAD");
    store.proxy.only(writes, Fate::Answer(403, "InsufficientAccountPermissions"));
    let secondary = store.url.replace("account.", "account-secondary.");
    user.ok(&format!(
        "backup restore --from {secondary} {} --azure-credentials keys --bucket default --as copy",
        store.flags
    ));
    assert!(user.ok("get key --bucket copy").contains("value"));
}

#[test]
fn google_with_an_external_account() {
    const FEDERATED: &str = r#"{"access_token": "federated-token", "expires_in": 3600}"#;
    const IMPERSONATED: &str = r#"{"accessToken": "dummy-token", "expireTime": "2001-01-01T00:00:00Z"}"#;
    let store = gcs();
    let user = User::new();
    let server = &store.proxy.url;
    let mut account = json!({
        "type": "external_account",
        "audience": "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/pool/providers/cluster",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": format!("{server}/v1/token"),
        "credential_source": { "file": "token" },
    });
    user.write("account.json", account.to_string());
    user.write("token", "dummy-assertion\n");
    store.proxy.rule(with_tokens_at("POST /v1/token "));
    back_up_and_restore(&store, &user, "--gcs-credentials account.json");

    let list = format!("backup list {} {} --gcs-credentials account.json", store.url, store.flags);
    store.proxy.only(|_| true, Fate::Say(400, r#"{"error": "invalid_grant", "error_description": "dummy-assertion"}"#));
    user.refused(&list, r#""invalid_grant", "error_description": "[token]""#);

    account["service_account_impersonation_url"] = format!("{server}/generate").into();
    account["credential_source"] =
        json!({ "url": format!("{server}/subject"), "format": { "type": "json", "subject_token_field_name": "id" } });
    user.write("account.json", account.to_string());
    let mut with_token = with_tokens_at("none");
    store.proxy.rule(move |head| match head {
        _ if head.starts_with("GET /subject ") => Fate::Say(200, r#"{"id": "dummy-assertion"}"#),
        _ if head.starts_with("POST /v1/token ") => Fate::Say(200, FEDERATED),
        _ if head.starts_with("POST /generate ") && head.contains("Bearer federated-token") => {
            Fate::Say(200, IMPERSONATED)
        }
        _ => with_token(head),
    });
    assert!(user.ok(&list).contains("second"));

    account["credential_source"] = json!({ "executable": { "command": "true" } });
    user.write("account.json", account.to_string());
    user.refused(&list, "takes its token from AWS, a program or a certificate");
}

#[test]
fn azure_says_what_is_wrong_and_takes_a_new_key_midway() {
    let store = azure();
    let user = azure_user();
    let cluster = small_cluster();
    let user = user.at(&cluster);
    let list = |url: &str| format!("backup list {url} {} --azure-credentials keys", store.flags);
    user.refused(&format!("backup list {} {}", store.url, store.flags), "no credentials for Azure");
    user.refused(&list("https://account.blob.localhost/misspelt"), "no such bucket or container");
    user.refused(&list(&format!("{}?{AZURE_SAS}", store.url)), "Put a SAS token into AZURE_STORAGE_SAS_TOKEN");
    user.refused("backup create --to account.blob.localhost/backups", "https://ACCOUNT");

    user.ok("put key value");
    store.proxy.only(writes_part, Fate::Hold);
    let mut backup = user.start(&format!("backup create --to {} {} --azure-credentials keys", store.url, store.flags));
    backup.until("the backup uploads", || store.proxy.did(Fate::Hold));
    store.proxy.only(|head| head.contains("SharedKey"), Fate::Answer(403, "AuthenticationFailed"));
    backup.wait_for_output("refuses the credentials from the folder keys");
    user.write("keys/AZURE_STORAGE_SAS_TOKEN", AZURE_SAS);
    std::fs::remove_file(user.path("keys/AZURE_STORAGE_KEY")).unwrap();
    backup.ends(0, "");
}

#[test]
fn a_backup_goes_on_while_its_key_file_is_empty() {
    let cluster = small_cluster();
    let user = azure_user().at(&cluster);
    write_google_key(&user, "first");
    user.ok("put key value");
    for (store, flag, file) in [
        (azure(), "--azure-credentials keys", "keys/AZURE_STORAGE_KEY"),
        (gcs(), "--gcs-credentials key.json", "key.json"),
    ] {
        let file = user.path(file);
        store.proxy.rule(move |_| {
            std::fs::write(&file, "").unwrap();
            Fate::Pass
        });
        user.ok(&format!("backup create --to {} {} {flag}", store.url, store.flags));
    }
}

#[test]
fn a_secret_in_place_of_its_file_is_not_shown() {
    let user = User::new();
    let endpoint = format!("http://{}", reserve());
    for (url, cloud) in [("https://account.blob.localhost/shop", "azure"), ("gs://shop", "gcs"), ("s3://shop", "s3")] {
        for secret in [format!("{SECRET}=="), "Ab/1".repeat(10)] {
            let flags = format!("--{cloud}-endpoint {endpoint} --{cloud}-credentials {secret}");
            user.refused(&format!("backup list {url} {flags}"), "the secret itself");
        }
    }
}

#[test]
fn google_with_the_key_of_a_service_account() {
    let mut store = gcs();
    let user = User::new();
    write_google_key(&user, "first");
    archive_and_recover(&store, &user.with("GOOGLE_APPLICATION_CREDENTIALS", "key.json"), "");
    store.url = "gs://backups/a+b";
    get_through_faults(&store, &user, "--gcs-credentials key.json");
}

#[test]
fn google_asks_the_metadata_server_only_when_told_to() {
    let store = gcs();
    let user = User::new().with("GCE_METADATA_HOST", store.proxy.url.trim_start_matches("http://"));
    store.proxy.only(|_| true, Fate::Silence);
    user.refused(&format!("backup list {} {}", store.url, store.flags), "--gcs-metadata");
    assert!(!store.proxy.did(Fate::Silence));

    let mut tokens = with_tokens_at("GET /computeMetadata/v1/instance/service-accounts/default/token ");
    let mut starting = Some(Fate::Answer(503, ""));
    store.proxy.rule(move |head| starting.take().unwrap_or_else(|| tokens(head)));
    back_up_and_restore(&store, &user, "--gcs-metadata");
}

#[test]
fn google_says_what_is_wrong_and_takes_a_new_key_midway() {
    let store = gcs();
    let cluster = small_cluster();
    let user = User::new().at(&cluster);
    let create = format!("backup create --to {} {} --gcs-credentials key.json", store.url, store.flags);
    user.write("key.json", r#"{"type": "authorized_user"}"#);
    user.refused(&create, "key.json is no key of a service account");
    write_google_key(&user, "first");
    store.proxy.only(|_| true, Fate::Answer(403, "AccessDenied"));
    user.refused(&create, "roles/storage.objectUser");

    // The first token works until the backup uploads.
    let mut first = None;
    let mut has_expired = false;
    store.proxy.rule(move |head| {
        let token = head.lines().find(|line| line.starts_with("authorization")).unwrap().to_owned();
        has_expired |= head.starts_with("PUT");
        let is_first = *first.get_or_insert_with(|| token.clone()) == token;
        if is_first && has_expired { Fate::Answer(401, "AuthenticationRequired") } else { Fate::Pass }
    });
    let mut backup = user.start(&create);
    backup.wait_for_output("refuses the credentials from key.json");
    write_google_key(&user, "second");
    backup.ends(0, "");
}
