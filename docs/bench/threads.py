#!/usr/bin/env python3
"""Measures which share of a node's CPU its busiest thread takes at full load, and prints a line of JSON for each load.

    cargo build --profile dist -p dynamo-cli
    docs/bench/threads.py [--threads 8] [--seconds 20] [--dynamo PROGRAM]

A node can't use more cores than the inverse of that share. The three nodes are set up as for a machine with THREADS
cores, whatever this one has. It needs Linux.
"""

import argparse
import json
import os
import tempfile
from collections import Counter
from contextlib import suppress
from pathlib import Path

from backup import PORT, background, run, until
from features import Json

LOADS = [("siblings", 32), ("siblings", 256), ("table", 32), ("table", 256)]  # a bucket's mode, and clients


def thread_ns(pid: int) -> Counter[tuple[str, str]]:
    """The CPU time of each thread, by name and id."""
    times: Counter[tuple[str, str]] = Counter()
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(OSError):  # The thread has just ended.
            name = (thread / "comm").read_text().strip()
            times[name, thread.name] = int((thread / "schedstat").read_text().split()[0])
    return times


def measure(chosen: argparse.Namespace, pids: list[int], mode: str, clients: int) -> Json:
    run(chosen.dynamo, "bucket", "create", "load", "--mode", mode)
    bench = [chosen.dynamo, "bench", "--bucket", "load", "--keys", chosen.keys, "--concurrency", clients, "-o", "json"]
    run(*bench, "--warmup", "0s", "--duration", "1s")
    before = [thread_ns(pid) for pid in pids]
    found = json.loads(run(*bench, "--warmup", "0s", "--duration", f"{chosen.seconds}s", "--no-preload"))
    used = [thread_ns(pid) - earlier for pid, earlier in zip(pids, before)]
    percent, name = max((100 * ns / node.total(), name) for node in used for (name, _), ns in node.items())
    row: Json = {"mode": mode, "clients": clients, "threads": chosen.threads, "errors": found["errors"]}
    return row | {"ops_per_s": round(found["all"]["ops_per_s"]), "busiest": name, "busiest_percent": round(percent, 1)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--dynamo", default=os.environ.get("CARGO_TARGET_DIR", "target") + "/dist/dynamo")
    parser.add_argument("--threads", type=int, default=8)
    parser.add_argument("--seconds", type=int, default=20)
    parser.add_argument("--keys", type=int, default=100_000)
    chosen = parser.parse_args()
    for mode, clients in LOADS:
        with tempfile.TemporaryDirectory(prefix="dynamo-bench-threads-") as work:
            listing = Path(work, "cluster", "cluster.json")
            start = [chosen.dynamo, "local", "--nodes", 3, "--dir", listing.parent, "--port", PORT]
            with background(*start, "--set", f"runtime.threads={chosen.threads}") as local:
                until(local, listing.exists)
                pids = [node["pid"] for node in json.loads(listing.read_text())["nodes"]]
                print(json.dumps(measure(chosen, pids, mode, clients)), flush=True)


if __name__ == "__main__":
    main()
