#!/usr/bin/env python3
"""Measures `dynamo hot` and spread reads on local nodes, and prints lines of JSON.

    cargo build --profile dist -p dynamo-cli
    docs/bench/hot.py [--pairs 200] [--seconds 0.25] [--dynamo PROGRAM]

The cost of sampling is the throughput with a running sample over that without. A shared machine's speed changes by more
than that cost within seconds. So one load runs throughout, and the script counts its reads in many pairs of short
windows, each pair in a random order. The load is the worst for the sketches: only reads, of small values, and nearly
each of a new key.

Then a Zipf load shows the top ten. Last, five nodes each get the same number of eventually consistent reads of an item.
"""

import argparse
import asyncio
import contextlib
import json
import os
import random
import statistics
import subprocess
import time
import urllib.request
from collections.abc import Iterator

from features import KEYS, PORT, Connection, Json, attributes, local_cluster, report

LOAD = ["bench", "--keys=20000", "--value-size=100", "--read-percent=100", "--warmup=500ms"]
READS = 2000
# A sample begins and ends about this far outside its window.
MARGIN_S = 0.1


@contextlib.contextmanager
def running(dynamo: str, *words: str) -> Iterator[subprocess.Popen[bytes]]:
    line = [dynamo, *words, f"--endpoint=127.0.0.1:{PORT}", "-o=json"]
    with subprocess.Popen(line, stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


def result(dynamo: str, *words: str) -> Json:
    with running(dynamo, *words) as process:
        document: Json = json.loads(process.communicate()[0])
        return document


def metric(node: int, name: str) -> int:
    lines = urllib.request.urlopen(f"http://127.0.0.1:{PORT + 2000 + node}/metrics").read().decode().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(f"{name} "))


def cost(chosen: argparse.Namespace, mode: str) -> None:
    def counts() -> list[tuple[int, float]]:
        return [(metric(node, 'dynamo_request_seconds_count{operation="get"}'), time.monotonic()) for node in range(3)]

    def rate(is_sampled: bool) -> float:
        hot = running(chosen.dynamo, "hot", f"--duration={chosen.seconds + 2 * MARGIN_S}")
        with hot if is_sampled else contextlib.nullcontext() as sample:
            time.sleep(MARGIN_S)
            before = counts()
            time.sleep(chosen.seconds)
            after = counts()
            assert not sample or len(json.loads(sample.communicate()[0])["counted"]) == 3
        return sum((new - old) / (end - start) for (old, start), (new, end) in zip(before, after, strict=True))

    def ratio(some: list[dict[bool, float]]) -> float:
        return round(sum(pair[True] for pair in some) / sum(pair[False] for pair in some), 3)

    load = [*LOAD, f"--bucket={mode}"]
    result(chosen.dynamo, "bucket", "create", mode, f"--mode={mode}")
    result(chosen.dynamo, *load, "--duration=3s")
    with running(chosen.dynamo, *load, "--no-preload", "--duration=3600s") as reader:
        time.sleep(1)
        pairs = [{side: rate(side) for side in random.sample([False, True], 2)} for _ in range(chosen.pairs)]
        assert reader.poll() is None
    # The 95 % confidence interval, by bootstrap.
    drawn = sorted(ratio(random.choices(pairs, k=len(pairs))) for _ in range(2000))
    plain = round(statistics.mean(pair[False] for pair in pairs))
    report("sampling", mode=mode, ops_per_s=plain, ratio=ratio(pairs), low=drawn[50], high=drawn[-51])


def top_ten(dynamo: str) -> None:
    """A key of the load is its rank, from 0."""
    with running(dynamo, "bench", "--distribution=zipfian", "--read-percent=100", "--no-preload"):
        began, keys = time.monotonic(), result(dynamo, "hot")["reads"]["keys"]
    report("zipf", ranks=" ".join(str(int(key["key"])) for key in keys), seconds=round(time.monotonic() - began, 1))


def follower_reads(node: int) -> int:
    return metric(node, "dynamo_table_follower_reads_total")


async def shares(nodes: list[Json]) -> None:
    connections, table = [Connection(node) for node in nodes], {"TableName": "hot"}
    await connections[0].call("CreateTable", json.dumps({**table, **KEYS, "AttributeDefinitions": attributes("p")}))
    for key in [{"p": {"S": name}} for name in "abc"]:
        await connections[0].call("PutItem", json.dumps({**table, "Item": key}))
        before = [follower_reads(node) for node in range(len(nodes))]
        for _ in range(READS):
            await asyncio.gather(*(each.call("GetItem", json.dumps({**table, "Key": key})) for each in connections))
        served = [(follower_reads(node) - count) / READS / len(nodes) for node, count in enumerate(before)]
        report("spread", leader=round(1 - sum(served), 3), busiest_follower=round(max(served), 3))
    for connection in connections:
        connection.close()


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--pairs", type=int, default=200)
    arguments.add_argument("--seconds", type=float, default=0.25)
    arguments.add_argument("--dynamo", default=os.environ.get("CARGO_TARGET_DIR", "target") + "/dist/dynamo")
    chosen = arguments.parse_args()
    with local_cluster(chosen.dynamo):
        for mode in ["siblings", "table"]:
            cost(chosen, mode)
        top_ten(chosen.dynamo)
    with local_cluster(chosen.dynamo, 5) as (nodes, _):
        asyncio.run(shares(nodes))


if __name__ == "__main__":
    main()
