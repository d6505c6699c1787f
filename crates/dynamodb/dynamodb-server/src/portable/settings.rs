//! Reads a table's settings. The input of `CreateTable`, a description and a template's properties use nearly the same
//! words, so one function reads all three.

use dynamo_policy::Policy;
use serde_json::{Map, Value, json};

use crate::{recovery::DAYS_MAX, tables::is_reserved_tag};

/// The members that [`read`] keeps from a file or a description. Backups and exports have their own list, in
/// `tables/template.rs`.
pub const SETTINGS: [&str; 15] = [
    "TableName",
    "AttributeDefinitions",
    "KeySchema",
    "LocalSecondaryIndexes",
    "GlobalSecondaryIndexes",
    "BillingMode",
    "ProvisionedThroughput",
    "OnDemandThroughput",
    "StreamSpecification",
    "TimeToLiveSpecification",
    "PointInTimeRecoverySpecification",
    "DeletionProtectionEnabled",
    "TableClass",
    "Tags",
    "ResourcePolicy",
];
/// These are never left out: the result asks for encryption, and the cluster gives it or refuses the table.
pub const ENCRYPTION: [&str; 2] = ["SSESpecification", "SSEDescription"];
/// What only a description has, and what changes nothing for an application. These are left out without a note.
const SILENT: &str = "TableArn TableId TableStatus TableSizeBytes TableClassSummary ItemCount CountsAreIncomplete \
    CreationDateTime LatestStreamArn LatestStreamLabel BillingModeSummary RestoreSummary WarmThroughput \
    ContributorInsightsSpecification";
/// What a global table says about its other regions, and about how its throughput scales. A table is first created in
/// one region, so these are left out with a note.
const OF_GLOBAL_TABLE: &str = "Replicas GlobalTableVersion GlobalTableWitnesses GlobalTableSettingsReplicationMode \
    MultiRegionConsistency ReadOnDemandThroughputSettings WriteOnDemandThroughputSettings \
    ReadProvisionedThroughputSettings WriteProvisionedThroughputSettings";
/// The members of an index, also in a description.
const OF_INDEX: &str = "IndexName KeySchema Projection ProvisionedThroughput OnDemandThroughput WarmThroughput \
    IndexArn IndexStatus IndexSizeBytes ItemCount Backfilling ContributorInsightsSpecification";
/// The members of the other sections.
const OF_SECTIONS: [(&str, &str); 10] = [
    ("AttributeDefinitions", "AttributeName AttributeType"),
    ("KeySchema", "AttributeName KeyType"),
    ("Tags", "Key Value"),
    ("SSESpecification", "Enabled SSEEnabled SSEType KMSMasterKeyId"),
    ("Projection", "ProjectionType NonKeyAttributes"),
    ("StreamSpecification", "StreamEnabled StreamViewType"),
    ("TimeToLiveSpecification", "Enabled AttributeName"),
    ("OnDemandThroughput", "MaxReadRequestUnits MaxWriteRequestUnits"),
    (
        "ProvisionedThroughput",
        "ReadCapacityUnits WriteCapacityUnits NumberOfDecreasesToday LastIncreaseDateTime LastDecreaseDateTime",
    ),
    (
        "PointInTimeRecoverySpecification",
        "PointInTimeRecoveryEnabled RecoveryPeriodInDays PointInTimeRecoveryStatus EarliestRestorableDateTime \
         LatestRestorableDateTime",
    ),
];
/// The sections whose members stand in the elements of a list. SAM's tags are a map, too.
const LISTED: &str = "AttributeDefinitions KeySchema Tags";
/// The words that a template may have for a boolean.
const YES: &str = "true yes on";
const NO: &str = "false no off";

