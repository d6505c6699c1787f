//! The parts of a definition that can change.

use super::input::{Input, Throughput};
use crate::{
    definition::Definition,
    error::{INVALID, Result, ensure, refuse},
    parameters::{check_text, one_of, required, within},
};

const TAGS_MAX: usize = 50;

pub(super) fn initial(input: &Input, definition: &mut Definition) -> Result<()> {
    apply(input, true, definition)?;
    if input.tags.is_some() { tag(input, definition) } else { Ok(()) }
}

pub(super) fn update(input: &Input, definition: &mut Definition) -> Result<()> {
    input.check_supported()?;
    let throughputs = [&input.provisioned_throughput, &input.on_demand_throughput, &input.warm_throughput];
    let has_change = throughputs.into_iter().any(Option::is_some)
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
    apply(input, definition.billing.provisioned.is_some(), definition)
}

fn apply(input: &Input, provisioned_by_default: bool, definition: &mut Definition) -> Result<()> {
    let billing = &mut definition.billing;
    let mode = one_of(input.billing_mode.as_deref(), "billingMode", &["PROVISIONED", "PAY_PER_REQUEST"])?;
    match (mode.map_or(provisioned_by_default, |mode| mode == "PROVISIONED"), &input.provisioned_throughput) {
        (true, Some(throughput)) => billing.provisioned = Some(capacity_units(throughput)?),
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
    let merged = |new: &Option<Throughput>, old: [Option<i64>; 2]| {
        new.as_ref().map_or(old, |new| [new.read.or(old[0]), new.write.or(old[1])])
    };
    billing.on_demand = merged(&input.on_demand_throughput, billing.on_demand);
    billing.warm = merged(&input.warm_throughput, billing.warm);
    let class = one_of(input.table_class.as_deref(), "tableClass", &["STANDARD", "STANDARD_INFREQUENT_ACCESS"])?;
    billing.class = class.map(str::to_owned).or(billing.class.take());
    definition.deletion_protection = input.deletion_protection_enabled.unwrap_or(definition.deletion_protection);
    Ok(())
}

fn capacity_units(throughput: &Throughput) -> Result<[i64; 2]> {
    let units = |units, at| required(within(units, at, 1..=i64::MAX)?, at);
    let read = units(throughput.read, "provisionedThroughput.readCapacityUnits")?;
    Ok([read, units(throughput.write, "provisionedThroughput.writeCapacityUnits")?])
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
    for tag in required(input.tags.as_deref(), "tags")? {
        let key = required(tag.key.clone(), "tags.member.key")?;
        let value = required(tag.value.clone(), "tags.member.value")?;
        check_text(&key, "tags.member.key", 1..=128).and(check_text(&value, "tags.member.value", 0..=256))?;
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
