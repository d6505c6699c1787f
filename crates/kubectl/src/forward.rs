//! Forwards a port of this machine to the nodes. Each connection goes through the API server to a ready pod. Kubernetes
//! takes a while to notice that a pod is lost, so the connection goes to the first one whose node answers.

use std::time::Duration;

use anyhow::{anyhow, ensure};
use dynamo_crd::names;
use hyper::{Request, StatusCode, client::conn::http1, header::HOST};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use tokio::{
    io::{AsyncRead, AsyncWrite, copy_bidirectional},
    net::{TcpListener, TcpStream},
    signal::unix::{SignalKind, signal},
    task::{JoinHandle, JoinSet},
    time::timeout,
};

use crate::{failure::Failure, passthrough, target::Target};

/// Lets the system choose a free port.
pub const ANY_PORT: u16 = 0;
/// The nodes' port for clients.
pub const CLIENT_PORT: u16 = 7400;
/// The nodes' port for health checks.
const HTTP_PORT: u16 = 9400;
/// How long a pod may be silent before the next one is tried as well.
const HEDGE_DELAY: Duration = Duration::from_millis(500);
/// How long a pod may be silent before it is given up.
const TIMEOUT: Duration = Duration::from_secs(15);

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

/// Begins to forward `forward_port` of this machine to `node_port` of the nodes.
pub async fn start(target: &Target, port: u16, node_port: u16) -> Result<Forwarded, Failure> {
    let pods = target.pods();
    let cluster = target.name.clone();
    // If no pod is ready, say so at once.
    let found = ready_pods(&pods, &cluster).await?;
    if found.is_empty() {
        return Err(Failure::Unavailable(format!(
            "none of the nodes' pods is ready: `{} why` says more",
            target.command_line
        )));
    }
    let listener = TcpListener::bind(("127.0.0.1", port)).await.map_err(|error| {
        Failure::Usage(format!("port {port} of this machine is not available ({error}): choose another with --port"))
    })?;
    let port = listener.local_addr()?.port();
    let accepting = tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let pods = pods.clone();
            let cluster = cluster.clone();
            tokio::spawn(async move {
                if let Err(error) = forward_connection(&pods, &cluster, node_port, stream).await {
                    dynamo_output::errln!("note: a forwarded connection failed: {error}");
                }
            });
        }
    });
    Ok(Forwarded { port, accepting })
}

/// Forwards a port, prints how to use it, and ends with Ctrl-C.
pub async fn until_interrupted(target: &Target, port: u16) -> Result<(), Failure> {
    // A signal's default action would leave the certificate's key in its file.
    let mut interrupts = signal(SignalKind::interrupt())?;
    let mut terminations = signal(SignalKind::terminate())?;
    let forwarded = start(target, port, CLIENT_PORT).await?;
    let environment = passthrough::environment(target, forwarded.port, &[]).await?;
    if let Some(note) = &environment.credentials_note {
        dynamo_output::errln!("{note}");
    }
    dynamo_output::outln!("# {} is at 127.0.0.1:{} until Ctrl-C; in another shell:", target.name, forwarded.port);
    for (name, value) in &environment.variables {
        dynamo_output::outln!("export {name}={value}");
    }
    tokio::select! {
        _ = interrupts.recv() => Ok(()),
        _ = terminations.recv() => Ok(()),
    }
}

async fn forward_connection(
    pods: &Api<Pod>,
    cluster: &str,
    node_port: u16,
    mut stream: TcpStream,
) -> anyhow::Result<()> {
    let found = ready_pods(pods, cluster).await.map_err(|_| anyhow!("Kubernetes does not say which pods are ready"))?;
    let mut upstream = first_to_answer(found, |pod| open(pods.clone(), pod, node_port)).await?;
    // Either side may close the connection at any time.
    let _ = copy_bidirectional(&mut stream, &mut upstream).await;
    Ok(())
}

