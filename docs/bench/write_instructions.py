#!/usr/bin/env python3
"""Counts the instructions of a PutItem to a table without indexes, for several builds of the node.

    cargo build --release -p dynamo-node
    docs/bench/write_instructions.py BEFORE/dynamo-node AFTER/dynamo-node [--writes 2000] [--rounds 2]

Three nodes run under callgrind, and one client puts new items of 1 KiB. The count covers all their threads, without
the kernel. What the nodes do while they are idle for as long is taken off. It needs valgrind.
"""

import argparse
import asyncio
import json
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

from features import KEYS, PORT, Connection, attributes, item

NODES = range(3)


def start(program: list[str], work: Path, at: int, partitions: int) -> "subprocess.Popen[bytes]":
    members = [{"name": f"n{its}", "zone": f"z{its}", "address": f"127.0.0.1:{PORT + 1000 + its}"} for its in NODES]
    offsets = {"client_listen": 0, "peer_listen": 1000, "http_listen": 2000}
    ports = {name: f"127.0.0.1:{PORT + offset + at}" for name, offset in offsets.items()}
    config = {
        "cluster": {"name": "bench", "secret": "0" * 32, "partitions": partitions, "members": members},
        "node": {"name": f"n{at}", "zone": f"z{at}", "data_dir": str(work / f"n{at}")} | ports,
        "dynamodb": {"listen": f"127.0.0.1:{PORT + 10 + at}", "auth": "none"},
        "runtime": {"threads": 1},
        "log": {"level": "error"},
        "tls": {"mode": "plaintext"},
    }
    (work / f"n{at}.yaml").write_text(json.dumps(config))
    return subprocess.Popen([*program, "--config", str(work / f"n{at}.yaml")])


def wait_until_ready(nodes: "list[subprocess.Popen[bytes]]") -> None:
    for at, node in enumerate(nodes):
        while True:
            assert node.poll() is None, "a node has not started"
            try:
                urllib.request.urlopen(f"http://127.0.0.1:{PORT + 2000 + at}/readyz").close()
                break
            except (urllib.error.URLError, ConnectionError):
                time.sleep(0.2)


def counted(nodes: "list[subprocess.Popen[bytes]]", work: Path) -> int:
    """The instructions since the last call."""
    pids = [str(node.pid) for node in nodes]
    subprocess.run(["callgrind_control", "--dump", *pids], check=True, capture_output=True)
    total = 0
    for dump in work.glob("out.*.*"):
        total += int(dump.read_text().rpartition("totals:")[2].split()[0])
        dump.unlink()
    return total


async def measure(nodes: "list[subprocess.Popen[bytes]]", work: Path, writes: int) -> float:
    connection = Connection({"dynamodb": f":{PORT + 10}"})
    table = {"TableName": "plain", "AttributeDefinitions": attributes("p")} | KEYS
    await connection.call("CreateTable", json.dumps(table))
    # The first pass elects the leaders, and lets valgrind translate the code.
    for count in [writes // 4, writes]:
        counted(nodes, work)
        began = time.monotonic()
        for _ in range(count):
            await connection.call("PutItem", f'{{"TableName":"plain",{item()}}}')
    busy, busy_s = counted(nodes, work), time.monotonic() - began
    began = time.monotonic()
    await asyncio.sleep(6)
    idle, idle_s = counted(nodes, work), time.monotonic() - began
    connection.close()
    return (busy - idle * busy_s / idle_s) / writes


def run(program: str, writes: int) -> float:
    with tempfile.TemporaryDirectory() as work:
        valgrind = ["valgrind", "--quiet", "--tool=callgrind", f"--callgrind-out-file={work}/out.%p", program]
        nodes = [start(valgrind, Path(work), at, partitions=16) for at in NODES]
        try:
            wait_until_ready(nodes)
            return asyncio.run(measure(nodes, Path(work), writes))
        finally:
            for node in nodes:
                node.kill()
                node.wait()


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("programs", nargs="+")
    arguments.add_argument("--writes", type=int, default=2000)
    arguments.add_argument("--rounds", type=int, default=2)
    chosen = arguments.parse_args()
    for program in chosen.programs * chosen.rounds:
        print(f"{program}: {run(program, chosen.writes):,.0f} instructions for a write", flush=True)


if __name__ == "__main__":
    main()
