//! Tests the charts with helm.

use std::{
    collections::BTreeSet,
    fs,
    path::PathBuf,
    process::{Command, Output},
};

use dynamo_crd::DynamoCluster;
use dynamo_test_support::tools;
use serde::Deserialize;
use serde_json::{Value, json};

const OPERATOR: &str = "charts/dynamo-operator";
const CLUSTER: &str = "charts/dynamo-cluster";

struct Helm(PathBuf);

impl Helm {
    fn find() -> Helm {
        Helm(tools::kubernetes("helm"))
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(&self.0);
        command.args(arguments).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../..")).output().unwrap()
    }

    /// Renders a chart as release `r` in namespace `ns` with these values. The error is helm's.
    fn template(&self, chart: &str, values: &[&str]) -> Result<Vec<Value>, String> {
        let mut arguments = vec!["template", "r", chart, "--namespace", "ns"];
        for value in values {
            arguments.extend(["--set-json", value]);
        }
        let output = self.run(&arguments);
        if !output.status.success() {
            return Err(String::from_utf8(output.stderr).unwrap());
        }
        let text = String::from_utf8(output.stdout).unwrap();
        let documents = serde_yaml::Deserializer::from_str(&text).map(|document| Value::deserialize(document).unwrap());
        Ok(documents.filter(|document| !document.is_null()).collect())
    }
}

fn of_kind<'a>(all: &'a [Value], kind: &str) -> Vec<&'a Value> {
    all.iter().filter(|object| object["kind"] == kind).collect()
}

