"""Bank transfers through all nodes, while nodes are killed."""

import random
import threading
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from support import client, create, key, local, outcome, until

ACCOUNTS = range(8)
CANCELLED = "TransactionCanceledException"


def update(account, amount, name):
    return {
        "TableName": "things",
        "Key": key(account),
        "UpdateExpression": "ADD balance :n SET writers = list_append(if_not_exists(writers, :none), :name)",
        "ExpressionAttributeValues": {":n": {"N": str(amount)}, ":name": {"L": [{"S": name}]}, ":none": {"L": []}},
    }


def audit(db):
    gets = [{"Get": {"TableName": "things", "Key": key(account)}} for account in ACCOUNTS]
    items = [found.get("Item") for found in db.transact_get_items(TransactItems=gets)["Responses"]]
    assert sum(int(item["balance"]["N"]) for item in items if item) == 0, items
    return items


def bank():
    clients = [client(node, attempts=1) for node in range(3)]
    create(client())
    audit(client())
    done, history = threading.Event(), []

    def transfer():
        """Repeats the call through any node until it hears the outcome."""
        name, accounts, amount = uuid.uuid4().hex, random.sample(ACCOUNTS, 2), random.randrange(100)
        signs = zip(accounts, [-1, 1], strict=True)
        items = [{"Update": update(account, sign * amount, name)} for account, sign in signs]
        call, heard = {"TransactItems": items, "ClientRequestToken": name}, []

        def is_decided():
            heard.append(outcome(random.choice(clients).transact_write_items, **call))
            return heard[-1] in ["ok", CANCELLED]

        until("a transfer is decided", is_decided)
        return "transfer", heard[-1], name, accounts

    def note():
        name, account = uuid.uuid4().hex, random.choice(ACCOUNTS)
        return "note", outcome(random.choice(clients).update_item, **update(account, 0, name)), name, [account]

    def look():
        return "audit", outcome(audit, random.choice(clients)), "", []

    def work():
        while not done.is_set():
            history.append(random.choice([transfer, transfer, note, look])())

    def go_on():
        start = len(history)

        def has_all_kinds():
            for worker in workers:
                assert not worker.done(), worker.exception()
            kinds = Counter(kind for kind, heard, *_ in history[start:] if heard == "ok")
            return min(kinds[kind] for kind in ["transfer", "note", "audit"]) >= 10

        until("each kind of call succeeds", has_all_kinds)

    with ThreadPoolExecutor(6) as pool:
        workers = [pool.submit(work) for _ in range(6)]
        try:
            for node in ["node-2", "node-3"]:
                for command in ["kill-node", "restart-node"]:
                    go_on()
                    local(command, node)
            go_on()
        finally:
            done.set()
    for worker in workers:
        worker.result()

    items = []
    until("the last audit succeeds", lambda: outcome(lambda: items.extend(audit(client()))) == "ok")
    for kind, heard, name, accounts in history:
        counts = {items[account]["writers"]["L"].count({"S": name}) for account in accounts}
        assert counts <= {"ok": {1}, CANCELLED: {0}}.get(heard, {0, 1}), f"{kind} {name}: {heard}, but {counts}"
        assert kind != "note" or "Transaction" not in heard, heard
    print(dict(Counter((kind, heard) for kind, heard, *_ in history)))