/// The parameters of `CreateTable`, perhaps with `TimeToLiveSpecification` and `PointInTimeRecoverySpecification`.
/// `notes` gets what is left out.
pub fn read(name: &str, given: &Value, notes: &mut Vec<String>) -> Result<Value, String> {
    for owner in indexes_in(given).chain([given]) {
        for (key, _) in members(owner).filter(|(key, _)| has_word(OF_GLOBAL_TABLE, key)) {
            let why = if key == "Replicas" { "`dynamo region add` makes them" } else { "it begins in one region" };
            notes.push(format!("the table {name} gets no {key}, because {why}"));
        }
    }
    notes.extend(unusable(given).iter().map(|what| format!("a part of the table {name} is left out: {what}")));
    let mut settings = settings(name, given);
    let days = &settings["PointInTimeRecoverySpecification"]["RecoveryPeriodInDays"];
    if days.as_i64().is_some_and(|days| days > DAYS_MAX) {
        return Err(format!("the table {name}: RecoveryPeriodInDays is {days}, and may be at most {DAYS_MAX}"));
    }
    let key_owners = indexes_in(&settings).chain([&settings]);
    let keys = Vec::from_iter(key_owners.flat_map(|owner| list(&owner["KeySchema"])));
    let is_used = |attribute: &Value| keys.iter().any(|key| key["AttributeName"] == attribute["AttributeName"]);
    let (used, unused): (Vec<_>, Vec<_>) = list(&settings["AttributeDefinitions"]).cloned().partition(is_used);
    for attribute in unused.iter().map(|value| &value["AttributeName"]) {
        notes.push(format!("the table {name} defines {attribute}, which is left out because it is no key"));
    }
    settings["AttributeDefinitions"] = used.into();
    Ok(settings)
}

/// Makes the policy in a table's definition that of a copy with this name.
pub fn rename_in_policy(given: &mut Value, name: &str) {
    if let Some(Value::String(text)) = given.get_mut("ResourcePolicy") {
        *text = Policy::text_for_copy(text, name);
    }
}

fn has_word(words: &str, word: &str) -> bool {
    words.split(' ').any(|own| own == word)
}

fn indexes_in(table: &Value) -> impl Iterator<Item = &Value> {
    list(&table["LocalSecondaryIndexes"]).chain(list(&table["GlobalSecondaryIndexes"]))
}

/// Whether a definition may have this member.
pub fn is_known(key: &str) -> bool {
    SETTINGS.contains(&key) || ENCRYPTION.contains(&key) || has_word(SILENT, key) || has_word(OF_GLOBAL_TABLE, key)
}

/// A sentence for each part of a definition that is misspelt, misplaced or not supported. [`read`] leaves these out,
/// because a server's description may have members that we don't know. A user's file with any of them is refused.
pub fn unusable(given: &Value) -> Vec<String> {
    let unknown = members(given).filter(|(key, value)| !is_known(key) && !value.is_null());
    let mut found = Vec::from_iter(unknown.map(|(key, _)| format!("this store has no setting {key}")));
    for key in ["LocalSecondaryIndexes", "GlobalSecondaryIndexes"] {
        if !given[key].is_null() && !given[key].is_array() {
            found.push(format!("{key} is no list"));
        }
    }
    let mut check = |section: &Value, path: &str, known: &str| {
        if !section.is_null() && !section.is_object() {
            found.push(format!("{path} is no object"));
        }
        for (key, _) in members(section).filter(|(key, _)| !has_word(known, key) && !has_word(OF_GLOBAL_TABLE, key)) {
            found.push(format!("{path} has no setting {key}"));
        }
    };
    for index in indexes_in(given) {
        check(index, &format!("the index {}", index["IndexName"]), OF_INDEX);
    }
    for owner in indexes_in(given).chain([given]) {
        for (section, known) in OF_SECTIONS {
            if has_word(LISTED, section) {
                for element in list(&owner[section]) {
                    check(element, section, known);
                }
            } else {
                check(&owner[section], section, known);
            }
        }
    }
    for owner in indexes_in(given).chain([given]) {
        let sections = OF_SECTIONS.iter().filter(|(section, _)| !has_word(LISTED, section));
        let in_sections = sections.flat_map(|(section, _)| members(&owner[section]));
        for (key, value) in members(owner).chain(in_sections) {
            if let Some(expected) = expectation(key, value) {
                found.push(format!("{key} is {value}, and {expected}"));
            }
        }
    }
    for index in indexes_in(given).filter(|index| index["Projection"].is_null()) {
        found.push(format!("the index {} lacks its Projection", index["IndexName"]));
    }
    found
}

