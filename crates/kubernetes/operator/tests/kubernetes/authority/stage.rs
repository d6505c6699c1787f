//! A cluster in a real API server: the resource, a StatefulSet, and pods that do not run.

use std::{sync::Arc, time::Duration};

use dynamo_crd::{DynamoCluster, DynamoClusterSpec, names};
use dynamo_operator::authority::{Authority, Serving};
use dynamo_operator_planner::{Action, NodeView, Observed, Plan, PodId, PodView, RingView, certificates};
use dynamo_test_apiserver::ControlPlane;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    authentication::v1::{BoundObjectReference, TokenRequest, TokenRequestSpec},
    core::v1::{ConfigMap, Pod, Secret, ServiceAccount},
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, PostParams},
};
use serde_json::{Value, json};

use crate::support::plane::{from, without_controllers};

pub const CALLED: &str = "prod/shop/1a2b3c4d";
/// The time at which the tests' certificates are created.
pub const NOW_S: u64 = 1_800_000_000;

pub struct Stage {
    pub plane: ControlPlane,
    pub client: Client,
    pub cluster: DynamoCluster,
    pub serving: Arc<Serving>,
    pub authority: Authority,
}

impl Stage {
    /// Creates a founded cluster.
    pub async fn set() -> Stage {
        let plane = without_controllers().await;
        let client = plane.admin();
        let cluster = found(&client, "shop").await;
        let serving = Serving::new(client.clone(), plane.namespace(), "localhost");
        serving.ensure(dynamo_operator::authority::wall_s()).await.unwrap();
        let authority = Authority::new(client.clone(), serving.clone());
        Stage { plane, client, cluster, serving, authority }
    }

    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::default_namespaced(self.client.clone())
    }

    /// The full name of a Service, or of a pod behind one.
    pub fn host(&self, name: &str) -> String {
        format!("{name}.{}.svc", self.plane.namespace())
    }

    /// The owners of these Secrets and ConfigMaps.
    pub async fn owners(&self, of: [String; 3]) -> Vec<(String, Vec<String>)> {
        let mut found = Vec::new();
        for name in of {
            let secret = self.api::<Secret>().get_opt(&name).await.unwrap().map(|secret| secret.metadata);
            let map = self.api::<ConfigMap>().get_opt(&name).await.unwrap().map(|map| map.metadata);
            let owners = secret.or(map).unwrap().owner_references.unwrap_or_default();
            found.push((name, owners.into_iter().map(|owner| owner.uid).collect()));
        }
        found
    }

    pub async fn secret(&self) -> Option<Secret> {
        self.api().get_opt(&names::authority("shop")).await.unwrap()
    }

    pub async fn trust(&self) -> Option<ConfigMap> {
        self.api().get_opt(&names::trust("shop")).await.unwrap()
    }

    /// Lets operators look until nothing is left to do. Each one dies after one step.
    pub async fn settle(&self, wall_s: u64) {
        for _ in 0..20 {
            if !self.reconcile_once(wall_s).await {
                return;
            }
        }
        panic!("the authorities do not settle");
    }

    async fn reconcile_once(&self, wall_s: u64) -> bool {
        let operator = Authority::new(self.client.clone(), self.serving.clone());
        let stored = operator.ensure(&self.cluster).await.unwrap();
        let authorities = operator.observed(&self.cluster, &stored, wall_s).unwrap();
        // All nodes have loaded the present certificates.
        let node = NodeView {
            up: true,
            trusts: authorities.trusted.clone(),
            signed_by: authorities.signing.clone(),
            ..NodeView::default()
        };
        let pod = PodId::new("shop-a", 0);
        let view = PodView { uid: String::new(), host: None, ready: true, template: String::new(), deleting: false };
        let observed = Observed {
            authorities: Some(authorities),
            pods: [(pod.clone(), view)].into(),
            ring: Some(RingView { nodes: [(pod, node)].into(), ..RingView::default() }),
            ..Observed::default()
        };
        let mut plan = Plan::default();
        certificates::plan(&observed, &mut plan);
        let step = plan.actions.into_iter().find_map(|action| match action {
            Action::Certificates(step) => Some(step),
            _ => None,
        });
        let Some(step) = step else { return false };
        operator.step(&self.cluster, &stored, &step, wall_s).await.unwrap();
        true
    }

    /// Creates a pod of the cluster's StatefulSet. `change` may alter it first.
    pub async fn pod(&self, name: &str, change: impl FnOnce(&mut Value)) -> Pod {
        let set: StatefulSet = self.api().get("shop-a").await.unwrap();
        let mut labels = names::zone_labels("shop", "a");
        labels.insert("app".to_owned(), "test".to_owned());
        let mut pod = json!({
            "metadata": {
                "name": name,
                "labels": labels,
                "ownerReferences": [set.controller_owner_ref(&()).unwrap()],
            },
            "spec": {
                "serviceAccountName": "shop-node",
                "containers": [{ "name": "node", "image": "node" }],
            },
        });
        change(&mut pod);
        self.api().create(&PostParams::default(), &from(pod)).await.unwrap()
    }

    /// A token of the pod's account that is bound to the pod.
    pub async fn token(&self, pod: &Pod, audience: &str) -> String {
        let account = pod.spec.as_ref().unwrap().service_account_name.clone().unwrap();
        let bound = BoundObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("Pod".to_owned()),
            name: Some(pod.name_any()),
            uid: pod.uid(),
        };
        self.ask_token(&account, audience, Some(bound)).await
    }

    pub async fn ask_token(&self, account: &str, audience: &str, bound: Option<BoundObjectReference>) -> String {
        let spec = TokenRequestSpec {
            audiences: vec![audience.to_owned()],
            bound_object_ref: bound,
            expiration_seconds: Some(3600),
        };
        let request = TokenRequest { spec, ..TokenRequest::default() };
        let accounts: Api<ServiceAccount> = self.api();
        let response = accounts.create_token_request(account, &PostParams::default(), &request).await.unwrap();
        response.status.unwrap().token
    }

    /// Deletes a pod at once, without a grace period.
    pub async fn delete_pod(&self, name: &str) {
        let pods: Api<Pod> = self.api();
        pods.delete(name, &DeleteParams::default().grace_period(0)).await.unwrap();
        while pods.get_opt(name).await.unwrap().is_some() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

async fn found(client: &Client, name: &str) -> DynamoCluster {
    let clusters: Api<DynamoCluster> = Api::default_namespaced(client.clone());
    let cluster = DynamoCluster::new(name, DynamoClusterSpec::default());
    let cluster = clusters.create(&PostParams::default(), &cluster).await.unwrap();
    let account: ServiceAccount = from(json!({ "metadata": { "name": names::node_account(name) } }));
    Api::default_namespaced(client.clone()).create(&PostParams::default(), &account).await.unwrap();
    let account: ServiceAccount = from(json!({ "metadata": { "name": "stranger" } }));
    Api::default_namespaced(client.clone()).create(&PostParams::default(), &account).await.unwrap();
    let labels = names::zone_labels(name, "a");
    let set: StatefulSet = from(json!({
        "metadata": {
            "name": format!("{name}-a"),
            "labels": labels,
            "ownerReferences": [cluster.controller_owner_ref(&()).unwrap()],
        },
        "spec": {
            "serviceName": names::nodes_service(name),
            "selector": { "matchLabels": { "app": "test" } },
            "template": {
                "metadata": { "labels": { "app": "test" } },
                "spec": { "containers": [{ "name": "node", "image": "node" }] },
            },
        },
    }));
    Api::default_namespaced(client.clone()).create(&PostParams::default(), &set).await.unwrap();
    let founders: ConfigMap = from(json!({"metadata": {
        "name": names::founders(name), "annotations": {"dynamo-k8s.io/cluster-name": CALLED},
    }}));
    Api::default_namespaced(client.clone()).create(&PostParams::default(), &founders).await.unwrap();
    cluster
}
