"""The writes of features.py for three members of etcd: Put, and Txn with 2 and 10 puts. It needs grpcio."""

import asyncio
import itertools
import os
import subprocess
import time
from pathlib import Path

import grpc

CLUSTER = Path(__file__).with_name("peers") / "etcd" / "cluster.sh"


def cluster(command: str) -> str:
    return subprocess.run([CLUSTER, command], check=True, stdout=subprocess.PIPE, text=True).stdout


def field(number: int, payload: bytes) -> bytes:
    """A field of a protocol buffer, with fewer than 16,384 bytes."""
    length = len(payload)
    return bytes([number << 3 | 2, *([length] if length < 128 else [length & 127 | 128, length >> 7])]) + payload


def put() -> bytes:
    return field(1, os.urandom(8).hex().encode()) + field(2, os.urandom(500).hex().encode())


async def write(writers: int, seconds: float, together: int) -> int:
    """Puts new keys as fast as possible, alone or in transactions. Returns how many."""
    until, numbers = time.monotonic() + seconds, itertools.count()
    options = [("grpc.enable_http_proxy", 0)]
    channels = [grpc.aio.insecure_channel(f"127.0.0.{member}:2379", options) for member in (1, 2, 3)]

    async def writer(channel: grpc.aio.Channel) -> None:
        call = channel.unary_unary("/etcdserverpb.KV/" + ("Put" if together == 1 else "Txn"))
        while time.monotonic() < until:
            next(numbers)
            # TxnRequest.success, and in it RequestOp.request_put.
            await call(put() if together == 1 else b"".join(field(2, field(2, put())) for _ in range(together)))

    await asyncio.gather(*(writer(channels[at % 3]) for at in range(writers)))
    await asyncio.gather(*(channel.close() for channel in channels))
    return next(numbers) * together
