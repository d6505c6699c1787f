//! The connection between other `dynamo` commands and the one that supervises the nodes: JSON lines over a socket in
//! the directory.

use std::{fs, io, path::PathBuf};

use dynamo_terminal::{
    failure::{Exit, Failure},
    hints,
};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{UnixListener, UnixStream},
    sync::{mpsc, oneshot},
};

use crate::layout::Layout;

/// The longest request.
const REQUEST_BYTES_MAX: u64 = 4096;

/// A request to the supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum Request {
    /// Start a node that has ended.
    Restart(String),
    /// Kill a node as `kill -9` does.
    Kill(String),
    /// Return the state of a node.
    Find(String),
    /// Start another node. If one is being added already, start that one.
    Add {
        /// The zone. Without one, the nodes are spread over the zones.
        zone: Option<String>,
        /// The node's share of the load.
        weight: Option<u32>,
    },
    /// Note that the added node is a member.
    Joined(String),
    /// Stop a node that has left the ring, and keep its directory under another name.
    Remove(String),
    /// Stop a node, keep its directory under another name, and start it with an empty disk. If an earlier run was
    /// interrupted, do the rest.
    Replace(String),
    /// Note that the replaced node is complete.
    Refilled(String),
}

/// A node in `cluster.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    /// The node's name, such as `node-1`.
    pub id: String,
    /// The zone that it has in the ring.
    pub zone: String,
    /// The id of its last process.
    pub pid: u32,
    /// Its address for clients.
    pub endpoint: String,
    /// The URL of its DynamoDB API, unless that is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dynamodb: Option<String>,
    /// Its address for metrics and probes.
    #[serde(default)]
    pub http: String,
    /// The folder with its files.
    pub dir: String,
}

/// The nodes of the cluster that runs in the directory.
///
/// # Errors
/// No cluster runs there.
pub fn running(layout: &Layout) -> io::Result<Vec<NodeEntry>> {
    #[derive(Deserialize)]
    struct ClusterFile {
        nodes: Vec<NodeEntry>,
    }
    let file: ClusterFile = serde_json::from_str(&fs::read_to_string(layout.cluster_file())?)?;
    Ok(file.nodes)
}

/// The response of the supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Reply {
    /// It is done. Returns the node.
    Done(NodeEntry),
    /// The node exists, and is not known to be a member of the ring yet.
    Joining(NodeEntry),
    /// The node exists, and is being filled after its disk was replaced.
    Refilling(NodeEntry),
    /// The node has left. Its files are in this directory.
    Left(String),
    /// The request is wrong. The same request fails again.
    Refused(String),
    /// The request has failed.
    Failed(String),
}

/// A request, and the sender for its response.
pub type PendingRequest = (Request, oneshot::Sender<Reply>);

/// The supervisor's socket. It is removed when this is dropped.
pub struct Control {
    files: Vec<PathBuf>,
}

impl Drop for Control {
    fn drop(&mut self) {
        for file in &self.files {
            let _ = fs::remove_file(file);
        }
    }
}

impl Control {
    /// Listens for requests. The directory has to be locked, because this removes the socket of an earlier run.
    ///
    /// # Errors
    /// The socket can't be created.
    pub fn listen(layout: &Layout, requests: mpsc::Sender<PendingRequest>) -> Result<Self, Failure> {
        let socket = layout.control_socket();
        let cannot = |error: io::Error| Failure::file(format!("can't listen on {}", socket.display()), &error);
        let _ = fs::remove_file(&socket);
        let _ = fs::remove_file(layout.control_path_file());
        let listener = UnixListener::bind(&socket).map_err(cannot)?;
        let mut files = vec![socket.clone()];
        if socket.parent() != Some(layout.dir()) {
            let path = socket.to_str().expect("a temporary directory's name is text");
            fs::write(layout.control_path_file(), path).map_err(cannot)?;
            files.push(layout.control_path_file());
        }
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, requests.clone()));
            }
        });
        Ok(Self { files })
    }
}

async fn serve(stream: UnixStream, requests: mpsc::Sender<PendingRequest>) {
    let (read, mut write) = stream.into_split();
    let mut lines = BufReader::new(read.take(REQUEST_BYTES_MAX)).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let reply = match serde_json::from_str(&line) {
            Err(error) => Reply::Refused(format!("no such request: {error}")),
            Ok(request) => {
                let (sender, receiver) = oneshot::channel();
                let stopping = || Reply::Failed("the cluster is stopping".to_owned());
                match requests.send((request, sender)).await {
                    Ok(()) => receiver.await.unwrap_or_else(|_| stopping()),
                    Err(_) => stopping(),
                }
            }
        };
        let mut response = serde_json::to_vec(&reply).expect("plain data can be written");
        response.push(b'\n');
        if write.write_all(&response).await.is_err() {
            return;
        }
    }
}

