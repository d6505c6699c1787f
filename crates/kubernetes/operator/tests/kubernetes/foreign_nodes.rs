//! Tests that the operator notices if a node of another cluster answers at a pod's address.

use std::sync::{Arc, atomic::Ordering};

use dynamo_operator::{
    context::ClusterId,
    ring::{ChangeError, NodeConnector, Target},
};
use dynamo_operator_planner::{Edit, Founders, PodId};

use crate::support::{plane::Id, stub::Cluster};

const OURS: &str = "shop/c/1";
const THEIRS: &str = "shop/c/2";

/// Founds a cluster of one node with the name `OURS`, and returns how to reach that node.
async fn founded() -> (Arc<Cluster>, Target) {
    let cluster = Cluster::new(Id::new("shop", "c"), (3, dynamo_test_support::ports::reserve().port()), 1, 1);
    cluster.call_it(OURS);
    cluster.found(&Founders { zones: [("a".to_owned(), 1)].into() });
    let pod = PodId::new("c-a", 0);
    let address = cluster.start(&pod, &"disk".to_owned(), None).await.unwrap().parse().unwrap();
    let uid = "uid".to_owned();
    let host = pod.to_string();
    (cluster, Target { pod, uid, address, host, ready: true })
}

#[tokio::test]
async fn a_node_of_another_cluster_is_not_listened_to_and_is_told() {
    let (cluster, target) = founded().await;
    let (connector, id): (_, ClusterId) = (NodeConnector::new(cluster.port), ("shop".to_owned(), "c".to_owned()));
    let view = async || connector.nodes(id.clone(), vec![target.clone()], None).view().await;

    assert!(view().await.is_some(), "a cluster that is being founded has no name yet");
    for is_older in [false, true] {
        cluster.is_older.store(is_older, Ordering::Relaxed);
        connector.set_name(&id, Some(THEIRS.to_owned()));
        assert!(view().await.is_none(), "older nodes: {is_older}");
        let reported = connector.foreign_nodes(&id).unwrap();
        for says in ["c-a-0 (127.3.97.10)", THEIRS, "nothing was changed"] {
            assert!(reported.contains(says), "{reported}");
        }
        connector.set_name(&id, Some(OURS.to_owned()));
        assert_eq!(view().await.unwrap().view.cluster, OURS);
        assert_eq!(connector.foreign_nodes(&id), None);
    }
}

#[tokio::test]
async fn a_node_of_another_cluster_refuses_to_change_its_ring() {
    let (cluster, target) = founded().await;
    let (connector, id): (_, ClusterId) = (NodeConnector::new(cluster.port), ("shop".to_owned(), "c".to_owned()));
    connector.set_name(&id, Some(THEIRS.to_owned()));
    let nodes = connector.nodes(id, vec![target.clone()], None);
    let edits = [Edit::Reweigh { pod: target.pod.clone(), weight: 2 }];
    let refused = nodes.change(&target.pod, 1, &edits, false).await;
    assert!(matches!(refused, Err(ChangeError::Refused(_))), "{refused:?}");
    assert_eq!(nodes.proofs(&[target.pod]).await, [].into());
    assert_eq!(cluster.changes(), 0);
}
