"""Global indexes under writes, while nodes are killed and the ring changes."""

import os
import random
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from support import CLUSTER, client, create, key, local, metric, outcome, until

THINGS = {"TableName": "things"}
ITEMS = 600
LEFT = "UnprocessedItems"


def add_index(db, name):
    keys = [{"AttributeName": name, "KeyType": "HASH"}]
    index = {"IndexName": f"by_{name}", "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}
    attributes = [{"AttributeName": name, "AttributeType": "S"}]
    db.update_table(**THINGS, AttributeDefinitions=attributes, GlobalSecondaryIndexUpdates=[{"Create": index}])


def item(number):
    """It is in each index most of the time."""
    places = {name: {"S": f"group-{random.randrange(9)}"} for name in "gh" if random.random() < 0.8}
    return {**key(number), **places, "v": {"B": os.urandom(8)}}


def filled_table():
    db = client()
    create(db)
    for first in range(0, ITEMS, 25):
        puts = [{"PutRequest": {"Item": item(number)}} for number in range(first, first + 25)]
        until("a batch is written", lambda puts=puts: not db.batch_write_item(RequestItems={"things": puts})[LEFT])
    return db


@contextmanager
def writers():
    """Writes through the first three nodes. Yields a function that waits for further writes."""
    done, outcomes = threading.Event(), []

    def work(db):
        while not done.is_set():
            number = random.randrange(ITEMS)
            if random.random() < 0.2:
                outcomes.append(outcome(db.delete_item, **THINGS, Key=key(number)))
            else:
                outcomes.append(outcome(db.put_item, **THINGS, Item=item(number)))

    def go_on():
        start = len(outcomes)
        until("writes succeed", lambda: outcomes[start:].count("ok") >= 150)

    with ThreadPoolExecutor(3) as pool:
        workers = [pool.submit(work, client(node, attempts=1)) for node in range(3)]
        try:
            yield go_on
        finally:
            done.set()
    for worker in workers:
        worker.result()


def scan(db, **source):
    pages = db.get_paginator("scan").paginate(**THINGS, **source)
    return sorted((item for page in pages for item in page["Items"]), key=lambda item: item["p"]["S"])


def described(db):
    return db.describe_table(**THINGS)["Table"]["GlobalSecondaryIndexes"]


def until_converged(db, names):
    until("the indexes are active", lambda: all(index["IndexStatus"] == "ACTIVE" for index in described(db)))
    for name in names:

        def is_equal(name=name):
            expected = [item for item in scan(db, ConsistentRead=True) if name in item]
            return expected and scan(db, IndexName=f"by_{name}") == expected

        until(f"by_{name} equals its table", is_equal)


def crashes():
    db = filled_table()
    add_index(db, "g")
    with writers() as go_on:
        for command in ["kill-node", "restart-node"]:
            go_on()
            local(command, "node-2")
        go_on()
        add_index(db, "h")
        local("kill-node", "node-3")
        go_on()
        shutil.rmtree(CLUSTER / "nodes/node-3/data")
        local("restart-node", "node-3")
        go_on()
        local("add-node")
        go_on()
    until_converged(db, "gh")
    # The checker would hide what the delivery has lost.
    assert metric('index_repairs_total{table="things"}') == 0
    until("no entry waits", lambda: metric('index_backlog_entries{table="things"}') == 0)


def loss():
    db = filled_table()
    add_index(db, "g")
    until_converged(db, "g")
    # The only disk that is left has missed writes.
    local("kill-node", "node-1")
    with writers() as go_on:
        go_on()
    for node in ["node-2", "node-3"]:
        local("kill-node", node)
        shutil.rmtree(CLUSTER / "nodes" / node / "data")
    for node in ["node-1", "node-2", "node-3"]:
        local("restart-node", node)
    status = ["ACTIVE"]

    def look():
        status.append(described(db)[0]["IndexStatus"])

    # The rebuild spans two surveys, so it can't pass unseen.
    until("the index is built again", lambda: outcome(look) == "ok" and status[-1] == "UPDATING")
    with writers() as go_on:
        go_on()
    until_converged(db, "g")
