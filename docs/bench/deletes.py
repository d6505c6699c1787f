#!/usr/bin/env python3
"""Measures what deleted and overwritten items cost on three local nodes, and prints a line of JSON for each subject.

    cargo build --profile dist -p dynamo-cli
    docs/bench/deletes.py queue space expiry handover text --text FILE [--dynamo PROGRAM]

queue     Puts items under one partition key, and deletes all but the last few. It compares a Query with Limit 1 on that
          key with one on a fresh key: the nodes' CPU, and what eight pollers do to the reads of another table. Last, it
          moves a queue by rounds of PutItem, a consistent Query and DeleteItem.
space     Fills a table with random values, deletes the table, and watches the disks. No client writes meanwhile.
expiry    The same, but all items have expired, and TTL is switched on.
handover  The same, but a fourth node joins, and takes half of one node's data. The time counts from the join's end.
text      Fills a table with real text, and overwrites a random half. It divides a node's disk use by the items' size.

Each subject gets a new cluster. CPU is the sum of the three nodes. Disk use counts allocated blocks, and a list has one
value for each node. "files" are the engine's tables and blobs. The script needs Linux.
"""

import argparse
import asyncio
import base64
import contextlib
import itertools
import json
import math
import multiprocessing
import os
import random
import statistics
import tempfile
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import NamedTuple

from backup import background, run, until
from features import KEYS, Connection, Json, attributes
from local import cpu_seconds

WRITERS, BATCH, ATTEMPTS, POLLERS = 24, 25, 20, 8
LIVE_ITEMS, SMALL_TABLE_ITEMS, READS_PER_SECOND = 10, 1000, 200
SORTED_KEYS = KEYS | {"KeySchema": [*KEYS["KeySchema"], {"AttributeName": "s", "KeyType": "RANGE"}]}
# What `plain_item` adds to the size of its value: two names and the key.
KEY_BYTES = 18


class DiskUse(NamedTuple):
    """The allocated bytes of one node."""

    files: int
    journals: int
    other: int


def disk_use(node: Json) -> DiskUse:
    used = dict.fromkeys(DiskUse._fields, 0)
    for folder, _, names in os.walk(Path(node["dir"], "data")):
        kind = "files" if Path(folder).name in ("tables", "blobs") else "other"
        for name in names:
            with contextlib.suppress(FileNotFoundError):  # A compaction has just deleted the file.
                used["journals" if name.endswith(".jnl") else kind] += Path(folder, name).stat().st_blocks * 512
    return DiskUse(**used)


def by_kind(sample: list[DiskUse]) -> Json:
    return {kind: [getattr(use, kind) for use in sample] for kind in DiskUse._fields}