/// Each value of `charts/dynamo-operator`, with a setting that is not its default.
const OPERATOR_VALUES: &[(&str, &str)] = &[
    ("replicas", "1"),
    ("image.repository", r#""elsewhere/operator""#),
    ("image.tag", r#""9.9.9""#),
    ("image.pullPolicy", r#""Always""#),
    ("imagePullSecrets", r#"[{"name": "registry"}]"#),
    ("nodeImage.repository", r#""elsewhere/node""#),
    ("nodeImage.version", r#""9.9.9""#),
    ("namespaces", r#"["shop", "billing"]"#),
    ("drills.namespaces", r#"["shop"]"#),
    ("crds.install", "false"),
    ("rbac.create", "false"),
    ("rbac.tokenReviews", "false"),
    ("serviceAccount.create", "false"),
    ("serviceAccount.name", r#""other""#),
    ("serviceAccount.annotations", r#"{"a": "b"}"#),
    ("log.format", r#""text""#),
    ("log.level", r#""debug""#),
    ("resources.requests.cpu", r#""1""#),
    ("resources.requests.memory", r#""1Gi""#),
    ("resources.limits.memory", r#""1Gi""#),
    ("podDisruptionBudget.create", "true"),
    ("metrics.serviceMonitor.create", "true"),
    // The values beside `create` have an effect only if `create` is true.
    ("metrics.serviceMonitor.interval", r#""7s""#),
    ("metrics.serviceMonitor.labels", r#"{"release": "prometheus"}"#),
    ("metrics.prometheusRule.create", "true"),
    ("metrics.prometheusRule.labels", r#"{"release": "prometheus"}"#),
    ("metrics.prometheusRule.disabled", r#"["DynamoRequestsSlow"]"#),
    ("metrics.dashboards.create", "true"),
    ("metrics.dashboards.labels.grafana_dashboard", r#""yes""#),
    ("metrics.dashboards.annotations", r#"{"grafana_folder": "Databases"}"#),
    ("networkPolicy.create", "false"),
    ("networkPolicy.httpFrom", r#"[{"namespaceSelector": {}}]"#),
    ("service.annotations", r#"{"a": "b"}"#),
    ("podLabels", r#"{"team": "shop"}"#),
    ("podAnnotations", r#"{"a": "b"}"#),
    ("nodeSelector", r#"{"disk": "fast"}"#),
    ("tolerations", r#"[{"key": "infra", "operator": "Exists"}]"#),
    ("affinity", r#"{"nodeAffinity": {}}"#),
    ("topologySpreadConstraints", r#"[{"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"}]"#),
    ("priorityClassName", r#""system-cluster-critical""#),
    ("podSecurityContext.runAsNonRoot", "false"),
    ("podSecurityContext.runAsUser", "1000"),
    ("podSecurityContext.runAsGroup", "1000"),
    ("podSecurityContext.seccompProfile.type", r#""Localhost""#),
    ("containerSecurityContext.allowPrivilegeEscalation", "true"),
    ("containerSecurityContext.readOnlyRootFilesystem", "false"),
    ("containerSecurityContext.capabilities.drop", r#"["NET_RAW"]"#),
    ("extraEnv", r#"[{"name": "RUST_BACKTRACE", "value": "1"}]"#),
    ("extraContainers", r#"[{"name": "logs", "image": "logs:1"}]"#),
    ("extraVolumes", r#"[{"name": "spool", "emptyDir": {}}]"#),
    ("extraVolumeMounts", r#"[{"name": "spool", "mountPath": "/spool"}]"#),
    ("fullnameOverride", r#""other""#),
    ("global", r#"{"of": "a parent chart"}"#),
];

/// The keys of a chart's values that have no further keys below them.
fn leaves(path: &str, value: &Value, found: &mut BTreeSet<String>) {
    match value.as_object().filter(|map| !map.is_empty()) {
        Some(map) => {
            for (key, value) in map {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                leaves(&path, value, found);
            }
        }
        None => drop(found.insert(path.to_owned())),
    }
}

#[test]
fn lint_finds_nothing_wrong() {
    let helm = Helm::find();
    for chart in [OPERATOR, CLUSTER] {
        let output = helm.run(&["lint", "--strict", chart]);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    }
}

#[test]
fn every_value_does_something() {
    let helm = Helm::find();
    let text = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../charts/dynamo-operator/values.yaml"))
        .unwrap();
    let mut known = BTreeSet::new();
    leaves("", &serde_yaml::from_str(&text).unwrap(), &mut known);
    let tried: BTreeSet<String> = OPERATOR_VALUES.iter().map(|(key, _)| (*key).to_owned()).collect();
    let untried: Vec<_> = known.difference(&tried).collect();
    assert!(untried.is_empty(), "values that no case tries: {untried:?}");
    // With these values, users may deviate from Pod Security `restricted`.
    let is_free = |key: &str| ["podSecurity", "containerSecurity", "extra"].iter().any(|part| key.starts_with(part));
    for &(key, value) in OPERATOR_VALUES {
        let set = format!("{key}={value}");
        let part =
            key.strip_prefix("metrics.").filter(|_| !key.ends_with("create")).and_then(|key| key.split_once('.'));
        let create = part.map(|(part, _)| format!("metrics.{part}.create=true"));
        let base: Vec<&str> = create.iter().map(String::as_str).collect();
        let before = helm.template(OPERATOR, &base).unwrap();
        let after = helm.template(OPERATOR, &[&base[..], &[&set]].concat()).unwrap();
        assert_eq!(before == after, key == "global", "{set}");
        for pod in pods(&after).into_iter().filter(|_| !is_free(key)) {
            assert_restricted(pod, &set);
        }
    }
}

/// OpenShift assigns users to each namespace, and refuses pods that name another.
#[test]
fn no_user_is_named_where_the_values_leave_it_out() {
    let helm = Helm::find();
    let all =
        helm.template(OPERATOR, &["podSecurityContext.runAsUser=null", "podSecurityContext.runAsGroup=null"]).unwrap();
    for pod in pods(&all) {
        assert_restricted(pod, "without a user");
        let context = pod["securityContext"].as_object().unwrap();
        assert!(!context.contains_key("runAsUser") && !context.contains_key("runAsGroup"), "{context:?}");
    }
}

/// `--reuse-values` gives a new chart the values of the previous one.
#[test]
fn values_of_a_chart_that_did_not_have_these_leave_pods_as_they_were() {
    let helm = Helm::find();
    let without = ["podSecurityContext=null", "containerSecurityContext=null", "topologySpreadConstraints=null"];
    let without = [&without[..], &["metrics.prometheusRule=null", "metrics.dashboards=null", "drills=null"]].concat();
    assert_eq!(helm.template(OPERATOR, &without).unwrap(), helm.template(OPERATOR, &[]).unwrap());
}

#[test]
fn a_constraint_counts_the_operator_s_pods_unless_it_says_which() {
    let helm = Helm::find();
    let constraints = r#"topologySpreadConstraints=[
        {"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"},
        {"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}}]"#;
    let all = helm.template(OPERATOR, &[constraints]).unwrap();
    let [deployment] = of_kind(&all, "Deployment")[..] else { panic!("{all:?}") };
    let constraints = &deployment["spec"]["template"]["spec"]["topologySpreadConstraints"];
    assert_eq!(constraints[0]["labelSelector"], deployment["spec"]["selector"]);
    assert_eq!(constraints[1]["labelSelector"], json!({}));
}

#[test]
fn a_second_operator_stands_by_elsewhere_and_one_machine_is_enough() {
    let helm = Helm::find();
    let spec = |values: &[&str]| of_kind(&helm.template(OPERATOR, values).unwrap(), "Deployment")[0]["spec"].clone();
    let usual = spec(&[]);
    assert_eq!(usual["replicas"], 2);
    let pod = &usual["template"]["spec"];
    let apart = pod["affinity"]["podAntiAffinity"].as_object().unwrap();
    assert!(apart.len() == 1 && pod.get("topologySpreadConstraints").is_none(), "nothing is required: {pod}");
    let terms = apart["preferredDuringSchedulingIgnoredDuringExecution"].as_array().unwrap().iter();
    let keys: Vec<_> = terms.map(|term| &term["podAffinityTerm"]["topologyKey"]).collect();
    assert_eq!(keys, ["kubernetes.io/hostname", "topology.kubernetes.io/zone"]);

    // The user's own tolerations decide where they cover a lost machine.
    for (own, seconds) in [
        ("null", json!([10, 10])),
        (r#"[{"key": "infra", "operator": "Exists"}]"#, json!([null, 10, 10])),
        (
            r#"[{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "tolerationSeconds": 99}]"#,
            json!([99, 10]),
        ),
        (r#"[{"operator": "Exists"}]"#, json!([null])),
        (r#"[{"operator": "Exists", "effect": "NoSchedule"}]"#, json!([null, 10, 10])),
    ] {
        let spec = spec(&[&format!("tolerations={own}")]);
        let all = spec["template"]["spec"]["tolerations"].as_array().unwrap().iter();
        assert_eq!(all.map(|one| one["tolerationSeconds"].clone()).collect::<Value>(), seconds, "{own}");
    }
}

#[test]
fn rubbish_is_refused_with_the_key_that_is_wrong() {
    let helm = Helm::find();
    for (chart, value, says) in [
        (OPERATOR, "replica=2", "replica"),
        (OPERATOR, r#"replicas="two""#, "replicas"),
        (OPERATOR, "replicas=-1", "replicas"),
        (OPERATOR, r#"image="operator:1""#, "image"),
        (OPERATOR, r#"image.tga="1""#, "tga"),
        (OPERATOR, r#"image.pullPolicy="Sometimes""#, "pullPolicy"),
        (OPERATOR, r#"namespaces="shop""#, "namespaces"),
        (OPERATOR, r#"namespaces=["Shop"]"#, "namespaces"),
        (OPERATOR, r#"namespaces=["shop","shop"]"#, "namespaces"),
        (OPERATOR, r#"log.format="xml""#, "format"),
        (OPERATOR, r#"metrics.serviceMonitor.interval="often""#, "interval"),
        (OPERATOR, r#"metrics.prometheusRule.disabled=["slow"]"#, "disabled"),
        (OPERATOR, r#"extraEnv=[{"value": "1"}]"#, "name"),
        (OPERATOR, r#"crds.install="yes""#, "install"),
        (OPERATOR, r#"topologySpreadConstraints=[{"maxSkew": 1}]"#, "topologyKey"),
        (OPERATOR, r#"extraContainers=[{"image": "logs:1"}]"#, "name"),
        (OPERATOR, r#"extraVolumeMounts=[{"name": "spool"}]"#, "mountPath"),
        (CLUSTER, "replica=2", "replica"),
        (CLUSTER, "replicas=0", "replicas"),
        (CLUSTER, r#"zones=[{"nodeLabelValue": "a"}]"#, "name"),
        (CLUSTER, r#"storage.sise="1Gi""#, "sise"),
        (CLUSTER, r#"durability="sometimes""#, "durability"),
        (CLUSTER, r#"tls.mode="Off""#, "mode"),
        (CLUSTER, r#"nameOverride="-x""#, "nameOverride"),
    ] {
        let error = helm.template(chart, &[value]).expect_err(value);
        assert!(error.contains(says) && error.contains("schema"), "{value}: {error}");
    }
}

/// The specs of all pods that a release creates.
fn pods(all: &[Value]) -> Vec<&Value> {
    let deployments = of_kind(all, "Deployment").into_iter().map(|object| &object["spec"]["template"]["spec"]);
    deployments.chain(of_kind(all, "Pod").into_iter().map(|object| &object["spec"])).collect()
}

fn assert_restricted(pod: &Value, case: &str) {
    let context = &pod["securityContext"];
    assert_eq!(context["runAsNonRoot"], true, "{case}");
    assert_eq!(context["seccompProfile"]["type"], "RuntimeDefault", "{case}");
    assert!(pod.get("volumes").is_none() && pod.get("hostNetwork").is_none(), "{case}");
    for container in pod["containers"].as_array().unwrap() {
        let context = &container["securityContext"];
        assert_eq!(context["allowPrivilegeEscalation"], false, "{case}");
        assert_eq!(context["readOnlyRootFilesystem"], true, "{case}");
        assert_eq!(context["capabilities"], json!({"drop": ["ALL"]}), "{case}");
    }
}

#[test]
fn the_definition_is_installed_with_the_release_and_stays_without_it() {
    let helm = Helm::find();
    let all = helm.template(OPERATOR, &[]).unwrap();
    let definitions = of_kind(&all, "CustomResourceDefinition");
    let mut made = [
        &[dynamo_crd::definition_yaml_value()][..],
        &dynamo_crd::backup_definitions(),
        &dynamo_crd::declared_definitions(),
    ]
    .concat();
    for definition in &mut made {
        definition["metadata"]["annotations"] = json!({
            "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
            "helm.sh/resource-policy": "keep",
            "kustomize.toolkit.fluxcd.io/prune": "disabled",
        });
    }
    assert_eq!(definitions, made.iter().collect::<Vec<_>>(), "helm changed them");
}

#[test]
fn drills_may_create_and_delete_clusters_only_in_their_namespaces() {
    let helm = Helm::find();
    let without = helm.template(OPERATOR, &[]).unwrap();
    let drills = r#"drills.namespaces=["shop"]"#;
    let mut added = helm.template(OPERATOR, &[drills]).unwrap();
    added.retain(|object| !without.contains(object));
    assert!(added.len() == 2 && added.iter().all(|object| object["metadata"]["namespace"] == "shop"), "{added:?}");
    let rule = json!({"apiGroups": ["dynamo-k8s.io"], "resources": ["dynamoclusters"], "verbs": ["create", "delete"]});
    assert_eq!(of_kind(&added, "Role")[0]["rules"], json!([rule]));
    assert!(helm.template(OPERATOR, &[drills, r#"namespaces=["billing"]"#]).unwrap_err().contains("does not manage"));
}

#[test]
fn an_operator_of_some_namespaces_has_rights_in_no_other() {
    let helm = Helm::find();
    let rules = |all: &[Value], kind: &str| {
        let roles = of_kind(all, kind)
            .into_iter()
            .filter(|role| !role["metadata"]["name"].as_str().unwrap().ends_with("-edit"));
        let roles = roles.filter(|role| !role["metadata"]["name"].as_str().unwrap().ends_with("-view"));
        roles.flat_map(|role| role["rules"].as_array().unwrap().clone()).collect::<Vec<_>>()
    };
    let all = helm.template(OPERATOR, &[r#"namespaces=["shop"]"#]).unwrap();
    assert_eq!(
        rules(&all, "ClusterRole"),
        [
            json!({"apiGroups": ["authentication.k8s.io"], "resources": ["tokenreviews"], "verbs": ["create"]}),
            json!({"nonResourceURLs": ["/.well-known/openid-configuration", "/openid/v1/jwks"], "verbs": ["get"]}),
        ]
    );
    let namespaces: BTreeSet<_> =
        of_kind(&all, "Role").iter().map(|role| role["metadata"]["namespace"].to_string()).collect();
    assert_eq!(namespaces, [r#""ns""#.to_owned(), r#""shop""#.to_owned()].into());
    let none = helm.template(OPERATOR, &[r#"namespaces=["shop"]"#, "rbac.tokenReviews=false"]).unwrap();
    assert!(rules(&none, "ClusterRole").is_empty());
    // An operator for all namespaces has the same rights everywhere.
    let everywhere = rules(&helm.template(OPERATOR, &[]).unwrap(), "ClusterRole");
    for rule in rules(&all, "Role").iter().filter(|rule| !rule["resources"].to_string().contains("leases")) {
        let of_its_own = rule["resources"] == json!(["secrets"]) && rule["verbs"].as_array().unwrap().len() == 3;
        assert!(of_its_own || everywhere.contains(rule), "{rule}");
    }
}

#[test]
fn no_right_is_given_by_a_star_and_none_to_create_or_delete_a_cluster() {
    let helm = Helm::find();
    let all = helm.template(OPERATOR, &[]).unwrap();
    let roles = of_kind(&all, "ClusterRole").into_iter().chain(of_kind(&all, "Role"));
    let roles =
        roles.filter(|role| role["metadata"]["labels"].get("rbac.authorization.k8s.io/aggregate-to-edit").is_none());
    for rule in roles.flat_map(|role| role["rules"].as_array().unwrap()) {
        assert!(!rule.to_string().contains('*'), "{rule}");
        if rule["resources"].as_array().is_some_and(|resources| resources.contains(&json!("dynamoclusters"))) {
            assert_eq!(rule["verbs"], json!(["get", "list", "watch", "patch"]), "the patch fills in spec.replicas");
        }
    }
}

#[test]
fn every_port_of_the_operator_is_in_its_policy_and_only_nodes_reach_the_signer() {
    let helm = Helm::find();
    let ingress = |values: &[&str]| {
        let all = helm.template(OPERATOR, values).unwrap();
        let [policy] = of_kind(&all, "NetworkPolicy")[..] else { panic!("{all:?}") };
        let [deployment] = of_kind(&all, "Deployment")[..] else { panic!("{all:?}") };
        assert_eq!(policy["spec"]["podSelector"], deployment["spec"]["selector"]);
        assert_eq!(policy["spec"]["policyTypes"], json!(["Ingress"]));
        let ports = deployment["spec"]["template"]["spec"]["containers"][0]["ports"].as_array().unwrap();
        let named = ports.iter().map(|port| json!([{"port": port["name"], "protocol": port["protocol"]}]));
        let rules = policy["spec"]["ingress"].as_array().unwrap().clone();
        assert_eq!(rules.iter().map(|rule| rule["ports"].clone()).collect::<Vec<_>>(), named.collect::<Vec<_>>());
        rules
    };
    let nodes = json!({"matchExpressions": [{"key": "dynamo-k8s.io/cluster", "operator": "Exists"}]});
    let everywhere = ingress(&[]);
    assert_eq!(everywhere[0]["from"], json!([{"namespaceSelector": {}, "podSelector": nodes}]));
    assert_eq!(everywhere[1].get("from"), None);
    let named = ingress(&[r#"namespaces=["shop","billing"]"#, r#"networkPolicy.httpFrom=[{"podSelector":{}}]"#]);
    let these = json!([{"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["shop", "billing"]}]);
    assert_eq!(named[0]["from"][0]["namespaceSelector"]["matchExpressions"], these);
    assert_eq!(named[1]["from"], json!([{"podSelector": {}}]));
}

#[test]
fn a_cluster_by_helm_is_the_resource_with_what_was_said_and_nothing_else() {
    let helm = Helm::find();
    let one = |values: &[&str]| {
        let all = helm.template(CLUSTER, values).unwrap();
        let [cluster] = all.as_slice() else { panic!("{all:?}") };
        cluster.clone()
    };
    let empty = one(&[]);
    assert_eq!((&empty["spec"], &empty["metadata"]["name"]), (&json!({}), &json!("r")), "an upgrade fights a scaler");
    let full = one(&[
        "replicas=6",
        r#"zones=[{"name": "a"}, {"name": "b", "weight": 2}]"#,
        r#"storage={"size": "20Gi", "reclaim": {"onDelete": "Delete"}}"#,
        r#"resources={"limits": {"cpu": 2, "memory": "2Gi"}}"#,
        r#"podTemplate={"tolerations": [{"key": "x"}]}"#,
        r#"config={"limits.value_bytes": "4194304"}"#,
        r#"labels={"team": "shop"}"#,
        r#"nameOverride="shop""#,
    ]);
    assert_eq!((&full["metadata"]["name"], &full["metadata"]["labels"]["team"]), (&json!("shop"), &json!("shop")));
    let full: DynamoCluster = serde_json::from_value(full).unwrap();
    assert_eq!((full.spec.nodes(), full.spec.zones[1].weight, full.spec.storage.size.as_str()), (6, 2, "20Gi"));
    assert_eq!(full.spec.config["limits.value_bytes"], "4194304");
}

#[test]
fn dashboards_are_found_by_grafana_s_sidecar_and_ask_for_no_cluster_by_name() {
    let helm = Helm::find();
    let all = helm.template(OPERATOR, &["metrics.dashboards.create=true"]).unwrap();
    let mut uids = BTreeSet::new();
    for map in of_kind(&all, "ConfigMap") {
        assert_eq!(map["metadata"]["labels"]["grafana_dashboard"], "1");
        let [(file, text)] = map["data"].as_object().unwrap().iter().collect::<Vec<_>>()[..] else { panic!("{map}") };
        let board: Value = serde_json::from_str(text.as_str().unwrap()).unwrap();
        assert_eq!(file, &format!("{}.json", board["uid"].as_str().unwrap()));
        uids.insert(board["uid"].to_string());
        for target in board["panels"].as_array().unwrap().iter().flat_map(|panel| panel["targets"].as_array()).flatten()
        {
            let expression = target["expr"].as_str().unwrap();
            assert!(expression.contains(r#"namespace="$namespace""#), "{expression}");
            assert_eq!(target["datasource"]["uid"], "${datasource}");
        }
    }
    assert_eq!(uids.len(), 2);
}

#[test]
fn the_manifests_are_what_helm_renders() {
    let output = Command::new(env!("CARGO_BIN_EXE_xtask")).arg("check").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
