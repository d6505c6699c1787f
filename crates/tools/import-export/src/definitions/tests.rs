use std::fs;

use dynamo_dynamodb_client::definition::Throughput;
use serde_json::{Value, json};

use super::*;

const KEYS: &str = "AttributeDefinitions: [{AttributeName: id, AttributeType: N}], \
    KeySchema: [{AttributeName: id, KeyType: HASH}], ";

/// Reads the first of these files. `KEYS` in a text stands for a table's key.
fn read(files: &[(&str, &str)], parameters: &[(&str, &str)]) -> Result<Definitions, String> {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(dir.path().join(name), text.replace("KEYS, ", KEYS)).unwrap();
    }
    let parameters = Vec::from_iter(parameters.iter().map(|(name, value)| (name.to_string(), value.to_string())));
    Definitions::read(&[dir.path().join(files[0].0)], &parameters).map_err(|failure| failure.message().to_owned())
}

fn names(files: &[(&str, &str)], parameters: &[(&str, &str)]) -> String {
    let tables = read(files, parameters).map(|found| found.tables.into_iter().map(|table| table.name));
    tables.map_or_else(|why| why, |names| Vec::from_iter(names).join(" "))
}

fn settings(text: &str) -> Value {
    read(&[("file", text)], &[]).unwrap().tables.remove(0).settings
}

fn template(name: &str) -> String {
    format!(
        "Parameters:
  Stage: {{Type: String, Default: dev}}
  Words: {{Type: CommaDelimitedList, Default: 'one, two'}}
  Owner: {{Type: String}}
  Stored: {{Type: 'AWS::SSM::Parameter::Value<String>', Default: /shop/name}}
Mappings: {{Names: {{dev: {{Table: mapped}}}}}}
Conditions:
  IsLive: !Equals [!Ref Stage, live]
  IsTest: !And [!Not [!Condition IsLive], !Or [!Equals [1, '1'], !Condition IsLive]]
  Round: !Condition Round
Resources:
  Archive: {{Type: 'AWS::Serverless::SimpleTable', Condition: IsLive}}
  Orders:
    Type: AWS::DynamoDB::Table
    Properties: {{KEYS, SSESpecification: {{KMSMasterKeyId: !GetAtt Key.Arn}}, TableName: {name}}}"
    )
}

