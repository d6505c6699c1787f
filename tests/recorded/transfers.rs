//! Exports to S3 and imports: one of each has ended, and one of each was under way when the archiver was killed.

use std::fs;

use dynamo_test_cluster::{released::fixtures, user::Running};
use dynamo_test_support::ports::reserve;
use serde_json::{Value, json};

use crate::site::{Items, Recording, Site, items};

fn export(shop: &Site, arn: &Value) -> Value {
    shop.call("DescribeExport", &json!({ "ExportArn": arn }))["ExportDescription"].take()
}

fn import(shop: &Site, arn: &Value) -> Value {
    shop.call("DescribeImport", &json!({ "ImportArn": arn }))["ImportTableDescription"].take()
}

/// Imports the objects of an export into a new table, and returns its items.
fn exported_items(shop: &Site, description: &Value, table: &str) -> Items {
    let manifest = description["ExportManifest"].as_str().unwrap();
    shop.user.ok(&format!("import s3/lake/{} --table {table}", manifest.rsplit_once('/').unwrap().0));
    shop.items(table)
}

#[test]
fn transfers_of_0_5_0_stay_described_and_the_interrupted_ones_resume() {
    let recording = Recording::unpack("0.5.0", "transfers");
    let noted = &recording.noted;
    let shop = recording.open("shop", 1);
    let ended_export = export(&shop, &noted["export"]["ExportArn"]);
    let ended_import = import(&shop, &noted["import"]["ImportArn"]);
    for (found, recorded) in [(&ended_export, &noted["export"]), (&ended_import, &noted["import"])] {
        for (key, value) in recorded.as_object().unwrap() {
            assert_eq!(&found[key], value, "{key}");
        }
    }
    assert_eq!(exported_items(&shop, &ended_export, "Exported"), items(&[("a", "exported"), ("b", "exported")]));
    assert_eq!(shop.items("Whole"), items(&[("a", "imported")]));
    assert_eq!(export(&shop, &noted["halted_export"])["ExportStatus"], "IN_PROGRESS");
    assert_eq!(import(&shop, &noted["halted_import"])["ImportedItemCount"], 1);
    assert_eq!(shop.describe("Halted")["TableStatus"], "CREATING");

    // The server refuses what the checkpoints count as done. So a transfer that starts over never ends.
    let mut checkpoints = fs::read_dir(shop.user.path("archived/archive/exports")).unwrap();
    let checkpoint = fs::read(checkpoints.next().unwrap().unwrap().path()).unwrap();
    let checkpoint: Value = serde_json::from_slice(&checkpoint).unwrap();
    let written = checkpoint["files"][0]["key"].as_str().unwrap();
    let address = reserve();
    let mut command = shop.user.program("python3");
    command.arg(fixtures::path("", "s3.py")).args(["s3", &address.port().to_string(), written, "halted/1.json"]);
    let mut server = Running::start(&mut command);
    server.wait_for_output("listening");
    let user = shop.user.with_s3(&format!("http://{address}"));
    let mut archiver = user.start("backup archive --to archived --every 1s --all-tables");

    archiver.until("the import ends", || import(&shop, &noted["halted_import"])["ImportStatus"] != "IN_PROGRESS");
    archiver.until("the export ends", || export(&shop, &noted["halted_export"])["ExportStatus"] != "IN_PROGRESS");
    let imported = import(&shop, &noted["halted_import"]);
    assert!(imported["ImportStatus"] == "COMPLETED" && imported["ImportedItemCount"] == 2, "{imported}");
    assert_eq!(shop.items("Halted"), items(&[("a", "imported"), ("b", "imported")]));
    let exported = export(&shop, &noted["halted_export"]);
    assert!(exported["ExportStatus"] == "COMPLETED" && exported["ItemCount"] == 44, "{exported}");
    let expected: Items = (0..44).map(|number| (format!("item-{number}"), "x".repeat(390_000))).collect();
    assert!(exported_items(&shop, &exported, "Resumed") == expected);
}
