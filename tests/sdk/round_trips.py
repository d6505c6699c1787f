"""Takes seeded random items through each pair of the command's outputs and inputs."""

import os
import random
import subprocess

from support import FILES, NODES, client, dynamo

TEXTS = ["", " ", "a", "+47", "=1", "'x", "'=1", "007", "true", "null", "[1]", 'a,"b"\r\n', "é😀", "\x1b", "\t"]
NAMES = ["a", "b c", "S", "N", "$set", "$binary", "Item", "Items", "type", "data", "-x", "key", "n (N)", "ID"]
NUMBERS = ["0", "-1", "1.5", "1234.567", "9" * 38, "1E-130", "1E+100"]
SELECT = ["sql", "SELECT * FROM source"]
# Each with the ending of its file, and whether it has to keep every item.
OUTPUTS = [
    (["export", "--table=source"], "jsonl", True),
    ([*SELECT, "-o=json", "--typed"], "json", True),
    ([*SELECT, "-o=json"], "json", False),
    ([*SELECT, "-o=csv"], "csv", False),
    (["get", "--table=source", "--typed", "--", "KEY"], "json", True),
    (["get", "--table=source", "--", "KEY"], "json", False),
]


def members(chance, depth):
    return {name: value(chance, depth + 1) for name in chance.sample(NAMES, chance.choice([0, 1, 1, 1, 2]))}


def value(chance, depth):
    makers = {
        "S": lambda: chance.choice(TEXTS),
        "N": lambda: chance.choice(NUMBERS),
        "B": lambda: chance.randbytes(chance.randrange(4)),
        "BOOL": lambda: chance.random() < 0.5,
        "NULL": lambda: True,
        "SS": lambda: chance.sample(TEXTS, 2),
        "NS": lambda: chance.sample(NUMBERS, 2),
        "BS": lambda: [chance.randbytes(2)],
        "L": lambda: [value(chance, depth + 1) for _ in range(chance.randrange(3))],
        "M": lambda: members(chance, depth),
    }
    kind = chance.choice([*makers, "S", "S", "S", "M", "M"] if depth < 3 else ["S", "N"])
    return {kind: makers[kind]()}


def run(*words):
    """The output, and whether the command has refused or noted anything."""
    ended = subprocess.run([os.environ["DYNAMO"], *words], capture_output=True, check=False)
    assert ended.returncode in [0, 2], ended
    notes = [line for line in ended.stderr.splitlines() if line.startswith((b"note:", b"warning:"))]
    return ended.stdout, ended.returncode != 0 or any(b"access key" not in note for note in notes)


def pairs():
    db, silent = client(), 0
    for table in ["source", "target"]:
        dynamo("table", "create", table, "--partition-key=id:S")

    def take(table):
        found = db.scan(TableName=table, ConsistentRead=True)["Items"]
        for item in found:
            db.delete_item(TableName=table, Key={"id": item["id"]})
        return found

    for seed in range(60):
        chance = random.Random(seed)
        os.environ["DYNAMO_ENDPOINT"] = NODES[0][chance.choice(["endpoint", "dynamodb"])]
        name = chance.choice(TEXTS[1:] + ["k"] * 10)
        db.put_item(TableName="source", Item=members(chance, 0) | {"id": {"S": name}})
        outputs = [run(*(name if word == "KEY" else word for word in words)) for words, _, _ in OUTPUTS]
        items = take("source")
        for (words, ending, is_exact), (text, was_told) in zip(OUTPUTS, outputs, strict=True):
            path = FILES / f"item.{ending}"
            path.write_bytes(text)
            puts = [["put", "--table=target", "--", name, text]] if words[0] == "get" else []
            for command in [["import", path, "--table=target"], *puts]:
                is_told = run(*command)[1] or was_told
                found = take("target")
                assert found == items or (is_told and not is_exact), (seed, words, command, text, items, found)
                silent += not is_told and not is_exact
    assert silent >= 60, "a note about every item tells nothing"
