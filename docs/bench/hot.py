#!/usr/bin/env python3
"""Measures `dynamo hot` and spread reads on local nodes, and prints lines of JSON.

    cargo build --profile dist -p dynamo-cli
    docs/bench/hot.py [--pairs 10] [--seconds 3] [--dynamo PROGRAM]

The cost of sampling is the throughput with a running sample over that without, in pairs of runs whose order
alternates. The load is the worst for the sketches: only reads, of small values, and nearly each of a new key. Then a
Zipf load shows the top ten. Last, five nodes each get the same number of eventually consistent reads of one item.
"""

import argparse
import asyncio
import contextlib
import json
import os
import statistics
import subprocess
import time
import urllib.request
from collections.abc import Iterator

from features import KEYS, PORT, Connection, Json, attributes, local_cluster, report

LOAD = ["bench", "--keys=20000", "--value-size=100", "--read-percent=100", "--warmup=500ms"]
READS = 2000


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


def cost(chosen: argparse.Namespace, mode: str) -> None:
    def rate(is_sampled: bool) -> float:
        with running(chosen.dynamo, "hot", "--duration=60s") if is_sampled else contextlib.nullcontext() as sample:
            measured = result(chosen.dynamo, *load, "--no-preload", f"--duration={chosen.seconds}")
            assert not measured["errors"] and not (sample and sample.poll() is not None)
            return float(measured["all"]["ops_per_s"])

    load = [*LOAD, f"--bucket={mode}"]
    result(chosen.dynamo, "bucket", "create", mode, f"--mode={mode}")
    result(chosen.dynamo, *load, "--duration=3s")
    pairs = [{side: rate(side) for side in [pair % 2 == 0, pair % 2 == 1]} for pair in range(chosen.pairs)]
    low, median, high = (round(cut, 3) for cut in statistics.quantiles(pair[True] / pair[False] for pair in pairs))
    plain = round(statistics.median(pair[False] for pair in pairs))
    report("sampling", mode=mode, ops_per_s=plain, ratio=median, lower_quartile=low, upper_quartile=high)


def top_ten(dynamo: str) -> None:
    """A key of the load is its rank, from 0."""
    with running(dynamo, "bench", "--distribution=zipfian", "--read-percent=100", "--no-preload"):
        began, keys = time.monotonic(), result(dynamo, "hot")["reads"]["keys"]
    report("zipf", ranks=" ".join(str(int(key["key"])) for key in keys), seconds=round(time.monotonic() - began, 1))


def follower_reads(node: int) -> int:
    lines = urllib.request.urlopen(f"http://127.0.0.1:{PORT + 2000 + node}/metrics").read().decode().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("dynamo_table_follower_reads_total "))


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
    arguments.add_argument("--pairs", type=int, default=10)
    arguments.add_argument("--seconds", type=float, default=3)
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
