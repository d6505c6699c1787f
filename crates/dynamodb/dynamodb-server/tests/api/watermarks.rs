//! A watermark lies behind all acknowledged writes, or is refused.

use dynamo_dynamodb_client::stream::{Bookmark, ShardCursor, Start};
use dynamo_dynamodb_server::streams::Watermark;
use dynamo_item::{Action, Error, Request, transaction::Step};

use crate::{
    streams::{follow, follower, item, streamed},
    support::*,
};

const LABEL: &str = "2027-01-15T08:00:00.000";

fn watermark(node: &Node, arn: &Json) -> Option<Watermark> {
    let response = node.call("DescribeStream", json!({"StreamArn": arn, "ReturnWatermark": true})).ok()?;
    Some(response["StreamDescription"]["Watermark"].as_str().unwrap().parse().unwrap())
}

#[test]
fn a_watermark_delivers_the_logs_and_needs_each_partition() {
    let (node, arn) = streamed("KEYS_ONLY");
    let mut reader = follower();
    for at in 0..20 {
        node.put(item(&at.to_string(), 0, 0));
    }
    assert_eq!(follow(&node, &mut reader).unwrap().0.len(), 0);
    for at in 0..20 {
        node.fail(&at.to_string(), Error::NoMajority);
        assert_eq!(watermark(&node, &arn), None);
        node.state().failing.clear();
    }
    let place = watermark(&node, &arn).unwrap();
    assert!(!reader.bookmark().has_reached(&place));
    assert_eq!(follow(&node, &mut reader).unwrap().0.len(), 20);
    assert!(reader.bookmark().has_reached(&place));
    node.state().losses += 1;
    assert_eq!(watermark(&node, &arn), None);
}

#[test]
fn a_watermark_and_a_streams_end_wait_for_an_acknowledged_transaction_that_is_still_locked() {
    for ends in [false, true] {
        let (node, arn) = streamed("KEYS_ONLY");
        let is_unlock = |request: &Request| match &request.action {
            Action::Transact(step) => matches!(**step, Step::Unlock { .. }),
            _ => false,
        };
        node.state().sabotage = Some((is_unlock, Error::NoMajority, false));
        let puts = ["a", "b", "c"].map(|name| json!({"Put": {"TableName": "things", "Item": item(name, 0, 0)}}));
        node.ok("TransactWriteItems", json!({"TransactItems": puts}));
        assert_eq!(watermark(&node, &arn), None);
        node.state().sabotage = None;
        if ends {
            node.ok("UpdateTable", json!({"StreamSpecification": {"StreamEnabled": false}}));
        } else {
            watermark(&node, &arn).unwrap();
        }
        assert_eq!(follow(&node, &mut follower()).unwrap().0.len(), 3);
    }
}

#[test]
fn a_bookmark_skips_to_a_watermark_and_never_back() {
    let sequence = |shard: u32, position: u64| format!("1{shard:07}{position:020}");
    let shard = |number: u32| {
        let range = json!({"StartingSequenceNumber": sequence(number, 0)});
        let parent = number.checked_sub(1).map(|parent| format!("s-{parent}"));
        json!({"ShardId": format!("s-{number}"), "ParentShardId": parent, "SequenceNumberRange": range})
    };
    let listed = [0, 1, 2, 3].map(shard);
    let place: Watermark = format!("{LABEL}/2-7").parse().unwrap();
    let mut bookmark = Bookmark::in_stream("t", &format!("arn/stream/{LABEL}"));
    bookmark.on_shards(&listed[..1], Start::Oldest);
    bookmark.advance("s-0", ShardCursor::After(sequence(0, 1)));
    assert!(bookmark.clone().skip_to(&place, &listed[3..]), "records behind the place are trimmed");
    for position in [7, 9] {
        assert!(!bookmark.skip_to(&place, &listed[2..]), "only records in front of it are trimmed");
        let (parents, has_missed) = bookmark.on_shards(&listed[2..], Start::Oldest);
        assert!(!has_missed);
        assert_eq!(
            Vec::from_iter(bookmark.ready(&parents)),
            [(&"s-2".to_owned(), &ShardCursor::After(sequence(2, position)))]
        );
        bookmark.advance("s-2", ShardCursor::After(sequence(2, 9)));
    }
    for ends in ["", "1", "2-1,1-1", "1-1,", "-1-1"] {
        assert!(format!("{LABEL}/{ends}").parse::<Watermark>().is_err(), "{ends}");
    }
}
