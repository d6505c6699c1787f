//! Tests the decisions about tables and access keys.

use dynamo_dynamodb_client::{
    definition::{Definition, Index, Key, KeyAttribute, Throughput},
    types::Projection,
};
use dynamo_operator_planner::{
    access_keys::{self, KeyStep, KeysView},
    tables::{Change, Declared, Finalizer, Found, GRACE_S, Hold, Next, finalizer, next},
};
use proptest::{collection::btree_map, option, prelude::*};

fn definitions() -> impl Strategy<Value = Definition> {
    let index = |(name, projection_type): (String, String)| {
        let projection = Projection { projection_type, non_key_attributes: vec![] };
        Index { name, is_global: true, projection, ..Index::default() }
    };
    let settings = (option::of("[ab]"), option::of("[ab]"), option::of(1..3_u64), any::<bool>(), option::of(1..3_u64));
    (btree_map("[abc]", "ALL|KEYS_ONLY", 0..3), btree_map("[abc]", "[xy]", 0..3), option::of("[12]"), settings)
        .prop_map(move |(indexes, tags, policy, rest)| {
            let (ttl, stream, recovery_days, deletion_protection_enabled, units) = rest;
            Definition {
                indexes: indexes.into_iter().map(index).collect(),
                tags,
                policy,
                ttl,
                stream,
                recovery_days,
                deletion_protection_enabled,
                throughput: Throughput::OnDemand { read: None, write: units },
                ..Definition::default()
            }
        })
}

fn declared(wanted: Definition) -> Declared {
    let name = "one".into();
    let claimants = vec!["one".into()];
    Declared {
        name,
        claimants,
        leaving: vec![],
        unchanged_s: GRACE_S,
        adopts: false,
        is_deleted: false,
        ttl_held_until: None,
        creation_held_until: None,
        unheard: vec![],
        wanted,
    }
}

fn found(definition: Definition, owner: Option<&str>) -> Found {
    Found { definition, owner: owner.map(str::to_owned), status: "ACTIVE".into(), ..Found::default() }
}

/// Makes a change as the API would, and panics where that refuses.
fn make(change: Change, wanted: &Definition, has: &mut Definition) {
    match change {
        Change::SetDeletionProtection(is_on) => has.deletion_protection_enabled = is_on,
        Change::Untag(keys) => has.tags.retain(|key, _| !keys.contains(key)),
        Change::Tag(tags) => has.tags.extend(tags),
        Change::Limit(limits) => has.throughput = limits,
        Change::EndTtl(attribute) => assert_eq!(has.ttl.take(), Some(attribute)),
        Change::StartTtl(attribute) => assert_eq!(has.ttl.replace(attribute), None),
        Change::EndStream => assert!(has.stream.take().is_some()),
        Change::StartStream(view) => assert_eq!(has.stream.replace(view), None),
        Change::RemoveIndex(name) => {
            assert_ne!(has.index(&name), wanted.index(&name));
            has.indexes.retain(|index| index.name != name);
        }
        Change::AddIndex(name) => {
            assert_eq!(has.index(&name), None);
            has.indexes.push(wanted.index(&name).unwrap().clone());
            has.indexes.sort_by(|one, other| one.name.cmp(&other.name));
        }
        Change::SetRecovery(days) => has.recovery_days = days,
        Change::SetPolicy(policy) => has.policy = policy,
        Change::Create | Change::Adopt | Change::Delete | Change::AddReplica(_) | Change::RemoveReplica(_) => {
            panic!("{change}")
        }
    }
}

proptest! {
    #[test]
    fn any_table_becomes_any_other_in_calls_that_the_api_accepts(wanted in definitions(), has in definitions()) {
        let declared = declared(wanted.clone());
        let mut table = found(has, Some("one"));
        for _ in 0..15 {
            let Next::Make(change) = next(&declared, Some(&table)) else { break };
            make(change, &wanted, &mut table.definition);
        }
        prop_assert_eq!(next(&declared, Some(&table)), Next::Ready);
        prop_assert_eq!(table.definition, wanted);
    }

    #[test]
    fn a_table_of_others_is_adopted_only_if_it_loses_nothing(wanted in definitions(), has in definitions()) {
        let mut declared = declared(wanted.clone());
        let table = found(has.clone(), None);
        prop_assert_eq!(next(&declared, Some(&table)), Next::Wait(Hold::TableExists));
        declared.adopts = true;
        let keeps_all = has.indexes.iter().all(|index| wanted.indexes.contains(index))
            && has.tags.keys().all(|key| wanted.tags.contains_key(key))
            && [(&has.ttl, &wanted.ttl), (&has.stream, &wanted.stream), (&has.policy, &wanted.policy)]
                .iter().all(|(a, b)| a.is_none() || a == b)
            && has.recovery_days <= wanted.recovery_days
            && has.deletion_protection_enabled <= wanted.deletion_protection_enabled;
        match next(&declared, Some(&table)) {
            Next::Make(Change::Adopt) => prop_assert!(keeps_all),
            other => prop_assert!(!keeps_all && matches!(other, Next::Wait(Hold::WouldRemove(_)))),
        }
        declared.is_deleted = true;
        prop_assert_eq!(next(&declared, Some(&table)), Next::Release);
    }
}

