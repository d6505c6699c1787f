//! A table with a global index, a stream and an archive, which only transactions write.
//!
//! A transaction adds 1 to each item of a group. So all items of a group must equal the number of its commits, in the
//! table, the index and a restored copy. The stream must have each step once.

use std::{collections::BTreeMap, path::Path, time::Duration};

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    nodes::Nodes,
    released::{
        api::Api,
        sample::{Caller, indexed_table},
    },
    user::{Running, User},
};

const TABLE: &str = "Ledger";
const GROUP_ITEMS: usize = 4;

/// The only client of a group of items.
#[derive(Deserialize)]
pub struct Group {
    number: usize,
    /// The transactions whose outcome is known.
    ended: usize,
    commits: u64,
}

impl Group {
    pub fn new(number: usize) -> Self {
        Self { number, ended: 0, commits: 0 }
    }

    fn keys(&self) -> impl Iterator<Item = String> {
        (0..GROUP_ITEMS).map(|item| format!("{}-{item}", self.number))
    }

    fn request(&self) -> Value {
        let add = |key| {
            json!({ "Update": {
                "TableName": TABLE, "Key": { "k": { "S": key } },
                "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": { ":one": { "N": "1" } },
            }})
        };
        let token = format!("{}-{}", self.number, self.ended);
        json!({ "ClientRequestToken": token, "TransactItems": self.keys().map(add).collect::<Vec<_>>() })
    }

    /// Makes a transaction, or repeats the one whose outcome is unknown. Returns whether it has committed.
    pub fn transact(&mut self, api: &Api) -> bool {
        let response = api.try_call(self.ended, "TransactWriteItems", &self.request());
        // A resolver cancels a transaction whose coordinator has stopped.
        if let Err(body) = &response {
            assert!(body.contains("TransactionConflict"), "{body}");
        }
        let committed = response.is_ok();
        self.ended += 1;
        self.commits += u64::from(committed);
        committed
    }

    /// Sends a transaction once, to one node. If it returns false, [`Group::transact`] has to learn the outcome.
    pub fn try_at(&mut self, api: &Api, node: usize) -> bool {
        let committed = matches!(api.send(node, "TransactWriteItems", &self.request()), Ok((200, _)));
        if committed {
            self.ended += 1;
            self.commits += 1;
        }
        committed
    }
}

/// Creates the table. Returns its archiver, once that has made the first backup.
pub fn create(nodes: &Nodes, api: &Api, caller: &Caller) -> Running {
    let mut table = indexed_table(TABLE);
    table["StreamSpecification"] = json!({ "StreamEnabled": true, "StreamViewType": "NEW_IMAGE" });
    api.call(0, "CreateTable", &table);
    let mut archiver = archive(nodes, caller.program, &caller.dir);
    let on = json!({ "TableName": TABLE, "PointInTimeRecoverySpecification": { "PointInTimeRecoveryEnabled": true } });
    archiver.until("recovery is on", || api.try_call(0, "UpdateContinuousBackups", &on).is_ok());
    archiver.wait_for_output("the table Ledger can be restored");
    archiver
}

/// Starts an archiver, which writes to the folder `archived`.
pub fn archive(nodes: &Nodes, program: &Path, dir: &Path) -> Running {
    let mut command = User::new().with("DYNAMO_ENDPOINT", &nodes.endpoints().join(",")).program(program);
    Running::start(command.current_dir(dir).args(["backup", "archive", "--to", "archived"]))
}

/// Whether one of these nodes has found locks since its start, in a partition that it leads.
pub fn has_locks(nodes: &Nodes, names: &[&str]) -> bool {
    nodes.ok(&[&["tasks"], names].concat()).contains("resolve-locks")
}

/// Without these two, half of the partitions have no majority. A lock stays as long as its decision belongs to one of
/// them, however slow the test is.
pub const KILLED: [&str; 2] = ["node-2", "node-4"];
pub const OTHERS: [&str; 2] = ["node-1", "node-3"];

fn key_and_count(item: &Value) -> (String, u64) {
    (item["k"]["S"].as_str().unwrap().to_owned(), item["n"]["N"].as_str().unwrap().parse().unwrap())
}

/// Checks the table, its index, its stream and its archive. No client may write meanwhile.
pub fn check(nodes: &Nodes, api: &Api, caller: &Caller, groups: &[Group]) {
    check_with_clock(nodes, api, caller, groups, Timestamp::now);
}

/// As [`check`], for nodes whose clocks show `now`.
pub fn check_with_clock(nodes: &Nodes, api: &Api, caller: &Caller, groups: &[Group], now: impl Fn() -> Timestamp) {
    let written = groups.iter().filter(|group| group.commits > 0);
    let expected: BTreeMap<_, _> = written.flat_map(|group| group.keys().map(|key| (key, group.commits))).collect();
    let scan = |request: Value| -> BTreeMap<_, _> {
        api.call(0, "Scan", &request)["Items"].as_array().unwrap().iter().map(key_and_count).collect()
    };
    let check_table = |table: &str| {
        assert_eq!(scan(json!({ "TableName": table, "ConsistentRead": true })), expected, "{table}");
        nodes.until("the index has all", || scan(json!({ "TableName": table, "IndexName": "keys" })) == expected);
    };
    check_table(TABLE);

    let end = now() + Duration::from_secs(1);
    nodes.until("the stream has all", || {
        let mut streamed = BTreeMap::new();
        for line in caller.ok("watch --table Ledger --from oldest --until-idle").lines() {
            let (key, count) = key_and_count(&line.parse::<Value>().unwrap()["dynamodb"]["NewImage"]);
            assert_eq!(streamed.insert(key, count).unwrap_or(0) + 1, count, "{line}");
        }
        streamed == expected
    });

    let restore = format!("backup restore --from archived --table Ledger --at {end:.0} --as Restored");
    nodes.until("the archive has all", || caller.run(&format!("{restore} --dry-run")).status.success());
    caller.ok(&restore);
    check_table("Restored");
    // One base and no gap: the restore has replayed the changes of the whole test.
    let listed = caller.ok("backup list archived");
    assert_eq!(listed.lines().filter(|line| line.starts_with(TABLE)).count(), 1, "{listed}");
}
