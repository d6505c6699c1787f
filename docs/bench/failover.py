#!/usr/bin/env python3
"""Measures how long writes to a table pause when one node of three is killed, stands still, or is stopped in order.

    cargo build --profile dist -p dynamo-cli
    docs/bench/failover.py [--rounds 5] [--dynamo PROGRAM]

Each of 24 writers puts its own key through node-1, and rests 20 ms after each answer. Then node-3 gets a signal. The
pause is the longest time between two acknowledged writes of one key. The row "nothing" shows the machine's noise.
"""
import argparse, asyncio, json, os, pathlib, signal, statistics, struct, subprocess, tempfile, time

FAULTS = {"nothing": 0, "kill -9": signal.SIGKILL, "SIGSTOP": signal.SIGSTOP, "SIGTERM": signal.SIGTERM}
WRITERS, REST_S, SETTLE_S, WATCH_S, PORT = 24, 0.02, 3, 4, 7700
PUT = 3  # the field of SessionRequest and of SessionResponse


def field(number, data):
    """A field of a protocol buffer, with fewer than 128 bytes."""
    return bytes([number << 3 | 2, len(data)]) + data


async def ask(reader, writer, message):
    """Sends a frame, and returns the next one (docs/internals/PROTOCOL.md, "Frames")."""
    writer.write(struct.pack("<I", len(message) + 1) + message)
    (length,) = struct.unpack("<I", await reader.readexactly(4))
    return await reader.readexactly(length - 1)


async def write(key, fault_at):
    """Returns the longest pause that ended after the fault, and the number of failed writes."""
    reader, writer = await asyncio.open_connection("127.0.0.1", PORT)
    writer.write(b"DYNAMO\x00\x01")
    await ask(reader, writer, field(1, b"/dynamo.v1.Kv/Session"))
    put = field(PUT, field(1, b"bench") + field(2, key) + field(3, b"x" * 64))
    last, pause, failed = time.monotonic(), 0, 0
    while last < fault_at + WATCH_S:
        written = (await ask(reader, writer, put))[0] >> 3 == PUT
        now = time.monotonic()
        if now > fault_at:
            pause, failed = max(pause, now - last), failed + (not written)
        last = now if written else last
        await asyncio.sleep(REST_S)
    writer.close()
    return pause, failed


async def measure(pid, fault):
    fault_at = time.monotonic() + SETTLE_S
    asyncio.get_running_loop().call_later(SETTLE_S, os.kill, pid, fault)
    writers = asyncio.gather(*(write(b"key-%d" % number, fault_at) for number in range(WRITERS)))
    try:
        pauses, failed = zip(*await asyncio.wait_for(writers, 60))
    finally:
        if fault == signal.SIGSTOP:
            os.kill(pid, signal.SIGCONT)
    return max(pauses), sum(failed)


def run(dynamo, fault):
    with tempfile.TemporaryDirectory() as work:
        listing = pathlib.Path(work, "cluster", "cluster.json")
        start = [dynamo, "local", "--nodes", "3", "--zones", "3", "--dir", listing.parent, "--port", str(PORT)]
        local = subprocess.Popen(start, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            while not listing.exists():
                assert local.poll() is None, "the cluster did not start"
                time.sleep(0.1)
            create = [dynamo, "bucket", "create", "bench", "--mode", "table", "--endpoint", f"127.0.0.1:{PORT}"]
            subprocess.run(create, check=True, stdout=subprocess.DEVNULL)
            return asyncio.run(measure(json.loads(listing.read_text())["nodes"][2]["pid"], fault))
        finally:
            local.send_signal(signal.SIGINT)
            local.wait()


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--rounds", type=int, default=5)
    arguments.add_argument("--dynamo", default=os.environ.get("CARGO_TARGET_DIR", "target") + "/dist/dynamo")
    chosen = arguments.parse_args()
    print("| fault | median pause | longest pause | failed writes in all rounds |\n| --- | ---: | ---: | ---: |")
    for name, fault in FAULTS.items():
        pauses, failed = zip(*(run(chosen.dynamo, fault) for _ in range(chosen.rounds)))
        print(f"| {name} | {statistics.median(pauses):.2f} s | {max(pauses):.2f} s | {sum(failed)} |", flush=True)
    print(f"\n{os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
