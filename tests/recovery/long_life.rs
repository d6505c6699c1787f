//! One data set goes through a chain of random operations. A model says what each of them must leave.
//!
//! `DYNAMO_SEED` chooses another chain, and `DYNAMO_ROUNDS` a longer one. A round has each operation once.

use std::{collections::BTreeMap, env};

use dynamo_test_cluster::{nodes::zone, tables, user::Running};
use dynamo_test_support::{processes::Signal, random::SeededRng};
use jiff::Timestamp;
use serde_json::json;

use crate::site::{Items, Site, item, take_turn};

#[derive(Debug, Clone, Copy)]
enum Step {
    ReplaceAllMembers,
    LoseDisk,
    GrowOrShrink,
    AddTable,
    DropTable,
    SwitchIndex,
    Mark,
    RestoreLatest,
    RestoreMark,
    Prune,
    RestartAll,
}

#[derive(Debug, Clone, Default)]
struct Model {
    /// Each with whether it has the index.
    tables: BTreeMap<String, (Items, bool)>,
    /// The keys of the default bucket.
    keys: Vec<String>,
}

struct Life {
    site: Site,
    archiver: Running,
    model: Model,
    /// The times that can be restored, each with the ID of the backup before it.
    marks: Vec<(Timestamp, String, Model)>,
    rng: SeededRng,
    /// Makes names new.
    counter: usize,
}

const ARCHIVER: &str = "--all-tables --new-cluster --backup-every 20s";

impl Life {
    fn below(&mut self, limit: usize) -> usize {
        self.rng.index(limit)
    }

    fn fresh(&mut self, prefix: &str) -> String {
        self.counter += 1;
        format!("{prefix}-{}", self.counter)
    }

    fn any_table(&mut self) -> String {
        let at = self.below(self.model.tables.len());
        self.model.tables.keys().nth(at).unwrap().clone()
    }

    /// Puts, deletes and transactions, and a key of the bucket.
    fn write(&mut self) {
        let api = self.site.api();
        for node in 0..25 {
            let table = self.any_table();
            let key = self.below(40).to_string();
            let number = self.below(1000) as i64;
            let put = |key: &str| json!({ "TableName": table, "Item": item(key, number) });
            let kind = self.below(4);
            let items = &mut self.model.tables.get_mut(&table).unwrap().0;
            if kind == 0 {
                api.call(node, "DeleteItem", &json!({ "TableName": table, "Key": { "k": { "S": key } } }));
                items.remove(&key);
            } else if kind == 1 {
                let keys = [format!("twin-{key}"), key];
                let both = keys.each_ref().map(|key| json!({ "Put": put(key) }));
                // A resolver may cancel it on a busy machine.
                let request = json!({ "TransactItems": both });
                self.site.nodes.until("it commits", || api.try_call(node, "TransactWriteItems", &request).is_ok());
                items.extend(keys.map(|key| (key, number)));
            } else {
                api.call(node, "PutItem", &put(&key));
                items.insert(key, number);
            }
        }
        let key = self.fresh("key");
        self.site.user().ok(&format!("put {key} value"));
        self.model.keys.push(key);
    }

    fn check(&self) {
        let Life { site, model, .. } = self;
        assert_eq!(site.tables(), Vec::from_iter(model.tables.keys().cloned()));
        for (table, (items, has_index)) in &model.tables {
            assert_eq!(site.scan(table), *items, "{table}");
            let indexes = || site.call("DescribeTable", table, json!({}))["Table"]["GlobalSecondaryIndexes"].take();
            site.nodes.until("the index is as it should be", || match indexes() {
                found if *has_index => {
                    found[0]["IndexStatus"] == "ACTIVE"
                        && site.scan_with(table, json!({ "IndexName": "by_n" })) == *items
                }
                found => found.is_null(),
            });
        }
        let mut keys = [site.user().ok("list").lines().map(str::to_owned).collect(), model.keys.clone()];
        keys.iter_mut().for_each(|keys| keys.sort());
        assert_eq!(keys[0], keys[1]);
        let status = site.nodes.json(&["status"]).unwrap();
        assert!(status["possible_loss"].is_null(), "{status}");
        let mut members = status["nodes"].as_array().unwrap().iter().filter(|node| node["live"] == true);
        assert!(members.all(|node| node["ring_epoch"] == status["ring_epoch"] && node["keys"] != 0), "{status}");
    }

    /// The members that leave are switched off for good.
    fn change_ring(&mut self, joins: usize, leaves: usize) {
        let before = self.site.nodes.running();
        let mut members = before[leaves..].to_vec();
        for _ in 0..joins {
            let name = self.fresh("pod");
            self.site.nodes.add(&name, &zone(self.counter));
            members.push(name);
        }
        let nodes = &self.site.nodes;
        nodes.change_to(&Vec::from_iter(members.iter().map(String::as_str)));
        for name in &before[..leaves] {
            nodes.until_may_be_switched_off(name);
            nodes.remove(name);
        }
        nodes.until_settled();
        // It knows only the addresses of its start.
        self.archiver = self.site.archiver(ARCHIVER);
    }

