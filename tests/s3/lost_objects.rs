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
        archiver.until_it_says("can be restored from");
        let pieces = objects(&user, "pieces").len();
        archiver.until("it has stored more pieces", || objects(&user, "pieces").len() > pieces + 20);

        let lost = if folder == "pieces" { pieces + 2 } else { 0 };
        fs::remove_file(&objects(&user, folder)[lost]).unwrap();
        let bases = objects(&user, "manifests").len();
        user.ok(r#"put --table Orders later {"state":"paid"}"#);
        let _failing = user.start("table restore Orders --to Failing --at latest");
        archiver.until_it_says("the archive of the table Orders has lost objects");
        archiver.until("it has made a new base", || objects(&user, "manifests").len() > bases);
        let is_whole = |period: &serde_json::Value| period["ending"].is_null();
        let periods = || user.json("backup list backups")["archive"]["periods"].take();
        archiver.until("a new period has begun", || periods().as_array().unwrap().iter().any(is_whole));
        user.ok("backup restore --from backups --table Orders --at latest --as Copy");
        assert!(user.ok("get --table Copy later").contains("paid"));
    }
}

#[test]
fn each_command_tells_of_the_only_backup_beside_an_archive_if_its_manifest_is_gone() {
    let cluster = small_cluster();
    let user = User::new().at(&cluster);
    user.ok("table create Orders --partition-key id:S");
    user.ok("put key value");
    user.ok("backup create --to backups --id only");
    user.start("backup archive --to backups --all-tables --every 200ms").until_it_says("can be restored from");
    fs::remove_dir_all(user.path("backups/manifests")).unwrap();

    assert_eq!(user.json("backup list backups")["missing"], serde_json::json!(["only"]));
    assert!(user.start("backup verify backups").ends(1, "holds damaged backups").contains("Backup only"));
    let target = small_cluster();
    let (user, restore) = (user.at(&target), "backup restore --from backups --at latest");
    user.start(restore).ends(1, "lacks the manifest of the backup only");
    user.ok(&format!("{restore} --allow-partial"));

    fs::remove_dir_all(user.path("backups/archive/manifests")).unwrap();
    assert!(user.start("backup verify backups").ends(1, "holds damaged backups").contains("archive/manifests/"));
}
