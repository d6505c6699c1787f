//! A location with an archive, whose objects are deleted behind our back, as by a lifecycle rule.

use std::{fs, path::PathBuf};

use dynamo_test_cluster::{backups::small_cluster, user::User};

/// Without those that are being written.
fn objects(user: &User, folder: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(user.path("backups/archive").join(folder)).unwrap();
    let mut files = Vec::from_iter(entries.map(|entry| entry.unwrap().path()));
    files.retain(|file| !file.to_string_lossy().contains('#'));
    files.sort();
    files
}

#[test]
fn a_failed_restore_makes_the_archiver_replace_a_base_that_is_gone_or_lacks_a_piece() {
    for folder in ["pieces", "manifests"] {
        let cluster = small_cluster();
        let user = User::new().at(&cluster);
        user.ok("table create Orders --partition-key id:S");
        let mut archiver = user.start("backup archive --to backups --all-tables --every 200ms");
        archiver.wait_for_output("can be restored from");
        let segments = objects(&user, "pieces").len();
        archiver.until("it has stored more pieces", || objects(&user, "pieces").len() > segments + 20);

        let lost = if folder == "pieces" { segments + 2 } else { 0 };
        fs::remove_file(&objects(&user, folder)[lost]).unwrap();
        let bases = objects(&user, "manifests").len();
        user.ok(r#"put --table Orders later {"state":"paid"}"#);
        let _failing = user.start("table restore Orders --to Failing --at latest");
        archiver.wait_for_output("the archive of the table Orders has lost objects");
        archiver.until("it has made a new base", || objects(&user, "manifests").len() > bases);
        let is_whole = |period: &serde_json::Value| period["ending"].is_null();
        let periods = || user.json("backup list backups")["archive"]["periods"].take();
        archiver.until("a new period has begun", || periods().as_array().unwrap().iter().any(is_whole));
        user.ok("backup restore --from backups --table Orders --at latest --as Copy");
        assert!(user.ok("get --table Copy later").contains("paid"));
    }
}

/// A cluster's table is in the archive, and its bucket only in the backup `only`.
fn with_archive_and_backup() -> User {
    let cluster = small_cluster();
    let user = User::new().at(&cluster);
    user.ok("table create Orders --partition-key id:S");
    user.ok("put key value");
    user.ok("backup create --to backups --id only");
    let has_period = || user.json("backup list backups")["archive"]["periods"][0].is_object();
    user.start("backup archive --to backups --all-tables --every 200ms").until("it has a period", has_period);
    user
}

const RESTORE: &str = "backup restore --from backups --at latest";

#[test]
fn each_command_tells_of_the_only_backup_beside_an_archive_if_its_manifest_is_gone() {
    let target = small_cluster();
    let user = with_archive_and_backup().at(&target);
    fs::remove_dir_all(user.path("backups/manifests")).unwrap();
    assert_eq!(user.json("backup list backups")["missing"], serde_json::json!(["only"]));
    assert!(user.start("backup verify backups").ends(1, "holds damaged backups").contains("Backup only"));
    user.start(RESTORE).ends(1, "lacks the manifest of the backup only");
    user.ok(&format!("{RESTORE} --allow-partial"));
}

#[test]
fn latest_does_not_fall_back_to_a_backup_if_the_archive_has_lost_its_bases() {
    let target = small_cluster();
    let user = with_archive_and_backup().at(&target);
    fs::remove_dir_all(user.path("backups/archive/manifests")).unwrap();
    user.start("backup list backups").ends(0, "is missing");
    assert!(user.start("backup verify backups").ends(1, "holds damaged backups").contains("archive/manifests/"));
    user.refused(RESTORE, "nothing was restored");
}
