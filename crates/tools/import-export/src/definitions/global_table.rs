//! Turns the properties of an `AWS::DynamoDB::GlobalTable` into those of a table in one region.
//!
//! Such a resource has some of its settings once, and others in each replica. The table gets those of the replica
//! whose name is the template's `AWS::Region`. The other replicas are only checked.

use serde_json::{Value, json};

use super::{
    cloudformation::{REGION, Template},
    error::ReadError,
    list, members, text,
};

/// The settings that a table takes from its replica as they are.
const OF_REPLICA: [&str; 5] =
    ["PointInTimeRecoverySpecification", "DeletionProtectionEnabled", "TableClass", "Tags", "ResourcePolicy"];
/// What a replica may have beside those: its name, its limits, and what concerns only AWS.
const OTHERS_OF_REPLICA: [&str; 7] = [
    "Region",
    INDEXES,
    READ_LIMIT.section,
    "ReadProvisionedThroughputSettings",
    "ContributorInsightsSpecification",
    "GlobalTableSettingsReplicationMode",
    "SSESpecification",
];
/// What an index may have within a replica.
const OF_REPLICA_INDEX: [&str; 4] =
    ["IndexName", READ_LIMIT.section, "ReadProvisionedThroughputSettings", "ContributorInsightsSpecification"];
const INDEXES: &str = "GlobalSecondaryIndexes";

/// Where a global table has one of the two limits of `OnDemandThroughput`.
struct Limit {
    section: &'static str,
    member: &'static str,
}

const READ_LIMIT: Limit = Limit { section: "ReadOnDemandThroughputSettings", member: "MaxReadRequestUnits" };
const WRITE_LIMIT: Limit = Limit { section: "WriteOnDemandThroughputSettings", member: "MaxWriteRequestUnits" };

struct Replica {
    region: String,
    /// Whether its name is a reference to `AWS::Region`, so that it is the own one in any region.
    is_always_own: bool,
    /// Without the region. They are not evaluated yet, because only one replica's references need values.
    properties: Value,
}

/// Adds the limits and the own replica's settings to the evaluated `settings`. If the user has named no region, it
/// returns the regions whose settings it has passed over.
pub fn add_replica(template: &Template, properties: &Value, settings: &mut Value) -> Result<Vec<String>, ReadError> {
    let mut replicas = read_replicas(template, properties)?;
    for replica in &mut replicas {
        move_unknown_members(template, replica, settings)?;
    }
    let own = own_replica(template, &replicas)?;

    // A replica's limit for reads replaces that of the whole table.
    for limit in [READ_LIMIT, WRITE_LIMIT] {
        limit.copy(template, properties, settings)?;
    }
    for index in indexes_mut(settings) {
        let given = index.clone();
        for limit in [READ_LIMIT, WRITE_LIMIT] {
            limit.copy(template, &given, index)?;
        }
    }
    let Some(own) = own else { return Ok(Vec::new()) };
    for (key, value) in members(&own.properties).filter(|(key, _)| OF_REPLICA.contains(&key.as_str())) {
        settings[key] = template.evaluate(value)?;
    }
    READ_LIMIT.copy(template, &own.properties, settings)?;
    add_read_limits_of_indexes(template, own, settings)?;

    if template.is_region_given() {
        return Ok(Vec::new());
    }
    let others = replicas.iter().filter(|replica| replica.properties != own.properties);
    Ok(others.map(|replica| replica.region.clone()).collect())
}

/// The replicas that their conditions leave in the list.
fn read_replicas(template: &Template, properties: &Value) -> Result<Vec<Replica>, String> {
    let mut replicas = Vec::new();
    for mut properties in template.objects_in(&properties["Replicas"], "Replicas")? {
        let region = properties.as_object_mut().and_then(|members| members.remove("Region")).unwrap_or_default();
        replicas.push(Replica {
            is_always_own: region["Ref"] == REGION,
            region: text(&template.evaluate(&region)?).unwrap_or_default(),
            properties,
        });
    }
    Ok(replicas)
}

