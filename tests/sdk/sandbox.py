"""A sandbox shows each write at once in a stream, and limits tables if it is asked to.

It has no folder of a cluster, so support.py does not serve it.
"""

import boto3
from botocore.config import Config


def throttling() -> None:
    db = boto3.client("dynamodb", config=Config(retries={"total_max_attempts": 1}))
    db.create_table(
        TableName="slow",
        KeySchema=[{"AttributeName": "p", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "p", "AttributeType": "S"}],
        ProvisionedThroughput={"ReadCapacityUnits": 1, "WriteCapacityUnits": 1},
    )
    db.put_item(TableName="slow", Item={"p": {"S": "large"}, "v": {"S": "v" * 300_000}})
    try:
        db.put_item(TableName="slow", Item={"p": {"S": "small"}})
    except db.exceptions.ProvisionedThroughputExceededException as error:
        assert error.response["ThrottlingReasons"][0]["reason"] == "TableWriteProvisionedThroughputExceeded"
    else:
        raise AssertionError("a write of 300 units leaves a debt")


def main() -> None:
    db, streams = boto3.client("dynamodb"), boto3.client("dynamodbstreams")
    arn = db.create_table(
        TableName="at_once",
        KeySchema=[{"AttributeName": "p", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "p", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"},
    )["TableDescription"]["LatestStreamArn"]
    shard = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"][0]["ShardId"]
    iterator = streams.get_shard_iterator(StreamArn=arn, ShardId=shard, ShardIteratorType="LATEST")["ShardIterator"]
    for batch in range(30):
        puts = [{"PutRequest": {"Item": {"p": {"S": f"{batch} {number}"}}}} for number in range(25)]
        unprocessed = db.batch_write_item(RequestItems={"at_once": puts})["UnprocessedItems"].get("at_once", [])
        page = streams.get_records(ShardIterator=iterator)
        assert len(page["Records"]) == len(puts) - len(unprocessed), (batch, len(page["Records"]))
        iterator = page["NextShardIterator"]


if __name__ == "__main__":
    main()
    throttling()
