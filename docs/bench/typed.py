#!/usr/bin/env python3
"""Measures maps and the HTTP API on three local nodes, and prints lines of JSON.

    cargo build --profile dist -p dynamo-cli
    docs/bench/typed.py [--pairs 10] [--seconds 3] [--dynamo PROGRAM]

It compares two loads in pairs of runs whose order alternates. One comparison is the update of one entry in a map of 20
entries and 1 KiB, with a put of 1 KiB. The other is gets and puts of 1 KiB over HTTP, with consistent GetItem and
PutItem. The client only sends prepared bytes, because it shares the cores with the nodes. It needs Linux.
"""

import argparse
import asyncio
import json
import os
import random
import statistics
import subprocess
import time

from features import HEAD, KEYS, PORT, WRITERS, Json, attributes, cpu_seconds, local_cluster, report

NAMES = [f"item-{number}" for number in range(10, 30)]
CARTS = [f"cart-{number}" for number in range(5000)]
# The member of a node that has the port, and the requests.
Load = tuple[str, list[bytes]]


def text(length: int) -> str:
    return os.urandom(length // 2).hex()


def http(method: str, bucket: str, key: str, body: str = "") -> bytes:
    head = f"{method} /v1/buckets/{bucket}/keys/{key} HTTP/1.1\r\nhost: localhost\r\n"
    return f"{head}content-length: {len(body)}\r\n\r\n{body}".encode()


def api(operation: str, **parameters: object) -> bytes:
    body = json.dumps({"TableName": "carts"} | parameters)
    return f"{HEAD}x-amz-target: DynamoDB_20120810.{operation}\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode()


def update(cart: str, names: list[str]) -> bytes:
    return http("POST", "map", cart, json.dumps({"put": {name: text(44) for name in names}}))


async def send(nodes: list[Json], load: Load, seconds: float = 0) -> Json:
    """Sends random requests for this time, or else each one once."""
    (port, requests), pids = load, [node["pid"] for node in nodes]
    once, began, before = iter([] if seconds else requests), time.monotonic(), cpu_seconds(pids)

    async def client(node: Json) -> int:
        (reader, writer), done = await asyncio.open_connection("127.0.0.1", node[port].rpartition(":")[2]), 0
        while request := random.choice(requests) if time.monotonic() < began + seconds else next(once, b""):
            writer.write(request)
            head = await reader.readuntil(b"\r\n\r\n")
            answer = await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0]))
            assert head.startswith(b"HTTP/1.1 200"), answer
            done += 1
        writer.close()
        return done

    done = sum(await asyncio.gather(*(client(nodes[at % 3]) for at in range(WRITERS))))
    return {"ops_per_s": done / (time.monotonic() - began), "cpu_us": (cpu_seconds(pids) - before) / done * 1e6}


async def compare(chosen: argparse.Namespace, nodes: list[Json], what: str, *loads: Load) -> None:
    orders = [[pair % 2, 1 - pair % 2] for pair in range(chosen.pairs)]
    pairs = [{side: await send(nodes, loads[side], chosen.seconds) for side in order} for order in orders]
    for figure in ["ops_per_s", "cpu_us"]:
        ratios = [pair[0][figure] / pair[1][figure] for pair in pairs]
        low, median, high = (round(cut, 3) for cut in statistics.quantiles(ratios))
        first, second = (round(statistics.median(pair[side][figure] for pair in pairs)) for side in [0, 1])
        report(what, figure=figure, first=first, second=second, ratio=median, lower_quartile=low, upper_quartile=high)


async def measure(chosen: argparse.Namespace, nodes: list[Json]) -> None:
    puts = [http("PUT", "last-write-wins", cart, text(1020)) for cart in CARTS]
    await send(nodes, ("endpoint", puts + [update(cart, NAMES) for cart in CARTS]))
    updates = [update(cart, [name]) for cart in CARTS for name in NAMES]
    await compare(chosen, nodes, "update, put", ("endpoint", updates), ("endpoint", puts))

    await send(nodes, ("dynamodb", [api("CreateTable", AttributeDefinitions=attributes("p"), **KEYS)]))
    calls = [api("PutItem", Item={"p": {"S": cart}, "v": {"S": text(1020)}}) for cart in CARTS]
    await send(nodes, ("dynamodb", calls))
    calls += [api("GetItem", Key={"p": {"S": cart}}, ConsistentRead=True) for cart in CARTS]
    gets = [http("GET", "last-write-wins", cart) for cart in CARTS]
    await compare(chosen, nodes, "http, dynamodb", ("endpoint", puts + gets), ("dynamodb", calls))


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--pairs", type=int, default=10)
    arguments.add_argument("--seconds", type=float, default=3)
    arguments.add_argument("--dynamo", default=os.environ.get("CARGO_TARGET_DIR", "target") + "/dist/dynamo")
    chosen = arguments.parse_args()
    with local_cluster(chosen.dynamo) as (nodes, _):
        for mode in ["map", "last-write-wins"]:
            line = [chosen.dynamo, "bucket", "create", mode, f"--mode={mode}", f"--endpoint=127.0.0.1:{PORT}"]
            subprocess.run(line, check=True, stdout=subprocess.DEVNULL)
        asyncio.run(measure(chosen, nodes))


if __name__ == "__main__":
    main()