    fn back_up(&mut self) -> String {
        let id = self.fresh("backup");
        self.site.user().ok(&format!("backup create --to b --id {id} --new-cluster"));
        id
    }

    /// Goes on with a new cluster.
    fn restore(&mut self, at: &str, model: Model) {
        let name = self.fresh("cluster");
        self.site.kill_all();
        let site = self.site.beside(&name, 3);
        site.user().ok(&format!("backup restore --from b --verify --at {at}"));
        self.archiver = site.archiver(ARCHIVER);
        self.model = model;
        self.site = site;
        // A restored table has the last indexes of its source.
        for (table, (_, has_index)) in &mut self.model.tables {
            *has_index =
                !self.site.call("DescribeTable", table, json!({}))["Table"]["GlobalSecondaryIndexes"].is_null();
        }
        self.back_up();
    }

    fn take(&mut self, step: Step) {
        let members = self.site.nodes.running();
        match step {
            Step::ReplaceAllMembers => self.change_ring(3, members.len()),
            Step::GrowOrShrink => self.change_ring(usize::from(members.len() == 3), usize::from(members.len() > 3)),
            Step::LoseDisk => {
                let name = &members[self.below(members.len())];
                let nodes = &self.site.nodes;
                nodes.kill(name);
                nodes.wipe(name);
                nodes.restart(name);
                nodes.until_settled();
                tables::until_caught_up(nodes);
            }
            Step::DropTable if self.model.tables.len() > 1 => {
                let table = self.any_table();
                self.site.call("DeleteTable", &table, json!({}));
                self.model.tables.remove(&table);
            }
            Step::AddTable | Step::DropTable => {
                // Names come back.
                let name = (0..).map(|at| format!("table-{at}")).find(|name| !self.model.tables.contains_key(name));
                self.site.create(name.as_ref().unwrap());
                self.model.tables.insert(name.unwrap(), Default::default());
            }
            Step::SwitchIndex => {
                let table = self.any_table();
                let has_index = &mut self.model.tables.get_mut(&table).unwrap().1;
                let keys = json!([{ "AttributeName": "n", "KeyType": "HASH" }]);
                let index =
                    json!({ "IndexName": "by_n", "KeySchema": keys, "Projection": { "ProjectionType": "ALL" } });
                let request = match std::mem::replace(has_index, !*has_index) {
                    true => json!({ "GlobalSecondaryIndexUpdates": [{ "Delete": { "IndexName": "by_n" } }] }),
                    false => json!({
                        "AttributeDefinitions": [{ "AttributeName": "n", "AttributeType": "N" }],
                        "GlobalSecondaryIndexUpdates": [{ "Create": index }],
                    }),
                };
                self.site.call("UpdateTable", &table, request);
            }
            Step::RestoreMark if !self.marks.is_empty() => {
                let at = self.below(self.marks.len());
                let (time, _, model) = self.marks[at].clone();
                self.restore(&time.to_string(), model);
            }
            Step::Mark | Step::RestoreMark => {
                let backup = self.back_up();
                self.marks.push((self.site.archived(&mut self.archiver), backup, self.model.clone()));
            }
            Step::RestoreLatest => {
                self.site.archived(&mut self.archiver);
                self.write();
                self.back_up();
                self.archiver.signal(Signal::TERM);
                std::mem::replace(&mut self.archiver, self.site.user().start("--version")).ends(0, "");
                let indexes = Vec::from_iter(self.model.tables.values().map(|(_, has_index)| *has_index));
                self.restore("latest", self.model.clone());
                assert!(self.model.tables.values().map(|(_, has_index)| *has_index).eq(indexes));
            }
            Step::Prune => {
                self.site.user().ok("backup prune b --keep-last 4");
                self.site.user().ok("backup verify b");
                let kept = self.site.user().backups("b");
                self.marks.retain(|(_, backup, _)| kept.contains(&format!("{backup} good")));
            }
            Step::RestartAll => {
                self.site.kill_all();
                self.site.start_again();
            }
        }
    }
}

#[test]
fn a_data_set_outlives_its_nodes_its_disks_and_its_clusters() {
    use Step::*;
    let number = |name, default| env::var(name).map_or(default, |text| text.parse().unwrap());
    let _turn = take_turn();
    let site = Site::start("first", 3);
    let seed = number("DYNAMO_SEED", 1);
    let archiver = site.archiver(ARCHIVER);
    let rng = SeededRng(seed);
    let mut life = Life { site, archiver, model: Model::default(), marks: Vec::new(), rng, counter: 0 };
    life.take(AddTable);
    life.write();
    life.take(Mark);
    for _ in 0..number("DYNAMO_ROUNDS", 1) {
        let mut steps = vec![ReplaceAllMembers, LoseDisk, GrowOrShrink, AddTable, DropTable, SwitchIndex, Mark];
        steps.extend([RestoreLatest, RestoreMark, Prune, RestartAll]);
        while !steps.is_empty() {
            let step = steps.swap_remove(life.below(steps.len()));
            println!("{:.0} seed {seed}: {step:?}", Timestamp::now());
            life.take(step);
            life.check();
            life.write();
        }
    }
}
