//! The parts of a definition that can change: billing, limits, the stream, deletion protection, TTL and tags.
//!
//! These functions edit a definition in memory, and refuse what DynamoDB refuses. The caller stores the result.

use std::collections::BTreeSet;

use dynamo_table_layer::{
    definition::{Definition, Extensions, Units},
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
    ensure!(
        input.has_update(),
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

    let was_provisioned = definition.extensions.provisioned.is_some();
    apply(input, was_provisioned, definition)?;
    if was_provisioned && definition.extensions.provisioned.is_none() {
        definition.extensions.on_demand_since_ms = Some(backend.wall_clock().us / 1000);
        for index in &mut definition.global_indexes {
            index.extensions.provisioned = None;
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
pub(super) fn limits_in_force(extensions: &Extensions) -> Units<Option<i64>> {
    extensions.on_demand.map(|units| units.filter(|units| *units > 0 && extensions.provisioned.is_none()))
}

/// Refuses a call's limit that would not apply, and forgets those that apply no more. The call's settings are already
/// in the definition.
pub(super) fn settle_limits(input: &Input, definition: &mut Definition) -> Result<()> {
    let of_indexes = input.global_indexes().flat_map(|index| &index.on_demand_throughput);
    let throughputs = input.on_demand_throughput.iter().chain(of_indexes);
    let mut given = throughputs.flat_map(|throughput| [throughput.read, throughput.write]).flatten();
    ensure!(
        definition.extensions.provisioned.is_none() || !given.any(|units| units > 0),
        "{INVALID} OnDemandThroughput cannot be specified when the table BillingMode is PROVISIONED"
    );
    let indexes = definition.global_indexes.iter_mut().map(|index| &mut index.extensions);
    for extensions in indexes.chain([&mut definition.extensions]) {
        extensions.on_demand = limits_in_force(extensions);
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
pub(super) fn merged(new: &Option<Throughput>, old: Units<Option<i64>>) -> Units<Option<i64>> {
    new.as_ref().map_or(old, |new| Units { read: new.read.or(old.read), write: new.write.or(old.write) })
}

/// Applies the settings that `CreateTable` and `UpdateTable` share.
fn apply(input: &Input, provisioned_by_default: bool, definition: &mut Definition) -> Result<()> {
    let extensions = &mut definition.extensions;
    let is_provisioned = input.billing_mode.as_deref().map_or(provisioned_by_default, |mode| mode == "PROVISIONED");
    match (is_provisioned, &input.provisioned_throughput) {
        (true, Some(units)) => extensions.provisioned = units.both(),
        (true, None) => ensure!(
            extensions.provisioned.is_some(),
            "{INVALID} ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED"
        ),
        (false, None) => extensions.provisioned = None,
        (false, Some(_)) => refuse!(
            "{INVALID} Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is \
             PAY_PER_REQUEST"
        ),
    }

    extensions.on_demand = merged(&input.on_demand_throughput, extensions.on_demand);
    extensions.warm = merged(&input.warm_throughput, extensions.warm);
    if let Some(class) = one_of(input.table_class.as_deref(), "tableClass", &TABLE_CLASSES)? {
        extensions.class = Some(class.to_owned());
    }
    if let Some(specification) = &input.sse_specification {
        extensions.encryption = specification.wanted()?;
    }
    if let Some(is_on) = input.deletion_protection_enabled {
        definition.deletion_protection_enabled = is_on;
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
