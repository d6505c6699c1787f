"""Sets, maps and counters through the command line and HTTP, and in backups and exports."""

import json
from concurrent.futures import ThreadPoolExecutor

from support import FILES, dynamo, local, until
from web import ask, buckets, exchange, url

MODES = ["set", "map", "counter"]


def update(bucket, *words, key="k", **expected):
    return dynamo("update", key, "--bucket", bucket, *words, **expected)


def get(bucket, *words, key="k", **expected):
    return dynamo("get", key, "--bucket", bucket, *words, **expected)


def commands():
    buckets(*MODES)
    dynamo("bucket", "create", "set", "--mode=map", code=2, says="(set, R majority")
    nothing = json.loads(get("set", "-o=json", code=1))["context"]
    update("set", "--add=a", "--add=b", "--add=two\nlines")
    update("set", "--clear", "--context", nothing)
    context = json.loads(get("set", "-o=json"))["context"]
    update("set", "--add=a", "--explain", says="The request went to")
    update("set", "--remove=a", "--remove=b", "--context", context)
    assert ask("GET", url("set"))["set"] == ["a", "two\nlines"] and get("set").count("\n") == 2
    dynamo("delete", "k", "--bucket=set", "--context", context)
    assert get("set", "--explain", says="The request went to") == "a\n"
    dynamo("delete", "k", "--bucket=set")
    dynamo("delete", "k", "--bucket=set", code=1)
    assert dynamo("list", "--bucket=set") == ""

    update("map", "--put=a=b=c", "--put=large=" + "x" * 100_000)
    update("map", "--remove=large", "--put=empty=")
    assert get("map") == "a=b=c\nempty=\n"
    update("map", "--put=a", code=2, says="NAME=VALUE")
    dynamo("put", "k", "v", "--bucket=map", code=2, says="dynamo update")

    # One of the four nodes is no home, and forwards.
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: ask("POST", url("counter"), {"increment": 1}, node=number % 4), range(200)))
    update("counter", "--increment", "-200")
    assert get("counter") == "0\n"
    for node in range(4):
        ask("POST", url("set"), {"add": [node], "remove": [node - 1]}, node=node)
    assert get("set") == "3\n"

    cart = ["alice", "book", "--bucket=map"]
    assert dynamo("cart", "add", *cart, "-q2") == dynamo("cart", "add", *cart) == "alice: 2 x book\n"
    assert json.loads(dynamo("cart", "show", "alice", "--bucket=map", "-o=json"))["quantities"] == {"book": 2}
    assert dynamo("cart", "remove", *cart) == "alice: empty\n"
    dynamo("cart", "remove", *cart, code=1)
    dynamo("cart", "add", "alice", "book", "-q2", code=2, says="--mode map")
    dynamo("cart", "add", "alice", "book", "--bucket=set", code=2, says="needs a map")


def apart():
    """Each of two nodes fills the keys up to their limits while the other one is dead. The merges survive copies."""
    buckets(*MODES)
    ask("POST", url("map") + "?w=2", {"put": {"pen": 1}})
    for node, mine, other in [(0, "a", "node-2"), (1, "b", "node-1")]:
        local("kill-node", other)
        if node:
            local("restart-node", "node-2")
            until("it serves", lambda: exchange("GET", url("map") + "?r=1", node=1)[0] == 200)
        ask("POST", url("set") + "?w=1", {"add": [mine, {"base64": f"/{mine}A="}]}, node=node)
        ask("POST", url("map") + "?w=1&r=1", {"put": {mine: mine * 90}, "remove": ["pen"][node:]}, node=node)
        ask("POST", url("counter") + "?w=1", {"increment": 2**63 - 1}, node=node)
    local("restart-node", "node-1")
    merged = {
        "set": ["a", "b", {"base64": "/aA="}, {"base64": "/bA="}],
        "map": {"a": "a" * 90, "b": "b" * 90},
        "counter": str(2**64 - 2),
    }

    def values(prefix="", node=0):
        return {mode: exchange("GET", url(prefix + mode) + "?r=2", node=node)[1].get(mode) for mode in MODES}

    until("both nodes have the merge", lambda: values() == values(node=1) == merged)
    dynamo("backup", "create", "--to", FILES / "backups")
    for mode in MODES:
        dynamo("export", FILES / mode, "--bucket", mode)
        assert json.loads((FILES / mode).read_text().splitlines()[1]) == {"key": "k", mode: merged[mode]}
        for flags in [[], [], ["--winner=file"]]:
            dynamo("import", FILES / mode, "--bucket", f"copied-{mode}", *flags)
    assert values("copied-") == merged
    for bucket in ["default", "set"]:
        dynamo("import", FILES / "map", "--bucket", bucket, code=2, says="it is a map")

    update("counter", "--increment=-1")
    dynamo("delete", "--prefix=k", "--bucket=set", "--yes")
    dynamo("bucket", "delete", "map", "--yes")
    assert values() == {"set": [], "map": None, "counter": str(2**64 - 3)}
    dynamo("backup", "restore", "--from", FILES / "backups", "--winner=backup", "--yes")
    assert values() == merged
