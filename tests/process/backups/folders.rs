//! Backups in folders: increments and pruning, damage, and folders that can't be used.

use std::{collections::BTreeSet, fs, path::PathBuf, time::SystemTime};

use dynamo_test_cluster::{
    backups::{fill, small_cluster, values},
    user::User,
};
use serde_json::{Value, json};

const CREATE: &str = "backup create --to backups";
const RESTORE: &str = "backup restore --from backups";

fn files(user: &User, folder: &str, extension: &str) -> BTreeSet<PathBuf> {
    let files = user.path("backups").join(folder).read_dir().unwrap().map(|entry| entry.unwrap().path());
    files.filter(|file| file.extension().unwrap() == extension).collect()
}

#[test]
fn an_increment_is_small_and_stays_whole_when_the_backup_before_it_is_pruned() {
    let cluster = small_cluster();
    let user = User::new().at(&cluster);
    fill(&cluster, 1000);
    let first = user.json(&format!("backup create --to file://{} --id first", user.path("back%75ps").display()));
    fill(&cluster, 10);
    user.ok("delete key-500");
    let second = user.json(&format!("{CREATE} --id second --report report"));
    assert_eq!(json!([second["based_on"], second["keys"], second["changed_keys"]]), json!(["first", 999, 10]));
    assert!(second["written_bytes"].as_u64().unwrap() * 100 < first["written_bytes"].as_u64().unwrap() * 3, "{second}");
    for field in ["backup", "started", "finished", "keys", "bytes", "stored_bytes", "written_bytes", "pruned"] {
        assert_eq!(user.read_json("report").get(field), Some(&second[field]));
    }
    assert!(user.ok(&format!("{CREATE} --id second")).contains("not made again"));

    let leftover = user.path("backups/parts/of-a-killed-writer#1");
    fs::File::create(&leftover).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    user.refused("backup prune backups --keep-within 6m", "unit is unclear");
    for flags in ["", "--keep-last 1 --dry-run", "--keep-last 1 --keep-within 1d"] {
        user.ok(&format!("backup prune backups {flags}"));
        assert_eq!(user.backups("backups"), ["first good", "second good"]);
    }
    fs::rename(user.path("backups/manifests"), user.path("away")).unwrap();
    user.start("backup prune backups --keep-last 7").ends(1, "no manifests: nothing was deleted");
    user.start(&format!("{CREATE} --id third --keep-last 7")).ends(0, "lacks the manifests of the backup first and 1");
    fs::remove_dir_all(user.path("backups/manifests")).unwrap();
    fs::rename(user.path("away"), user.path("backups/manifests")).unwrap();
    user.start("backup prune backups").ends(1, "lacks the manifest of the backup third: no part was deleted");
    assert_eq!(user.json("backup prune backups --forget-missing")["missing"], json!(["third"]));
    assert_eq!(user.json("backup prune backups --keep-within 0s")["removed"], json!(["first"]));
    assert!(!leftover.exists());
    user.ok(&format!("{RESTORE} --bucket default --as copy --verify --report report"));
    assert_eq!(user.read_json("report")["keys"], 999);
    for key in ["key-0", "key-500", "key-999"] {
        assert_eq!(values(&cluster, "copy", key), values(&cluster, "default", key));
    }
}

#[test]
fn verify_names_the_keys_of_a_damaged_or_missing_part_and_the_next_backup_is_whole() {
    let cluster = small_cluster();
    let user = User::new().at(&cluster);
    fill(&cluster, 100);
    user.ok(&format!("{CREATE} --id first"));
    let before = files(&user, "parts", "values");
    user.ok("put unlucky value");
    user.ok(&format!("{CREATE} --id second"));
    assert_eq!(user.json("backup verify backups")["affected"], json!([]));

    let part = files(&user, "parts", "values").difference(&before).next().unwrap().clone();
    fs::write(&part, fs::read(&part).unwrap().iter().map(|byte| byte ^ 1).collect::<Vec<_>>()).unwrap();
    let found = user.start("backup verify backups").ends(1, "damaged");
    assert!(found.contains("unlucky") && !found.contains("key-"), "{found}");
    fs::remove_file(&part).unwrap();
    let found: Value = serde_json::from_str(&user.start("backup verify backups -o json").ends(1, "damaged")).unwrap();
    assert_eq!(found["affected"][0]["key"], "unlucky");
    assert_eq!(user.backups("backups"), ["first good", "second damaged"]);

    let restore = format!("{RESTORE} --backup second --bucket default --as copy");
    user.start(&restore).ends(1, "--skip-damaged");
    user.refused("bucket describe copy", "copy");
    let restored = &user.json(&format!("{restore} --skip-damaged"))["restored"];
    assert_eq!([&restored["keys"], &restored["lost"]], [100, 1]);
    user.ok(&format!("{CREATE} --id third"));
    user.ok("backup verify backups --backup third");
}

#[test]
fn what_is_no_backup_or_a_newer_one_or_another_clusters_is_refused() {
    let cluster = small_cluster();
    let other = small_cluster();
    let user = User::new().at(&cluster);
    let commands = ["create --to", "list", "verify", "prune", "restore --from"];
    user.write("photos/cat.jpg", "not a backup");
    user.write("newer/FORMAT", "dynamo-backup 3\n");
    for command in commands {
        user.refused(&format!("backup {command} photos"), "no backups");
        user.refused(&format!("backup {command} photos/cat.jpg"), "is a file");
        user.refused(&format!("backup {command} newer"), "format 3");
    }
    assert_eq!(user.path("photos").read_dir().unwrap().count(), 1);
    commands[1..].iter().for_each(|command| user.refused(&format!("backup {command} misspelt"), "does not exist"));

    fs::create_dir_all(user.path("backups/lost+found")).unwrap();
    user.refused(&format!("{CREATE} --bucket misspelt"), "misspelt");
    user.refused(&format!("{CREATE} --id ../up"), "../up");
    user.refused(&format!("{CREATE} --report no/folder"), "--report");
    user.ok(CREATE);
    user.refused(&format!("{RESTORE} --backup misspelt"), "misspelt");
    user.refused(&format!("{RESTORE} --bucket {} --report report", "\"é".repeat(3000)), "é");
    assert!(user.read_json("report").to_string().len() < 4096);
    user.at(&other).refused(CREATE, "--new-cluster");
    user.at(&other).ok(&format!("{CREATE} --new-cluster"));
}
