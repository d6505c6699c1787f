//! Divides the node's file handles between the storage engine and connections.
//!
//! The engine can't write without a handle, while a refused connection harms no other client. So clients' connections
//! get the handles that the engine and the peers leave, even if `limits.connections` allows more.

use rustix::process::{Resource, getrlimit};

/// The most files that the engine holds open. Half of them cover the sorted files of any store.
const ENGINE_MAX: usize = 2048;
/// Up to this many, the engine gets a quarter of the handles. Beyond it, it gets a sixteenth.
const ENGINE_COMMON: usize = 512;
/// Enough for eight peers.
const PEERS_MIN: usize = 32;
/// Up to this many, peers get an eighth of the handles. Beyond it they get a sixteenth, and clients the rest.
const PEERS_COMMON: usize = 512;
/// A peer holds at most four connections. No ring has more than a thousand peers.
const PEERS_MAX: usize = 4096;
/// Listeners, the log, certificates, the HTTP port, and what the runtime needs.
const OTHERS: usize = 32;

/// The number of handles for each use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FilesOpen {
    /// How many files the storage engine may have open.
    pub engine: usize,
    /// For connections from peers. As many are kept for connections to them.
    pub from_peers: usize,
    /// For connections of clients.
    pub clients: usize,
}

impl FilesOpen {
    /// Divides the handles of this process by its present limit.
    pub fn here() -> Self {
        let limit = getrlimit(Resource::Nofile).current;
        Self::of(limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX)))
    }

    fn of(limit: usize) -> Self {
        let engine = (limit / 4).min(ENGINE_COMMON).max(limit / 16).min(ENGINE_MAX);
        let from_peers = (limit / 8).min(PEERS_COMMON).max(limit / 16).clamp(PEERS_MIN, PEERS_MAX);
        let clients = limit.saturating_sub(engine + 2 * from_peers + OTHERS).max(1);
        Self { engine, from_peers, clients }
    }

    /// How many connections the DynamoDB API gets: what the clients' port leaves, but at least a tenth of the handles.
    pub fn for_dynamodb(self, configured: usize, on_clients_port: usize) -> usize {
        self.clients.saturating_sub(on_clients_port).max(self.clients.div_ceil(10)).min(configured)
    }

    /// What is left if another port has this many of the clients' handles.
    pub fn without(self, taken: usize) -> Self {
        Self { clients: self.clients.saturating_sub(taken).max(1), ..self }
    }

    /// How many connections of clients are allowed, if `configured` is the configured limit.
    pub fn for_clients(self, configured: usize) -> usize {
        if self.clients < configured {
            tracing::warn!(
                target: "dynamo_node::files_open",
                configured,
                taken = self.clients,
                "limits.connections is more than the limit of open files leaves (ulimit -n): the port takes only \
                 that many"
            );
        }
        self.clients.min(configured)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_get_what_the_engine_and_the_peers_leave() {
        assert_eq!(FilesOpen::of(256), FilesOpen { engine: 64, from_peers: 32, clients: 96 });
        assert_eq!(FilesOpen::of(1024), FilesOpen { engine: 256, from_peers: 128, clients: 480 });
        assert!(FilesOpen::of(20_000).clients > 15_000, "the default of limits.connections");
        for limit in [usize::MAX, 1 << 30, 4096, 256, 1, 0] {
            let FilesOpen { engine, from_peers, clients } = FilesOpen::of(limit);
            assert!(from_peers > 0 && clients > 0);
            assert!(limit < 256 || engine.saturating_add(2 * from_peers).saturating_add(clients) <= limit, "{limit}");
        }
    }
}
