#!/usr/bin/env python3
"""Measures what global indexes and transactions cost on three local nodes, and prints lines of JSON.

    cargo build --profile dist -p dynamo-cli
    docs/bench/features.py [--rounds 3] [--seconds 10] [--items 1000000] [--dynamo PROGRAM] [--etcd]

Items have 1 KiB, and the index projects all of it under a random key. Each round makes plain writes, transactions of 2
and of 10 items, and writes to a table with an index. It counts the nodes' CPU for each item, until the logs are
trimmed and the compactions have ended. The lag is the time from a write's answer until another node shows it in the
index, at half of the highest rate. Last it imports items into a table, and adds an index to that. It needs Linux.

With --etcd it first makes the same plain writes and transactions on etcd. That needs grpcio, and Go or ETCD_BIN.
"""

import argparse
import asyncio
import contextlib
import itertools
import json
import os
import random
import signal
import statistics
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]
PORT, WRITERS, PROBES = 7700, 48, 4
# A local cluster accepts any signature.
HEAD = (
    "POST / HTTP/1.1\r\nhost: bench\r\nx-amz-date: 20260101T000000Z\r\nauthorization: AWS4-HMAC-SHA256 "
    "SignedHeaders=host, Signature=0, Credential=bench/20260101/local/dynamodb/aws4_request\r\n"
)
KEYS = {"KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}], "BillingMode": "PAY_PER_REQUEST"}
INDEX = {
    "IndexName": "by_g",
    "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}


class Connection:
    """A client of one node. It is much cheaper than an SDK, because it shares the cores with the nodes."""

    def __init__(self, node: Json) -> None:
        self.port = int(node["dynamodb"].rpartition(":")[2])
        self.streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def call(self, operation: str, body: str, service: str = "DynamoDB") -> Json:
        reader, writer = self.streams = self.streams or await asyncio.open_connection("127.0.0.1", self.port)
        head = f"{HEAD}x-amz-target: {service}_20120810.{operation}\r\ncontent-length: {len(body)}\r\n\r\n"
        writer.write((head + body).encode())
        headers = (await reader.readuntil(b"\r\n\r\n")).lower()
        answer = await reader.readexactly(int(headers.partition(b"content-length:")[2].split()[0]))
        assert headers.startswith(b"http/1.1 200"), answer
        if b"connection: close" in headers:
            self.close()
        parsed: Json = json.loads(answer)
        return parsed

    def close(self) -> None:
        if self.streams:
            self.streams[1].close()
        self.streams = None


def item(group: str = "") -> str:
    key, group, value = os.urandom(8).hex(), group or os.urandom(8).hex(), os.urandom(490).hex()
    return f'"Item":{{"p":{{"S":"{key}"}},"g":{{"S":"{group}"}},"v":{{"S":"{value}"}}}}'


def attributes(names: str) -> list[Json]:
    return [{"AttributeName": name, "AttributeType": "S"} for name in names]


def backlog() -> float:
    pages = [urllib.request.urlopen(f"http://127.0.0.1:{PORT + 2000 + at}/metrics").read() for at in range(3)]
    lines = [line for page in pages for line in page.decode().splitlines()]
    return sum(float(line.split()[-1]) for line in lines if line.startswith("dynamo_dynamodb_index_backlog"))


def cpu_seconds(pids: list[int]) -> float:
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return sum(int(its[11]) + int(its[12]) for its in fields) / os.sysconf("SC_CLK_TCK")


def report(what: str, **figures: float | str) -> None:
    print(json.dumps({"what": what} | figures), flush=True)


def etcd_writes(chosen: argparse.Namespace) -> None:
    from etcd_transactions import cluster, write

    cluster("start")
    try:
        pids = [int(pid) for pid in cluster("pids").split(",")]
        for _ in range(chosen.rounds):
            for together in [1, 2, 10]:
                before, written = cpu_seconds(pids), asyncio.run(write(WRITERS, chosen.seconds, together))
                cost = (cpu_seconds(pids) - before) / written
                report("etcd", together=together, items=written, us_per_item=round(cost * 1e6))
    finally:
        cluster("wipe")


class Bench:
    def __init__(self, chosen: argparse.Namespace, nodes: list[Json]) -> None:
        self.chosen, self.nodes = chosen, nodes

    async def call(self, operation: str, **parameters: object) -> Json:
        connection = Connection(self.nodes[0])
        try:
            return await connection.call(operation, json.dumps(parameters))
        finally:
            connection.close()

    def cpu_seconds(self) -> float:
        return cpu_seconds([node["pid"] for node in self.nodes])

    def anonymous_mib(self) -> int:
        """Of the node that has most."""
        status = [Path(f"/proc/{node['pid']}/status").read_text() for node in self.nodes]
        return max(int(its.partition("RssAnon:")[2].split()[0]) for its in status) >> 10

    async def settle(self) -> None:
        """Waits for the work that writes leave behind, so that the next kind of writes does not pay for it."""
        await asyncio.sleep(2)
        while True:
            before = self.cpu_seconds()
            await asyncio.sleep(1)
            if not backlog() and self.cpu_seconds() - before < 0.3:
                return

    async def write(self, table: str, together: int = 1, rate: float | None = None) -> int:
        """Puts new items, alone or in transactions, as fast as possible or at this rate. Returns how many."""
        began, numbers = time.monotonic(), itertools.count()

        async def writer(node: Json) -> None:
            connection = Connection(node)
            while time.monotonic() < began + self.chosen.seconds:
                number = next(numbers)
                if rate:
                    await asyncio.sleep(began + number / rate - time.monotonic())
                puts = [f'{{"TableName":"{table}",{item()}}}' for _ in range(together)]
                if together == 1:
                    await connection.call("PutItem", puts[0])
                else:
                    items, token = ",".join(f'{{"Put":{put}}}' for put in puts), os.urandom(16).hex()
                    body = f'{{"TransactItems":[{items}],"ClientRequestToken":"{token}"}}'
                    await connection.call("TransactWriteItems", body)
            connection.close()

        await asyncio.gather(*(writer(self.nodes[at % 3]) for at in range(WRITERS)))
        return next(numbers) * together

    async def probe(self, load: "asyncio.Task[int]") -> list[float]:
        writer, reader, lags = Connection(self.nodes[0]), Connection(self.nodes[1]), []
        while not load.done():
            group = os.urandom(8).hex()
            await writer.call("PutItem", f'{{"TableName":"indexed",{item(group)}}}')
            written = time.monotonic()
            query = {"TableName": "indexed", "IndexName": "by_g", "KeyConditionExpression": "g = :g", "Select": "COUNT"}
            body = json.dumps(query | {"ExpressionAttributeValues": {":g": {"S": group}}})
            while not (await reader.call("Query", body))["Count"]:
                await asyncio.sleep(0.01)
            lags.append(time.monotonic() - written)
            await asyncio.sleep(random.random() / 10)
        writer.close()
        reader.close()
        return lags

    async def writes(self) -> None:
        await self.call("CreateTable", TableName="plain", AttributeDefinitions=attributes("p"), **KEYS)
        indexed = {"AttributeDefinitions": attributes("pg"), "GlobalSecondaryIndexes": [INDEX]}
        await self.call("CreateTable", TableName="indexed", **indexed, **KEYS)
        rates: list[float] = []
        lags: list[float] = []
        for _ in range(self.chosen.rounds):
            for table, together in [("plain", 1), ("plain", 2), ("plain", 10), ("indexed", 1)]:
                before, written = self.cpu_seconds(), await self.write(table, together)
                await self.settle()
                cost = (self.cpu_seconds() - before) / written
                report(table, together=together, items=written, us_per_item=round(cost * 1e6))
            rates.append(written / self.chosen.seconds)
        for _ in range(self.chosen.rounds):
            load = asyncio.create_task(self.write("indexed", rate=statistics.median(rates) / 2))
            lags += itertools.chain(*await asyncio.gather(*(self.probe(load) for _ in range(PROBES))))
        cuts = statistics.quantiles(lags, n=100)
        report("lag", items=len(lags), p50_ms=round(cuts[49] * 1e3), p99_ms=round(cuts[98] * 1e3))

    async def fill(self, file: Path) -> None:
        with file.open("w") as lines:
            lines.writelines(f"{{{item()}}}\n" for _ in range(self.chosen.items))
        command = [self.chosen.dynamo, "import", str(file), "--table", "full", "--partition-key", "p:S"]
        began, before = time.monotonic(), self.cpu_seconds()
        command += ["--endpoint", self.nodes[0]["endpoint"]]
        await asyncio.to_thread(subprocess.run, command, check=True, capture_output=True)
        seconds, cpu = round(time.monotonic() - began, 1), round(self.cpu_seconds() - before, 1)
        report("import", items=self.chosen.items, seconds=seconds, cpu_s=cpu, anonymous_mib=self.anonymous_mib())
        await self.settle()
        began, before, most, index = time.monotonic(), self.cpu_seconds(), 0, {"IndexStatus": ""}
        create = {"AttributeDefinitions": attributes("g"), "GlobalSecondaryIndexUpdates": [{"Create": INDEX}]}
        await self.call("UpdateTable", TableName="full", **create)
        while index["IndexStatus"] != "ACTIVE":
            await asyncio.sleep(1)
            most = max(most, self.anonymous_mib())
            index = (await self.call("DescribeTable", TableName="full"))["Table"]["GlobalSecondaryIndexes"][0]
        seconds, cpu = round(time.monotonic() - began, 1), round(self.cpu_seconds() - before, 1)
        report("fill", items=index["ItemCount"], seconds=seconds, cpu_s=cpu, anonymous_mib=most)


@contextlib.contextmanager
def local_cluster(dynamo: str, nodes: int = 3) -> Iterator[tuple[list[Json], Path]]:
    """The nodes, and a folder that goes with them."""
    with tempfile.TemporaryDirectory() as work:
        listing = Path(work, "cluster", "cluster.json")
        start = [dynamo, "local", "--nodes", str(nodes), "--dir", str(listing.parent), "--port", str(PORT)]
        local = subprocess.Popen(start, stdout=subprocess.DEVNULL)
        try:
            while not listing.exists():
                assert local.poll() is None, "the cluster has not started"
                time.sleep(0.1)
            yield json.loads(listing.read_text())["nodes"], Path(work)
        finally:
            local.send_signal(signal.SIGINT)
            local.wait()


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--rounds", type=int, default=3)
    arguments.add_argument("--seconds", type=float, default=10)
    arguments.add_argument("--items", type=int, default=1_000_000)
    arguments.add_argument("--dynamo", default=os.environ.get("CARGO_TARGET_DIR", "target") + "/dist/dynamo")
    arguments.add_argument("--etcd", action="store_true")
    chosen = arguments.parse_args()
    if chosen.etcd:
        etcd_writes(chosen)
    with local_cluster(chosen.dynamo) as (nodes, work):
        bench = Bench(chosen, nodes)
        if chosen.rounds:
            asyncio.run(bench.writes())
        if chosen.items:
            asyncio.run(bench.fill(work / "items.jsonl"))


if __name__ == "__main__":
    main()