#[test]
fn a_policy_is_evaluated_and_checked_unless_its_condition_leaves_it_out() {
    let with_policy = |policy: &str| template(&format!("guarded, ResourcePolicy: {policy}"));
    let names_with = |policy: &str| names(&[("t.yaml", &with_policy(policy))], &[]);
    let denial = |principal: &str| {
        let statement =
            format!("{{Effect: Deny, Action: 'dynamodb:Scan', Resource: '*', Principal: {{AWS: {principal}}}}}");
        format!("{{PolicyDocument: {{Statement: [{statement}]}}}}")
    };
    let kept = settings(&with_policy(&denial("!Sub 'arn:aws:iam::${AWS::AccountId}:role/web'")));
    assert!(kept["ResourcePolicy"].as_str().unwrap().contains(r#""arn:aws:iam::000000000000:role/web""#));
    assert!(names_with(&denial("!GetAtt Role.Arn")).contains("--param Role.Arn="));
    assert!(names_with("{PolicyDocument: {}}").contains("it has no Statement"));
    assert_eq!(names_with("!If [IsLive, {PolicyDocument: {}}, !Ref 'AWS::NoValue']"), "guarded");
}

#[test]
fn a_template_is_evaluated_as_cloudformation_would() {
    for (name, expected) in [
        ("!Sub '${Stage}-${AWS::Region}'", "dev-us-east-1"),
        ("!Sub ['${A}-x', {A: !Select [1, !Ref Words]}]", "two-x"),
        ("{'Fn::Join': ['.', !Split ['/', a/b]]}", "a.b"),
        ("!FindInMap [Names, !Ref Stage, Table]", "mapped"),
        ("!FindInMap [Names, other, Table, {DefaultValue: fallback}]", "fallback"),
        ("!If [IsTest, testing, !Ref Owner]", "testing"),
        ("!If [IsLive, live, !Ref 'AWS::NoValue']", "Orders"),
        ("!Sub '${Archive}-too'", "Archive-too"),
        ("2026", "2026"),
    ] {
        assert_eq!(names(&[("t.yaml", &template(name))], &[]), expected);
    }
    let given = [("Stage", "live"), ("Owner", "ann"), ("net-live", "x"), ("ssm:/a", "y")];
    let name = "!Join ['-', [!Ref Owner, {'Fn::ImportValue': !Sub 'net-${Stage}'}, '{{resolve:ssm:/a}}']]";
    assert_eq!(names(&[("t.yaml", &template(name))], &given), "Archive ann-x-y");
}

#[test]
fn each_missing_value_is_named_with_its_flag_and_each_fault_with_its_place() {
    let name = "!Sub '${AWS::StackName}${Owner}${Stored}${Queue.QueueName}'";
    let refusal = names(&[("t.yaml", &template(name))], &[]);
    for name in ["AWS::StackName", "Owner", "Stored", "Queue.QueueName"] {
        assert!(refusal.contains(&format!("{name} has no value: give --param {name}=VALUE")), "{refusal}");
    }
    assert!(refusal.starts_with("nothing was created") && !refusal.contains("Key.Arn"), "{refusal}");
    for (name, says) in [
        ("!FindInMap [Names, !Ref Owner, Table]", "--param Owner="),
        ("!FindInMap [Names, live, Table]", "Orders: the mapping Names has no live.Table"),
        ("!If [Round, a, b]", "circle"),
        ("!Base64 x", "can't evaluate Fn::Base64"),
        ("'a b'", "the table a b: "),
        ("[", "no valid YAML"),
    ] {
        let refusal = names(&[("t.yaml", &template(name))], &[]);
        assert!(refusal.contains(says), "{refusal}");
    }
    assert!(names(&[("t.yaml", &template("abc"))], &[("stage", "live")]).ends_with("Do you mean Stage?"));
}

#[test]
fn the_variables_of_serverless_are_resolved_where_a_table_needs_them() {
    let service = "service: shop
provider: {name: aws, stage: \"${opt:stage, 'dev'}\"}
params: {default: {size: small}, live: {size: large}}
custom: ${file(./custom.json)}
resources:
  - ${file(table.yml)}
  - Resources: {Queue: {Type: 'AWS::SQS::Queue', Properties: {Name: '${ssm:/queue}'}}}";
    let custom =
        r#"{"a": "a", "dev": {"name": "${self:custom.a}-${self:provider.stage}"}, "round": "${self:custom.round}"}"#;
    let named = |name: &str, parameters| {
        let table =
            format!("Resources: {{T: {{Type: 'AWS::DynamoDB::Table', Properties: {{KEYS, TableName: {name}}}}}}}");
        names(&[("serverless.yml", service), ("custom.json", custom), ("table.yml", &table)], parameters)
    };
    assert_eq!(named("'${self:custom.${sls:stage}.name}'", &[]), "a-dev");
    assert_eq!(named("'${self:service}-${param:size}'", &[("stage", "live")]), "shop-large");
    assert_eq!(named("\"${env:NO_SUCH_VARIABLE, self:custom.none, 'a.b'}\"", &[]), "a.b");
    assert_eq!(named("!Sub '${AWS::StackName}-${aws:region}'", &[]), "shop-dev-us-east-1");
    assert_eq!(named("'t-${env:NO_SUCH_VARIABLE}'", &[("NO_SUCH_VARIABLE", "x")]), "t-x");
    assert!(named("'t-${env:NO_SUCH_VARIABLE}'", &[]).ends_with("give --param NO_SUCH_VARIABLE=VALUE"));
    assert!(named("'${self:custom.round}'", &[]).contains("${self:custom.round} has no value"));
    assert!(names(&[("serverless.yml", service)], &[]).contains("need ${file(table.yml)}"));
}

/// The name of a service's only table, or the refusal. Its queue has a text that can't be completed.
fn name_in_service(name: &str, parameters: &[(&str, &str)]) -> String {
    let service = format!(
        "service: shop
custom: {{stage: {{Ref: Stage}}, alias: '${{self:custom.names}}', names: {{table: '${{ssm:/table}}'}}}}
resources:
  Parameters: {{Stage: {{Type: String, Default: live}}}}
  Resources:
    Queue: {{Type: 'AWS::SQS::Queue', Properties: {{Name: 'queue-${{self:custom.stage}}'}}}}
    Orders: {{Type: 'AWS::DynamoDB::Table', Properties: {{KEYS, TableName: '{name}'}}}}"
    );
    names(&[("serverless.yml", &service)], parameters)
}

#[test]
fn the_text_around_a_variable_that_is_no_text_is_not_dropped() {
    assert_eq!(name_in_service("${self:custom.stage}", &[]), "live");
    assert_eq!(name_in_service("${self:custom.stage} ", &[]), "live");
    for (name, parameter) in [("t-${self:custom.stage}", "self:custom.stage"), ("t-${opt:suffix, null}", "suffix")] {
        let refusal = name_in_service(name, &[]);
        assert!(refusal.contains("is no text") && refusal.contains(&format!("{parameter}=VALUE")), "{refusal}");
        assert_eq!(name_in_service(name, &[(parameter, "x")]), "t-x");
    }
}

#[test]
fn a_missing_variable_keeps_its_name_behind_another_variable() {
    let refusal = name_in_service("${self:custom.alias.table}", &[]);
    assert!(refusal.contains("the variable ${ssm:/table} has no value"), "{refusal}");
}

#[test]
fn a_template_defines_tables_even_if_they_need_a_parameter() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("t.yaml");
    for (name, defines_tables) in [("abc", true), ("!Ref Owner", true), ("!Base64 x", false)] {
        fs::write(&path, template(name).replace("KEYS, ", KEYS)).unwrap();
        assert_eq!(Definitions::are_in(&path), defines_tables, "{name}");
    }
}

#[test]
fn a_description_and_a_manifest_give_the_table_that_they_came_from() {
    let key = |name: &str| json!([{ "AttributeName": name, "KeyType": "HASH" }]);
    let zero = json!({ "NumberOfDecreasesToday": 0, "ReadCapacityUnits": 0, "WriteCapacityUnits": 0 });
    let projection = json!({ "ProjectionType": "INCLUDE", "NonKeyAttributes": ["a: b", "1"] });
    let mut index = json!({ "IndexName": "by_on", "KeySchema": key("on"), "Projection": projection });
    let attribute = |name: &str, kind: &str| json!({ "AttributeName": name, "AttributeType": kind });
    let wanted = json!({
        "TableName": "My_Orders",
        "AttributeDefinitions": [attribute("id", "N"), attribute("on", "S")],
        "KeySchema": key("id"),
        "GlobalSecondaryIndexes": [index],
        "BillingMode": "PAY_PER_REQUEST",
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" },
    });
    index["ProvisionedThroughput"] = zero.clone();
    index["IndexStatus"] = "ACTIVE".into();
    let mut described = wanted.clone();
    described["GlobalSecondaryIndexes"][0] = index;
    described["ProvisionedThroughput"] = zero;
    described["BillingMode"] = Value::Null;
    described["TableStatus"] = "ACTIVE".into();
    described["ItemCount"] = 7.into();
    let found = read(&[("t.json", &json!({ "Table": described }).to_string())], &[]).unwrap();
    assert_eq!((&found.tables[0].settings, found.notes.len()), (&wanted, 0));
    let manifest = found.tables[0].manifest("shop");
    assert!(manifest.contains("name: my-orders\n") && manifest.contains("attributeType: \"N\"}"), "{manifest}");
    assert_eq!(settings(&format!("kind: Secret\n---\n{manifest}")), wanted);
}

#[test]
fn a_setting_that_can_not_be_used_is_refused_and_a_file_of_items_is_no_definition() {
    for (setting, cause) in [
        ("TableIndexes: []", "this store has no setting TableIndexes"),
        ("KinesisStreamSpecification: {StreamArn: a}", "this store has no setting KinesisStreamSpecification"),
        ("GlobalSecondaryIndexes: {}", "GlobalSecondaryIndexes is no list"),
        ("TimeToLiveSpecification: {AttributeName: a, Enable: true}", "TimeToLiveSpecification has no setting Enable"),
        ("SSESpecification: {SSEEnable: true}", "SSESpecification has no setting SSEEnable"),
        ("Tags: [{Key: a, Valeu: b}]", "Tags has no setting Valeu"),
        ("DeletionProtectionEnabled: ture", "DeletionProtectionEnabled is \"ture\", and neither true nor false"),
        ("TimeToLiveSpecification: {AttributeName: a, Enabled: ture}", "Enabled is \"ture\""),
        ("PointInTimeRecoverySpecification: {RecoveryPeriodInDays: 7d}", "is \"7d\", and no number above 0"),
        ("BillingMode: PROVISONED", "neither PAY_PER_REQUEST nor PROVISIONED"),
    ] {
        let refusal = read(&[("t.yaml", &format!("{{TableName: abc, KEYS, {setting}}}"))], &[]).err().unwrap();
        assert!(refusal.contains(cause), "{refusal}");
    }
    let unused = "KinesisStreamSpecification: !If [Never, {StreamArn: a}, !Ref AWS::NoValue]";
    let table = format!("{{Type: AWS::DynamoDB::Table, Properties: {{KEYS, Replicas: [], {unused}}}}}");
    let template = format!("Conditions: {{Never: !Equals [a, b]}}\nResources: {{abc: {table}}}");
    let found = read(&[("t.yaml", &template)], &[]).unwrap();
    assert!(found.notes[0].contains("t.yaml: the table abc gets no Replicas"), "{:?}", found.notes);
    for text in [r#"[{"id": 1, "service": "KeySchema"}]"#, "{\"export\":{\"KeySchema\":[]}}\n{\"Item\":{}}", ""] {
        let found = read(&[("items.json", text)], &[]).unwrap();
        assert_eq!((found.tables.len(), found.others.len()), (0, 1), "{text}");
    }
}

#[test]
fn a_service_has_its_region_its_extensions_its_other_stacks_and_its_chosen_seeds() {
    let service = "service: shop
provider: {region: eu-west-1}
custom:
  additionalStacks:
    data:
      Resources:
        B: {Type: 'AWS::DynamoDB::Table', Properties: {KEYS, TableName: \"${env:NO_SUCH_TABLE, 'no'}\"}}
  dynamodb:
    start: {seed: dev}
    seed:
      dev: {sources: [{table: from-env, sources: [dev.json, '${opt:more}.json']}]}
      test: {sources: [{table: from-env, sources: [.env]}]}
resources:
  Resources: {A: {Type: 'AWS::DynamoDB::Table', Properties: {KEYS, TableName: !Sub 'a-${AWS::Region}'}}}
  extensions: {A: {Properties: {DeletionProtectionEnabled: '${strToBool(1)}'}}}";
    let files =
        [("serverless.yml", service), (".env", "NO_SUCH_TABLE=\"from-env\"\r\n"), ("dev.json", "[]"), ("c.js", "")];
    let Definitions { tables, notes, .. } = read(&files, &[]).unwrap();
    assert_eq!([&tables[0].name, &tables[1].name], ["a-eu-west-1", "from-env"]);
    assert_eq!(tables[0].settings["DeletionProtectionEnabled"], true);
    assert!(tables[1].items.len() == 1 && notes[0].contains("${opt:more} has no value"), "{tables:?} {notes:?}");
    let scripted = service.replace("env:NO_SUCH_TABLE", "file(c.js):name");
    assert!(names(&[("serverless.yml", &scripted), files[3]], &[]).contains("--param 'file(c.js):name=VALUE'"));
}

#[test]
fn a_global_table_has_the_settings_of_its_only_replica_and_a_wrong_value_is_refused() {
    let template = "Parameters: {Units: {Default: 5}, Stage: {Default: dev, AllowedValues: [dev, live]}}
Resources:
  Orders:
    Type: AWS::DynamoDB::GlobalTable
    Properties:
      {KEYS, OnDemandThroughput: {MaxReadRequestUnits: !Ref Units}, Replicas: [{Tags: [{Key: a, Value: !Ref Stage}]}]}";
    assert_eq!(settings(template)["Tags"], json!([{ "Key": "a", "Value": "dev" }]));
    assert!(names(&[("t", template)], &[("Units", "five")]).contains("is \"five\", and no number"));
    assert!(names(&[("t", template)], &[("Stage", "Live")]).ends_with("one of dev, live, and not Live"));
}

#[test]
fn a_resource_with_a_misplaced_or_misspelt_part_is_refused() {
    for (kind, rest, cause) in [
        ("DynamoDB::Table", "{KEYS, TableName: abc}, DeletionProtectionEnabled: true", "beside its Properties"),
        ("DynamoDB::GlobalTable", "{KEYS, Replicas: [{DeletionProtection: true}]}", "no setting DeletionProtection"),
        ("DynamoDB::GlobalTable", "{KEYS, Replicas: [{}, {ResourcePolicy: {a: b}}]}", "have different settings"),
        (
            "DynamoDB::GlobalTable",
            "{KEYS, Replicas: [!If [Is, {ResourcePolicy: {a: b}}, {}]]}",
            "Invalid policy document",
        ),
        ("DynamoDB::GlobalTable", "{KEYS, Replicas: !If [Is, [{Tag: []}], []]}", "no setting Tag"),
        ("DynamoDB::GlobalTable", "{KEYS, Replicas: [{GlobalSecondaryIndexes: [{IndexName: a}]}]}", "has the index"),
        ("DynamoDB::GlobalTable", "{KEYS, WriteOnDemandThroughputSettings: {Max: 1}}", "has no setting Max"),
        ("Serverless::SimpleTable", "{PrimaryKey: {name: user}}", "and no name"),
        ("Serverless::SimpleTable", "{PrimaryKey: {Name: user, Type: Numbr}}", "not Numbr"),
    ] {
        let resources = format!("Resources: {{abc: {{Type: 'AWS::{kind}', Properties: {rest}}}}}");
        let refusal = names(&[("t", &format!("Conditions: {{Is: !Equals [a, a]}}\n{resources}"))], &[]);
        assert!(refusal.contains(cause), "{refusal}");
    }
}

#[test]
fn a_global_table_has_the_settings_of_the_replica_in_the_region_of_its_template() {
    let template = |replicas: &str| {
        let own = "{Region: !Ref 'AWS::Region', DeletionProtectionEnabled: true, \
            SSESpecification: {KMSMasterKeyId: !GetAtt Key.Arn}, \
            PointInTimeRecoverySpecification: {PointInTimeRecoveryEnabled: true, RecoveryPeriodInDays: 30}, \
            ReadOnDemandThroughputSettings: {MaxReadRequestUnits: 10}, \
            GlobalSecondaryIndexes: [{IndexName: one, ReadOnDemandThroughputSettings: {MaxReadRequestUnits: 30}}]}";
        let other = "{Region: eu-west-1, \
            PointInTimeRecoverySpecification: {PointInTimeRecoveryEnabled: true, RecoveryPeriodInDays: 2}}";
        let index = "{IndexName: one, KeySchema: [{AttributeName: id, KeyType: HASH}], \
            Projection: {ProjectionType: ALL}, WriteOnDemandThroughputSettings: {MaxWriteRequestUnits: 40}}";
        let replicas = replicas.replace("OWN", own).replace("OTHER", other);
        format!(
            "Conditions: {{Is: !Equals [a, a], IsNot: !Equals [a, b]}}
Resources:
  Orders:
    Type: AWS::DynamoDB::GlobalTable
    Properties: {{KEYS, GlobalSecondaryIndexes: [{index}], Replicas: {replicas},
      WriteOnDemandThroughputSettings: {{MaxWriteRequestUnits: 20}}}}"
        )
    };
    let limits = |read, write| Throughput::OnDemand { read: Some(read), write: Some(write) };
    for replicas in [
        "[OTHER, OWN]",
        "[OTHER, !If [Is, OWN, !Ref 'AWS::NoValue']]",
        "!If [IsNot, [OTHER], [!If [IsNot, {Region: us-east-1}, !Ref 'AWS::NoValue'], OTHER, OWN]]",
    ] {
        let table = read(&[("t.yaml", &template(replicas))], &[]).unwrap().tables.remove(0);
        let definition = table.definition;
        assert_eq!((definition.recovery_days, definition.deletion_protection_enabled), (Some(30), true), "{replicas}");
        assert_eq!([definition.throughput, definition.indexes[0].throughput], [limits(10, 20), limits(30, 40)]);
        assert_eq!(table.other_regions, ["eu-west-1"]);
    }

    let twice = read(&[("t.yaml", &template("[{Region: us-east-1}, OWN]"))], &[]).unwrap();
    assert_eq!(twice.tables[0].definition.recovery_days, Some(30));

    let abroad = template("[{Region: ap-south-1}, OTHER]");
    assert!(names(&[("t.yaml", &abroad)], &[]).ends_with("choose one with --param AWS::Region=NAME"));
    let chosen = read(&[("t.yaml", &abroad)], &[("AWS::Region", "eu-west-1")]).unwrap().tables.remove(0);
    assert_eq!((chosen.definition.recovery_days, chosen.other_regions.len()), (Some(2), 0));
}

#[test]
fn a_table_under_another_name_keeps_the_verdicts_of_its_policy() {
    let policy = |table: &str| {
        let arn = format!("arn:aws:dynamodb:*:*:table/{table}");
        let denial = json!({ "Effect": "Deny", "Principal": "*", "Action": "dynamodb:Scan", "Resource": arn });
        json!({ "Version": "2012-10-17", "Statement": [denial] }).to_string()
    };
    let text = format!("{{KEYS, TableName: first, ResourcePolicy: {}}}", json!(policy("first")));
    let table = read(&[("file", &text)], &[]).unwrap().tables.remove(0).renamed("second").unwrap();
    assert_eq!(table.settings["ResourcePolicy"], policy("second"));
    assert_eq!(table.definition.policy, Some(policy("second")));
}
