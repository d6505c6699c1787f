"""Transfers run until SIGUSR1. Then a table is deleted, and the API restores both tables to the second before.

The log counts the transfers. Its last line is the verdict.
"""

import os
import signal
import threading
import time
import traceback
from datetime import UTC, datetime

import boto3
from bank import TABLES, Bank
from botocore.config import Config


def connect(attempts):
    config = Config(connect_timeout=1, read_timeout=6, retries={"mode": "standard", "total_max_attempts": attempts})
    return boto3.client("dynamodb", endpoint_url=os.environ["AWS_ENDPOINT_URL_DYNAMODB"], config=config)


def restore(db, table, at):
    while True:
        try:
            db.restore_table_to_point_in_time(SourceTableName=table, TargetTableName=f"old-{table}", RestoreDateTime=at)
            break
        except db.exceptions.InvalidRestoreTimeException as error:
            print("waiting:", error)
            time.sleep(1)
    db.get_waiter("table_exists").wait(TableName=f"old-{table}", WaiterConfig={"Delay": 1, "MaxAttempts": 120})
    return f"old-{table}"


def play():
    db, bank = connect(10), Bank([connect(1) for _ in range(3)])
    bank.open(db)
    with bank.transfers():
        while not stop.wait(1):
            print(len(bank.acknowledged), "transfers")
        before = int(time.time())
        db.delete_table(TableName="accounts")
    transfers = bank.check(db, before, [restore(db, table, before) for table in TABLES])
    return f"{transfers} transfers at {datetime.fromtimestamp(before, UTC):%Y-%m-%dT%H:%M:%SZ}"


stop = threading.Event()
signal.signal(signal.SIGUSR1, lambda *_: stop.set())
try:
    print("verdict: good,", play())
except Exception as error:  # noqa: BLE001  # each error is a verdict
    print(f"{traceback.format_exc()}verdict: BAD, {error!r}")
# Kubernetes would restart a container that ends.
threading.Event().wait()
