"""A Twitter-like application in one table, with boto3. README.md has the model, and how to run it."""

import itertools
import os
import random
import re
import sys
import time
import uuid
from collections.abc import Iterator
from typing import Any

import boto3
from boto3.dynamodb.conditions import Attr, Key

BY_TAG = {
    "IndexName": "by-tag",
    "KeySchema": [{"AttributeName": "tag", "KeyType": "HASH"}, {"AttributeName": "tweet_id", "KeyType": "RANGE"}],
    "Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["author", "text"]},
}


class Twitter:
    def __init__(self, table):
        self.table = table

    def sign_up(self, user, name):
        """Returns False if the handle is taken."""
        profile = {"PK": f"USER#{user}", "SK": "PROFILE", "name": name, "tweets": 0, "followers": 0, "following": 0}
        try:
            self.table.put_item(Item=profile, ConditionExpression=Attr("PK").not_exists())
        except self.table.meta.client.exceptions.ConditionalCheckFailedException:
            return False
        return True

    def profile(self, user):
        return self.table.get_item(Key={"PK": f"USER#{user}", "SK": "PROFILE"}, ConsistentRead=True)["Item"]

    def follow(self, follower: str, user: str) -> bool:
        """Returns False if `follower` already follows `user`, is `user`, or if one of them has not signed up."""
        item = {"PK": f"USER#{user}", "SK": f"FOLLOWER#{follower}", "follower": follower}
        put = {"TableName": self.table.name, "Item": item, "ConditionExpression": "attribute_not_exists(PK)"}
        counts = [self.count(user, "followers", 1), self.count(follower, "following", 1)]
        return follower != user and self.transact([{"Put": put}, *counts])

    def unfollow(self, follower: str, user: str) -> bool:
        """Returns False if `follower` does not follow `user`."""
        key = {"PK": f"USER#{user}", "SK": f"FOLLOWER#{follower}"}
        delete = {"TableName": self.table.name, "Key": key, "ConditionExpression": "attribute_exists(PK)"}
        counts = [self.count(user, "followers", -1), self.count(follower, "following", -1)]
        return follower != user and self.transact([{"Delete": delete}, *counts])

    def count(self, user: str, counter: str, step: int) -> dict[str, Any]:
        """The part of a transaction that changes a counter in a profile."""
        update = {
            "TableName": self.table.name,
            "Key": {"PK": f"USER#{user}", "SK": "PROFILE"},
            "UpdateExpression": "ADD #counter :step",
            "ConditionExpression": "attribute_exists(PK)",
            "ExpressionAttributeNames": {"#counter": counter},
            "ExpressionAttributeValues": {":step": step},
        }
        return {"Update": update}

    def transact(self, writes: list[dict[str, Any]], attempt: int = 1) -> bool:
        """Makes all writes or none. Returns False if a condition fails. The SDK does not retry after a conflict."""
        client = self.table.meta.client
        try:
            client.transact_write_items(TransactItems=writes)
        except client.exceptions.TransactionCanceledException as error:
            codes = {reason["Code"] for reason in error.response["CancellationReasons"]}
            if "ConditionalCheckFailed" in codes:
                return False
            if "TransactionConflict" not in codes or attempt == 8:
                raise
            time.sleep(random.uniform(0, 0.025 * 2**attempt))
            return self.transact(writes, attempt + 1)
        return True

    def followers(self, user):
        after = None
        while True:
            items, after = self.page(user, "FOLLOWER#", after)
            yield from (item["follower"] for item in items)
            if not after:
                return

    def tweet(self, user: str, text: str) -> None:
        """Stores the tweet, and a copy for each of its tags."""
        counted = self.table.update_item(
            Key={"PK": f"USER#{user}", "SK": "PROFILE"},
            UpdateExpression="ADD tweets :one",
            ConditionExpression="attribute_exists(PK)",
            ExpressionAttributeValues={":one": 1},
            ReturnValues="UPDATED_NEW",
        )
        tweet_id = f"{time.time_ns() // 1_000_000}#{user}#{int(counted['Attributes']['tweets']):010}"
        tweet = {"author": user, "text": text}
        self.table.put_item(Item={"PK": f"USER#{user}", "SK": f"TWEET#{tweet_id}", **tweet})
        with self.table.batch_writer() as batch:
            for tag in set(re.findall(r"#(\w+)", text.lower())):
                key = {"PK": f"USER#{user}", "SK": f"TAG#{tag}#{tweet_id}"}
                batch.put_item(Item={**key, "tag": tag, "tweet_id": tweet_id, **tweet})

    def fan_out(self, record: dict[str, Any]) -> None:
        """If the stream's record is of a new tweet, copies that into the timeline of each follower."""
        kind, _, tweet_id = record["dynamodb"]["Keys"]["SK"]["S"].partition("#")
        if (record["eventName"], kind) != ("INSERT", "TWEET"):
            return
        tweet = {name: record["dynamodb"]["NewImage"][name]["S"] for name in ["author", "text"]}
        with self.table.batch_writer() as batch:
            for follower in self.followers(tweet["author"]):
                batch.put_item(Item={"PK": f"USER#{follower}", "SK": f"TIMELINE#{tweet_id}", **tweet})

    def page(self, user, prefix, after=None):
        """Up to 20 of a user's items of one kind, newest first, and the key at which the next page begins."""
        answer = self.table.query(
            KeyConditionExpression=Key("PK").eq(f"USER#{user}") & Key("SK").begins_with(prefix),
            ScanIndexForward=False,
            Limit=20,
            ConsistentRead=True,
            **({"ExclusiveStartKey": after} if after else {}),
        )
        return answer["Items"], answer.get("LastEvaluatedKey")

    def tagged(self, tag: str) -> list[dict[str, Any]]:
        """The 20 newest tweets of all users with this tag. The index is eventually consistent."""
        answer = self.table.query(
            IndexName=BY_TAG["IndexName"],
            KeyConditionExpression=Key("tag").eq(tag.lower()),
            ScanIndexForward=False,
            Limit=20,
        )
        return list(answer["Items"])


