//! This build continues a trigger of the last release, with its position and its dead letters, and hands it back.

use std::{collections::BTreeSet, path::Path};

use dynamo_test_cluster::{
    cluster::dynamo,
    released::{self, handler::Handler},
    user::Running,
};
use dynamo_test_support::processes::Signal;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::{orders::Shop, upgrade::restart_as};

const TRIGGER: &str = "trigger mail --table Orders";
const KEYS: [&str; 4] = ["a", "b", "c", "d"];
/// The first handler refuses the records of this key.
const POISON: &str = "poison";

fn until_it_has(handler: &Handler, text: &str, trigger: &mut Running) {
    trigger.until(text, || KEYS.iter().all(|key| handler.texts(key).iter().any(|received| received == text)));
}

fn status(shop: &Shop, program: &Path) -> Value {
    shop.user.start_as(program, &format!("{TRIGGER} --status -o json")).json()["triggers"][0].take()
}

fn dead_letters(shop: &Shop, program: &Path) -> Vec<Value> {
    let printed = shop.user.start_as(program, &format!("{TRIGGER} --dead-letters")).ends(0, "");
    printed.lines().map(|line| line.parse().unwrap()).collect()
}

fn stop(trigger: Running) {
    trigger.signal(Signal::TERM);
    trigger.ends(0, "");
}

#[test]
fn a_trigger_keeps_its_position_and_its_dead_letters_through_an_upgrade_and_the_way_back() {
    let old = &*released::program();
    let new = Path::new(dynamo());
    let runtime = Runtime::new().unwrap();
    let handler = Handler::start(&runtime, Some(POISON));
    let shop = Shop::start("shop", old, 3);
    shop.create_table();
    shop.switch_stream_on();
    let line = format!("{TRIGGER} --url {} --batch-size 1 --maximum-retry-attempts 0", handler.url);
    let mut written = Vec::new();
    let mut write = |text: &str| {
        KEYS.iter().for_each(|key| shop.put(key, text));
        written.push(text.to_owned());
    };

    write("first");
    // The second dead letter has two large images, so it is stored in chunks.
    let poisons = ["x", "y"].map(|letter| letter.repeat(200_000));
    poisons.iter().for_each(|text| shop.put(POISON, text));
    write("second");
    let mut trigger = shop.user.start_as(old, &line);
    until_it_has(&handler, "second", &mut trigger);
    trigger.until("the release has stored its state", || {
        let status = status(&shop, old);
        status["delivered"].as_u64() >= Some(2 * KEYS.len() as u64) && status["dead_letters"] == poisons.len()
    });
    stop(trigger);
    let letters = dead_letters(&shop, old);
    let before = status(&shop, old);
    let now = status(&shop, new);
    for (key, value) in before.as_object().unwrap().iter().filter(|(key, _)| *key != "oldest_waiting_ms") {
        assert_eq!(now.get(key), Some(value), "{key}");
    }
    let count_first = || KEYS.map(|key| handler.texts(key).iter().filter(|text| *text == "first").count());
    let first_deliveries = count_first();

    write("before the upgrade");
    let mut trigger = shop.user.start_as(new, &line);
    until_it_has(&handler, "before the upgrade", &mut trigger);
    for name in shop.nodes.names() {
        restart_as(&shop.nodes, &name, new, None);
        write(&name);
        until_it_has(&handler, &name, &mut trigger);
    }
    stop(trigger);
    let upgraded = status(&shop, new);
    assert!(upgraded["delivered"].as_u64() >= Some(6 * KEYS.len() as u64), "the count began again: {upgraded}");

    write("before the way back");
    let mut trigger = shop.user.start_as(old, &line);
    until_it_has(&handler, "before the way back", &mut trigger);
    stop(trigger);

    assert_eq!(status(&shop, new).get("gap"), Some(&Value::Null));
    assert_eq!(count_first(), first_deliveries, "a process began again at the oldest record");
    for key in KEYS {
        // A trigger that loses its lease during a restart may repeat records.
        let mut seen = BTreeSet::new();
        let mut texts = handler.texts(key);
        texts.retain(|text| seen.insert(text.clone()));
        assert_eq!(texts, written, "{key}");
    }

    assert!(dead_letters(&shop, new) == letters, "the dead letters have changed");
    let mended = Handler::start(&runtime, None);
    assert_eq!(shop.user.json(&format!("{TRIGGER} --url {} --redrive", mended.url))["sent"], poisons.len());
    assert!(mended.texts(POISON) == poisons, "the handler got other records than the dead letters");
    assert!(dead_letters(&shop, new).is_empty());
}
