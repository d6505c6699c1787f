"""compare.py DYNOXIDE SEED...: sends the same random requests to AWS_ENDPOINT_URL and to dynoxide.

The answers must be equal, except for orders that DynamoDB leaves open and for what texts.py and
partiql_differences.py list. All requests go to one node, one at a time, so a global index shows each write at once.
"""

import collections
import contextlib
import http.client
import itertools
import json
import os
import socket
import subprocess
import sys
import time
import urllib.parse

from generate import GLOBAL_KEYS, Generator, Json
from partiql import Statements, Unordered, Unpaged
from partiql_differences import (
    known_statement_difference,
    refused_earlier_here,
    remove_batch_differences,
    remove_failures_of_deletes,
)
from texts import known_difference, known_refusal

REQUESTS_PER_SEED = 700
# Neither server has keys, so neither checks the signature's value.
AUTHORIZATION = (
    "AWS4-HMAC-SHA256 Credential=local/20270101/us-east-1/dynamodb/aws4_request, "
    "SignedHeaders=host;x-amz-date;x-amz-target, Signature=" + "0" * 64
)


class Server:
    def __init__(self, address):
        self.connection = http.client.HTTPConnection(address, timeout=120)
        self.message = None
        self.reasons: list[str] = []

    @property
    def texts(self) -> list[str | None]:
        """The message of the last answer, and those of its cancellation reasons or failed statements."""
        return [self.message, *self.reasons]

    def call(self, operation, request):
        headers = {
            "Authorization": AUTHORIZATION,
            "Content-Type": "application/x-amz-json-1.0",
            "X-Amz-Date": "20270101T000000Z",
            "X-Amz-Target": f"DynamoDB_20120810.{operation}",
        }
        deadline = time.monotonic() + 60
        while True:
            self.connection.request("POST", "/", json.dumps(request).encode(), headers)
            response = self.connection.getresponse()
            answer = json.loads(response.read(), object_hook=with_sorted_sets)
            # On a busy machine the cluster may hold an election. After a 503 nothing was written.
            if response.status != 503 or time.monotonic() > deadline:
                self.message = answer.pop("message", None) or answer.pop("Message", None)
                reasons = answer.get("CancellationReasons", [])
                if operation == "BatchExecuteStatement":
                    reasons = [member.get("Error", {}) for member in answer.get("Responses", [])]
                self.reasons = [reason.pop("Message", "") for reason in reasons]
                return answer
            time.sleep(0.1)

    def answers(self, operation, request):
        """All pages of the answer, in a form that can be compared."""
        pages = [self.call(operation, request)]
        while token := pages[-1].pop("NextToken", None):
            # dynoxide never sends this key beside the token.
            pages[-1].pop("LastEvaluatedKey", None)
            pages.append(self.call(operation, {**request, "NextToken": token}))
        while start := pages[-1].get("LastEvaluatedKey"):
            pages.append(self.call(operation, {**request, "ExclusiveStartKey": start}))
        if "__type" in pages[-1]:
            return pages
        if operation in ("CreateTable", "UpdateTable"):
            return [self.global_indexes(request["TableName"])]
        if operation == "BatchGetItem":
            for items in pages[0]["Responses"].values():
                items.sort(key=canonical)
        if isinstance(request, Unpaged):
            items = [item for page in pages for item in page["Items"]]
            return [{"Items": sorted(items, key=canonical) if isinstance(request, Unordered) else items}]
        if "Transact" in operation or operation == "BatchExecuteStatement":
            pages[0].get("ConsumedCapacity", []).sort(key=lambda capacity: capacity["TableName"])
        index = request.get("IndexName")
        if operation == "Scan":
            return [unordered(pages, with_capacity=index in GLOBAL_KEYS)]
        if index in GLOBAL_KEYS and index != "inverted":
            return [unordered(pages, with_capacity=True), *index_order(pages, GLOBAL_KEYS[index][1])]
        return pages

    def global_indexes(self, table):
        """The definitions of a table's global indexes, once all of them are active."""
        deadline = time.monotonic() + 120
        while True:
            indexes = self.call("DescribeTable", {"TableName": table})["Table"].get("GlobalSecondaryIndexes", [])
            if all(index["IndexStatus"] == "ACTIVE" for index in indexes):
                return {index["IndexName"]: [index["KeySchema"], index["Projection"]] for index in indexes}
            assert time.monotonic() < deadline, indexes
            time.sleep(0.1)