/// Moves a misspelt setting to the table's settings, where it is refused.
fn move_unknown_members(template: &Template, replica: &mut Replica, settings: &mut Value) -> Result<(), String> {
    let is_known = |key: &str| OF_REPLICA.contains(&key) || OTHERS_OF_REPLICA.contains(&key);
    for (key, value) in members(&replica.properties).filter(|(key, _)| !is_known(key)) {
        let value = template.evaluate_property(key, value)?;
        // A condition that removes it from this replica must not hide it in another one.
        if !value.is_null() {
            settings[key] = value;
        }
    }
    if let Some(members) = replica.properties.as_object_mut() {
        members.retain(|key, _| is_known(key));
    }
    Ok(())
}

/// The replica whose settings the table gets: that of the template's region, or any if all are alike. `None` if there
/// is no replica.
fn own_replica<'a>(template: &Template, replicas: &'a [Replica]) -> Result<Option<&'a Replica>, ReadError> {
    let region = template.region()?;
    // The default region may also be the name of another replica.
    let by_reference = replicas.iter().find(|replica| replica.is_always_own);
    if let Some(own) = by_reference.or(replicas.iter().find(|replica| replica.region == region)) {
        return Ok(Some(own));
    }
    if replicas.iter().all(|replica| replica.properties == replicas[0].properties) {
        return Ok(replicas.first());
    }
    let regions = Vec::from_iter(replicas.iter().map(|replica| replica.region.as_str())).join(", ");
    Err(ReadError::NeedsParameter(format!(
        "its replicas in {regions} have different settings, and none is in {region}: choose one with --param \
         {REGION}=NAME"
    )))
}

fn add_read_limits_of_indexes(template: &Template, replica: &Replica, settings: &mut Value) -> Result<(), String> {
    for given in template.objects_in(&replica.properties[INDEXES], INDEXES)? {
        let name = template.evaluate(&given["IndexName"])?;
        if let Some((key, _)) = members(&given).find(|(key, _)| !OF_REPLICA_INDEX.contains(&key.as_str())) {
            return Err(format!("the index {name} of a replica has no setting {key}"));
        }
        let Some(index) = indexes_mut(settings).find(|index| index["IndexName"] == name) else {
            let known = Vec::from_iter(list(&settings[INDEXES]).map(|index| index["IndexName"].to_string()));
            return Err(format!("a replica has the index {name}, and the table has only [{}]", known.join(", ")));
        };
        READ_LIMIT.copy(template, &given, index)?;
    }
    Ok(())
}

/// Anything else than a list of objects is refused later, with the table's other settings.
fn indexes_mut(settings: &mut Value) -> impl Iterator<Item = &mut Value> {
    let indexes = settings.get_mut(INDEXES).and_then(Value::as_array_mut).into_iter().flatten();
    indexes.filter(|index| index.is_object())
}

impl Limit {
    /// Copies this limit from a table, an index or a replica into the `OnDemandThroughput` of an object.
    fn copy(&self, template: &Template, given: &Value, target: &mut Value) -> Result<(), String> {
        let Self { section, member } = *self;
        let limits = template.evaluate(&given[section])?;
        if !limits.is_null() && !limits.is_object() {
            return Err(format!("{section} is no object"));
        }
        if let Some((key, _)) = members(&limits).find(|(key, _)| *key != member) {
            return Err(format!("{section} has no setting {key}"));
        }

        // The section is obeyed, so it gets no note that it is left out.
        if let Some(members) = target.as_object_mut() {
            members.remove(section);
        }
        if !limits[member].is_null() {
            if !target["OnDemandThroughput"].is_object() {
                target["OnDemandThroughput"] = json!({});
            }
            target["OnDemandThroughput"][member] = limits[member].clone();
        }
        Ok(())
    }
}
