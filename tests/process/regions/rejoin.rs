//! A region is rebuilt from its backup, and rejoins. Later it holds the last copy.

use dynamo_test_cluster::{backups::until, user::User};

use super::{
    items,
    laptop::{EU, US, start},
    put, until_link,
};

fn until_problem(region: &User, reason: Option<&str>) {
    until(&format!("the first problem is {reason:?}"), || {
        region.json("region status")["problems"][0]["reason"].as_str() == reason
    });
}

#[test]
fn a_restored_region_rejoins_without_losing_its_new_writes_and_can_keep_the_last_copy() {
    let user = User::new();
    let (first, eu) = start(&user, "eu", 1, EU);
    let (second, us) = start(&user, "us", 1, US);
    eu.ok("table create Orders --partition-key id:S --index by_state=state:S --stream");
    put(&eu, "kept", 1);
    put(&eu, "deleted", 1);
    until_link(&eu, None);
    eu.ok("region add us --table Orders");
    us.ok("backup create --to backups");
    us.refused("region rejoin --yes", "no table of this region reports a split");

    user.ok("local link us --cut --dir eu");
    drop(second);
    eu.ok("delete --table Orders deleted");
    let (_third, us) = start(&user, "us", 1, US);
    us.start("backup restore --from backups").ends(0, "was a global table in eu, us");
    until_problem(&us, Some("Split"));
    us.refused("region rejoin --yes", "no region can fill Orders");
    put(&us, "new", 2);
    user.ok("local link us --heal --dir eu");
    until_problem(&eu, Some("ReplicaSplit"));
    eu.start("region check").ends(3, "us has a separate table Orders");
    assert!(us.ok("table describe Orders").contains("it was restored"));

    until_link(&us, None);
    us.refused("region rejoin", "--yes");
    us.ok("table update Orders --index only_here=v:N");
    let printed = us.start("region rejoin --yes --save saved -o json").ends(0, "only_here");
    let saved = printed.parse::<serde_json::Value>().unwrap()["tables"][0]["saved"].take();
    assert_eq!((items(&us), &saved[1]["kind"]), (vec!["kept=1".to_owned()], &"replaced".into()));
    us.ok(&format!("import {} --table Orders --winner file", saved[0]["path"].as_str().unwrap()));
    until("eu has the saved write", || items(&eu) == ["kept=1", "new=2"]);
    until_problem(&us, None);

    drop(first);
    us.ok("table delete Orders --yes");
    us.start("export --table Orders last.jsonl").ends(0, "this region has closed");
    us.start("backup create --to later").ends(0, "leaves out what this region has closed");
    us.start("region remove eu --force --yes").ends(0, "stays as the last copy");
    until("the table serves", || items(&us) == ["kept=1", "new=2"]);
}
