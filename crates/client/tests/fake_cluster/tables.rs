//! Conditional writes and counters are never sent twice.

use dynamo_wire::v1::ErrorCode;

use crate::support::{Cluster, Reply, fail};

#[tokio::test]
async fn an_add_or_a_conditional_write_of_unknown_outcome_is_not_sent_again() {
    let replies: [fn() -> Reply; 4] = [
        || Reply::HangUp,
        || Reply::Empty,
        || Reply::Respond(fail(ErrorCode::MayBeWritten)),
        || Reply::Respond(fail(ErrorCode::CoordinatorLost)),
    ];
    for reply in replies {
        let cluster = Cluster::start(3).await;
        cluster.all_do(move |_| reply());
        let client = cluster.client().await;
        assert!(client.add("t", "k", 1).await.unwrap_err().may_have_happened());
        assert!(client.put_if_absent("t", "k", "v").await.unwrap_err().may_have_happened());
        assert_eq!(cluster.nodes.iter().map(|node| node.state.seen.lock().unwrap().len()).sum::<usize>(), 2);
    }
}
