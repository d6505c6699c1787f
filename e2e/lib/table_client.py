"""Writers race for conditional writes and counters through boto3. On SIGUSR1 they stop, and the table is checked.

The SDK's retries are off, so each call is one write: acknowledged, refused by its condition, or of unknown outcome.
The last line of the log is the verdict.

On SIGUSR2 a second round begins. Its writers keep their connections, and none of their writes may fail.
"""

import itertools
import os
import signal
import threading
import time
import traceback
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor

import boto3
from botocore import exceptions
from botocore.config import Config

WRITERS = 3
STEADY_WRITERS = 10
COUNTERS = 16
TABLE = "e2e"


def connect(attempts):
    config = Config(connect_timeout=2, read_timeout=15, retries={"mode": "standard", "total_max_attempts": attempts})
    return boto3.client("dynamodb", endpoint_url=os.environ["AWS_ENDPOINT_URL_DYNAMODB"], config=config)


once, patient = connect(1), connect(10)
# Each write has its own connection. Otherwise all might go to a node that is never killed.
once.meta.events.register("before-send", lambda request, **_: request.headers.update(Connection="close"))
stop, second_round = threading.Event(), threading.Event()
# (key, outcome, value). The value is the writer of a claim, or a counter's value after the write.
history = []
# Why the outcomes are unknown.
errors = []


def item(key):
    return {"TableName": TABLE, "Key": {"id": {"S": key}}}


def read(key):
    found = patient.get_item(**item(key), ConsistentRead=True).get("Item")
    return int(found["n"]["N"]) if found else 0


def write(key, update, value, db=once, **condition):
    values = {":n": {"N": str(value)}}
    try:
        answer = db.update_item(
            **item(key), UpdateExpression=update, ExpressionAttributeValues=values, ReturnValues="ALL_NEW", **condition
        )
        outcome, value = "acknowledged", int(answer["Attributes"]["n"]["N"])
    except db.exceptions.ConditionalCheckFailedException:
        outcome = "refused"
    except exceptions.ClientError as error:
        is_throttled = error.response["Error"]["Code"] == "ThrottlingException"
        if error.response["ResponseMetadata"]["HTTPStatusCode"] < 500 and not is_throttled:
            raise
        outcome = "unknown"
        errors.append(repr(error))
    except (exceptions.ConnectionError, exceptions.HTTPClientError) as error:
        outcome = "unknown"
        errors.append(repr(error))
    history.append((key, outcome, value))


def run(writer):
    for turn in itertools.count():
        write(f"claim-{turn}", "SET n = :n", writer, ConditionExpression="attribute_not_exists(n)")
        write(f"added-{turn % COUNTERS}", "ADD n :n", 1)
        key = f"swapped-{turn % COUNTERS}"
        write(key, "SET n = :n", read(key) + 1, ConditionExpression="attribute_not_exists(n) OR n < :n")
        if stop.wait(0.1):
            return


def run_steadily(db):
    for turn in itertools.count():
        write(f"added-{turn % COUNTERS}", "ADD n :n", 1, db)
        if stop.wait(0.5):
            return


def is_right(key, stored, acknowledged=(), refused=(), unknown=()):
    if key.startswith("claim"):
        if acknowledged:
            return acknowledged == [stored]
        return stored in unknown or (stored == 0 and not refused)
    # A counter never has the same value twice, and each step is some writer's.
    is_unique = len(set(acknowledged)) == len(acknowledged)
    return is_unique and max([0, *acknowledged, *refused]) <= stored <= len(acknowledged) + len(unknown)


def check():
    by_key = defaultdict(lambda: defaultdict(list))
    for key, outcome, value in history:
        by_key[key][outcome].append(value)
    for key, writes in by_key.items():
        stored = read(key)
        assert is_right(key, stored, **writes), f"{key} is {stored} after {dict(writes)}"
    outcomes = Counter(outcome for _, outcome, _ in history)
    assert outcomes["refused"], "no condition ever failed"
    return f"{len(by_key)} items, writes {dict(outcomes)}"


def until_stopped(work, arguments):
    with ThreadPoolExecutor(len(arguments)) as pool:
        writers = [pool.submit(work, argument) for argument in arguments]
        while not any(writer.done() for writer in writers):
            print(sum(outcome == "acknowledged" for _, outcome, _ in history), "writes,", len(history), "sent")
            time.sleep(2)
        stop.set()
    for writer in writers:
        writer.result()


def race():
    try:
        patient.create_table(
            TableName=TABLE,
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        )
    except patient.exceptions.ResourceInUseException:
        print("an attempt without an answer has created the table")
    until_stopped(run, range(1, WRITERS + 1))
    return check()


def keep_connections():
    second_round.wait()
    stop.clear()
    errors.clear()
    until_stopped(run_steadily, [connect(1) for _ in range(STEADY_WRITERS)])
    assert not errors, f"{len(errors)} writes have failed: {errors[:5]}"
    return check()


signal.signal(signal.SIGUSR1, lambda *_: stop.set())
signal.signal(signal.SIGUSR2, lambda *_: second_round.set())
for play in [race, keep_connections]:
    try:
        print("verdict: good,", play())
    except Exception as error:
        print(f"{traceback.format_exc()}verdict: BAD, {error!r}")
# Kubernetes would restart a container that ends.
threading.Event().wait()
