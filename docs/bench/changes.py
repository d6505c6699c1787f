#!/usr/bin/env python3
"""Measures what streams and the archive cost on three local nodes, and prints lines of JSON.

    cargo build --profile dist -p dynamo-cli
    docs/bench/changes.py [--rounds 3] [--seconds 8] [--archive-seconds 60] [--dynamo PROGRAM]

Clients put new items of 1 KiB, as in features.py. Each round writes to a plain table and to one with a stream of both
images. The lag is the time from a write's answer until GetRecords returns it, at half of the highest rate. Last, an
archiver with its defaults writes to a folder while clients write as fast as they can, and a restore replays that.
"""

import argparse
import asyncio
import json
import os
import random
import statistics
import subprocess
import time
from pathlib import Path

from features import KEYS, PROBES, Bench, Connection, Json, attributes, cpu_seconds, item, local_cluster, report

STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}


class Changes(Bench):
    async def create(self, table: str, **more: object) -> Json:
        return await self.call("CreateTable", TableName=table, AttributeDefinitions=attributes("p"), **KEYS, **more)

    async def stream(self) -> None:
        await self.create("plain")
        arn = (await self.create("streamed", StreamSpecification=STREAM))["TableDescription"]["LatestStreamArn"]
        rates = []
        for _ in range(self.chosen.rounds):
            for table in ["plain", "streamed"]:
                before, written = self.cpu_seconds(), await self.write(table)
                await self.settle()
                report(table, items=written, us_per_item=round((self.cpu_seconds() - before) / written * 1e6))
            rates.append(written / self.chosen.seconds)
        lags = []
        for _ in range(self.chosen.rounds):
            lags += await self.lags(arn, statistics.median(rates) / 2)
        cuts = statistics.quantiles(lags, n=100)
        report("lag", items=len(lags), p50_ms=round(cuts[49] * 1e3), p99_ms=round(cuts[98] * 1e3))

    async def lags(self, arn: str, rate: float) -> list[float]:
        reader = Connection(self.nodes[1])
        written: dict[str, float] = {}
        read: dict[str, float] = {}

        async def ask(operation: str, **parameters: str) -> Json:
            return await reader.call(operation, json.dumps(parameters), "DynamoDBStreams")

        async def probe() -> None:
            writer = Connection(self.nodes[0])
            while not load.done():
                group = os.urandom(8).hex()
                await writer.call("PutItem", f'{{"TableName":"streamed",{item(group)}}}')
                written[group] = time.monotonic()
                await asyncio.sleep(random.random() / 10)
            writer.close()

        (shard,) = (await ask("DescribeStream", StreamArn=arn))["StreamDescription"]["Shards"]
        first = await ask("GetShardIterator", StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType="LATEST")
        page = {"NextShardIterator": first["ShardIterator"], "Records": []}
        load = asyncio.create_task(self.write("streamed", rate=rate))
        writers = asyncio.gather(load, *(probe() for _ in range(PROBES)))
        while not (writers.done() and written.keys() <= read.keys()):
            await asyncio.sleep(0.01)
            page = await ask("GetRecords", ShardIterator=page["NextShardIterator"])
            read |= {record["dynamodb"]["NewImage"]["g"]["S"]: time.monotonic() for record in page["Records"]}
        await writers
        reader.close()
        return [read[group] - when for group, when in written.items()]

    async def archived_until(self) -> float:
        found = (await self.call("DescribeContinuousBackups", TableName="archived"))["ContinuousBackupsDescription"]
        return float(found["PointInTimeRecoveryDescription"].get("LatestRestorableDateTime", 0))

    async def catch_up(self) -> None:
        now = time.time()
        while await self.archived_until() < now:
            await asyncio.sleep(0.2)

    async def archive(self, folder: Path, archiver: int) -> None:
        await self.create("archived")
        wish = {"PointInTimeRecoveryEnabled": True}
        await self.call("UpdateContinuousBackups", TableName="archived", PointInTimeRecoverySpecification=wish)
        await self.catch_up()
        self.chosen.seconds, pids = self.chosen.archive_seconds, [archiver, *(node["pid"] for node in self.nodes)]
        before, load, ages = cpu_seconds(pids), asyncio.create_task(self.write("archived")), []
        while not load.done():
            ages.append(-await self.archived_until() + time.time())
            await asyncio.sleep(0.25)
        await self.catch_up()
        await self.settle()
        cost = round((cpu_seconds(pids) - before) / load.result() * 1e6)
        age = round(max(ages), 1)
        report("archived", items=load.result(), seconds=self.chosen.seconds, us_per_item=cost, age_s=age)

        words = ["--from", str(folder), "--table=archived", "--as=copy", "--at=latest", "-o=json"]
        began = time.monotonic()
        done = await asyncio.to_thread(subprocess.check_output, self.backup("restore", *words))
        changes = json.loads(done)["restored"]["changes"]
        assert changes == load.result(), done
        report("replay", items=changes, seconds=round(time.monotonic() - began, 1))

    def backup(self, *words: str) -> list[str]:
        return [self.chosen.dynamo, "backup", *words, "--endpoint", self.nodes[0]["endpoint"]]


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--rounds", type=int, default=3)
    arguments.add_argument("--seconds", type=float, default=8)
    arguments.add_argument("--archive-seconds", type=float, default=60)
    arguments.add_argument("--dynamo", default=os.environ.get("CARGO_TARGET_DIR", "target") + "/dist/dynamo")
    chosen = arguments.parse_args()
    with local_cluster(chosen.dynamo) as (nodes, work):
        bench = Changes(chosen, nodes)
        if chosen.rounds:
            asyncio.run(bench.stream())
        with subprocess.Popen(bench.backup("archive", "--to", str(work / "backups"))) as archiver:
            try:
                asyncio.run(bench.archive(work / "backups", archiver.pid))
            finally:
                archiver.terminate()


if __name__ == "__main__":
    main()
