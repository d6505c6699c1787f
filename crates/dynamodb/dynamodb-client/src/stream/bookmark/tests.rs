//! How a bookmark takes the shards that a stream lists.

use serde_json::json;

use super::*;

fn shard(id: &str, parent: Option<&str>, first: &str) -> Json {
    json!({ "ShardId": id, "ParentShardId": parent, "SequenceNumberRange": { "StartingSequenceNumber": first } })
}

#[test]
fn a_child_of_another_server_begins_with_its_first_record_and_after_its_parent() {
    let mut bookmark = Bookmark::new("t");
    let first = "1100000000017454423009";
    bookmark.on_shards(&[shard("b", None, first)], Start::Oldest);
    let listed = [shard("a", Some("c"), first), shard("b", None, first), shard("c", Some("b"), first)];
    let (parents, has_missed) = bookmark.on_shards(&listed, Start::Now);
    assert!(!has_missed);
    for next in ["b", "c", "a"] {
        assert_eq!(Vec::from_iter(bookmark.ready(&parents)), [(&next.to_owned(), &ShardCursor::At(Start::Oldest))]);
        bookmark.advance(next, ShardCursor::Done);
    }
    assert!(bookmark.on_shards(&[shard("e", Some("d"), first)], Start::Oldest).1, "d was never seen");
}

#[test]
fn a_shard_that_goes_while_it_waits_behind_its_parent_is_missed() {
    let start = |shard: u32| format!("1{shard:07}{:020}", 0);
    let listed = [shard("a", None, &start(1)), shard("b", Some("a"), &start(2)), shard("c", Some("b"), &start(3))];
    let mut bookmark = Bookmark::new("t");
    bookmark.on_shards(&listed, Start::Oldest);
    assert!(!bookmark.clone().on_shards(&listed[2..], Start::Oldest).1, "it has not begun");
    bookmark.advance("a", ShardCursor::Before("1".to_owned()));
    bookmark.on_shards(&listed, Start::Oldest);
    bookmark.advance("a", ShardCursor::Done);
    assert!(bookmark.on_shards(&listed[2..], Start::Oldest).1);
}