def random_text(length: int) -> str:
    return base64.b64encode(os.urandom(length * 3 // 4 + 1))[:length].decode()


def text_pieces(file: Path, length: int) -> Iterator[str]:
    """Cuts consecutive pieces of this many bytes, and starts again at the file's end."""
    while True:
        with file.open("rb") as text:
            while len(piece := text.read(length)) == length:
                # A cut can split a character. Spaces replace its bytes, so that all pieces have one size.
                yield piece.decode(errors="ignore").encode().ljust(length).decode()


def plain_item(number: int, value: str) -> Json:
    return {"p": {"S": f"{number:016}"}, "v": {"S": value}}


def sorted_key(key: str, number: int) -> Json:
    return {"p": {"S": key}, "s": {"S": f"{number:010}"}}


def sorted_item(key: str, number: int) -> Json:
    """An item of about 100 bytes."""
    return sorted_key(key, number) | {"v": {"S": random_text(82)}}


def head_query(table: str, key: str, consistent: bool) -> Json:
    condition = {"KeyConditionExpression": "p = :p", "ExpressionAttributeValues": {":p": {"S": key}}}
    return {"TableName": table, "Limit": 1, "ConsistentRead": consistent} | condition


async def head(connection: Connection, query: Json) -> int:
    """Returns the number of the first item. A page may be empty, so this can take several calls."""
    while not (page := await connection.call("Query", json.dumps(query)))["Items"]:
        query = query | {"ExclusiveStartKey": page["LastEvaluatedKey"]}
    return int(page["Items"][0]["s"]["S"])


def poll(nodes: list[Json], query: Json, seconds: float) -> Json:
    """Runs the pollers, each without a pause. Call it in a process that measures no latency."""
    began, counts = time.monotonic(), {"polls": 0, "failed_polls": 0}

    async def poller(node: Json) -> None:
        with contextlib.closing(Connection(node)) as connection:
            while time.monotonic() < began + seconds:
                try:
                    await head(connection, query)
                    counts["polls"] += 1
                except AssertionError:  # The node has answered with an error.
                    counts["failed_polls"] += 1
                    connection.close()

    async def pollers() -> None:
        await asyncio.gather(*(poller(nodes[at % len(nodes)]) for at in range(POLLERS)))

    asyncio.run(pollers())
    return {"polls_per_s": round(counts["polls"] / (time.monotonic() - began)), "failed_polls": counts["failed_polls"]}


class Cluster:
    """The nodes of a running cluster, and the steps that the subjects share."""

    def __init__(self, chosen: argparse.Namespace, nodes: list[Json]) -> None:
        self.chosen, self.nodes = chosen, nodes

    @contextlib.contextmanager
    def connections(self) -> Iterator[Iterator[Connection]]:
        """Yields a connection to each node in turn, without end."""
        with contextlib.ExitStack() as stack:
            yield itertools.cycle([stack.enter_context(contextlib.closing(Connection(node))) for node in self.nodes])

    async def call(self, operation: str, **parameters: object) -> Json:
        with contextlib.closing(Connection(self.nodes[0])) as connection:
            return await connection.call(operation, json.dumps(parameters))

    async def create(self, table: str, sort_key: bool = False) -> None:
        keys, names = (SORTED_KEYS, "ps") if sort_key else (KEYS, "p")
        await self.call("CreateTable", TableName=table, AttributeDefinitions=attributes(names), **keys)

    async def write(self, table: str, requests: Iterator[Json]) -> float:
        """Sends the requests in parallel batches. Returns the seconds that this took."""

        async def send(connection: Connection, batch: list[Json]) -> None:
            left, failure = {table: batch}, "it has left items unprocessed"
            for attempt in range(ATTEMPTS):
                try:
                    answer = await connection.call("BatchWriteItem", json.dumps({"RequestItems": left}))
                    if not (left := answer.get("UnprocessedItems", {})):
                        return
                except AssertionError as error:  # The node has answered with an error.
                    failure = str(error)
                    connection.close()
                await asyncio.sleep(attempt / 10)
            raise SystemExit(f"a node has refused a batch {ATTEMPTS} times: {failure}")

        async def writer(node: Json) -> None:
            with contextlib.closing(Connection(node)) as connection:
                while batch := list(itertools.islice(requests, BATCH)):
                    await send(connection, batch)

        began = time.monotonic()
        await asyncio.gather(*(writer(self.nodes[at % len(self.nodes)]) for at in range(WRITERS)))
        return round(time.monotonic() - began, 1)

    async def put(self, table: str, items: Iterable[Json]) -> float:
        return await self.write(table, ({"PutRequest": {"Item": item}} for item in items))

    def random_items(self, mib: int) -> Iterator[Json]:
        size = self.chosen.item_bytes
        return (plain_item(number, random_text(size - KEY_BYTES)) for number in range((mib << 20) // size))

    async def scan(self, table: str) -> list[Json]:
        items: list[Json] = []
        start: Json = {}
        while True:
            page = await self.call("Scan", TableName=table, ConsistentRead=True, **start)
            items += page["Items"]
            if "LastEvaluatedKey" not in page:
                return items
            start = {"ExclusiveStartKey": page["LastEvaluatedKey"]}

    def cpu_seconds(self) -> float:
        return float(cpu_seconds([node["pid"] for node in self.nodes]))

    def disk_use(self) -> list[DiskUse]:
        return [disk_use(node) for node in self.nodes]

    async def settle(self) -> tuple[list[list[DiskUse]], bool]:
        """Samples the disks each second until they stay within 1 MiB. Returns the samples, and whether they did."""
        samples, deadline = [self.disk_use()], time.monotonic() + self.chosen.patience
        while time.monotonic() < deadline:
            await asyncio.sleep(1)
            samples.append(self.disk_use())
            recent = [[sum(use) for use in sample] for sample in samples[-self.chosen.quiet_seconds - 1 :]]
            if len(recent) > self.chosen.quiet_seconds and all(max(its) - min(its) < 1 << 20 for its in zip(*recent)):
                return samples, True
        return samples, False


async def query_cpu_us(cluster: Cluster, query: Json, expected: int) -> float:
    """Repeats the query for a second, which is about 100 clock ticks. Returns the CPU for each."""
    with cluster.connections() as connections:
        before, deadline, calls = cluster.cpu_seconds(), time.monotonic() + 1, 0
        while time.monotonic() < deadline:
            found = await head(next(connections), query)
            assert found == expected, f"the query has returned item {found} instead of {expected}"
            calls += 1
        return (cluster.cpu_seconds() - before) * 1e6 / calls


async def other_reads(cluster: Cluster) -> Json:
    """Reads the other table at a fixed rate. A slow answer does not delay the next request."""
    idle: list[list[Connection]] = [[] for _ in cluster.nodes]
    times: dict[str, list[float]] = {"GetItem": [], "Query": []}
    failures: list[str] = []

    async def read(operation: str, at: int) -> None:
        key, consistent = str(random.randrange(SMALL_TABLE_ITEMS)), cluster.chosen.consistent
        get = {"TableName": "other", "Key": sorted_key(key, 0), "ConsistentRead": consistent}
        body = json.dumps(get if operation == "GetItem" else head_query("other", key, consistent))
        connection, sent = idle[at].pop() if idle[at] else Connection(cluster.nodes[at]), time.monotonic()
        try:
            await connection.call(operation, body)
        except AssertionError:  # The node has answered with an error.
            failures.append(operation)
            connection.close()
        times[operation].append(time.monotonic() - sent)
        idle[at].append(connection)

    began = time.monotonic()
    async with asyncio.TaskGroup() as reads:
        for number, operation in zip(range(cluster.chosen.seconds * READS_PER_SECOND), itertools.cycle(times)):
            await asyncio.sleep(began + number / READS_PER_SECOND - time.monotonic())
            reads.create_task(read(operation, number % len(idle)))
    for connection in itertools.chain(*idle):
        connection.close()
    row: Json = {"failed_reads": len(failures)}
    for name, seconds in zip(("get", "query"), times.values()):
        cuts = statistics.quantiles(seconds, n=100, method="inclusive")
        row |= {f"{name}_p50_ms": round(cuts[49] * 1e3, 2), f"{name}_p99_ms": round(cuts[98] * 1e3, 2)}
    return row


async def reads_beside_pollers(cluster: Cluster, query: Json) -> Json:
    loop = asyncio.get_running_loop()
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
        await loop.run_in_executor(process, os.getpid)  # Waits until the process has started.
        pollers = loop.run_in_executor(process, poll, cluster.nodes, query, cluster.chosen.seconds + 2)
        await asyncio.sleep(1)
        return await other_reads(cluster) | await pollers


async def moving_queue(cluster: Cluster) -> Json:
    """Returns the CPU for a round in each tenth of the rounds."""
    query, tenth, costs = head_query("queue", "moving", consistent=True), cluster.chosen.moves // 10, []
    with cluster.connections() as connections:
        for first in range(0, 10 * tenth, tenth):
            before = cluster.cpu_seconds()
            for number, connection in zip(range(first, first + tenth), connections):
                put = {"TableName": "queue", "Item": sorted_item("moving", number)}
                await connection.call("PutItem", json.dumps(put))
                assert await head(connection, query) == number, "the query has returned a deleted item"
                delete = {"TableName": "queue", "Key": sorted_key("moving", number)}
                await connection.call("DeleteItem", json.dumps(delete))
            costs.append((cluster.cpu_seconds() - before) * 1e6 / tenth)
    ratio = round(costs[-1] / costs[0], 2) if costs[0] else None
    return {"rounds": 10 * tenth, "cpu_us_by_tenth": [round(cost) for cost in costs], "last_to_first": ratio}


async def queue(cluster: Cluster) -> Json:
    chosen, deleted = cluster.chosen, cluster.chosen.items - LIVE_ITEMS
    emptied, fresh = (head_query("queue", key, chosen.consistent) for key in ("queue", "fresh"))
    await cluster.create("queue", sort_key=True)
    await cluster.create("other", sort_key=True)
    await cluster.put("other", (sorted_item(str(key), 0) for key in range(SMALL_TABLE_ITEMS)))
    await cluster.put("queue", (sorted_item("fresh", number) for number in range(LIVE_ITEMS)))
    # Beside much other data, the deletions are too few to start a compaction.
    await cluster.create("beside")
    await cluster.put("beside", cluster.random_items(chosen.beside_mib))
    row: Json = {"items": chosen.items, "deleted": deleted, "consistent": chosen.consistent}
    row["beside_mib"] = chosen.beside_mib
    row["put_s"] = await cluster.put("queue", (sorted_item("queue", number) for number in range(chosen.items)))
    deletes = ({"DeleteRequest": {"Key": sorted_key("queue", number)}} for number in range(deleted))
    row["delete_s"] = await cluster.write("queue", deletes)

    with cluster.connections() as connections:
        began = time.monotonic()
        await head(next(connections), emptied)
        row["first_query_ms"] = round((time.monotonic() - began) * 1e3, 2)
    await asyncio.sleep(chosen.wait)
    before = cluster.cpu_seconds()
    await asyncio.sleep(1)
    row |= {"waited_s": chosen.wait, "idle_cores": round(cluster.cpu_seconds() - before, 2)}

    costs: dict[str, list[int]] = {"queue_cpu_us": [], "fresh_cpu_us": []}
    for _ in range(chosen.rounds):
        costs["queue_cpu_us"].append(round(await query_cpu_us(cluster, emptied, deleted)))
        costs["fresh_cpu_us"].append(round(await query_cpu_us(cluster, fresh, 0)))
    ratio = statistics.median(costs["queue_cpu_us"]) / statistics.median(costs["fresh_cpu_us"])
    row |= costs | {"cpu_ratio": round(ratio, 2)}

    row["no_pollers"] = await other_reads(cluster)
    row["queue_pollers"] = await reads_beside_pollers(cluster, emptied)
    row["fresh_pollers"] = await reads_beside_pollers(cluster, fresh)
    return row | {"moving": await moving_queue(cluster)}


async def delete_table(cluster: Cluster) -> list[float]:
    await cluster.call("DeleteTable", TableName="doomed")
    return [1] * len(cluster.nodes)


async def expire(cluster: Cluster) -> list[float]:
    ttl = {"AttributeName": "e", "Enabled": True}
    await cluster.call("UpdateTimeToLive", TableName="doomed", TimeToLiveSpecification=ttl)
    return [1] * len(cluster.nodes)


async def add_node(cluster: Cluster) -> list[float]:
    giver = cluster.nodes[0]
    run(cluster.chosen.dynamo, "local", "add-node", "--zone", giver["zone"], "--dir", Path(giver["dir"]).parents[1])
    return [0.5 if node is giver else 0 for node in cluster.nodes]


async def space(cluster: Cluster, remove: Callable[[Cluster], Awaitable[list[float]]]) -> Json:
    """`remove` returns the share of the table that each node loses."""
    chosen, expired = cluster.chosen, {"e": {"N": str(int(time.time()) - 60)}}
    kept = [plain_item(number, random_text(100)) for number in range(SMALL_TABLE_ITEMS)]
    await cluster.create("kept")
    await cluster.create("doomed")
    await cluster.put("kept", kept)
    before = cluster.disk_use()
    row: Json = {"table_mib": chosen.space_mib, "item_bytes": chosen.item_bytes}
    row["fill_s"] = await cluster.put("doomed", (item | expired for item in cluster.random_items(chosen.space_mib)))
    samples, row["fill_settled"] = await cluster.settle()
    filled = samples[-1]
    if any(full.files <= empty.files for empty, full in zip(before, filled)):
        raise SystemExit("a node still has the whole table in memory, so it has no files to free. Raise --space-mib")

    stages = zip(before, filled, await remove(cluster))
    limits = [full.files - 0.9 * share * (full.files - empty.files) if share else math.inf
              for empty, full, share in stages]
    began, samples, row["freed_90_percent_s"] = time.monotonic(), [filled], None
    while time.monotonic() < began + chosen.patience:
        await asyncio.sleep(1)
        samples.append(cluster.disk_use())
        if all(use.files <= limit for use, limit in zip(samples[-1], limits)):
            row["freed_90_percent_s"] = round(time.monotonic() - began, 1)
            samples += (await cluster.settle())[0]
            break

    found = sorted(await cluster.scan("kept"), key=lambda item: item["p"]["S"])
    assert found == kept, f"the kept table has changed. It has {len(found)} items, and had {len(kept)}"
    peak = [max(uses, key=sum) for uses in zip(*samples)]
    uses = {"before": before, "filled": filled, "peak": peak, "end": samples[-1]}
    return row | {f"{stage}_bytes": by_kind(sample) for stage, sample in uses.items()}


async def text(cluster: Cluster) -> Json:
    chosen, length = cluster.chosen, cluster.chosen.item_bytes - KEY_BYTES
    count, pieces = (chosen.text_mib << 20) // chosen.item_bytes, text_pieces(chosen.text, length)
    payload, half = count * chosen.item_bytes, random.Random(1).sample(range(count), count // 2)
    row: Json = {"items": count, "item_bytes": chosen.item_bytes, "payload_bytes": payload}
    row["passes_over_text"] = round((count + len(half)) / (chosen.text.stat().st_size // length), 2)
    await cluster.create("text")
    for stage, numbers in [("filled", range(count)), ("overwritten", half)]:
        seconds = await cluster.put("text", map(plain_item, numbers, pieces))
        samples, settled = await cluster.settle()
        row[stage] = {
            "write_s": seconds,
            "settled": settled,
            "with_journals": [round(sum(use) / payload, 3) for use in samples[-1]],
            "without_journals": [round((sum(use) - use.journals) / payload, 3) for use in samples[-1]],
            "bytes": by_kind(samples[-1]),
        }
    return row


SUBJECTS: dict[str, Callable[[Cluster], Coroutine[None, None, Json]]] = {
    "queue": queue,
    "space": partial(space, remove=delete_table),
    "expiry": partial(space, remove=expire),
    "handover": partial(space, remove=add_node),
    "text": text,
}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("subjects", nargs="+", choices=SUBJECTS)
    parser.add_argument("--dynamo", default=os.environ.get("CARGO_TARGET_DIR", "target") + "/dist/dynamo")
    parser.add_argument("--consistent", action="store_true", help="queue: make all reads consistent")
    parser.add_argument(
        "--text",
        type=Path,
        metavar="FILE",
        help="text: 50 MB or more of UTF-8, such as Debian's package index (`apt-cache dumpavail`) or concatenated "
        "sources. Pieces repeat only if the file is smaller than 1.5 times the table",
    )
    numbers = [  # flag, default, least value, help
        ("--port", 23000, 1, "the first node's client port"),
        ("--items", 200_000, LIVE_ITEMS, f"queue: how many items are put, of which {LIVE_ITEMS} stay"),
        ("--beside-mib", 1024, 0, "queue: the size of a further table"),
        ("--wait", 30, 0, "queue: seconds between the first query and the measurement of CPU"),
        ("--rounds", 5, 1, "queue: how often each key is queried for a second"),
        ("--seconds", 20, 1, "queue: how long the other table is read, each time"),
        ("--moves", 10_000, 10, "queue: rounds of the moving queue"),
        ("--space-mib", 500, 1, "space, expiry, handover: the size of the table"),
        ("--text-mib", 1024, 1, "text: the size of the table"),
        ("--item-bytes", 1024, KEY_BYTES + 1, "the size of an item, as DynamoDB counts it"),
        ("--quiet-seconds", 15, 1, "disk use has settled when it stays the same for this long"),
        ("--patience", 240, 1, "seconds to wait for free space, or for disk use to settle"),
    ]
    for flag, default, _, meaning in numbers:
        parser.add_argument(flag, type=int, default=default, metavar="N", help=f"{meaning} (default: {default})")
    chosen = parser.parse_args()
    for flag, _, least, _ in numbers:
        if getattr(chosen, flag[2:].replace("-", "_")) < least:
            parser.error(f"{flag} must be at least {least}")
    has_text = chosen.text and chosen.text.is_file() and chosen.text.stat().st_size >= chosen.item_bytes
    if "text" in chosen.subjects and not has_text:
        parser.error("the subject text needs --text with a file that holds at least one item")
    return chosen


def main() -> None:
    chosen = parse_arguments()
    for subject in chosen.subjects:
        with tempfile.TemporaryDirectory(prefix="dynamo-bench-deletes-") as work:
            listing = Path(work, "cluster", "cluster.json")
            start = [chosen.dynamo, "local", "--nodes", 3, "--dir", listing.parent, "--port", chosen.port]
            with background(*start) as local:
                until(local, listing.exists)
                row = asyncio.run(SUBJECTS[subject](Cluster(chosen, json.loads(listing.read_text())["nodes"])))
        print(json.dumps({"subject": subject} | row), flush=True)


if __name__ == "__main__":
    main()
