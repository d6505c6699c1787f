"""The limits of keys and tables, as boto3 sees them. The crate `admission` tests how exactly they hold."""

import itertools
import time

from access import becomes, save, section, user
from botocore.exceptions import ClientError
from support import create, expect, key

UNITS = 5


def flood(clients, table):
    """Writes until 100 calls are refused. Returns the last refusal."""
    began, written, refusals = time.monotonic(), 0, []
    for number, db in enumerate(itertools.cycle(clients)):
        try:
            db.put_item(TableName=table, Item=key(number))
            written += 1
        except ClientError as error:
            refusals.append(error.response)
        if len(refusals) == 100:
            break
    # Each node may allow a burst before it has heard of the others.
    nodes = len({db.meta.endpoint_url for db in clients})
    assert UNITS <= written <= UNITS * (time.monotonic() - began + nodes) + nodes, written
    assert user("admin").scan(TableName=table, ConsistentRead=True)["Count"] == written
    return refusals[-1]


def keys_and_tables():
    grant = f"write = *\ngrant_prefix = team-\ngrant_write_units = {UNITS}"
    team = [f"member{number}" for number in range(6)]
    members = "".join(section(name, grant) for name in team)
    save("keys", section("admin") + section("job", f"write = *\nwrite_units = {UNITS}") + members)
    for node in range(3):
        becomes("ok", user("job", node=node))
    admin = user("admin")
    for nodes in [range(3), range(1)]:
        limited, free = f"limited-{len(nodes)}", f"free-{len(nodes)}"
        create(admin, limited, OnDemandThroughput={"MaxWriteRequestUnits": UNITS})
        create(admin, free)
        refusal = flood([user("admin", node=node, attempts=1) for node in nodes], limited)
        assert refusal["Error"]["Code"] == "ThrottlingException", refusal
        assert refusal["throttlingReasons"][0]["reason"] == "TableWriteMaxOnDemandThroughputExceeded", refusal
        refusal = flood([user("job", node=node, attempts=1) for node in nodes], free)
        assert refusal["Error"]["Code"] == "RequestLimitExceeded", refusal
        assert refusal["ThrottlingReasons"][0]["resource"].endswith(f"table/{free}"), refusal
        expect("ok", user("admin", attempts=1).put_item, TableName=free, Item=key())
        expect("ok", user("job").put_item, TableName=free, Item=key())

    create(admin, "team-things")
    refusal = flood([user(name, attempts=1) for name in team], "team-things")
    assert refusal["Error"]["Code"] == "RequestLimitExceeded", refusal
