# shellcheck shell=bash disable=SC2154
# The Twitter example follows in transactions and finds tweets through an index, while nodes die and the cluster grows.
# subject: docs/examples/twitter/twitter.py e2e/lib/twitter_client.py e2e/lib/boto3.sh
# subject: crates/protocol/database/src/transactions/coordinator.rs crates/protocol/database/src/delivery/sender.rs

# In a round, each user has a tweet and a follow or an unfollow acknowledged.
rounds() { (k logs deployment/web 2>/dev/null || true) | awk '$1 == "round" { last = $2 } END { print last + 0 }'; }

has_rounds() { # NUMBER. For wait_for, which it also ends if the client has stopped.
  [ "$(rounds)" -ge "$1" ] || tells verdict: k logs deployment/web --tail=1 >/dev/null
}

users_go_on() { # ROUNDS
  local last
  wait_for 120 "all users finish $1 more rounds" has_rounds $(($(rounds) + $1))
  last=$(k logs deployment/web --tail=1)
  [[ $last != verdict:* ]] || fails "$last"
}

# A kubelet restarts a killed node at once. This one stands still, so that the users have to go on without the node.
node_dies() { # POD
  process_stands_still "$(machine_of "$1")" kubelet
  node_is_killed "$1"
}

node_may_return() { # POD
  process_goes_on "$(machine_of "$1")" kubelet
  node_returns "$1"
}

begins "eight users follow, unfollow and tweet on three nodes"
# shellcheck disable=SC2119
operator_is_there
# At this rate the client's ballast makes a ring change last long enough for a node to die in it.
more_config='background.rate_min_bytes_per_s: "131072", background.rate_max_bytes_per_s: "131072"' \
  cluster_applied shop <<<$'storage: {size: 1Gi}\ndynamodb: {}'
wait_for 300 "three nodes serve, and nothing is left to do" has_nodes shop 3
boto3_begins shop-connection "$e2e/lib/twitter_client.py" "$e2e/../docs/examples/twitter/twitter.py"
users_go_on 5

begins "a node is killed"
node_dies shop-c-0
users_go_on 5
node_may_return shop-c-0

begins "the cluster grows, and another node is killed meanwhile"
k scale dynamocluster shop --replicas=5 >/dev/null
wait_for 300 "the ring change has begun" event_told shop RingChange
node_dies shop-b-0
! event_told shop RingSettled >/dev/null || fails "the ring change was over before the node died: add ballast"
users_go_on 5
node_may_return shop-b-0
wait_for 400 "five nodes serve, and nothing is left to do" has_nodes shop 5
users_go_on 5

begins "the table and its index have what the users were told"
verdict_is_good
