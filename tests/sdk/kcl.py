"""Two workers of the Kinesis Client Library. tests/clients/main.rs has compiled their program into FILES."""

import json
from contextlib import ExitStack

from streams import STREAM, THINGS, check_replay, shards, writers
from support import FILES, NODES, client, create, key, local, running, until

JAVA = ["java", "-Xmx200m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", "lib/*:.", "Consumer"]


def seen():
    """The workers' lines so far, each as a name and a record."""
    lines = (FILES / "seen").read_text().split("\n")[:-1]
    return [(name, json.loads(record)) for name, _, record in (line.partition(" ") for line in lines)]


def workers():
    db, acknowledged = client(), []
    create(db, **STREAM)
    arn = db.describe_table(**THINGS)["Table"]["LatestStreamArn"]

    def catches_up(worker=None):
        """Waits until a worker has read a write that begins now."""
        value = {"N": str(-len(acknowledged))}
        client(2).put_item(**THINGS, Item={**key("mark"), "v": value})
        acknowledged.append(value["N"])

        def has_read():
            own = (record["dynamodb"] for name, record in seen() if worker in [None, name])
            return any(change.get("NewImage", {}).get("v") == value for change in own)

        until(f"the worker {worker} catches up", has_read)

    with ExitStack() as stack, open(FILES / "seen", "a") as out:
        for name, node in zip(["node-1", "node-2"], NODES, strict=False):
            stack.enter_context(running(*JAVA, name, node["dynamodb"], arn, stdout=out, cwd=FILES))
        with writers(acknowledged) as go_on:
            go_on()
            catches_up()
            # Each worker knows one node, so it loses its leases with that node.
            for dead, alive in [("node-1", "node-2"), ("node-2", "node-1")]:
                local("kill-node", dead)
                go_on()
                catches_up(alive)
                local("restart-node", dead)
                go_on()
            until("shards have rolled over", lambda: len(shards(arn)) > 3)
        db.update_table(**THINGS, StreamSpecification={"StreamEnabled": False})

        def has_read_all():
            ends = [shard["SequenceNumberRange"].get("EndingSequenceNumber") for shard in shards(arn)]
            read = {record["dynamodb"]["SequenceNumber"] for _, record in seen()}
            return all(end and (end in read or end.endswith("0" * 20)) for end in ends)

        until("the workers have read all shards", has_read_all)
    # The library repeats the records behind a lost lease's last checkpoint.
    records = {record["eventID"]: record for _, record in seen()}
    check_replay(records.values(), acknowledged)
    print(f"{len(records)} records of {len(shards(arn))} shards, {len(seen()) - len(records)} repeated by the library")
