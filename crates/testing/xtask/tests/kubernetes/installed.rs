//! Installs the charts and the manifests into a real API server, with helm and kubectl.

use std::{
    env, fs,
    path::Path,
    process::{Command, Output},
};

use dynamo_crd::DynamoCluster;
use dynamo_test_apiserver::{ADMIN, ControlPlane, Controllers};
use dynamo_test_support::tools;
use k8s_openapi::{
    api::{apps::v1::Deployment, core::v1::ServiceAccount},
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::Api;

const DEFINITION: &str = "dynamoclusters.dynamo-k8s.io";
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

fn ran(mut command: Command) -> String {
    let Output { status, stdout, stderr } = command.current_dir(ROOT).output().unwrap();
    let printed = format!("{}{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    assert!(status.success(), "{command:?}: {printed}");
    printed
}

/// An earlier version of the chart, whose definition lacks something.
fn former_chart(folder: &Path) -> String {
    let mut copy = Command::new("cp");
    copy.args(["-r", "charts/dynamo-operator"]).arg(folder);
    ran(copy);
    let chart = folder.join("dynamo-operator");
    let template = chart.join("templates/crds.yaml");
    let text = fs::read_to_string(&template).unwrap();
    let former = text.replace("    shortNames:\n    - dc\n", "");
    assert_ne!(text, former);
    fs::write(&template, former).unwrap();
    chart.to_str().unwrap().to_owned()
}

#[tokio::test]
async fn the_definition_is_upgraded_with_the_release_and_outlives_it() {
    let helm = tools::kubernetes("helm");
    let plane = ControlPlane::start(Controllers::None).await;
    let kubeconfig = plane.kubeconfig(ADMIN, Some("system:masters"));
    let replica = tempfile::tempdir().unwrap();
    let helm = |arguments: &[&str]| {
        let mut command = Command::new(&helm);
        command.args(arguments).args(["--namespace", "dynamo-system"]).env("HOME", replica.path());
        command.env("KUBECONFIG", &kubeconfig).env_remove("XDG_CACHE_HOME");
        ran(command)
    };
    let short_names = async || {
        let definitions: Api<CustomResourceDefinition> = Api::all(plane.admin());
        definitions.get(DEFINITION).await.unwrap().spec.names.short_names.unwrap_or_default()
    };
    let former = former_chart(replica.path());
    helm(&["install", "dynamo-operator", &former, "--create-namespace"]);
    assert!(short_names().await.is_empty());
    helm(&["upgrade", "dynamo-operator", "charts/dynamo-operator"]);
    assert_eq!(short_names().await, ["dc"]);

    let printed = helm(&["install", "shop", "charts/dynamo-cluster", "--set-json", r#"zones=[{"name": "a"}]"#]);
    assert!(printed.contains("kubectl get dc -n dynamo-system shop"), "{printed}");
    let clusters: Api<DynamoCluster> = Api::namespaced(plane.admin(), "dynamo-system");
    assert_eq!(clusters.get("shop").await.unwrap().spec.zones[0].name, "a");

    helm(&["uninstall", "dynamo-operator"]);
    let deployments: Api<Deployment> = Api::namespaced(plane.admin(), "dynamo-system");
    assert!(deployments.get_opt("dynamo-operator").await.unwrap().is_none());
    assert_eq!(short_names().await, ["dc"]);
    assert!(clusters.get_opt("shop").await.unwrap().is_some(), "a cluster went with its operator");
}

/// The release's notes describe this: a cluster admin creates the roles with the command that they print.
#[tokio::test]
async fn an_admin_of_a_namespace_installs_it_and_a_cluster_admin_makes_the_roles() {
    let helm = tools::kubernetes("helm");
    // One of the controllers assembles the role `admin`.
    let plane = ControlPlane::start(Controllers::AllBut(&[])).await;
    let kubectl = plane.kubectl();
    let replica = tempfile::tempdir().unwrap();
    let run = |user: &Path, line: &str| {
        let programs = [&helm, Path::new(kubectl.get_program())].map(|program| program.parent().unwrap().to_owned());
        let path = env::join_paths(programs.into_iter().chain(env::split_paths(&env::var_os("PATH").unwrap())));
        let mut shell = Command::new("bash");
        shell.args(["-euo", "pipefail", "-c", line]).env("KUBECONFIG", user).env("HOME", replica.path());
        shell.env("PATH", path.unwrap()).env_remove("XDG_CACHE_HOME");
        ran(shell)
    };
    let admin = plane.kubeconfig(ADMIN, Some("system:masters"));
    let nina = plane.kubeconfig("nina", None);
    // The API server applies a new role a moment later.
    let until_may = |user: &str, what: &str| {
        let asked = format!("kubectl auth can-i {what} --as={user} -q");
        run(&admin, &format!("timeout 60 bash -c 'until {asked}; do sleep 0.2; done'"));
    };
    run(&admin, "kubectl create namespace prod");
    run(&admin, "kubectl create rolebinding nina -n prod --clusterrole=admin --user=nina");
    until_may("nina", "create deployments -n prod");
    let install = "helm install dynamo-operator charts/dynamo-operator -n prod --set namespaces={prod} \
        --set crds.install=false --set rbac.create=false";
    let notes = run(&nina, install);
    let command = notes.split_once("with the values of this release:").expect("the notes say what is missing").1;
    let command = command.split("\n\n").next().unwrap();
    run(&admin, command);

    let operator = "system:serviceaccount:prod:dynamo-operator";
    until_may(operator, "patch statefulsets -n prod");
    until_may(operator, "create tokenreviews.authentication.k8s.io");
    let elsewhere = run(&admin, &format!("kubectl auth can-i get secrets -n default --as={operator} || true"));
    assert_eq!(elsewhere.trim(), "no");
    until_may("nina", "create dynamoclusters -n prod");
    run(&nina, "kubectl create -n prod -f manifests/examples/three-zones.yaml");
    run(&nina, "helm uninstall dynamo-operator -n prod");
    assert!(run(&nina, "kubectl get dc -n prod").contains("shop"), "a cluster went with its operator");
}

#[tokio::test]
async fn the_manifests_install_without_helm_and_their_deletion_leaves_the_clusters() {
    let plane = ControlPlane::start(Controllers::None).await;
    let kubectl = |arguments: &str| {
        let mut command = plane.kubectl();
        command.args(arguments.split(' '));
        ran(command)
    };
    kubectl("apply -k crds");
    kubectl("apply -k manifests/operator");
    let deployments: Api<Deployment> = Api::namespaced(plane.admin(), "dynamo-system");
    let accounts: Api<ServiceAccount> = Api::namespaced(plane.admin(), "dynamo-system");
    let pod = deployments.get("dynamo-operator").await.unwrap().spec.unwrap().template.spec.unwrap();
    accounts.get(&pod.service_account_name.unwrap()).await.unwrap();
    let printed = kubectl("apply -k manifests/operator");
    assert!(printed.lines().filter(|line| line.contains('/')).all(|line| line.ends_with("unchanged")), "{printed}");

    kubectl("wait --for=condition=Established crd --all --timeout=300s");
    kubectl("create -n default -f manifests/examples/three-zones.yaml");
    // No controller empties the namespace here.
    let printed = kubectl("delete -k manifests/operator --wait=false");
    assert!(printed.contains("deployment") && !printed.contains("customresourcedefinition"), "{printed}");
    assert!(kubectl("get dc -n default").contains("shop"));
}