def shards(streams: Any, arn: str) -> Iterator[dict[str, Any]]:
    after: dict[str, str] = {}
    while True:
        page = streams.describe_stream(StreamArn=arn, **after)["StreamDescription"]
        yield from page["Shards"]
        if "LastEvaluatedShardId" not in page:
            return
        after = {"ExclusiveStartShardId": page["LastEvaluatedShardId"]}


def changes(table: Any) -> Iterator[dict[str, Any]]:
    """The records of the table's stream, from the oldest one on. It waits for new ones."""
    streams = boto3.client("dynamodbstreams", endpoint_url=table.meta.client.meta.endpoint_url)
    # A shard that is read to its end has None.
    iterators: dict[str, str | None] = {}
    while True:
        unfinished = set()
        for shard in shards(streams, table.latest_stream_arn):
            name = shard["ShardId"]
            if name not in iterators:
                place = {"StreamArn": table.latest_stream_arn, "ShardId": name, "ShardIteratorType": "TRIM_HORIZON"}
                iterators[name] = streams.get_shard_iterator(**place)["ShardIterator"]
            # A parent has the earlier changes of its children's items.
            if iterators[name] and shard.get("ParentShardId") not in unfinished:
                page = streams.get_records(ShardIterator=iterators[name])
                yield from page["Records"]
                iterators[name] = page.get("NextShardIterator")
            if iterators[name]:
                unfinished.add(name)
        time.sleep(0.25)


def show(title, tweets):
    print(f"{title}: {len(tweets)} tweets, from '{tweets[0]['text']}' back to '{tweets[-1]['text']}'")


