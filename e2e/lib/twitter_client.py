"""Users follow, unfollow and tweet through the Twitter example. On SIGUSR1 they stop, and the table is checked.

Each user is a thread, and only that thread changes whom the user follows. So it knows what each call has to return.
The SDK has the timeouts and retries of docs/using/CONNECT.md. A call that fails even so has an unknown outcome.

The log has a line for each round, in which each user has a tweet and a follow or an unfollow acknowledged. The last
line is the verdict.
"""

import itertools
import os
import random
import signal
import threading
import time
import traceback
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any

import boto3
import twitter as example
from botocore import exceptions
from botocore.config import Config

HANDLES = ["alice", "bob", "carol", "dave", "erin", "frank", "grace", "heidi"]
INDEX_SECONDS = 60

Item = dict[str, Any]

stop = threading.Event()
# The errors of the calls whose outcome is unknown.
errors: list[str] = []
# The seconds and the error of each attempt of the SDK. They tell a slow node from the SDK's own pauses.
attempts: list[tuple[float, str | None]] = []
attempt = threading.local()


def connect(table: str) -> example.Twitter:
    config = Config(connect_timeout=1, read_timeout=6, retries={"mode": "standard", "total_max_attempts": 10})
    db = boto3.resource("dynamodb", endpoint_url=os.environ["AWS_ENDPOINT_URL_DYNAMODB"], config=config)
    db.meta.client.meta.events.register("before-send", attempt_begins)
    db.meta.client.meta.events.register("response-received", attempt_ends)
    return example.Twitter(db.Table(table))


def attempt_begins(request: Any, **_: Any) -> None:
    attempt.began = time.monotonic()
    # Moves the users between the nodes, so that new and restarted nodes coordinate transactions too.
    if random.random() < 0.03:
        request.headers["Connection"] = "close"


def attempt_ends(exception: Exception | None, parsed_response: Item | None, **_: Any) -> None:
    error = type(exception).__name__ if exception else (parsed_response or {}).get("Error", {}).get("Code")
    attempts.append((time.monotonic() - attempt.began, error))


@contextmanager
def outcome_may_be_unknown() -> Iterator[None]:
    """Records an error that a dead node explains. Any other error ends the run."""
    try:
        yield
    except exceptions.ClientError as error:
        is_busy = error.response["Error"]["Code"] in ["ThrottlingException", "TransactionCanceledException"]
        if error.response["ResponseMetadata"]["HTTPStatusCode"] < 500 and not is_busy:
            raise
        errors.append(repr(error))
    except (exceptions.ConnectionError, exceptions.HTTPClientError) as error:
        errors.append(repr(error))


class User:
    def __init__(self, handle: str, table: str) -> None:
        self.handle = handle
        self.twitter = connect(table)
        # Whether this user follows another one. After a call of unknown outcome, that one is left out for good.
        self.follows = {other: False for other in HANDLES if other != handle}
        # The acknowledged follows and unfollows, and the tags of each acknowledged tweet.
        self.changes = 0
        self.tweets: dict[str, list[str]] = {}

    def run(self) -> None:
        for turn in itertools.count():
            with outcome_may_be_unknown():
                self.tweet(turn)
            with outcome_may_be_unknown():
                self.follow_or_unfollow()
            if stop.wait(0.1):
                return

    def tweet(self, turn: int) -> None:
        # No tag gets more than the 20 tweets that `Twitter.tagged` returns.
        tags = [f"{self.handle}{turn // 20}", f"all{turn // 2}"]
        text = f"note {turn} of {self.handle} #{tags[0]} #{tags[1]}"
        self.twitter.tweet(self.handle, text)
        self.tweets[text] = tags

    def follow_or_unfollow(self) -> None:
        """One call in five asks for what is already so, and has to be refused."""
        other = random.choice(list(self.follows))
        before = self.follows.pop(other)
        after = before if random.random() < 0.2 else not before
        call = self.twitter.follow if after else self.twitter.unfollow
        changed = call(self.handle, other)
        assert changed == (before != after), f"{call.__name__}({self.handle}, {other}) is {changed}, after {before=}"
        self.follows[other] = after
        self.changes += changed


def audit(twitter: example.Twitter) -> int:
    """Reads all profiles in one transaction, again and again. Returns how often it has succeeded."""
    gets = [{"Get": {"TableName": twitter.table.name, "Key": {"PK": f"USER#{it}", "SK": "PROFILE"}}} for it in HANDLES]
    audits = 0
    while not stop.wait(1):
        with outcome_may_be_unknown():
            found = [it["Item"] for it in twitter.table.meta.client.transact_get_items(TransactItems=gets)["Responses"]]
            assert sum(it["followers"] - it["following"] for it in found) == 0, f"a read shows half a follow: {found}"
            audits += 1
    return audits


def log_rounds(users: list[User]) -> None:
    for number in itertools.count(1):
        began = time.monotonic()
        for user, tweets, changes in [(user, len(user.tweets), user.changes) for user in users]:
            while len(user.tweets) == tweets or user.changes == changes:
                if stop.wait(0.05):
                    return
        print(f"round {number} took {time.monotonic() - began:.1f} s, {len(errors)} calls have failed", *errors[-1:])