#[test]
fn of_two_resources_the_tagged_one_or_else_the_older_one_manages_the_table() {
    let claimants = vec!["older".to_owned(), "one".to_owned()];
    let younger = Declared { claimants, adopts: true, ..declared(Definition::default()) };
    let conflict = Next::Wait(Hold::Conflict { other: "older".into() });
    assert_eq!(next(&younger, None), conflict);
    for (owner, step) in [(None, &conflict), (Some("older"), &conflict), (Some("one"), &Next::Ready)] {
        assert_eq!(next(&younger, Some(&found(Definition::default(), owner))), *step);
    }
}

#[test]
fn renaming_a_resource_does_not_delete_its_table() {
    let mut deleted = Declared { is_deleted: true, ..declared(Definition::default()) };
    let table = found(Definition::default(), Some("one"));
    assert_eq!(next(&deleted, Some(&table)), Next::Make(Change::Delete));
    deleted.claimants.push("renamed".into());
    assert_eq!(next(&deleted, Some(&table)), Next::Wait(Hold::StillDeclared { other: "renamed".into() }));
}

#[test]
fn a_table_outlives_its_resource_for_a_while() {
    let deleted = Declared { is_deleted: true, unchanged_s: GRACE_S - 1, ..declared(Definition::default()) };
    for deletion_protection_enabled in [false, true] {
        let table = found(Definition { deletion_protection_enabled, ..Definition::default() }, Some("one"));
        assert_eq!(next(&deleted, Some(&table)), Next::Wait(Hold::GracePeriod));
    }
}

#[test]
fn a_resource_takes_over_from_one_that_is_being_deleted_if_the_table_loses_nothing() {
    let claimants = vec!["old".to_owned(), "one".to_owned()];
    let leaving = vec!["old".to_owned()];
    let heir = Declared { claimants, leaving, ..declared(Definition::default()) };
    assert_eq!(next(&heir, Some(&found(Definition::default(), Some("old")))), Next::Make(Change::Adopt));
    assert_eq!(next(&heir, Some(&found(Definition::default(), None))), Next::Wait(Hold::TableExists));
    let richer = found(Definition { stream: Some("KEYS_ONLY".into()), ..Definition::default() }, Some("old"));
    assert_eq!(next(&heir, Some(&richer)), Next::Wait(Hold::WouldRemove(vec![Change::EndStream])));
    let old = Declared { name: "old".into(), is_deleted: true, ..heir };
    assert_eq!(next(&old, Some(&found(Definition::default(), Some("one")))), Next::Release);
}

#[test]
fn a_rescued_table_gets_all_of_its_spec_but_the_ttl() {
    let wanted = Definition { ttl: Some("until".into()), stream: Some("KEYS_ONLY".into()), ..Definition::default() };
    let held = Declared { ttl_held_until: Some("a=b".into()), ..declared(wanted.clone()) };
    let step = |declared: &Declared, has: Definition| next(declared, Some(&found(has, Some("one"))));
    assert_eq!(step(&held, Definition::default()), Next::Make(Change::StartStream("KEYS_ONLY".into())));
    let rescued = Definition { ttl: None, ..wanted.clone() };
    assert!(matches!(step(&held, rescued.clone()), Next::Wait(Hold::TtlHeld { .. })));
    assert_eq!(step(&declared(wanted.clone()), rescued), Next::Make(Change::StartTtl("until".into())));
    assert_eq!(step(&held, wanted), Next::Ready);
}

#[test]
fn a_table_that_is_gone_is_not_created_again_and_one_that_is_back_is_managed() {
    let held = Declared { creation_held_until: Some("a=b".into()), ..declared(Definition::default()) };
    assert!(matches!(next(&held, None), Next::Wait(Hold::TableMissing { .. })));
    assert_eq!(next(&held, Some(&found(Definition::default(), Some("one")))), Next::Ready);
    assert_eq!(next(&Declared { is_deleted: true, ..held }, None), Next::Release);
}

#[test]
fn a_table_keeps_the_settings_for_which_a_spec_has_no_fields() {
    let throughput = Throughput::Provisioned { read: 5, write: 5 };
    let has = Definition { throughput, class: "STANDARD_INFREQUENT_ACCESS".into(), ..Definition::default() };
    assert_eq!(next(&declared(Definition::default()), Some(&found(has, Some("one")))), Next::Ready);
}

#[test]
fn a_table_with_other_keys_is_left_alone() {
    let key = KeyAttribute { name: "id".into(), attribute_type: "S".into(), key_type: "HASH".into() };
    let table = found(Definition { key: Key(vec![key]), ..Definition::default() }, Some("one"));
    assert_eq!(next(&declared(Definition::default()), Some(&table)), Next::Wait(Hold::KeysDiffer));
}

