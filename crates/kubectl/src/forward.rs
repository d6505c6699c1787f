//! Forwards a port of this machine to the nodes. Each connection goes through the API server to a ready pod. If one
//! can't be reached, the next one is tried.

use dynamo_crd::names;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};

use crate::{failure::Failure, pass, target::Target};

/// The nodes' port for clients.
const CLIENT_PORT: u16 = 7400;

/// A forwarded port. Forwarding ends when this is dropped.
pub struct Forwarded {
    /// The port on 127.0.0.1.
    pub port: u16,
    accepting: JoinHandle<()>,
}

impl Drop for Forwarded {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// Begins to forward a port.
pub async fn begin(target: &Target, port: u16) -> Result<Forwarded, Failure> {
    let pods: Api<Pod> = Api::namespaced(target.client.clone(), &target.namespace);
    let params = ListParams::default().labels(&names::selector_text(&target.name));
    // If no pod is ready, say so at once.
    let found = ready(&pods, &params).await?;
    if found.is_empty() {
        return Err(Failure::Unavailable(format!(
            "none of the nodes' pods is ready: `{} why` says more",
            target.called
        )));
    }
    let listener = TcpListener::bind(("127.0.0.1", port)).await.map_err(|error| {
        Failure::Usage(format!("port {port} of this machine is not available ({error}): choose another with --port"))
    })?;
    let port = listener.local_addr()?.port();
    let accepting = tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (pods, params) = (pods.clone(), params.clone());
            tokio::spawn(async move {
                if let Err(error) = connection(&pods, &params, stream).await {
                    dynamo_output::errln!("note: a forwarded connection failed: {error}");
                }
            });
        }
    });
    Ok(Forwarded { port, accepting })
}

/// Forwards a port, prints how to use it, and ends with Ctrl-C.
pub async fn until_interrupted(target: &Target, port: u16) -> Result<(), Failure> {
    let forwarded = begin(target, port).await?;
    let (variables, _files) = pass::variables(target, forwarded.port).await?;
    dynamo_output::outln!("# {} is at 127.0.0.1:{} until Ctrl-C; in another shell:", target.name, forwarded.port);
    for (name, value) in variables {
        dynamo_output::outln!("export {name}={value}");
    }
    Ok(tokio::signal::ctrl_c().await?)
}

async fn connection(pods: &Api<Pod>, params: &ListParams, mut stream: TcpStream) -> anyhow::Result<()> {
    let mut last = anyhow::anyhow!("no pod is ready");
    for pod in ready(pods, params).await.map_err(|_| anyhow::anyhow!("Kubernetes does not say which pods are ready"))? {
        match pods.portforward(&pod, &[CLIENT_PORT]).await {
            Ok(mut forwarder) => {
                let mut upstream = forwarder.take_stream(CLIENT_PORT).expect("it was asked for");
                // Either side may close the connection at any time.
                let _ = copy_bidirectional(&mut stream, &mut upstream).await;
                drop(upstream);
                forwarder.abort();
                return Ok(());
            }
            Err(error) => last = error.into(),
        }
    }
    Err(last)
}

/// The pods that are ready.
async fn ready(pods: &Api<Pod>, params: &ListParams) -> Result<Vec<String>, Failure> {
    let found = pods.list(params).await.map_err(|error| Failure::api("looking for the nodes' pods", &error))?;
    Ok(found.iter().filter(|pod| is_ready(pod)).map(ResourceExt::name_any).collect())
}

fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    let is = conditions.into_iter().flatten().any(|condition| condition.type_ == "Ready" && condition.status == "True");
    is && pod.metadata.deletion_timestamp.is_none()
}
