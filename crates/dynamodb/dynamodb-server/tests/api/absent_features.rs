//! What a tool hears when it asks about a feature that the store does not have.

use crate::{global_indexes::indexed, streams::streamed, support::*};

const TABLE: &str = "arn:aws:dynamodb:here:000000000000:table/things";

#[test]
fn a_table_is_described_as_one_whose_features_are_off() {
    let node = indexed();
    let insights = json!({"TableName": "things", "ContributorInsightsStatus": "DISABLED"});
    let index = json!({"IndexName": "by_g"});
    assert_eq!(node.ok("DescribeContributorInsights", index.clone()), with(insights.clone(), index));
    for (operation, response) in [
        ("DescribeContributorInsights", insights),
        ("DescribeKinesisStreamingDestination", json!({"TableName": "things", "KinesisDataStreamDestinations": []})),
        ("ListContributorInsights", json!({"ContributorInsightsSummaries": []})),
        ("ListExports", json!({"ExportSummaries": []})),
        ("ListImports", json!({"ImportSummaryList": []})),
        ("ListGlobalTables", json!({"GlobalTables": []})),
    ] {
        assert_eq!(node.ok(operation, json!({})), response);
    }
    for (operation, name) in [
        ("GetResourcePolicy", "PolicyNotFoundException"),
        ("DescribeGlobalTable", "GlobalTableNotFoundException"),
        ("DescribeGlobalTableSettings", "GlobalTableNotFoundException"),
        ("DescribeTableReplicaAutoScaling", "ResourceNotFoundException"),
        ("UpdateContributorInsights", "UnknownOperationException"),
    ] {
        let error = node.refuses(
            operation,
            taken_by(operation, json!({"ResourceArn": TABLE, "GlobalTableName": "things"})),
            name,
        );
        assert_eq!((error.name(), error.status()), (name, 400));
    }
    node.refuses("DescribeContributorInsights", json!({"IndexName": "other"}), "ResourceNotFoundException");
}

#[test]
fn such_a_description_needs_its_table_and_a_right_for_it() {
    let mut stranger = indexed();
    stranger.rights = lists(&["others"], &[], &[]);
    for operation in [
        "DescribeContributorInsights",
        "ListContributorInsights",
        "DescribeKinesisStreamingDestination",
        "GetResourcePolicy",
    ] {
        let table = taken_by(operation, json!({"ResourceArn": TABLE}));
        Node::empty().refuses(operation, table.clone(), "ResourceNotFoundException");
        stranger.refuses(operation, table, "AccessDeniedException");
    }
}

#[test]
fn a_stream_has_no_tags_and_no_policy() {
    let (node, arn) = streamed("KEYS_ONLY");
    let tags = json!({"Tags": [{"Key": "a", "Value": "b"}], "TagKeys": ["a"]});
    node.ok("TagResource", json!({"ResourceArn": TABLE, "Tags": tags["Tags"]}));
    let stream = json!({"ResourceArn": arn});
    assert_eq!(node.ok("ListTagsOfResource", stream.clone()), json!({"Tags": []}));
    node.refuses("GetResourcePolicy", stream.clone(), "PolicyNotFoundException");
    for operation in ["TagResource", "UntagResource"] {
        node.refuses(
            operation,
            with(stream.clone(), taken_by(operation, tags.clone())),
            "tags of streams are not supported",
        );
    }
    for operation in ["ListTagsOfResource", "GetResourcePolicy"] {
        let missing = format!("{TABLE}/stream/2020-01-01T00:00:00.000");
        node.refuses(operation, json!({"ResourceArn": missing}), "ResourceNotFoundException");
        node.refuses(operation, json!({"ResourceArn": format!("{TABLE}/index/by_i")}), "Invalid ResourceArn");
    }
}