#[test]
fn a_finalizer_waits_only_for_a_table_that_is_to_be_deleted_in_a_cluster_that_exists() {
    for [has_it, deletes, is_gone] in (0..8).map(|bits| [bits & 1 != 0, bits & 2 != 0, bits & 4 != 0]) {
        let step = finalizer(has_it, deletes, true, is_gone);
        assert_eq!(step == Finalizer::Keep, has_it && deletes && !is_gone);
        assert_eq!(step == Finalizer::Ignore, !has_it);
        assert_ne!(step, Finalizer::Add);
    }
}

#[test]
fn a_rotation_takes_its_steps_in_order_and_the_next_one_waits_for_it() {
    let step = |next_is_loaded, overlap_left_s, old_pods| {
        let is_rotation_asked = true;
        access_keys::next(&KeysView { has_current: true, next_is_loaded, overlap_left_s, old_pods, is_rotation_asked })
    };
    let web = vec!["web".to_owned()];
    assert_eq!(step(None, None, None), KeyStep::Generate);
    assert_eq!(step(Some(false), None, None), KeyStep::AwaitNodes);
    assert_eq!(step(Some(true), None, None), KeyStep::Publish);
    assert_eq!(step(None, Some(1), Some(vec![])), KeyStep::AwaitOverlap);
    assert_eq!(step(None, Some(0), None), KeyStep::FindPods);
    assert_eq!(step(None, Some(0), Some(web.clone())), KeyStep::AwaitPods(web));
    assert_eq!(step(None, Some(0), Some(vec![])), KeyStep::Revoke);
}

#[test]
fn a_global_table_waits_for_its_regions_and_gets_them_one_by_one() {
    let with = |regions: &[&str]| Definition {
        replicas: Some(regions.iter().map(|region| (*region).to_owned()).collect()),
        ..Definition::default()
    };
    let wants = declared(with(&["ap", "us"]));
    let regions = vec!["us".to_owned()];
    let cut_off = Declared { unheard: regions.clone(), ..wants.clone() };
    assert_eq!(next(&cut_off, None), Next::Wait(Hold::LinkMissing { regions: regions.clone() }));
    let own = |regions: &[&str]| found(with(regions), Some(&wants.name));
    assert_eq!(next(&wants, Some(&own(&["us"]))), Next::Make(Change::AddReplica("ap".into())));
    let copying = Found { moving: regions.clone(), ..own(&["us"]) };
    assert_eq!(next(&wants, Some(&copying)), Next::Wait(Hold::Replicating { regions }));
    assert_eq!(next(&declared(with(&[])), Some(&copying)), Next::Make(Change::RemoveReplica("us".into())));
    assert_eq!(next(&declared(Definition::default()), Some(&own(&["us"]))), Next::Ready, "the key is left out");

    let restored = Found { split: Some("why".into()), ..own(&[]) };
    assert_eq!(next(&wants, Some(&restored)), Next::Wait(Hold::Split { why: "why".into() }));
    assert_eq!(next(&cut_off, Some(&own(&[]))), Next::Wait(Hold::LinkMissing { regions: vec!["us".into()] }));

    assert_eq!(next(&wants, Some(&found(with(&["us"]), None))), Next::Make(Change::Adopt), "it has come back");
    assert_eq!(next(&wants, Some(&found(with(&[]), None))), Next::Wait(Hold::TableExists));
}

#[test]
fn a_region_s_copy_has_the_protection_and_the_wait_of_a_table() {
    let regions = vec!["us".to_owned()];
    let with = |regions: &[String], deletion_protection_enabled| Definition {
        replicas: Some(regions.iter().cloned().collect()),
        deletion_protection_enabled,
        ..Definition::default()
    };
    let has = |deletion_protection_enabled| found(with(&regions, deletion_protection_enabled), Some("one"));
    let drops = |deletion_protection_enabled, unchanged_s| Declared {
        unchanged_s,
        ..declared(with(&[], deletion_protection_enabled))
    };
    let removal = Next::Make(Change::RemoveReplica("us".into()));
    let held = Next::Wait(Hold::ReplicaProtected { regions: regions.clone() });
    assert_eq!(next(&drops(true, GRACE_S), Some(&has(true))), held);
    assert_eq!(next(&drops(false, 0), Some(&has(true))), Next::Make(Change::SetDeletionProtection(false)));
    let waits = Next::Wait(Hold::ReplicaGracePeriod { regions: regions.clone() });
    assert_eq!(next(&drops(false, GRACE_S - 1), Some(&has(false))), waits);
    assert_eq!(next(&drops(false, GRACE_S), Some(&has(false))), removal);
    let failed = Found { failed: regions.clone(), ..has(true) };
    assert_eq!(next(&drops(true, 0), Some(&failed)), removal, "there is no copy");
}
