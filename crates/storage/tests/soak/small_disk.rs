//! A real small file system fills up. The test mounts it in a user namespace of its own.

use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use dynamo_storage::{DataDir, Settings, Store, disk_probe};
use dynamo_test_support::processes::{order, run_to_end, this_test};
use dynamo_version::Causality;

use crate::support::*;

#[test]
fn a_real_disk_that_fills_up_loses_nothing_acknowledged() {
    if let Some(order) = order() {
        return child_fills_a_small_disk(order.as_ref());
    }
    let dir = tempfile::tempdir().unwrap();
    let (script, child) = ("mount -t tmpfs -o size=64m tmpfs \"$0\" && exec \"$@\"", this_test(dir.path()));
    let mut unshare = Command::new("unshare");
    unshare.args(["-rm", "sh", "-c", script]).arg(dir.path()).arg(child.get_program()).args(child.get_args());
    let output = run_to_end(unshare.envs(child.get_envs().map(|(name, value)| (name, value.unwrap()))));
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("small disk: passed"), "{text}");
}

/// Runs on the small file system, in a child process.
fn child_fills_a_small_disk(disk: &Path) {
    for (name, reserve) in [("reserve", 16 << 20), ("none", 0)] {
        fill(&disk.join(name), &disk.join("ballast"), reserve);
        std::fs::remove_dir_all(disk.join(name)).unwrap();
        println!("small disk: {name} done");
    }
    println!("small disk: passed");
}

fn fill(data: &Path, ballast: &Path, reserve_bytes: u64) {
    std::fs::write(ballast, vec![1; 24 << 20]).unwrap();
    let settings = Settings { reserve_bytes, memtable_bytes: 1 << 20, ..small() };
    let directory = DataDir::take(data).unwrap();
    let (store, _) = Store::<Tell>::open_with_probe(directory, settings.clone(), ME, disk_probe(data)).unwrap();
    let big = "x".repeat(60_000);
    let mut acknowledged = Vec::new();
    let error = loop {
        let name = acknowledged.len().to_string();
        match run(&store, put(key(&name), &big)) {
            Ok(_) => acknowledged.push(name),
            Err(error) => break error,
        }
        assert!(acknowledged.len() < 5_000, "64 MiB hold no 300 MB");
    };
    println!("small disk: full after {} writes: {error}", acknowledged.len());
    assert!(acknowledged.len() > 20);
    for name in &acknowledged {
        assert_eq!(stored(&store, name), [&*big], "reads go on");
    }
    // Deletions go on until the disk refuses them, too. Their keys are long, so that this is soon. There may be none:
    // a flush can take the whole reserve.
    let mut deleted = Vec::new();
    loop {
        let name = format!("{:01000}", deleted.len());
        match run(&store, delete(key(&name), Causality::default())) {
            Ok(_) => deleted.push(name),
            Err(error) => break println!("small disk: {} deletions more: {error}", deleted.len()),
        }
        assert!(deleted.len() < 100_000, "64 MiB hold no 100 MB");
    }
    std::fs::remove_file(ballast).unwrap();
    let since = Instant::now();
    while let Err(error) = run(&store, put(key("after"), "space")) {
        assert!(since.elapsed() < Duration::from_secs(60), "no recovery: {error}");
        std::thread::sleep(Duration::from_millis(20));
    }
    acknowledged.iter().for_each(|name| assert_eq!(stored(&store, name), [&*big]));
    store.close();
    drop(store);
    let (store, opened) = open(data, settings);
    assert!(!opened.lost_tail, "{opened:?}");
    acknowledged.iter().for_each(|name| assert_eq!(stored(&store, name), [&*big]));
    assert!(deleted.iter().all(|name| state(&store, key(name)).is_some()));
    assert!(stored(&store, "after").contains(&"space".to_string()));
}
