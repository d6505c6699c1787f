# shellcheck shell=bash
# Faults for the machines of the kind cluster, which are Docker containers. `heal` undoes every fault that the scenario
# leaves behind. Sourced by lib/scenario.
# shellcheck disable=SC2154
hurt=() cuts=() undo=()

# The worker of a zone.
worker_of() { "$kubectl" get nodes -l "topology.kubernetes.io/zone=$1" -o jsonpath='{.items[0].metadata.name}'; }

machine_dies() { hurt+=("$1"); docker kill "$1" >/dev/null; told "killed $1"; }
machine_returns() { docker start "$1" >/dev/null; told "started $1"; }
# With cgroup v1, freezing may take several tries if processes in the group keep starting and ending.
machine_pauses() {
  hurt+=("$1")
  for _ in $(seq 20); do
    if docker pause "$1" >/dev/null 2>&1; then told "paused $1"; return; fi
    sleep 0.5
  done
  docker pause "$1" >/dev/null
}
machine_goes_on() { docker unpause "$1" >/dev/null; told "$1 goes on"; }

machine_is_not_ready() {
  local ready
  ready=$("$kubectl" get node "$1" -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}')
  [ "$ready" != True ] || { echo "$1 is ready, as Kubernetes sees it"; return 1; }
}

# All processes of that name on a machine.
process_stands_still() { undoes "process_goes_on $1 $2"; docker exec "$1" pkill -STOP -x "$2"; told "stopped $2 on $1"; }
process_goes_on() { docker exec "$1" pkill -CONT -x "$2"; told "$2 on $1 goes on"; }

container_of() { k get pod "$1" -o jsonpath='{.status.containerStatuses[0].containerID}'; }
machine_of() { k get pod "$1" -o jsonpath='{.spec.nodeName}'; }

# Kills a node with SIGKILL. A deleted pod would have time to hand over.
node_is_killed() { # POD
  local container
  container=$(container_of "$1")
  docker exec "$(machine_of "$1")" ctr --namespace k8s.io tasks kill --signal SIGKILL "${container#*://}"
  told "killed $1"
}

# Waits until the kubelet has restarted a killed node, and the node is ready.
node_returns() { # POD
  wait_for 180 "$1 is back" tells "137 true" \
    k get pod "$1" -o jsonpath='{..lastState.terminated.exitCode} {.status.containerStatuses[0].ready}'
}

# Makes the control plane's machine act as one more worker.
machine_is_of_zone() { # MACHINE ZONE
  "$kubectl" label node "$1" "topology.kubernetes.io/zone=$2" >/dev/null
  "$kubectl" taint node "$1" node-role.kubernetes.io/control-plane- >/dev/null
  told "$1 is of zone $2"
}
machine_is_no_zone() {
  "$kubectl" label node "$1" topology.kubernetes.io/zone- >/dev/null
  "$kubectl" taint node "$1" node-role.kubernetes.io/control-plane:NoSchedule --overwrite >/dev/null
}

# undoes COMMAND: registers a command for `heal` to run.
undoes() { undo+=("$1"); }

pods_cidr_of() { "$kubectl" get node "$1" -o jsonpath='{.spec.podCIDR}'; }

# Drops all traffic between the pods of two machines.
machines_are_cut() {
  local one other
  one=$(pods_cidr_of "$1") other=$(pods_cidr_of "$2")
  cuts+=("$1 $one $other")
  docker exec "$1" iptables -I FORWARD -s "$one" -d "$other" -j DROP
  docker exec "$1" iptables -I FORWARD -s "$other" -d "$one" -j DROP
  told "cut $1 off from $2"
}

cut_heals() { # MACHINE ITS-PODS THE-OTHERS
  docker exec "$1" iptables -D FORWARD -s "$2" -d "$3" -j DROP
  docker exec "$1" iptables -D FORWARD -s "$3" -d "$2" -j DROP
}

# A machine that was deleted from Kubernetes returns with new pod addresses, but its network plugin still has the old
# ones. Only machines that have not restarted since could reach its pods. So this deletes the plugin's configuration,
# which is then written again (kind/manifests).
addresses_are_its_own() { # MACHINE
  docker exec "$1" sh -c "grep -qF '$(pods_cidr_of "$1")' /etc/cni/net.d/10-ptp.conflist || rm -f /etc/cni/net.d/10-ptp.conflist"
}

# Undoes all faults, and waits until the machines are ready.
heal() {
  local cut machine command
  for command in "${undo[@]}"; do
    # shellcheck disable=SC2086  # words
    $command >/dev/null 2>&1 || told "not undone, or not any more: $command"
  done
  undo=()
  for cut in "${cuts[@]}"; do
    # shellcheck disable=SC2086  # three words
    cut_heals $cut 2>/dev/null || told "the cut ($cut) is not there any more"
  done
  for machine in "${hurt[@]}"; do
    # The machine may be stopped, frozen or neither, so failures are expected here.
    docker unpause "$machine" >/dev/null 2>&1 || true
    docker start "$machine" >/dev/null 2>&1 || true
  done
  cuts=()
  # A machine that was deleted from Kubernetes registers again by itself.
  for machine in "${hurt[@]}"; do
    for _ in $(seq 60); do "$kubectl" get node "$machine" >/dev/null 2>&1 && break; sleep 2; done
  done
  for machine in "${hurt[@]}"; do addresses_are_its_own "$machine"; done
  [ ${#hurt[@]} -eq 0 ] || "$kubectl" wait --for=condition=Ready node --all --timeout=180s >/dev/null
  hurt=()
}
