"""Runs those of guregu/dynamo's tests that need a server against AWS_ENDPOINT_URL.

The argument is their compiled binary. Exactly the tests in guregu_failures.txt must fail, each for its reason.
"""

import os
import re
import subprocess
import sys

import boto3

from expectations import review

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]


def by_time(partition_key):
    return [{"AttributeName": partition_key, "KeyType": "HASH"}, {"AttributeName": "Time", "KeyType": "RANGE"}]


def create_tables():
    """The suite uses tables that exist. Otherwise each of its processes would create and delete them."""
    client = boto3.client("dynamodb", endpoint_url=ENDPOINT)
    types = {"UserID": "N", "Time": "S", "Msg": "S"}
    index = {"IndexName": "Msg-Time-index", "KeySchema": by_time("Msg"), "Projection": {"ProjectionType": "ALL"}}
    for table in ("TestDB", "TestDB-Sprockets"):
        client.create_table(
            TableName=table,
            AttributeDefinitions=[{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()],
            KeySchema=by_time("UserID"),
            GlobalSecondaryIndexes=[index],
            BillingMode="PAY_PER_REQUEST",
        )


def run(pattern, **settings):
    command = [sys.argv[1], "-test.v", "-test.timeout=2m", f"-test.run={pattern}"]
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "errors": "replace"}
    return subprocess.run(command, env=os.environ | settings, **output).stdout


def error_of(name):
    """Runs a test in its own process, because a panic would end the others."""
    # The suite has one client that sends requests. Without DYNAMO_TEST_ENDPOINT it would send them to AWS.
    output = run(f"^{name}$", DYNAMO_TEST_ENDPOINT=ENDPOINT, DYNAMO_TEST_CREATE_TABLE="no")
    # The SDK finds a wrong x-amz-crc32 when it closes the response, and only warns of it.
    if "failed to close HTTP response body" in output:
        sys.exit(f"{name} got a damaged response:\n{output}")
    return "" if f"--- PASS: {name} " in output else output or "no output"


def main():
    # With neither an endpoint nor a region, the suite skips the tests that need a server.
    names = re.findall(r"^--- SKIP: (\w+)", run("^Test"), re.MULTILINE)
    create_tables()
    problems = review({name: error_of(name) for name in names}, "guregu_failures.txt")
    sys.exit("\n".join(problems) or None)


if __name__ == "__main__":
    main()
