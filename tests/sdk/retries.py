"""The default retries of boto3 and of the JavaScript SDK, while single nodes are killed or stand still."""

import http.client
import itertools
import json
import os
import signal
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from subprocess import PIPE
from threading import Event

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError, ReadTimeoutError
from support import FILES, FRONT, NODES, client, create, key, local, running, until

KILLS = 100
ADD = {"UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": {"N": "1"}}, "ReturnValues": "ALL_NEW"}


def work(db, worker, calls, stop):
    def report(kind, call, **parameters):
        try:
            answer = call(TableName="things", **parameters)
            count = int(answer["Attributes"]["n"]["N"]) if kind == "add" else None
            calls.append([worker, kind, "ok", answer["ResponseMetadata"]["RetryAttempts"] + 1, count])
        except (BotoCoreError, ClientError) as error:
            calls.append([worker, kind, type(error).__name__, None, None])

    for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
        report("add", db.update_item, Key=key(worker, "count"), **ADD)
        lock = key(f"{worker}-{number}", "lock")
        report("lock", db.put_item, Item=lock, ConditionExpression="attribute_not_exists(p)")


def check(calls):
    """A call for which the SDK has given up may have counted, but only once."""
    counts, unknown, retried = Counter(), Counter(), Counter()
    for worker, kind, outcome, attempts, count in calls:
        assert outcome != "ConditionalCheckFailedException", f"{worker} has orphaned a lock"
        retried[worker[:2]] += outcome == "ok" and attempts > 1
        if kind == "add" and outcome == "ok":
            assert 1 <= count - counts[worker] <= 1 + unknown[worker], f"{worker}: {counts[worker]}, then {count}"
            counts[worker], unknown[worker] = count, 0
        elif kind == "add":
            unknown[worker] += 1
    print(f"retried: {retried}; outcomes: {Counter((call[0][:2], call[2]) for call in calls)}")
    assert min(retried["py"], retried["js"]) >= KILLS // 4


def kills():
    create(client())
    calls, stop = [], Event()
    javascript = {"cwd": FILES / "javascript", "env": os.environ | {"AWS_ENDPOINT_URL_DYNAMODB": FRONT}}

    def go_on():
        start = len(calls)

        def all_have_gone_on():
            done = Counter(call[0] for call in calls[start:] if call[2] == "ok")
            return len(done) == 6 and min(done.values()) >= 16

        until("all workers go on", all_have_gone_on)

    def follow(lines):
        for line in lines:
            calls.append(json.loads(line))

    with (
        ThreadPoolExecutor(4) as pool,
        open("retries.mjs") as script,
        running("node", "--input-type=module", stdin=script, stdout=PIPE, **javascript) as node,
    ):
        pool.submit(follow, node.stdout)
        for number in range(3):
            pool.submit(work, boto3.client("dynamodb", endpoint_url=FRONT), f"py-{number}", calls, stop)
        try:
            go_on()
            for kill, command in itertools.product(range(KILLS), ["kill-node", "restart-node"]):
                local(command, f"node-{kill % 3 + 1}")
                go_on()
        finally:
            stop.set()
    check(calls)


def stalls():
    """The first attempts lie in the sockets of a stopped node, while their retries write through another one."""
    create(client())
    db = boto3.client("dynamodb", endpoint_url=NODES[1]["dynamodb"], config=Config(retries={"max_attempts": 20}))
    pid, sockets = NODES[0]["pid"], []

    def send_first_attempt_to_stopped_node(request, **_):
        if b"attempt=1" not in request.headers["amz-sdk-request"]:
            return
        connection = http.client.HTTPConnection(NODES[0]["dynamodb"].removeprefix("http://"))
        connection.request("POST", "/", request.body, dict(request.headers))
        sockets.append(connection)
        time.sleep(1)  # The client's timeout.
        raise ReadTimeoutError(endpoint_url=request.url)

    db.meta.events.register("before-send", send_first_attempt_to_stopped_node)
    os.kill(pid, signal.SIGSTOP)
    try:
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda number: db.update_item(TableName="things", Key=key(number), **ADD), range(16)))
    finally:
        os.kill(pid, signal.SIGCONT)
    statuses = [connection.getresponse().status for connection in sockets]
    assert len(statuses) == 16 and 200 in statuses, statuses
    assert [item["n"] for item in client(1).scan(TableName="things", ConsistentRead=True)["Items"]] == [{"N": "1"}] * 16
