//! The parts of a definition that can change: billing, limits, the stream, protection, TTL and tags.
//!
//! These functions edit a definition in memory, and refuse what DynamoDB refuses. The caller stores the result.

use std::collections::BTreeSet;

use dynamo_table_layer::{
    definition::{Billing, Definition},
    streams::Stream,
};

use super::{
    global,
    input::{Input, Throughput},
};
use crate::{
    Backend,
    error::{INVALID, Result, ensure, refuse},
    parameters::{check_all, check_text, one_of, required, within},
};

const TAGS_MAX: usize = 50;
pub(crate) const TABLE_CLASSES: [&str; 2] = ["STANDARD", "STANDARD_INFREQUENT_ACCESS"];

/// Applies the settings of `CreateTable`.
pub(super) fn initial(input: &Input, definition: &mut Definition) -> Result<()> {
    apply(input, true, definition)?;
    global::check_billing(definition)?;
    if input.tags.is_some() { tag(input, definition) } else { Ok(()) }
}

/// Applies `UpdateTable`. The caller adds a new stream, because that needs requests.
pub(super) fn update(input: &Input, definition: &mut Definition, backend: &dyn Backend) -> Result<()> {
    check_all(check_billing(input))?;
    let throughputs = [&input.provisioned_throughput, &input.on_demand_throughput, &input.warm_throughput];
    let has_change = throughputs.into_iter().any(Option::is_some)
        || !global::updates(input).is_empty()
        || input.billing_mode.is_some()
        || input.table_class.is_some()
        || input.deletion_protection_enabled.is_some()
        || input.sse_specification.is_some()
        || input.stream_specification.is_some();
    ensure!(
        has_change,
        "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates or \
         SSESpecification or ReplicaUpdates is required"
    );

    if input.view()?.is_some() {
        let name = input.table_name.as_deref().unwrap_or_default();
        ensure!(definition.stream().is_none(), "Table already has an enabled stream: TableName: {name}");
    } else if input.ends_stream() {
        for stream in &mut definition.streams {
            stream.disable();
        }
    }

    let was_provisioned = definition.billing.provisioned.is_some();
    apply(input, was_provisioned, definition)?;
    if was_provisioned && definition.billing.provisioned.is_none() {
        definition.billing.on_demand_since_ms = Some(backend.wall_clock().us / 1000);
        for index in &mut definition.global_indexes {
            index.billing.provisioned = None;
        }
    }

    if !global::updates(input).is_empty() {
        global::update(input, definition, backend)?;
    }
    global::check_billing(definition)?;
    settle_limits(input, definition)
}

/// The `OnDemandThroughput` that limits a table or an index. An earlier release has also stored -1, and limits beside
/// a provisioned throughput.
pub(super) fn limits_in_force(billing: &Billing) -> [Option<i64>; 2] {
    billing.on_demand.map(|units| units.filter(|units| *units > 0 && billing.provisioned.is_none()))
}

/// Refuses a call's limit that would not apply, and forgets those that apply no more. The call's settings are already
/// in the definition.
pub(super) fn settle_limits(input: &Input, definition: &mut Definition) -> Result<()> {
    let of_indexes = input.global_indexes().flat_map(|index| &index.on_demand_throughput);
    let throughputs = input.on_demand_throughput.iter().chain(of_indexes);
    let mut given = throughputs.flat_map(|throughput| [throughput.read, throughput.write]).flatten();
    ensure!(
        definition.billing.provisioned.is_none() || !given.any(|units| units > 0),
        "{INVALID} OnDemandThroughput cannot be specified when the table BillingMode is PROVISIONED"
    );
    let indexes = definition.global_indexes.iter_mut().map(|index| &mut index.billing);
    for billing in indexes.chain([&mut definition.billing]) {
        billing.on_demand = limits_in_force(billing);
    }
    Ok(())
}

/// Adds a prepared stream. Its label is the time of its beginning, so no two streams of a table may share that.
pub(crate) fn add_stream(stream: &Stream, definition: &mut Definition) {
    let created_ms = definition.latest_stream_ms().map_or(0, |ms| ms + 1).max(stream.created_ms);
    definition.streams.push(Stream { created_ms, ..stream.clone() });
}

