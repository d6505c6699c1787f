"""Streams through boto3 and `dynamo watch`."""

import itertools
import json
import os
import random
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from support import CLUSTER, FILES, client, create, dynamo, key, local, outcome, running, until

THINGS = {"TableName": "things"}
STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}
WATCH = ["watch", "--table", "things", "--from", "oldest", "--resume", FILES / "position"]


@contextmanager
def writers(acknowledged):
    """Writes through three nodes, and notes the value of each acknowledged put. Yields a wait for further ones."""
    done, numbers = threading.Event(), itertools.count()

    def work(db):
        while not done.wait(0.01):
            item, value = key(random.randrange(40)), str(next(numbers))
            if random.random() < 0.2:
                outcome(db.delete_item, **THINGS, Key=item)
            elif outcome(db.put_item, **THINGS, Item={**item, "v": {"N": value}}) == "ok":
                acknowledged.append(value)

    def go_on():
        start = len(acknowledged)
        until("writes succeed", lambda: len(acknowledged) >= start + 100)

    with ThreadPoolExecutor(3) as pool:
        workers = [pool.submit(work, client(node, attempts=1)) for node in range(3)]
        try:
            yield go_on
        finally:
            done.set()
    for worker in workers:
        worker.result()


def shards(arn):
    streams, found, after = client(service="dynamodbstreams"), [], {}
    while True:
        page = streams.describe_stream(StreamArn=arn, Limit=3, **after)["StreamDescription"]
        found += page["Shards"]
        if "LastEvaluatedShardId" not in page:
            return found
        after = {"ExclusiveStartShardId": page["LastEvaluatedShardId"]}


def read_ended(arn):
    """All records of a stream that is switched off."""
    streams, records = client(service="dynamodbstreams"), []
    until("the stream ends", lambda: "DISABLED" in streams.describe_stream(StreamArn=arn)["StreamDescription"].values())
    for shard in shards(arn):
        place = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
        page = {"NextShardIterator": streams.get_shard_iterator(**place)["ShardIterator"]}
        while "NextShardIterator" in page:
            page = streams.get_records(ShardIterator=page["NextShardIterator"], Limit=50)
            records += page["Records"]
    return records


def check_replay(records, acknowledged):
    """Each record continues its item's last one, and all of them together give the table."""
    items, values = {}, set()
    for change in (record["dynamodb"] for record in records):
        name = change["Keys"]["p"]["S"]
        assert items.pop(name, None) == change.get("OldImage"), change
        if "NewImage" in change:
            items[name] = change["NewImage"]
            values.add(change["NewImage"]["v"]["N"])
    assert values >= set(acknowledged), set(acknowledged) - values
    assert items == {item["p"]["S"]: item for item in client().scan(**THINGS, ConsistentRead=True)["Items"]}


def crashes():
    db, acknowledged = client(), []
    create(db, **STREAM)
    arn = db.describe_table(**THINGS)["Table"]["LatestStreamArn"]
    with writers(acknowledged) as go_on, open(FILES / "printed", "w") as printed:
        for command in ["kill-node", "restart-node"]:
            with running(os.environ["DYNAMO"], *WATCH, stdout=printed):
                go_on()
                local(command, "node-2")
                go_on()
            # A kill may cut a line.
            print(file=printed, flush=True)
        local("kill-node", "node-3")
        go_on()
        shutil.rmtree(CLUSTER / "nodes/node-3/data")
        local("restart-node", "node-3")
        go_on()
        local("add-node")
        go_on()
    db.update_table(**THINGS, StreamSpecification={"StreamEnabled": False})
    records = read_ended(arn)
    check_replay(records, acknowledged)
    assert len(shards(arn)) > 1

    lines = ((FILES / "printed").read_text() + dynamo(*WATCH, code=1, says="has ended")).splitlines()
    whole = [json.loads(line) for line in lines if line and line.count("{") == line.count("}")]
    watched = {record["eventID"]: record for record in whole}
    assert list(watched) == [record["eventID"] for record in records], (len(watched), len(records))


def watching():
    db = client()
    dynamo(*WATCH, code=1, says="things not found")
    create(db)
    dynamo(*WATCH, code=2, says="has no stream")
    db.update_table(**THINGS, **STREAM)
    db.put_item(**THINGS, Item=key("first"))
    found = []
    until("the record is there", lambda: found.extend(dynamo(*WATCH, "--until-idle").splitlines()) or found)
    assert [json.loads(line)["dynamodb"]["NewImage"] for line in found] == [key("first")]

    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with running(os.environ["DYNAMO"], *WATCH[:3], **pipes) as watch:
        assert "not the access key" in watch.stderr.readline()
        assert "watching the table things" in watch.stderr.readline()
        db.delete_item(**THINGS, Key=key("first"))
        assert json.loads(watch.stdout.readline())["eventName"] == "REMOVE"
        watch.terminate()
        assert (watch.wait(), watch.stdout.read()) == (0, "")
    assert [json.loads(line)["eventName"] for line in dynamo(*WATCH, "--until-idle").splitlines()] == ["REMOVE"]
    assert dynamo(*WATCH, "--until-idle") == ""

    dynamo("watch", "--table", "others", *WATCH[3:], code=2, says="belongs to the table things")
    (FILES / "position").write_text("{")
    dynamo(*WATCH, code=2, says="position")