/// What a value should be, if it does not fit its member. Otherwise a typing error would switch its feature off.
fn expectation(key: &str, value: &Value) -> Option<&'static str> {
    if value.is_null() {
        None
    } else if key.ends_with("Enabled") && flag(value).is_none() {
        Some("neither true nor false")
    } else if key.ends_with("Units") && number(value).is_none() {
        Some("no number")
    } else if key.ends_with("InDays") && units(value).is_none() {
        Some("no number above 0")
    } else if key == "BillingMode" && !["PAY_PER_REQUEST", "PROVISIONED"].iter().any(|mode| value == mode) {
        Some("neither PAY_PER_REQUEST nor PROVISIONED")
    } else {
        None
    }
}

/// The members that a table keeps, with the types that the API wants.
fn settings(name: &str, given: &Value) -> Value {
    let mode = text(&given["BillingMode"]).or_else(|| text(&given["BillingModeSummary"]["BillingMode"]));
    // A definition may have the figures of the other billing mode, which the API would refuse.
    let provisioned = if mode.as_deref() == Some("PAY_PER_REQUEST") { None } else { throughput(given) };
    let on_demand = |owner: &Value| if provisioned.is_some() { None } else { limits(owner) };
    let global = |given: &Value| {
        let mut index = index(given);
        index["ProvisionedThroughput"] = provisioned.clone().map(|table| throughput(given).unwrap_or(table)).into();
        index["OnDemandThroughput"] = on_demand(given).into();
        index
    };
    let stream = &given["StreamSpecification"];
    let ttl = &given["TimeToLiveSpecification"];
    let recovery = &given["PointInTimeRecoverySpecification"];
    let is_on = |section: &Value, key: &str| section.is_object() && flag(&section[key]) != Some(false);
    let pair = |key: Option<String>, value: &Value| json!({ "Key": key, "Value": text(value).unwrap_or_default() });
    let listed_tags = list(&given["Tags"]).map(|tag| pair(text(&tag["Key"]), &tag["Value"]));
    let tags = listed_tags.chain(members(&given["Tags"]).map(|(key, value)| pair(Some(key.clone()), value)));
    // The description of a table at AWS has the tags that CloudFormation has given it.
    let tags = tags.filter(|tag| !tag["Key"].as_str().is_some_and(is_reserved_tag));
    without_empty(json!({
        "TableName": name,
        "AttributeDefinitions": Vec::from_iter(attributes(&given["AttributeDefinitions"], "AttributeType")),
        "KeySchema": key_schema(given),
        "LocalSecondaryIndexes": Vec::from_iter(list(&given["LocalSecondaryIndexes"]).map(index)),
        "GlobalSecondaryIndexes": Vec::from_iter(list(&given["GlobalSecondaryIndexes"]).map(global)),
        "BillingMode": if provisioned.is_some() { "PROVISIONED" } else { "PAY_PER_REQUEST" },
        "ProvisionedThroughput": provisioned,
        "OnDemandThroughput": on_demand(given),
        "StreamSpecification": is_on(stream, "StreamEnabled")
            .then(|| json!({ "StreamEnabled": true, "StreamViewType": stream["StreamViewType"] })),
        "TimeToLiveSpecification": is_on(ttl, "Enabled")
            .then(|| json!({ "Enabled": true, "AttributeName": text(&ttl["AttributeName"]) })),
        "PointInTimeRecoverySpecification": (flag(&recovery["PointInTimeRecoveryEnabled"]) == Some(true)).then(|| {
            let days = units(&recovery["RecoveryPeriodInDays"]);
            json!({ "PointInTimeRecoveryEnabled": true, "RecoveryPeriodInDays": days })
        }),
        "DeletionProtectionEnabled": flag(&given["DeletionProtectionEnabled"]).filter(|is_on| *is_on),
        "TableClass": text(&given["TableClass"]).or_else(|| text(&given["TableClassSummary"]["TableClass"])),
        "SSESpecification": encryption(given),
        "Tags": Vec::from_iter(tags),
        "ResourcePolicy": policy(&given["ResourcePolicy"]),
    }))
}

