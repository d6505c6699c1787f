"""Hot keys, timelines, the log of slow requests, and the measurement of staleness."""

import functools
import itertools
import json
import os
import random
import re
import signal
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from support import CLUSTER, FILES, NODES, client, create, dynamo, key, local, until

THINGS = {"TableName": "things"}
BY_NAME = {node["id"]: node for node in NODES}


def document(*arguments, **expected):
    return json.loads(dynamo(*arguments, "-o=json", **expected))


def through(node):
    return ["--endpoint", node["endpoint"], "--via-endpoint"]


def mark(name):
    for node in NODES:
        dynamo("get", name, *through(node), code=1)


def sampled(work):
    """The report of a sample that has run during all of the work. A longer one is tried until that is so."""
    for seconds in [4, 12, 36, 60]:
        with ThreadPoolExecutor(1) as pool:
            report = pool.submit(document, "hot", f"--duration={seconds}s", "--top=256")
            threading.Event().wait(seconds / 4)
            mark("first")
            work()
            mark("last")
        reads = counts(report.result(), "reads")
        if reads.get(("default", "first")) == reads.get(("default", "last")) == len(NODES):
            return report.result()
    raise AssertionError("no sample has covered the work")


def counts(report, measure):
    keys = report[measure]["keys"]
    return {(hot["index"] or hot["dataset"], hot["key"]): round(hot["per_s"] * report["seconds"]) for hot in keys}


