//! Reads and changes the ring as a user would.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::{cluster::TIMEOUT, nodes::Nodes};

impl Nodes {
    /// The names of the ring's members, sorted. None if no node answers.
    pub fn members(&self) -> Option<Vec<String>> {
        let ring = self.json(&["ring"])?;
        let members = ring["members"].as_array()?;
        let mut names: Vec<String> = members.iter().map(|node| node["id"].as_str().unwrap().to_owned()).collect();
        names.sort();
        Some(names)
    }

    /// The JSON of a command, if the command succeeds.
    pub fn json(&self, args: &[&str]) -> Option<Value> {
        let args: Vec<&str> = args.iter().copied().chain(["-o", "json"]).collect();
        let output = self.run(&args);
        output.status.success().then(|| serde_json::from_slice(&output.stdout).unwrap())
    }

    /// Waits until something is true.
    pub fn until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !holds() {
            let status = String::from_utf8(self.run(&["ring", "status"]).stdout).unwrap();
            assert!(Instant::now() < deadline, "{what}: not in time; {status}");
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Waits until the ring is settled, and every node reports that it has nothing left to do.
    pub fn until_settled(&self) {
        self.until("the ring is settled", || {
            let is_settled_at = |name: &String| {
                let endpoint = self.endpoint(name);
                let Some(status) = self.json(&["ring", "status", "--endpoint", &endpoint]) else { return false };
                let is_zero = |key: &str| status[key].as_u64() == Some(0);
                let behind = status["behind"].as_array().unwrap();
                status["settled"] == true && behind.is_empty() && is_zero("leftovers") && is_zero("refilling")
            };
            self.running().iter().all(is_settled_at)
        });
    }

    /// Waits until no node holds a hint.
    pub fn until_hints_drained(&self) {
        self.until("hints drain", || {
            let drained = |name: &String| {
                let status = self.json(&["status", "--endpoint", &self.endpoint(name)]);
                let Some(status) = status else { return false };
                let rows = status["nodes"].as_array().unwrap();
                rows.iter().any(|row| row["id"] == name.as_str() && row["hints"].as_u64() == Some(0))
            };
            self.running().iter().all(drained)
        });
    }

    /// Changes the ring until it has these members and is settled. It tries again if something goes wrong.
    pub fn change_to(&self, wanted: &[&str]) {
        let mut wanted: Vec<String> = wanted.iter().map(|&name| name.to_owned()).collect();
        wanted.sort();
        let mut last_refusal = String::new();
        // A change has up to a dozen steps, and each waits for all nodes.
        let deadline = Instant::now() + 5 * TIMEOUT;
        while !self.is_settled_with(&wanted, &mut last_refusal) {
            assert!(Instant::now() < deadline, "the members are not {wanted:?} in time: {last_refusal}");
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// One step of [`Nodes::change_to`]. If the ring is settled with other members, it asks for the change.
    fn is_settled_with(&self, wanted: &[String], last_refusal: &mut String) -> bool {
        let Some(status) = self.json(&["ring", "status"]) else { return false };
        let Some(members) = self.members() else { return false };
        if status["settled"] != true {
            return false;
        }
        if members == wanted {
            return true;
        }

        let joins = wanted.iter().filter(|name| !members.contains(name)).map(|name| format!("--join={name}"));
        let leaves = members.iter().filter(|name| !wanted.contains(name)).map(|name| format!("--leave={name}"));
        let edits: Vec<String> = joins.chain(leaves).collect();
        let args: Vec<&str> =
            ["ring", "apply", "--yes", "--no-wait"].into_iter().chain(edits.iter().map(String::as_str)).collect();
        let output = self.run(&args);
        if !output.status.success() {
            *last_refusal = String::from_utf8(output.stderr).unwrap();
        }
        false
    }

    /// Waits until a node that has left may be switched off for good.
    pub fn until_may_be_switched_off(&self, name: &str) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let receipt = self.run(&["node", "receipt", name]);
            if receipt.status.success() {
                return;
            }
            assert!(Instant::now() < deadline, "{}", String::from_utf8(receipt.stdout).unwrap());
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}
