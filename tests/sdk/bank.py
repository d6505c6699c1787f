"""Transfers over two tables, and what a restore of them must have. The scenario 27 in e2e/ uses this, too."""

import random
import threading
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

from botocore.exceptions import BotoCoreError, ClientError

TABLES = ["accounts", "receipts"]
ACCOUNTS = [f"account-{number}" for number in range(12)]
# A leader reads its two clocks one after the other, and a busy machine may pause it in between.
CLOCK_ERROR_S = 0.1


class Bank:
    def __init__(self, clients):
        self.clients = clients
        # For each transfer: when it was sent, and when it was acknowledged.
        self.sent, self.acknowledged = {}, {}

    def open(self, db):
        for table in TABLES:
            with suppress(db.exceptions.ResourceInUseException):
                db.create_table(
                    TableName=table,
                    KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
                    AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
                    BillingMode="PAY_PER_REQUEST",
                )

    def transfer(self):
        name, (payer, payee), amount = uuid.uuid4().hex, random.sample(ACCOUNTS, 2), random.randrange(1, 100)
        receipt = {"id": {"S": name}, "payer": {"S": payer}, "payee": {"S": payee}, "amount": {"N": str(amount)}}
        writes = [{"Put": {"TableName": "receipts", "Item": receipt}}]
        for account, step in [(payer, -amount), (payee, amount)]:
            update = {"UpdateExpression": "ADD balance :n", "ExpressionAttributeValues": {":n": {"N": str(step)}}}
            writes.append({"Update": {"TableName": "accounts", "Key": {"id": {"S": account}}, **update}})
        self.sent[name] = time.time()
        with suppress(BotoCoreError, ClientError):
            random.choice(self.clients).transact_write_items(TransactItems=writes)
            self.acknowledged[name] = time.time()

    @contextmanager
    def transfers(self):
        done = threading.Event()

        def work():
            while not done.wait(0.02):
                self.transfer()

        with ThreadPoolExecutor(3) as pool:
            workers = [pool.submit(work) for _ in range(3)]
            try:
                yield
            finally:
                done.set()
        for worker in workers:
            worker.result()

    def check(self, db, at, tables=TABLES):
        """The tables must be those of the time `at`. Returns their number of transfers."""
        scan = db.get_paginator("scan").paginate
        accounts, receipts = (scan(TableName=name, ConsistentRead=True).build_full_result()["Items"] for name in tables)
        sums = Counter()
        for receipt in receipts:
            sums[receipt["payer"]["S"]] -= int(receipt["amount"]["N"])
            sums[receipt["payee"]["S"]] += int(receipt["amount"]["N"])
        balances = {account["id"]["S"]: int(account["balance"]["N"]) for account in accounts}
        assert balances == dict(sums), f"half a transfer: the receipts give {sums}, not {balances}"
        names = {receipt["id"]["S"] for receipt in receipts}
        lost = {name for name, when in self.acknowledged.items() if when < at - CLOCK_ERROR_S} - names
        assert not lost, f"{len(lost)} acknowledged transfers are missing at {at}"
        early = [self.sent[name] for name in names if self.sent[name] > at + CLOCK_ERROR_S]
        assert not early, f"the restore to {at} has transfers that were sent at {early}"
        return len(names)