def hot_keys():
    clients = [client(node) for node in range(len(NODES))]
    db, schema = clients[0], [{"AttributeName": "n", "KeyType": "HASH"}]
    index = {"IndexName": "by_n", "KeySchema": schema, "Projection": {"ProjectionType": "ALL"}}
    numbers = {"TableName": "numbers", "AttributeDefinitions": [{"AttributeName": "n", "AttributeType": "N"}]}
    db.create_table(**numbers, KeySchema=schema, GlobalSecondaryIndexes=[index], BillingMode="PAY_PER_REQUEST")
    create(db)
    zipf = [f"rank-{rank}" for rank in range(1, 13) for _ in range(120 // rank)]
    random.shuffle(zipf)

    def work():
        for first, each in zip(range(0, len(zipf), 50), itertools.cycle(clients)):
            keys = [key(name, sort) for sort, name in enumerate(zipf[first : first + 50])]
            assert not each.batch_get_item(RequestItems={"things": {"Keys": keys}})["UnprocessedKeys"]
        db.transact_write_items(TransactItems=[{"Put": THINGS | {"Item": key("pair", sort)}} for sort in "ab"])
        db.put_item(TableName="numbers", Item={"n": {"N": "-1.5"}})
        values = {":n": {"N": "100"}}
        db.query(
            TableName="numbers", IndexName="by_n", KeyConditionExpression="n = :n", ExpressionAttributeValues=values
        )
        for node in NODES:
            dynamo("put", "cart", "12345", *through(node))
        dynamo("get", "cart")

    report = sampled(work)
    reads = counts(report, "reads")
    assert list(reads.items())[:10] == [(("things", f"rank-{rank}"), 120 // rank) for rank in range(1, 11)], reads
    assert reads["by_n", "100"] == 1
    # One of the four nodes is no home, and forwards its put.
    assert counts(report, "writes") == {("default", "cart"): 4, ("things", "pair"): 2, ("numbers", "-1.5"): 1}, report
    assert counts(report, "bytes")["default", "cart"] == 25
    local("kill-node", "node-2")
    assert "reached node-2 are missing" in dynamo("hot", "--duration=100ms")
    dynamo("hot", "--duration=2m", code=2, says="0.1 to 60 seconds")


def rights():
    db, done = client(verify=str(CLUSTER / "tls/ca.pem")), threading.Event()
    create(db)

    def role(name):
        return ["--tls-ca", CLUSTER / "tls/ca.pem", "--token-file", FILES / name]

    def read():
        while not done.is_set():
            db.get_item(**THINGS, Key=key("of a table"))
            dynamo("get", "of a bucket", *role("read"), code=1)

    def seen_by(name):
        found = {}
        flags = ["--duration=1s", *role(name)]
        until(
            "both are counted", lambda: found.update(list(counts(document("hot", *flags), "reads"))) or len(found) == 2
        )
        return [found["default"], found["things"]]

    with ThreadPoolExecutor(1) as pool:
        pool.submit(read)
        try:
            seen = [seen_by(name) for name in ["read", "list", "backup"]]
        finally:
            done.set()
    assert seen == [[None, None], ["of a bucket", None], ["of a bucket", "of a table"]], seen
    dynamo("put", "k", "v", "--explain", *role("read"), code=2, says="not enough")


@contextmanager
def paused(name):
    os.kill(BY_NAME[name]["pid"], signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(BY_NAME[name]["pid"], signal.SIGCONT)


def all_are_up():
    return all(peer["state"] == "up" for node in NODES for peer in document("status", *through(node))["nodes"])


def timelines():
    def events(*arguments, **expected):
        explained = document(*arguments, "--explain", **expected)["explain"]
        return {(event["kind"], event["node"], event["role"]) for event in explained["events"]}

    def log(name):
        return Path(BY_NAME[name]["dir"], "log").read_text()

    secret = "a-secret-key"
    until("all nodes are up", all_are_up)
    first, second, third = document("put", secret, "v", "--explain")["explain"]["homes"]
    (other,) = BY_NAME.keys() - {first, second, third}
    assert dynamo("get", secret, "--explain", says="the answer is ready") == "v\n"
    assert "forward" in {kind for kind, _, _ in events("put", secret, "v", *through(BY_NAME[other]))}
    dynamo("bucket", "create", "jobs", "--mode=table")
    assert ("answer", None, None) in events("put", secret, "v", "--bucket=jobs")

    # A line may be skipped for another slow request, so each is tried until it has its line.
    def bucket_is_logged():
        until("all nodes are up", all_are_up)
        with paused(third):
            dynamo("put", secret, "v", "-w3", *through(BY_NAME[first]))
        return re.search(rf'operation="put" dataset="default" partition=\d+ took_ms=\d+ late="{third}"', log(first))

    def call_is_logged():
        request = db.put_item(**THINGS, Item=key(secret) | {"v": {"S": "x" * 300_000}})["ResponseMetadata"]["RequestId"]
        requests.append(request)
        line = rf'"PutItem" dataset="things" partition=\d+ .*request_id="({"|".join(requests)})" trace_id="{trace}"'
        return re.search(line, log("node-1"))

    def scan_is_logged():
        db.scan(**THINGS, ConsistentRead=True, FilterExpression="attribute_not_exists(v)")
        return re.search(r'"Scan" dataset="things" .* scanned=[1-9]\d* .*units=[1-9]', log("node-1"))

    def http_is_logged(bucket):
        url = f"http://{NODES[0]['endpoint']}/v1/buckets/{bucket}/keys/{secret}"
        put = urllib.request.Request(url, b"x" * 900_000, {"traceparent": parent}, method="PUT")
        requests.append(urllib.request.urlopen(put).headers["Dynamo-Request-Id"])
        return re.search(rf'dataset="{bucket}" .*request_id="({"|".join(requests)})" trace_id="{trace}"', log("node-1"))

    db, trace, requests = client(), "0123456789abcdef" * 2, []
    create(db)
    parent = f"00-{trace}-0123456789abcdef-01"
    db.meta.events.register("before-sign", lambda request, **_: request.headers.add_header("traceparent", parent))
    until("the call has its line", call_is_logged)
    until("the scan has its line", scan_is_logged)
    dynamo("bucket", "create", "newest", "--mode=last-write-wins")
    for bucket in ["newest", "jobs"]:
        until("the request over HTTP has its line", functools.partial(http_is_logged, bucket))
    until("the put has its line", bucket_is_logged)
    assert not any(secret in log(name) for name in BY_NAME)

    local("kill-node", third)
    assert {("hint", other, "fallback"), ("reply", other, "fallback")} <= events("put", secret, "v", "-w3")
    assert events("get", secret, "-r9", code=2) == {("answer", None, None)}


def staleness():
    def totals(*flags, seconds=2):
        quorums = document("bench", "--staleness", f"--duration={seconds}s", *flags)["quorums"]
        names = ["stale", "trials"]
        return {(its["r"], its["w"]): [sum(at[name] for at in its["delays"]) for name in names] for its in quorums}

    dynamo("bucket", "create", "exact", "--strict")
    found = totals("--bucket=exact")
    assert len(found) == 9 and all(trials > 0 for _, trials in found.values()), found
    assert not any(stale for (r, w), (stale, _) in found.items() if r + w > 3), found
    assert dynamo("list", "--bucket=exact") == ""
    # A node of another cluster never has the write. It gets a bucket with the name that the benchmark has chosen.
    stranger = json.loads((FILES / "other.json").read_text())["nodes"][0]
    both = through({"endpoint": f"{NODES[0]['endpoint']},{stranger['endpoint']}"})
    with ThreadPoolExecutor(1) as pool:
        run = pool.submit(totals, "-r1", "-w1", *both, seconds=10)
        until("the benchmark has its bucket", lambda: "bench-" in dynamo("bucket", "list"))
        [name] = re.findall(r"bench-\w+", dynamo("bucket", "list"))
        dynamo("bucket", "create", name, *through(stranger))
    stale, trials = run.result()[1, 1]
    assert stale == trials > 0
    dynamo("bench", "--staleness", *through(NODES[0]), code=3, says="two nodes")