def scan(twitter: example.Twitter, **options: Any) -> Iterator[Item]:
    while True:
        page = twitter.table.scan(**options)
        yield from page["Items"]
        if "LastEvaluatedKey" not in page:
            return
        options["ExclusiveStartKey"] = page["LastEvaluatedKey"]


def check_follows(twitter: example.Twitter, users: list[User]) -> None:
    records = {(follower, handle) for handle in HANDLES for follower in twitter.followers(handle)}
    for user in users:
        for other, follows in user.follows.items():
            assert ((user.handle, other) in records) == follows, f"{user.handle} was told {follows=} of {other}"
        profile = twitter.profile(user.handle)
        following = sum(follower == user.handle for follower, _ in records)
        followers = sum(followed == user.handle for _, followed in records)
        assert (profile["following"], profile["followers"]) == (following, followers), (
            f"the records have {following=} and {followers=}, unlike {profile}"
        )


def check_tweets(twitter: example.Twitter, users: list[User]) -> None:
    stored = {(it["PK"], it["text"]) for it in scan(twitter, ConsistentRead=True) if it["SK"].startswith("TWEET#")}
    lost = {(f"USER#{user.handle}", text) for user in users for text in user.tweets} - stored
    assert not lost, f"{len(lost)} acknowledged tweets are lost: {sorted(lost)[:5]}"


def check_index(twitter: example.Twitter, users: list[User]) -> None:
    # The index projects all attributes of a `TAG#` item.
    copies = Counter(str(sorted(it.items())) for it in scan(twitter, ConsistentRead=True) if "tag" in it)
    entries = Counter(str(sorted(it.items())) for it in scan(twitter, IndexName=example.BY_TAG["IndexName"]))
    extra, missing = list(entries - copies), list(copies - entries)
    assert not extra, f"the index has {len(extra)} entries that the table lacks: {extra[:5]}"
    assert not missing, f"the index lacks {len(missing)} entries: {missing[:5]}"
    by_tag = defaultdict(set)
    for user in users:
        for text, tags in user.tweets.items():
            for tag in tags:
                by_tag[tag].add(text)
    for tag, texts in by_tag.items():
        lost = texts - {tweet["text"] for tweet in twitter.tagged(tag)}
        assert not lost, f"#{tag} lacks {sorted(lost)}"


def check_stream(twitter: example.Twitter) -> None:
    """Each tweet and each copy has one record. If one is missing, the scenario's deadline ends the wait."""
    left = {(it["PK"], it["SK"]) for it in scan(twitter, ConsistentRead=True) if it["SK"].startswith("T")}
    for record in example.changes(twitter.table):
        key = tuple(record["dynamodb"]["Keys"][name]["S"] for name in ["PK", "SK"])
        if key[1].startswith("T"):
            assert key in left, f"the stream has {key} twice, or the table lacks it"
            left.remove(key)
        if not left:
            return


def eventually(check: Callable[[], None]) -> int:
    """Repeats the check until it passes, and returns the number of tries."""
    deadline, tries = time.monotonic() + INDEX_SECONDS, 1
    while True:
        try:
            check()
            return tries
        except AssertionError as error:
            if time.monotonic() > deadline:
                raise
            print("waiting:", error)
        tries += 1
        time.sleep(1)


def add_ballast(client: Any) -> None:
    """Fills another table with 10 MB, which new nodes have to copy. The tweets alone would move within a second."""
    with suppress(client.exceptions.ResourceInUseException):
        client.create_table(
            TableName="ballast",
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "N"}],
        )
    for number in range(100):
        client.put_item(TableName="ballast", Item={"id": number, "bytes": random.randbytes(100_000)})


def play(table: str) -> str:
    twitter = connect(table)
    add_ballast(twitter.table.meta.client)
    users = [User(handle, table) for handle in HANDLES]
    for handle in HANDLES:
        twitter.sign_up(handle, handle.title())
    with ThreadPoolExecutor(len(users) + 2) as pool:
        audits = pool.submit(audit, twitter)
        threads = [audits, pool.submit(log_rounds, users), *(pool.submit(user.run) for user in users)]
        for thread in threads:
            thread.add_done_callback(lambda _: stop.set())
        stop.wait()
    for thread in threads:
        thread.result()
    assert audits.result(), "no read of all profiles has succeeded"
    check_follows(twitter, users)
    check_tweets(twitter, users)
    check_stream(twitter)
    tries = eventually(lambda: check_index(twitter, users))
    return (
        f"{sum(len(user.tweets) for user in users)} tweets, {sum(user.changes for user in users)} follows and "
        f"unfollows, {audits.result()} audits, the index agrees at check {tries}, {len(errors)} calls failed, "
        f"{len(attempts)} attempts, the slowest {max(seconds for seconds, _ in attempts):.1f} s, "
        f"their errors {dict(Counter(error for _, error in attempts if error))}"
    )


def judge(twitter: example.Twitter, _fill_timelines: object) -> None:
    try:
        print("verdict: good,", play(twitter.table.name))
    except Exception as error:  # noqa: BLE001  # each error is a verdict
        print(f"{traceback.format_exc()}verdict: BAD, {error!r}")
    # Kubernetes would restart a container that ends, and the example would delete its table.
    threading.Event().wait()


signal.signal(signal.SIGUSR1, lambda *_: stop.set())
# The example creates its own table and index, and then calls this function.
example.demonstrate = judge
example.main()
