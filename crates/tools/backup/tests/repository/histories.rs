//! Random writes, backups, crashes, prunes and restores, against a model: a copy of the content at each backup.

use std::collections::BTreeMap;

use dynamo_backup::{Counts, CreateOptions, Selection, Winner};
use dynamo_test_long::long;
use dynamo_wire::v1::{Bucket, Record};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::{
    cluster::{Content, Memory, bucket, table},
    from, keep_last, named, only,
    store::TestLocation,
};

fn change(cluster: &Memory, random: &mut StdRng) {
    const DATASETS: [&str; 4] = ["carts", "users", "stock", "@carts"];
    if random.random_ratio(1, 6) {
        cluster.0.lock().remove(DATASETS[random.random_range(0..4)]);
    }
    [bucket("carts"), bucket("users"), Bucket::table("stock")].into_iter().for_each(|own| drop(cluster.add(own)));
    cluster.add(table("carts", "id"));
    for _ in 0..1 << random.random_range(2..9) {
        let dataset = DATASETS[random.random_range(0..4)];
        let number = random.random_range(0..100u8);
        let (key, sort_key) = if dataset == "@carts" { (number % 3, vec![number]) } else { (number, Vec::new()) };
        let values =
            (0..random.random_range(0..3)).map(|nth| vec![nth; 9 * random.random_range(nth..3) as usize].into());
        let key = vec![0xff, key].into();
        let sort_key = sort_key.into();
        let values = values.collect();
        cluster.0.lock().set(dataset, Record { key, sort_key, values, ..Record::default() });
    }
}

/// Restores into a cluster of another shape that has data.
async fn restore_over_data(location: &TestLocation, id: &str, saved: &Content, random: &mut StdRng) {
    let target = Memory::new("other", 1 << random.random_range(0..5));
    (0..2).for_each(|_| change(&target, random));
    let mut expected = target.content();
    let winner = if random.random() { Winner::Backup } else { Winner::Cluster };
    let restore = location.read_only().plan_restore(&target, &from(id)).await.unwrap();
    let delete_new = random.random();
    for plan in &restore.plan().datasets {
        let name = format!("{}{}", if plan.target.dynamodb { "@" } else { "" }, plan.target.name);
        let is_new = |key: &(String, _, _)| key.0 == name && !saved.contains_key(key);
        let mut counts = Counts { new: expected.keys().filter(|key| is_new(key)).count() as u64, ..Counts::default() };
        expected.retain(|key, _| !(delete_new && is_new(key)));
        for (key, values) in saved.iter().filter(|(key, _)| key.0 == name) {
            match expected.get(key) {
                None => counts.deleted += 1,
                Some(present) if present == values => counts.unchanged += 1,
                Some(_) => counts.changed += 1,
            }
            if winner == Winner::Backup || !expected.contains_key(key) {
                expected.insert(key.clone(), values.clone());
            }
        }
        assert_eq!(plan.counts, counts);
    }
    restore.apply(&target, Some(winner), delete_new).await.unwrap();
    assert_eq!(target.content(), expected);
    assert!(restore.check(&target, Some(winner), delete_new).await.unwrap().matches);
}

async fn run_history(random: &mut StdRng) {
    let mut location = TestLocation::new();
    let cluster = Memory::new("shop", 1 << random.random_range(0..5));
    location.limits.compare_bytes = 1 << random.random_range(11..17);
    let mut model = BTreeMap::new();
    for step in 0..20 {
        change(&cluster, random);
        let id = step.to_string();
        let mut content = cluster.content();
        let selection = if random.random_ratio(1, 6) { only("users") } else { Selection::default() };
        content.retain(|key, _| selection.buckets.is_empty() || key.0 == "users");
        let options = CreateOptions { selection, full: random.random_ratio(1, 10), ..named(&id) };
        if random.random_ratio(1, 3) {
            let (repository, gate) = location.stopping_after(random.random_range(3..90));
            gate.stops(repository.create(&cluster, &options)).await;
            gate.open();
            repository.unlock().await;
        } else {
            let created = location.repository().create(&cluster, &options).await.unwrap();
            assert_eq!((created.backup.keys(), created.warnings), (content.len() as u64, Vec::new()));
            assert_eq!(location.content(&id).await, content);
        }
        model.insert(id, content);
        if random.random_ratio(1, 4) {
            assert_eq!(location.repository().prune(&keep_last(random.random_range(0..4))).await.unwrap().problem, None);
        }
    }
    for kept in location.repository().prune(&keep_last(3)).await.unwrap().kept {
        restore_over_data(&location, &kept.id, &model[&kept.id], random).await;
    }
    assert!(location.read_only().verify(None, &drop).await.unwrap().damage.is_empty());
}

#[long]
#[tokio::test]
async fn each_backup_restores_what_the_cluster_had() {
    let seeds = std::env::var("DYNAMO_BACKUP_SEEDS").map_or(12, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        println!("seed {seed}");
        run_history(&mut StdRng::seed_from_u64(seed)).await;
    }
}
