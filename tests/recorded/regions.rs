//! Both regions of a global table have stopped, each with writes that the other one lacks.

use dynamo_test_cluster::{backups::until, user::Running};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::site::{Recording, Site, items};

struct Regions {
    eu: Site,
    us: Site,
    _replicators: [Running; 2],
}

impl Regions {
    fn open(release: &str) -> Self {
        let recording = Recording::unpack(release, "regions");
        let eu = recording.open("eu", 1);
        let us = recording.open("us", 1);
        let _replicators = [
            eu.user.start(&format!("replicate --region eu --link us={}", us.nodes.endpoint("node-1"))),
            us.user.start(&format!("replicate --region us --link eu={}", eu.nodes.endpoint("node-1"))),
        ];
        // At first the status shows the recorded replicator's last report.
        let time = |text: &Value| text.as_str().map(|text| text.parse::<Timestamp>().unwrap());
        for region in [&eu, &us] {
            until("the link is up", || {
                let link = region.user.json("region status")["links"][0].take();
                link["up"] == true && time(&link["last_up"]) > time(&recording.noted["ended_at"])
            });
        }
        Self { eu, us, _replicators }
    }
}

fn status(region: &Site, table: &str) -> Value {
    let mut status = region.user.json("region status");
    let tables = status["tables"].as_array_mut().unwrap();
    tables.iter_mut().find(|value| value["name"] == table).expect(table).take()
}

fn a_global_table_sends_what_waits_and_the_later_write_wins(release: &str) {
    let Regions { eu, us, _replicators } = Regions::open(release);
    eu.put("Orders", "afterwards", "eu");
    let expected = items(&[
        ("afterwards", "eu"),
        ("contested", "eu again"),
        ("copied", "eu"),
        ("renewed", "us"),
        ("sent", "us"),
        ("unsent_eu", "eu"),
        ("unsent_us", "us"),
    ]);
    for region in [&eu, &us] {
        until("the region has all writes", || region.items("Orders") == expected);
        until("its index has all writes", || region.indexed_items("Orders") == expected);
        assert_eq!(region.describe("Orders")["OnDemandThroughput"]["MaxReadRequestUnits"], 12345);
    }
    eu.call("UpdateTable", &json!({ "TableName": "Orders", "OnDemandThroughput": { "MaxReadRequestUnits": 23456 } }));
    until("the setting arrives", || us.describe("Orders")["OnDemandThroughput"]["MaxReadRequestUnits"] == 23456);
    for region in [&eu, &us] {
        until("the region is complete", || status(region, "Orders")["received"][0]["state"] == "current");
    }
    eu.user.ok("region check --table Orders");
}
crate::for_releases!(a_global_table_sends_what_waits_and_the_later_write_wins: of_0_4_0 = "0.4.0", of_0_5_0 = "0.5.0");

#[test]
fn a_split_table_and_an_interrupted_rejoin_of_0_5_0_rejoin_and_save_their_own_items() {
    let Regions { eu, us, _replicators } = Regions::open("0.5.0");
    assert_eq!(status(&us, "Parted")["split"]["open"], true);
    assert_eq!(us.items("Parted"), items(&[("common", "eu"), ("only_here", "us")]));

    let rejoined = us.user.json("region rejoin --yes");
    for (at, table) in ["Parted", "Rejoining"].into_iter().enumerate() {
        let report = &rejoined["tables"][at];
        assert_eq!(report["table"], table, "{rejoined}");
        assert_eq!(us.items(table), items(&[("common", "eu"), ("only_there", "eu")]));
        let [saved] = &report["saved"].as_array().unwrap()[..] else { panic!("{report}") };
        assert_eq!(saved["items"], 1, "{report}");
        us.user.ok(&format!("import {} --table {table} --winner file", saved["path"].as_str().unwrap()));
        let all = items(&[("common", "eu"), ("only_here", "us"), ("only_there", "eu")]);
        until("the other region has the saved item", || eu.items(table) == all);
    }
}