/// The API takes a text, and a template has an object. Whatever else stands here is refused as a policy.
fn policy(given: &Value) -> Option<String> {
    match given.get("PolicyDocument").unwrap_or(given) {
        _ if given.is_null() || given == "" => None,
        Value::String(text) if !text.is_empty() => Some(text.clone()),
        document => Some(document.to_string()),
    }
}

/// The cluster decides whether it can give the table this encryption. A description's key stays with its own table.
fn encryption(given: &Value) -> Option<Value> {
    if matches!(given["SSEDescription"]["Status"].as_str(), Some("ENABLED" | "ENABLING" | "UPDATING")) {
        return Some(json!({ "Enabled": true }));
    }
    let wanted = &given["SSESpecification"];
    let is_on = |switch: &Value| !switch.is_null() && flag(switch) != Some(false);
    if !is_on(&wanted["Enabled"]) && !is_on(&wanted["SSEEnabled"]) {
        return None;
    }
    let key = match &wanted["KMSMasterKeyId"] {
        Value::Null => None,
        // A template's reference to a key is still an object here.
        key => Some(text(key).unwrap_or_else(|| key.to_string())),
    };
    Some(json!({ "Enabled": true, "KMSMasterKeyId": key }))
}

fn index(given: &Value) -> Value {
    let names = Vec::from_iter(list(&given["Projection"]["NonKeyAttributes"]).map(text));
    // CloudFormation's default.
    let kind = text(&given["Projection"]["ProjectionType"]).unwrap_or("KEYS_ONLY".to_owned());
    let projection = json!({ "ProjectionType": kind, "NonKeyAttributes": names });
    json!({ "IndexName": text(&given["IndexName"]), "KeySchema": key_schema(given), "Projection": projection })
}

/// The partition key comes first.
fn key_schema(given: &Value) -> Vec<Value> {
    let mut keys = Vec::from_iter(attributes(&given["KeySchema"], "KeyType"));
    keys.sort_by_key(|key| key["KeyType"] != "HASH");
    keys
}

fn attributes<'a>(given: &'a Value, kind: &'a str) -> impl Iterator<Item = Value> + 'a {
    list(given).map(move |value| json!({ "AttributeName": text(&value["AttributeName"]), kind: text(&value[kind]) }))
}

/// The description of a table that pays per request has zeros here.
fn throughput(given: &Value) -> Option<Value> {
    let [read, write] =
        ["ReadCapacityUnits", "WriteCapacityUnits"].map(|key| units(&given["ProvisionedThroughput"][key]));
    Some(json!({ "ReadCapacityUnits": read?, "WriteCapacityUnits": write? }))
}

fn limits(given: &Value) -> Option<Value> {
    let [read, write] =
        ["MaxReadRequestUnits", "MaxWriteRequestUnits"].map(|key| units(&given["OnDemandThroughput"][key]));
    read.or(write).map(|_| json!({ "MaxReadRequestUnits": read, "MaxWriteRequestUnits": write }))
}

fn number(value: &Value) -> Option<f64> {
    text(value)?.trim().parse().ok()
}

fn units(value: &Value) -> Option<u64> {
    number(value).filter(|units| *units >= 1.0).map(|units| units as u64)
}

fn flag(value: &Value) -> Option<bool> {
    let word = text(value)?.to_lowercase();
    (has_word(YES, &word) || has_word(NO, &word)).then(|| has_word(YES, &word))
}

/// Removes nulls and empty lists, which the API refuses in some places.
fn without_empty(value: Value) -> Value {
    let is_there =
        |(_, value): &(String, Value)| !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty());
    match value {
        Value::Object(members) => {
            Map::from_iter(members.into_iter().filter(is_there).map(|(key, value)| (key, without_empty(value)))).into()
        }
        Value::Array(elements) => elements.into_iter().map(without_empty).collect(),
        scalar => scalar,
    }
}

/// The elements of a list. Anything else has none.
pub fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The members of an object. Anything else has none.
pub fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Templates do not tell strings from numbers and booleans.
pub fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}