def show_counters(twitter: Twitter, title: str, changed: bool) -> None:
    following, followers = twitter.profile("bob")["following"], twitter.profile("carol")["followers"]
    print(f"{title}: {'done' if changed else 'refused'}, @bob following={following}, @carol followers={followers}")


def read_stream(twitter: Twitter) -> None:
    """Does without a trigger what handler.py does."""
    tweets = (record for record in changes(twitter.table) if record["dynamodb"]["Keys"]["SK"]["S"].startswith("TWEET#"))
    for record in itertools.islice(tweets, 25):
        twitter.fan_out(record)


def wait_for_trigger(twitter: Twitter) -> None:
    timeline = Key("PK").eq("USER#carol") & Key("SK").begins_with("TIMELINE#")
    while twitter.table.query(KeyConditionExpression=timeline, Select="COUNT", ConsistentRead=True)["Count"] < 25:
        time.sleep(0.25)


def demonstrate(twitter, fill_timelines):
    for user in ["alice", "bob", "carol", "alice"]:
        print(f"@{user}", "signed up" if twitter.sign_up(user, user.title()) else "is taken")
    for follower, user in [("bob", "alice"), ("carol", "alice"), ("carol", "bob")]:
        twitter.follow(follower, user)
    show_counters(twitter, "@bob follows @carol", twitter.follow("bob", "carol"))
    show_counters(twitter, "@bob follows @carol again", twitter.follow("bob", "carol"))
    show_counters(twitter, "@bob unfollows @carol", twitter.unfollow("bob", "carol"))
    show_counters(twitter, "@bob unfollows @carol again", twitter.unfollow("bob", "carol"))
    for number in range(1, 25):
        twitter.tweet("alice", f"note {number}")
    twitter.tweet("bob", "hello")
    fill_timelines(twitter)

    alice, followers = twitter.profile("alice"), sorted(twitter.followers("alice"))
    print(f"{alice['name']} has {alice['tweets']} tweets and {alice['followers']} followers: {' and '.join(followers)}")
    show("@alice wrote", twitter.page("alice", "TWEET#")[0])
    newest, after = twitter.page("carol", "TIMELINE#")
    show("@carol reads", newest)
    show("@carol reads on", twitter.page("carol", "TIMELINE#", after)[0])

    twitter.tweet("alice", "#Rust on #Kubernetes")
    twitter.tweet("bob", "learning #rust")
    for tag in ["rust", "kubernetes"]:
        print(f"#{tag}:", ", ".join(f"'{tweet['text']}' by @{tweet['author']}" for tweet in twitter.tagged(tag)))


def main():
    # Without an endpoint, boto3 would go to AWS.
    endpoint = os.environ.get("AWS_ENDPOINT_URL_DYNAMODB")
    if not endpoint:
        sys.exit("Set AWS_ENDPOINT_URL_DYNAMODB to the endpoint that `dynamo local` prints.")
    db = boto3.resource("dynamodb", endpoint_url=endpoint)
    # In Kubernetes the operator creates the table and its trigger, perhaps after this program has started.
    if name := os.environ.get("TWITTER_TABLE"):
        db.Table(name).wait_until_exists(WaiterConfig={"Delay": 2, "MaxAttempts": 150})
        demonstrate(Twitter(db.Table(name)), wait_for_trigger)
        return
    table = db.create_table(
        TableName=f"twitter-{uuid.uuid4()}",
        KeySchema=[{"AttributeName": "PK", "KeyType": "HASH"}, {"AttributeName": "SK", "KeyType": "RANGE"}],
        AttributeDefinitions=[
            {"AttributeName": name, "AttributeType": "S"} for name in ["PK", "SK", "tag", "tweet_id"]
        ],
        GlobalSecondaryIndexes=[BY_TAG],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
        BillingMode="PAY_PER_REQUEST",
    )
    try:
        table.wait_until_exists()
        demonstrate(Twitter(table), read_stream)
    finally:
        table.delete()


if __name__ == "__main__":
    main()