/// Asks the `dynamo local` that runs in the directory. For requests whose node still exists afterwards.
///
/// # Errors
/// No cluster runs there, the request was refused, or the node has left.
pub async fn ask(layout: &Layout, request: &Request) -> Result<NodeEntry, Failure> {
    match request_any(layout, request).await? {
        Reply::Done(row) | Reply::Joining(row) | Reply::Refilling(row) => Ok(row),
        Reply::Left(kept) => Err(Failure::usage(format!("the node has left; its files are in {kept}"))),
        Reply::Refused(_) | Reply::Failed(_) => unreachable!("ask_any makes failures of them"),
    }
}

/// The same for requests whose node may have left.
///
/// # Errors
/// No cluster runs there, or the request was refused.
pub async fn request_any(layout: &Layout, request: &Request) -> Result<Reply, Failure> {
    let socket = match fs::read_to_string(layout.control_path_file()) {
        Ok(path) => PathBuf::from(path.trim_end()),
        Err(_) => layout.control_socket(),
    };
    let not_running = |_| {
        let dynamo = hints::program();
        let dir = layout.to_copy();
        Failure::usage(format!("no cluster is running in {dir}. Start it with `{dynamo} local --dir {dir}`"))
    };
    let stream = UnixStream::connect(&socket).await.map_err(not_running)?;
    let lost = |error: io::Error| Failure::file("`dynamo local` went away before it answered", &error);
    let (read, mut write) = stream.into_split();
    let mut line = serde_json::to_vec(request).expect("plain data can be written");
    line.push(b'\n');
    write.write_all(&line).await.map_err(lost)?;
    let mut response = String::new();
    BufReader::new(read).read_line(&mut response).await.map_err(lost)?;
    match serde_json::from_str(&response) {
        Ok(Reply::Refused(message)) => Err(Failure::Message(Exit::Usage, message)),
        Ok(Reply::Failed(message)) => Err(Failure::unavailable(message)),
        Ok(reply) => Ok(reply),
        Err(error) => Err(lost(io::Error::other(error))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row() -> NodeEntry {
        let id = "node-2".into();
        let zone = "zone-b".into();
        NodeEntry {
            id,
            zone,
            pid: 7,
            endpoint: "127.0.0.1:7401".into(),
            dynamodb: None,
            http: String::new(),
            dir: "d".into(),
        }
    }

    #[test]
    fn requests_look_as_documented() {
        let line = serde_json::to_string(&Request::Restart("node-2".into())).unwrap();
        assert_eq!(line, r#"{"restart":"node-2"}"#);
        assert_eq!(serde_json::from_str::<Request>(r#"{"kill":"node-2"}"#).unwrap(), Request::Kill("node-2".into()));
        let add = serde_json::to_string(&Request::Add { zone: Some("zone-b".into()), weight: None }).unwrap();
        assert_eq!(add, r#"{"add":{"zone":"zone-b","weight":null}}"#);
    }

    #[tokio::test]
    async fn a_request_reaches_the_supervisor_and_its_reply_comes_back() {
        let short = tempfile::tempdir().unwrap();
        for dir in [short.path().to_owned(), short.path().join("x".repeat(120))] {
            let layout = Layout::new(&dir).unwrap();
            let (sender, mut receiver) = mpsc::channel::<PendingRequest>(1);
            let control = Control::listen(&layout, sender).unwrap();
            tokio::spawn(async move {
                while let Some((request, reply)) = receiver.recv().await {
                    let response = match request {
                        Request::Restart(_) => Reply::Done(row()),
                        Request::Remove(_) => Reply::Left("node-2.left-1".into()),
                        other => Reply::Refused(format!("no {other:?}")),
                    };
                    reply.send(response).unwrap();
                }
            });
            assert_eq!(ask(&layout, &Request::Restart("node-2".into())).await.unwrap(), row());
            let refused = ask(&layout, &Request::Kill("x".into())).await;
            assert!(matches!(refused, Err(Failure::Message(Exit::Usage, message)) if message == "no Kill(\"x\")"));
            let left = request_any(&layout, &Request::Remove("node-2".into())).await.unwrap();
            assert_eq!(left, Reply::Left("node-2.left-1".into()));
            assert!(ask(&layout, &Request::Remove("node-2".into())).await.is_err());
            drop(control);
            let gone = ask(&layout, &Request::Restart("node-2".into())).await;
            assert!(matches!(gone, Err(Failure::Message(_, message)) if message.contains("no cluster is running")));
        }
    }
}