/// Checks the billing mode and the throughput, each by itself.
pub(super) fn check_billing(input: &Input) -> Vec<Result<()>> {
    let mode = one_of(input.billing_mode.as_deref(), "billingMode", &["PROVISIONED", "PAY_PER_REQUEST"]);
    let mut checks = vec![mode.map(drop)];
    checks.extend(check_throughput(input.provisioned_throughput.as_ref(), "provisionedThroughput"));
    checks
}

pub(super) fn check_throughput(provisioned: Option<&Throughput>, path: &str) -> Vec<Result<()>> {
    let Some(Throughput { read, write }) = provisioned else { return Vec::new() };
    let check = |units: Option<i64>, name: &str| {
        let path = &format!("{path}.{name}");
        required(units, path)?;
        within(units, path, 1..=i64::MAX)?;
        Ok(())
    };
    vec![check(*write, "writeCapacityUnits"), check(*read, "readCapacityUnits")]
}

/// The units for reads and writes. A number that the call leaves out stays as it was.
pub(super) fn merged(new: &Option<Throughput>, old: [Option<i64>; 2]) -> [Option<i64>; 2] {
    new.as_ref().map_or(old, |new| [new.read.or(old[0]), new.write.or(old[1])])
}

/// Applies the settings that `CreateTable` and `UpdateTable` share.
fn apply(input: &Input, provisioned_by_default: bool, definition: &mut Definition) -> Result<()> {
    let billing = &mut definition.billing;
    let is_provisioned = input.billing_mode.as_deref().map_or(provisioned_by_default, |mode| mode == "PROVISIONED");
    match (is_provisioned, &input.provisioned_throughput) {
        (true, Some(units)) => billing.provisioned = units.read.zip(units.write).map(Into::into),
        (true, None) => ensure!(
            billing.provisioned.is_some(),
            "{INVALID} ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED"
        ),
        (false, None) => billing.provisioned = None,
        (false, Some(_)) => refuse!(
            "{INVALID} Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is \
             PAY_PER_REQUEST"
        ),
    }

    billing.on_demand = merged(&input.on_demand_throughput, billing.on_demand);
    billing.warm = merged(&input.warm_throughput, billing.warm);
    if let Some(class) = one_of(input.table_class.as_deref(), "tableClass", &TABLE_CLASSES)? {
        billing.class = Some(class.to_owned());
    }
    if let Some(specification) = &input.sse_specification {
        billing.encryption = specification.wanted()?;
    }
    if let Some(is_protected) = input.deletion_protection_enabled {
        definition.deletion_protection = is_protected;
    }
    Ok(())
}

pub(super) fn time_to_live(input: &Input, definition: &mut Definition) -> Result<()> {
    let (enabled, attribute) = input.time_to_live()?;
    match (definition.ttl_attribute.as_deref(), enabled) {
        (Some(current), _) if current != attribute => {
            refuse!("TimeToLive is active on a different AttributeName: current AttributeName is {current}")
        }
        (Some(_), true) => refuse!("TimeToLive is already enabled"),
        (None, false) => refuse!("TimeToLive is already disabled"),
        _ => definition.ttl_attribute = enabled.then(|| attribute.to_owned()),
    }
    Ok(())
}

pub(super) fn tag(input: &Input, definition: &mut Definition) -> Result<()> {
    let mut given = BTreeSet::new();
    for tag in required(input.tags.as_deref(), "tags")? {
        let key = required(tag.key.clone(), "tags.member.key")?;
        let value = required(tag.value.clone(), "tags.member.value")?;
        check_text(&key, "tags.member.key", 1..=128)?;
        check_text(&value, "tags.member.value", 0..=256)?;
        ensure!(given.insert(key.clone()), "{INVALID} Duplicate Tag Keys provided as input: {key}");
        definition.tags.insert(key, value);
    }
    ensure!(definition.tags.len() <= TAGS_MAX, "{INVALID} A table has at most {TAGS_MAX} tags");
    Ok(())
}

pub(super) fn untag(input: &Input, definition: &mut Definition) -> Result<()> {
    let keys = required(input.tag_keys.as_deref(), "tagKeys")?;
    definition.tags.retain(|key, _| !keys.contains(key));
    Ok(())
}