/// Tries the pods in their order. The next one follows when one has failed or is slow, and the slow ones may still win.
async fn first_to_answer<T, F>(pods: Vec<String>, open: impl Fn(String) -> F) -> anyhow::Result<T>
where
    T: Send + 'static,
    F: Future<Output = anyhow::Result<T>> + Send + 'static,
{
    let mut pods = pods.into_iter();
    let mut attempts = JoinSet::new();
    let mut last_error = anyhow!("no pod is ready");
    loop {
        if let Some(pod) = pods.next() {
            let attempt = timeout(TIMEOUT, open(pod.clone()));
            attempts.spawn(async move {
                let opened = attempt.await.unwrap_or_else(|_| Err(anyhow!("it does not answer")));
                opened.map_err(|error| anyhow!("pod {pod}: {error}"))
            });
        }
        let Ok(ended) = timeout(HEDGE_DELAY, attempts.join_next()).await else { continue };
        match ended.transpose()? {
            Some(Ok(opened)) => return Ok(opened),
            Some(Err(error)) => last_error = error,
            None => return Err(last_error),
        }
    }
}

/// Opens a node's port, if the node says that it is ready. A forwarded port opens even if the process
/// behind it is dead. The check goes to another port, so that nothing of the client's is ever sent twice.
async fn open(
    pods: Api<Pod>,
    pod: String,
    node_port: u16,
) -> anyhow::Result<impl AsyncRead + AsyncWrite + Unpin + use<>> {
    let (stream, ()) = tokio::try_join!(forward_port(&pods, &pod, node_port), async {
        check_ready(forward_port(&pods, &pod, HTTP_PORT).await?).await
    })?;
    Ok(stream)
}

/// The forwarding ends when the stream is dropped.
async fn forward_port(
    pods: &Api<Pod>,
    pod: &str,
    port: u16,
) -> anyhow::Result<impl AsyncRead + AsyncWrite + Unpin + use<>> {
    let mut forwarder = pods.portforward(pod, &[port]).await?;
    Ok(forwarder.take_stream(port).expect("it was asked for"))
}

async fn check_ready(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> anyhow::Result<()> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let request = Request::get("/readyz").header(HOST, "localhost").body(String::new())?;
    let response = sender.send_request(request).await.map_err(|_| anyhow!("its node does not run"))?;
    ensure!(response.status() == StatusCode::OK, "its node is starting, stopping or demoted");
    Ok(())
}

/// The cluster's pods that are ready. The zones alternate, because the pods of a zone often fail together.
pub async fn ready_pods(pods: &Api<Pod>, cluster: &str) -> Result<Vec<String>, Failure> {
    let found = pods.list(&ListParams::default().labels(&names::selector_text(cluster))).await;
    let found = found.map_err(|error| Failure::api("looking for the nodes' pods", &error))?;
    let mut ready: Vec<String> = found.iter().filter(|pod| is_ready(pod)).map(ResourceExt::name_any).collect();
    ready.sort_by_key(|pod| pod.rsplit('-').next().and_then(|number| number.parse::<u32>().ok()));
    Ok(ready)
}

fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    let has_condition =
        conditions.into_iter().flatten().any(|condition| condition.type_ == "Ready" && condition.status == "True");
    has_condition && pod.metadata.deletion_timestamp.is_none()
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    /// A pod whose name says how it behaves.
    async fn open(pod: String) -> anyhow::Result<String> {
        let (near, mut far) = duplex(1024);
        let response = match pod.as_str() {
            "cut off" => pending().await,
            "frozen" => return check_ready(near).await.map(|()| pod),
            "dead" => "",
            "stopping" => "HTTP/1.1 503 Service Unavailable\r\n\r\n",
            _ => "HTTP/1.1 200 OK\r\n\r\n",
        };
        tokio::spawn(async move {
            far.read_u8().await?;
            far.write_all(response.as_bytes()).await
        });
        check_ready(near).await.map(|()| pod)
    }

    #[tokio::test]
    async fn a_pod_that_only_seems_ready_is_passed_over() {
        let first = async |pods: &[&str]| first_to_answer(pods.iter().map(|&pod| pod.to_owned()).collect(), open).await;
        assert_eq!(first(&["cut off", "dead", "frozen", "stopping", "well"]).await.unwrap(), "well");
        assert_eq!(first(&["stopping", "dead"]).await.unwrap_err().to_string(), "pod dead: its node does not run");
    }
}
