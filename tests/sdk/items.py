"""Large items, throttling, expiry, and conditions while a node dies."""

import itertools
import os
import socket
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

from botocore.exceptions import BotoCoreError, ClientError

from support import NODES, client, create, expect, key, local, metric, outcome, until

THINGS = {"TableName": "things"}
FAILED = "ConditionalCheckFailedException"


def scan(db, table="things"):
    pages = db.get_paginator("scan").paginate(TableName=table, ConsistentRead=True)
    return [item for page in pages for item in page["Items"]]


def sizes():
    db, table = client(), "t" * 255
    create(db, table)
    # The three names have a byte each.
    value = os.urandom(400 * 1024 - 2048 - 1024 - 3)
    items = [{**key("\0" * 2048, f"{number:01024}"), "v": {"B": value}} for number in range(25)]
    waiting = {table: [{"PutRequest": {"Item": item}} for item in items]}
    while waiting:
        waiting = db.batch_write_item(RequestItems=waiting)["UnprocessedItems"]
    assert scan(client(1), table) == items
    found = client(2).get_item(TableName=table, Key=key("\0" * 2048, "0" * 1024), ConsistentRead=True)
    assert found["Item"] == items[0]

    for item in [{**items[0], "v": {"B": value + b"x"}}, key("p" * 2049), key("p", "s" * 1025)]:
        expect("ValidationException", db.put_item, TableName=table, Item=item)
    try:
        db.put_item(TableName=table, Item={**key(), "v": {"S": "x" * (16 << 20)}})
        raise AssertionError("a request of more than 16 MiB was taken")
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 413, error


def throttling():
    db = client()
    create(db)
    # JSON needs six bytes for each of these, so the answer does not fit into the slow connection's buffers.
    db.put_item(**THINGS, Item={**key(), "v": {"S": "\1" * 400_000}})
    sent = []
    db.meta.events.register("before-send", lambda request, **_: sent.append(request))
    assert db.scan(**THINGS, ConsistentRead=True)["Count"] == 1

    slow = HTTPConnection(NODES[0]["dynamodb"].removeprefix("http://"))
    slow.sock = socket.socket()
    slow.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    slow.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1000)
    slow.sock.connect((slow.host, slow.port))
    slow.request("POST", "/", sent[0].body, dict(sent[0].headers))
    unread = slow.getresponse()
    assert unread.status == 200
    expect("ThrottlingException", client(attempts=1).scan, **THINGS)
    assert metric('throttled_total{table="things"}') >= 1

    # The SDK tries again by itself, and succeeds once the memory is free.
    db.meta.events.register("needs-retry", lambda **_: slow.close())
    assert db.scan(**THINGS)["ResponseMetadata"]["RetryAttempts"] >= 1
    until("all memory is free", lambda: metric("reserved_bytes") == 0)


def expiry():
    db, now = client(), int(time.time())
    create(db)
    staying = {"later": {"N": str(now + 3600)}, "text": {"S": str(now - 1)}, "ancient": {"N": "1"}}
    expired = {number: {"N": str(now - 1)} for number in range(20)}
    for name, until_s in {**staying, **expired}.items():
        db.put_item(**THINGS, Item={**key(name), "until": until_s})
    db.update_time_to_live(**THINGS, TimeToLiveSpecification={"Enabled": True, "AttributeName": "until"})
    until("the items expire", lambda: len(scan(db)) <= len(staying))
    assert {item["p"]["S"] for item in scan(db)} == set(staying)
    until("the nodes count them", lambda: metric('expired_items_total{table="things"}') > 0)


def increment(db, counter, writer):
    """Adds 1 if the counter is still as it was read. Returns the value that was read, and the outcome."""
    try:
        seen = db.get_item(**THINGS, Key=key(counter), ConsistentRead=True)["Item"]["n"]
    except (BotoCoreError, ClientError):
        time.sleep(0.05)
        return None, "not read"
    return int(seen["N"]), outcome(
        db.update_item,
        **THINGS,
        Key=key(counter),
        ConditionExpression="n = :seen",
        UpdateExpression="SET n = n + :one, writers = list_append(writers, :writer)",
        ExpressionAttributeValues={":seen": seen, ":one": {"N": "1"}, ":writer": {"L": [{"S": writer}]}},
    )


def counters():
    # So many that each node leads some.
    db, names = client(), range(12)
    create(db)
    for counter in names:
        db.put_item(**THINGS, Item={**key(counter), "n": {"N": "0"}, "writers": {"L": []}})
    history, done = [], threading.Event()

    def work(worker, db):
        for step in itertools.takewhile(lambda _: not done.is_set(), itertools.count()):
            # All workers are at the same counter most of the time.
            counter, writer = len(history) // 8 % len(names), f"{worker}-{step}"
            history.append((counter, writer, *increment(db, counter, writer)))

    def each_counter_grows():
        start = len(history)
        until("each counter grows", lambda: {row[0] for row in history[start:] if row[-1] == "ok"} == set(names))

    with ThreadPoolExecutor(6) as pool:
        # Without retries, each outcome belongs to one attempt.
        workers = [pool.submit(work, worker, client(worker % 3, attempts=1)) for worker in range(6)]
        try:
            for command in ["kill-node", "restart-node"]:
                each_counter_grows()
                local(command, "node-2")
            each_counter_grows()
        finally:
            done.set()
    for worker in workers:
        worker.result()
    check_history(history, {int(item["p"]["S"]): item for item in scan(client(1))})
    assert metric('conditions_failed_total{table="things"}') > 0
    print(dict(Counter(row[-1] for row in history)))


def check_history(history, items):
    for counter, writer, seen, result in history:
        writers = items[counter]["writers"]["L"]
        assert len(writers) == int(items[counter]["n"]["N"])
        places = [place for place, name in enumerate(writers) if name["S"] == writer]
        # A write of unknown outcome may have happened, but only once, and only on the value that it had read.
        allowed = {"ok": [[seen]], FAILED: [[]]}.get(result, [[], [seen]])
        assert places in allowed, f"counter {counter}: {writer} read {seen}, got {result}, and is at {places}"
