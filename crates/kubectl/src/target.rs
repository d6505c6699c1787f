//! Connects to the API server, and finds the DynamoCluster that a command refers to.

use std::net::IpAddr;

use dynamo_crd::{DynamoCluster, backup::LABEL_SCHEDULE};
use hyper_util::client::proxy::matcher::Matcher;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client, Config, ResourceExt,
    config::{KubeConfigOptions, Kubeconfig},
};

use crate::{
    args::TargetArgs,
    failure::{Failure, NOT_FOUND},
};

/// A cluster that was found.
pub struct Target {
    pub client: Client,
    pub namespace: String,
    pub name: String,
    pub cluster: DynamoCluster,
    /// The command `kubectl dynamo` with the flags for this cluster, so that people can copy it.
    pub command_line: String,
}

impl Target {
    /// Finds a cluster by its name, or the only one of the namespace.
    pub async fn find(args: &TargetArgs) -> Result<Self, Failure> {
        let config = heed_no_proxy(config(args).await?);
        let namespace = args.namespace.clone().unwrap_or_else(|| config.default_namespace.clone());
        let client = Client::try_from(config)
            .map_err(|error| Failure::Unavailable(format!("the kubeconfig can't be used: {error}")))?;
        let cluster = find(&client, &namespace, args.cluster.as_deref()).await?;
        Ok(Self { client, namespace, name: cluster.name_any(), cluster, command_line: args.command_line() })
    }

    pub fn clusters(&self) -> Api<DynamoCluster> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The name of the clients' Service, which the nodes' certificates have.
    pub fn service_host(&self) -> String {
        format!("{}.{}.svc", dynamo_crd::names::client_service(&self.name), self.namespace)
    }

    pub fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
}

async fn config(args: &TargetArgs) -> Result<Config, Failure> {
    let unusable = |error: &dyn std::fmt::Display| Failure::Usage(format!("the kubeconfig can't be used: {error}"));
    let options = KubeConfigOptions { context: args.context.clone(), ..KubeConfigOptions::default() };
    match &args.kubeconfig {
        Some(file) => {
            let kubeconfig = Kubeconfig::read_from(file).map_err(|error| unusable(&error))?;
            Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(|error| unusable(&error))
        }
        None if args.context.is_some() => Config::from_kubeconfig(&options).await.map_err(|error| unusable(&error)),
        // In a pod, this uses the pod's own account.
        None => Config::infer().await.map_err(|error| unusable(&error)),
    }
}

/// Chooses the proxy as kubectl does. kube compares `NO_PROXY` with the proxy's host instead of the server's, and also
/// uses the proxy for loopback.
fn heed_no_proxy(mut config: Config) -> Config {
    let variable = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
    let Some(proxy) = variable("HTTPS_PROXY").or_else(|| variable("https_proxy")) else { return config };
    let is_of_kubeconfig = config.proxy_url.is_some() && config.proxy_url != proxy.parse().ok();
    if is_of_kubeconfig {
        return config;
    }
    let host = config.cluster_url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    let is_used = !is_loopback && Matcher::from_env().intercept(&config.cluster_url).is_some();
    let url = if proxy.contains("://") { proxy } else { format!("http://{proxy}") };
    config.proxy_url = if is_used { url.parse().ok() } else { None };
    config
}

async fn find(client: &Client, namespace: &str, name: Option<&str>) -> Result<DynamoCluster, Failure> {
    let clusters: Api<DynamoCluster> = Api::namespaced(client.clone(), namespace);
    if let Some(name) = name {
        let found = clusters.get_opt(name).await.map_err(|error| not_served(&error, namespace))?;
        let missing = || Failure::NotFound(format!("there is no DynamoCluster {name} in namespace {namespace}"));
        return found.ok_or_else(missing);
    }
    let found = clusters.list(&Default::default()).await.map_err(|error| not_served(&error, namespace))?.items;
    only_cluster(found, namespace)
}

fn only_cluster(mut found: Vec<DynamoCluster>, namespace: &str) -> Result<DynamoCluster, Failure> {
    // A drill's cluster comes and goes by itself, and must not make commands ambiguous.
    found.retain(|cluster| !cluster.labels().contains_key(LABEL_SCHEDULE));
    if found.len() > 1 {
        let names: Vec<String> = found.iter().map(ResourceExt::name_any).collect();
        let names = names.join(", ");
        return Err(Failure::Usage(format!(
            "namespace {namespace} has several DynamoClusters: name one with -c NAME: {names}"
        )));
    }
    let missing = || {
        let hint = "name another with -n, or see all with `kubectl get dynamoclusters --all-namespaces`";
        Failure::NotFound(format!("there is no DynamoCluster in namespace {namespace}: {hint}"))
    };
    found.pop().ok_or_else(missing)
}

fn not_served(error: &kube::Error, namespace: &str) -> Failure {
    match error {
        kube::Error::Api(status) if status.code == NOT_FOUND => Failure::Unavailable(
            "this Kubernetes knows no DynamoClusters: install the operator, or choose another context with --context"
                .to_owned(),
        ),
        error => Failure::api(format!("looking for DynamoClusters in namespace {namespace}"), error),
    }
}

#[cfg(test)]
mod tests {
    use dynamo_crd::DynamoClusterSpec;

    use super::*;

    fn cluster(name: &str) -> DynamoCluster {
        DynamoCluster::new(name, DynamoClusterSpec::default())
    }

    #[test]
    fn the_only_cluster_is_meant_and_of_several_none() {
        let mut drill = cluster("drill");
        drill.labels_mut().insert(LABEL_SCHEDULE.to_owned(), "nightly".to_owned());
        assert_eq!(only_cluster(vec![cluster("a"), drill], "n").unwrap().name_any(), "a");
        assert!(matches!(only_cluster(vec![], "n"), Err(Failure::NotFound(_))));
        match only_cluster(vec![cluster("a"), cluster("b")], "n") {
            Err(Failure::Usage(message)) => assert!(message.ends_with("a, b"), "{message}"),
            other => panic!("{:?}", other.map(|cluster| cluster.name_any())),
        }
    }
}
