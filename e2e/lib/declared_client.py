"""Writes tweets with the key of a DynamoAccessKey until SIGUSR1, and then checks that all acknowledged ones are there.

The SDK does not retry, so the log shows each failed request. Its last line is the verdict.
"""

import itertools
import signal
import socket
import threading

import boto3
from boto3.dynamodb.conditions import Key
from botocore import exceptions
from botocore.config import Config

stop = threading.Event()
signal.signal(signal.SIGUSR1, lambda *_: stop.set())
config = Config(connect_timeout=1, read_timeout=10, retries={"total_max_attempts": 1})
table = boto3.resource("dynamodb", config=config).Table("twitter")
author = socket.gethostname()
written, errors = set(), []
for number in itertools.count():
    try:
        table.put_item(Item={"PK": f"USER#{author}", "SK": f"TWEET#{number}", "author": author, "text": "hi"})
        written.add(f"TWEET#{number}")
    except (exceptions.ClientError, exceptions.BotoCoreError) as error:
        errors.append(repr(error))
    print(f"{len(written)} writes, {len(errors)} failed", *errors[-1:])
    if stop.wait(0.05):
        break

found = table.query(KeyConditionExpression=Key("PK").eq(f"USER#{author}"), ConsistentRead=True)["Items"]
print(f"verdict: {len(written - {item['SK'] for item in found})} lost, {len(errors)} failed, {len(written)} writes")
