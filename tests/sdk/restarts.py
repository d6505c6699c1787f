"""A rolling restart as Kubernetes makes it, with clients that keep their connections and do not retry."""

import os
import random
import signal
import socket
import subprocess
import threading
import urllib.request
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import boto3
from botocore.config import Config
from support import CLUSTER, NODES, PATIENCE_S, client, create, key, outcome, until

# How long the Service goes on to use a pod that is being deleted.
LAG_S = 1.5
# Each client's pause between two calls.
PAUSES_S = [0.02, 0.05, 0.1, 0.3, 0.7]
SERVICE = "service.invalid"


def port_of(address):
    return int(address.rpartition(":")[2])


class Service:
    """Sends each new connection to one of its endpoints and leaves the open ones alone, as kube-proxy does."""

    def __init__(self):
        self.endpoints = {port_of(node["dynamodb"]) for node in NODES}
        resolve = socket.getaddrinfo

        def choose(host, port, *more, **named):
            port = random.choice(list(self.endpoints)) if host == SERVICE else port
            return resolve("127.0.0.1", port, *more, **named)

        socket.getaddrinfo = choose

    def client(self):
        config = Config(retries={"total_max_attempts": 1})
        return boto3.client("dynamodb", endpoint_url=f"http://{SERVICE}", config=config)


def count(db, pause_s, stop, outcomes):
    """Raises counters in all partitions."""
    add = {"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
    while not stop.wait(pause_s):
        outcomes.append(outcome(db.update_item, TableName="things", Key=key(random.randrange(64)), **add))


def has_caught_up(node):
    with urllib.request.urlopen(f"http://127.0.0.1:{port_of(node['endpoint']) + 2000}/metrics") as answer:
        lines = answer.read().decode().splitlines()
    return all(f"dynamo_table_partitions_{which} 0" in lines for which in ["behind", "leaderless"])


def restart(node, service):
    dynamo, port = os.environ["DYNAMO"], port_of(node["dynamodb"])
    removal = threading.Timer(LAG_S, service.endpoints.remove, [port])
    removal.start()
    config = CLUSTER / "nodes" / node["id"] / "node.yaml"
    subprocess.run([dynamo, "node", "prestop", "--config", config], check=True, timeout=PATIENCE_S)
    os.kill(node["pid"], signal.SIGTERM)
    removal.join()
    start = [dynamo, "local", "restart-node", node["id"], "--dir", CLUSTER]
    until("the node is back", lambda: subprocess.run(start, check=False, capture_output=True).returncode == 0)
    service.endpoints.add(port)
    until("all homes have caught up", lambda: all(map(has_caught_up, NODES)))


def rolling():
    create(client())
    service, stop, outcomes = Service(), threading.Event(), []
    with ThreadPoolExecutor(len(PAUSES_S)) as pool:
        clients = [pool.submit(count, service.client(), pause_s, stop, outcomes) for pause_s in PAUSES_S]
        try:
            until("the clients have begun", lambda: len(outcomes) > 50)
            for node in NODES:
                restart(node, service)
        finally:
            stop.set()
    for ended in clients:
        ended.result()
    assert set(outcomes) == {"ok"}, Counter(outcomes)
    items = client().scan(TableName="things", ConsistentRead=True)["Items"]
    assert sum(int(item["n"]["N"]) for item in items) == len(outcomes)
    print(len(outcomes), "calls")