def unordered(pages, with_capacity):
    """What does not depend on the order of the items. The capacity of several pages does."""
    counts = {name: sum(page[name] for page in pages) for name in ("Count", "ScannedCount")}
    items = [item for page in pages for item in page.get("Items", [])]
    capacity = pages[0].get("ConsumedCapacity") if with_capacity and len(pages) == 1 else None
    return {**counts, "Items": sorted(items, key=canonical), "ConsumedCapacity": capacity}


def index_order(pages, sort_key):
    """The order of a Query and the ends of its pages, without the order of items whose index keys are equal."""
    yield [[item.get(name) for name in sort_key] for page in pages for item in page.get("Items", [])]
    for page in pages:
        last = page.get("LastEvaluatedKey", {})
        yield [page["ScannedCount"], sorted(last), [last.get(name) for name in sort_key]]


def canonical(value):
    return json.dumps(value, sort_keys=True)


def with_sorted_sets(value):
    return {name: sorted(inner) if name in ("SS", "NS", "BS") else inner for name, inner in value.items()}


@contextlib.contextmanager
def dynoxide(program):
    # Another process may take the port first.
    for _ in range(10):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        command = [program, "--host", "127.0.0.1", "--port", str(port)]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
            try:
                if any("listening on http" in line for line in process.stderr):
                    yield Server(f"127.0.0.1:{port}")
                    return
            finally:
                process.kill()
    sys.exit("dynoxide does not start")


def remove_known_differences(request: Json, ours: Json, theirs: Json) -> None:
    """Changes the answers to a transaction. dynoxide_differences.txt lists these differences."""
    for item, there in zip(request.get("TransactItems", []), theirs.get("Responses", [])):
        if "ProjectionExpression" in item["Get"]:
            # dynoxide adds the key to each projection.
            for name in item["Get"]["Key"]:
                there.get("Item", {}).pop(name, None)
    for here, there in zip(ours.get("ConsumedCapacity", []), theirs.get("ConsumedCapacity", [])):
        # Our fault: a repeated call costs 2 units for each item, also for an item above 4 KB.
        if "ClientRequestToken" in request and 0 < here.get("ReadCapacityUnits", 0) < there.get("ReadCapacityUnits", 0):
            here.update(there)


def agree(operation: str, request: Json, answers: list[list[Json]], servers: list[Server]) -> bool:
    (ours, theirs), texts = answers, [server.texts for server in servers]
    if "Transact" in operation:
        if all(server.message for server in servers) and (known_refusal(*texts) or refused_earlier_here(*texts)):
            return True
        remove_known_differences(request, ours[0], theirs[0])
    if operation == "ExecuteTransaction":
        remove_failures_of_deletes(request, ours[0], theirs[0], texts[1])
    if operation == "BatchExecuteStatement":
        remove_batch_differences(ours[0], theirs[0], servers[1].reasons)
    known = known_statement_difference if "Execute" in operation else known_difference
    return ours == theirs and all(here == there or known(here, there) for here, there in zip(*texts))


def compare(seed, servers, outcomes):
    """Returns False if an election has left the outcome of a write unknown, so that the seed must run again."""
    generator = Generator(seed)
    for server in servers:
        for definition in (generator.definition(), generator.side_definition()):
            server.call("DeleteTable", {"TableName": definition["TableName"]})
            assert "TableDescription" in server.call("CreateTable", definition), server.message
    statements = Statements(generator)
    requests = generator.requests(REQUESTS_PER_SEED, statements.requests)
    for number, (operation, request) in enumerate(itertools.chain(statements.wrong_requests(seed), requests)):
        ours, theirs = (server.answers(operation, request) for server in servers)
        if "may or may not have happened" in str(servers[0].texts):
            return False
        if not agree(operation, request, [ours, theirs], servers):
            sys.exit(
                f"seed {seed}, request {number}: {operation} {canonical(request)}\n"
                f"ours:     {canonical(ours)} {servers[0].texts}\n"
                f"dynoxide: {canonical(theirs)} {servers[1].texts}"
            )
        generator.succeeded = "__type" not in ours[0]
        outcomes[ours[0].get("__type", "#success").partition("#")[2]] += 1
    return True


def main(program, *seeds):
    ours, outcomes = Server(urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL"]).netloc), collections.Counter()
    with dynoxide(program) as theirs:
        for seed in seeds:
            assert any(compare(int(seed), [ours, theirs], outcomes) for _ in range(3)), ours.message
    total = sum(outcomes.values())
    print(f"{total} requests agree: {dict(outcomes)}")
    assert outcomes["success"] > total / 2, "most requests should succeed, or the comparison shows little"


if __name__ == "__main__":
    main(*sys.argv[1:])
