//! Upgrades the two regions of a global table one after the other, and takes one back.

use std::path::Path;

use dynamo_test_cluster::{backups::until, cluster::dynamo, released, user::Running};
use dynamo_test_support::processes::Signal;
use serde_json::json;

use crate::{
    orders::{Orders, Shop},
    upgrade::restart_as,
};

struct GlobalTable {
    eu: Shop,
    us: Shop,
    expected: Orders,
    round: usize,
}

impl GlobalTable {
    /// Each region adds two items. It also replaces one and deletes one of the other region's last round.
    fn write(&mut self) {
        let last = self.round;
        self.round += 1;
        for (shop, own, other) in [(&self.eu, "eu", "us"), (&self.us, "us", "eu")] {
            let round = self.round;
            for key in [format!("{own}-{round}-a"), format!("{own}-{round}-b"), format!("{other}-{last}-a")] {
                shop.put(&key, own);
                self.expected.insert(key, own.to_owned());
            }
            let key = format!("{other}-{last}-b");
            shop.delete(&key);
            self.expected.remove(&key);
        }
    }

    #[track_caller]
    fn until_equal(&self) {
        for shop in [&self.eu, &self.us] {
            until("the region has all writes", || shop.orders() == self.expected);
            until("its index has all writes", || shop.indexed_orders() == self.expected);
        }
    }

    /// Each region changes a setting, and the other one follows.
    fn change_settings(&self) {
        for (own, other, limit) in
            [(&self.eu, &self.us, "MaxReadRequestUnits"), (&self.us, &self.eu, "MaxWriteRequestUnits")]
        {
            let units = 10_000 + self.round;
            own.call("UpdateTable", json!({ "OnDemandThroughput": { limit: units } }));
            let described = || other.call("DescribeTable", json!({}));
            until("the setting arrives", || described()["Table"]["OnDemandThroughput"][limit] == units);
        }
    }

    /// Starts the replicator of a region.
    fn replicate(&self, region: &str, program: &Path) -> Running {
        let start = |own: &Shop, link: &str, other: &Shop| {
            let endpoints = other.nodes.endpoints().join(",");
            own.user.start_as(program, &format!("replicate --region {region} --link {link}={endpoints}"))
        };
        if region == "eu" { start(&self.eu, "us", &self.us) } else { start(&self.us, "eu", &self.eu) }
    }
}

fn stop(replicator: Running) {
    replicator.signal(Signal::TERM);
    replicator.ends(0, "");
}

#[test]
fn a_global_table_replicates_both_ways_while_its_regions_are_upgraded_and_taken_back() {
    let old = &*released::program();
    let new = Path::new(dynamo());
    let eu = Shop::start("eu", old, 3);
    let us = Shop::start("us", old, 1);
    let mut table = GlobalTable { eu, us, expected: Orders::new(), round: 0 };
    table.eu.create_table();
    let mut from_eu = table.replicate("eu", old);
    let mut from_us = table.replicate("us", old);
    for (replicator, shop) in [(&mut from_eu, &table.eu), (&mut from_us, &table.us)] {
        replicator.wait_for_output("This cluster is the region");
        replicator.until("the link is up", || shop.user.json("region status")["links"][0]["up"] == true);
    }
    table.eu.user.start_as(old, "region add us --table Orders").ends(0, "");

    // The release's replicators work with nodes of both releases.
    for name in table.eu.nodes.names() {
        table.write();
        restart_as(&table.eu.nodes, &name, new, None);
        table.until_equal();
        table.change_settings();
    }
    stop(from_eu);
    table.write();
    let _from_eu = table.replicate("eu", new);
    table.until_equal();
    table.eu.user.ok("region check");
    table.us.user.start_as(old, "region check").ends(0, "");

    // Each program sends the changes that the other one has logged.
    for program in [new, old] {
        stop(from_us);
        table.write();
        table.us.roll_to(program);
        from_us = table.replicate("us", program);
        table.until_equal();
        table.write();
        table.until_equal();
        table.change_settings();
        let state = || table.eu.user.json("region status")["tables"][0]["received"][0]["state"].take();
        until("the region is complete", || state() == "current");
    }
    table.eu.user.ok("region check");
}
