#!/usr/bin/env python3
"""Measures how long writes to a partition key with very many items pause after `kill -9` of its leader.

    cargo build --profile dist -p dynamo-cli
    docs/bench/large_key.py [--items 650000] [--rounds 2] [--dynamo PROGRAM]

It fills one key on three nodes with items of 1 KiB. Then writers overwrite items through a follower, and the leader is
killed. The pause is the longest time without an acknowledged write. In every other trial, the other follower stands
still for the last second before the kill, so it misses writes. It prints a line of JSON for each trial, and
needs Linux.
"""
import argparse, http.client, itertools, json, os, pathlib, signal, subprocess, tempfile, threading, time
from concurrent.futures import ThreadPoolExecutor

WRITERS, BATCH, PORT, PATIENCE_S = 8, 25, 7700, 60
# A local cluster accepts any signature.
HEADERS = {"x-amz-date": "20260101T000000Z", "authorization": "AWS4-HMAC-SHA256 SignedHeaders=host, Signature=0, "
           "Credential=bench/20260101/local/dynamodb/aws4_request"}
TABLE = {"TableName": "bench", "BillingMode": "PAY_PER_REQUEST",
         "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}, {"AttributeName": "s", "KeyType": "RANGE"}],
         "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "N"} for name in "ps"]}


def connect(node):
    return http.client.HTTPConnection(node["dynamodb"].removeprefix("http://"), timeout=PATIENCE_S)


def call(connection, operation, body):
    """Returns whether the node has done all of the call."""
    headers = HEADERS | {"x-amz-target": f"DynamoDB_20120810.{operation}"}
    connection.request("POST", "/", json.dumps(body).encode(), headers)
    answer = connection.getresponse()
    return not json.load(answer).get("UnprocessedItems") and answer.status == 200


def write_during(node, action):
    """Writes items from number 0 on while `action` runs. It gets the growing list of times of acknowledged batches."""
    times, firsts, stop = [], itertools.count(0, BATCH), threading.Event()

    def write():
        connection = connect(node)
        while not stop.is_set():
            first, value = next(firsts), {"S": os.urandom(512).hex()}
            items = ({"p": {"N": "0"}, "s": {"N": str(first + at)}, "v": value} for at in range(BATCH))
            puts = [{"PutRequest": {"Item": item}} for item in items]
            if call(connection, "BatchWriteItem", {"RequestItems": {"bench": puts}}):
                times.append(time.monotonic())

    with ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write) for _ in range(WRITERS)]
        try:
            action(times)
        finally:
            stop.set()
        for writer in writers:
            writer.result()
    return sorted(times)


def gauge(number, name):
    connection = http.client.HTTPConnection("127.0.0.1", PORT + 2000 + number)
    connection.request("GET", "/metrics")
    lines = connection.getresponse().read().decode().splitlines()
    return next(float(line.split()[-1]) for line in lines if line.startswith(name))


def wait_until(condition):
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, f"the cluster has not got there in {PATIENCE_S} s"
        time.sleep(0.1)


def leader_first(nodes):
    """Sorts the nodes by the time that their reading threads need for consistent queries, which the leader answers."""
    def reading_ns(node):
        threads = pathlib.Path(f"/proc/{node['pid']}/task").iterdir()
        readers = (thread for thread in threads if (thread / "comm").read_text().startswith("store-read"))
        return sum(int((thread / "schedstat").read_text().split()[0]) for thread in readers)

    before, connection = {node["id"]: reading_ns(node) for node in nodes}, connect(nodes[0])
    query = {"TableName": "bench", "ConsistentRead": True, "Select": "COUNT", "KeyConditionExpression": "p = :p",
             "ExpressionAttributeValues": {":p": {"N": "0"}}}
    assert all(call(connection, "Query", query) for _ in range(100)), "a query has failed"
    return sorted(nodes, key=lambda node: before[node["id"]] - reading_ns(node))


def pause(leader, follower, other, lags):
    def fail(times):
        time.sleep(0.5)
        os.kill(other["pid"], signal.SIGSTOP if lags else 0)
        try:
            time.sleep(1)
            os.kill(leader["pid"], signal.SIGKILL)
        finally:
            os.kill(other["pid"], signal.SIGCONT)
        killed = time.monotonic()
        wait_until(lambda: times and times[-1] > killed + 1)

    return max(later - earlier for earlier, later in itertools.pairwise(write_during(follower, fail)))


def measure(chosen, listing):
    def nodes():
        return json.loads(listing.read_text())["nodes"]

    def fill(times):
        for wanted in range(1, chosen.items // BATCH + 1):
            wait_until(lambda: len(times) >= wanted)

    wait_until(listing.exists)
    assert call(connect(nodes()[0]), "CreateTable", TABLE), "the table was not created"
    batches = write_during(nodes()[0], fill)
    for lags in [False, True] * chosen.rounds:
        time.sleep(1)
        wait_until(lambda: not any(gauge(number, "dynamo_table_partitions_behind") for number in range(3)))
        leader, *followers = leader_first(nodes())
        seconds = pause(leader, *followers, lags)
        row = {"items": BATCH * len(batches), "follower_held_back": lags, "pause_s": round(seconds, 2)}
        print(json.dumps(row), flush=True)
        restart = [chosen.dynamo, "local", "restart-node", leader["id"], "--dir", listing.parent]
        subprocess.run(restart, check=True, stdout=subprocess.DEVNULL)


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--items", type=int, default=650_000)
    arguments.add_argument("--rounds", type=int, default=2)
    arguments.add_argument("--dynamo", default=os.environ.get("CARGO_TARGET_DIR", "target") + "/dist/dynamo")
    chosen = arguments.parse_args()
    with tempfile.TemporaryDirectory() as work:
        listing = pathlib.Path(work, "cluster", "cluster.json")
        start = [chosen.dynamo, "local", "--nodes", "3", "--dir", listing.parent, "--port", str(PORT)]
        local = subprocess.Popen(start, stdout=subprocess.DEVNULL)
        try:
            measure(chosen, listing)
        finally:
            local.send_signal(signal.SIGINT)
            local.wait()


if __name__ == "__main__":
    main()
