// A Twitter-like application in one table, with the JavaScript SDK. README.md has the model, and how to run it.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import {
  ConditionalCheckFailedException,
  DynamoDB,
  TransactionCanceledException,
  waitUntilTableExists,
} from "@aws-sdk/client-dynamodb";
import { DynamoDBStreams } from "@aws-sdk/client-dynamodb-streams";
import { DynamoDBDocument } from "@aws-sdk/lib-dynamodb";

// Without an endpoint, the SDK would go to AWS.
const endpoint = process.env.AWS_ENDPOINT_URL_DYNAMODB;
if (!endpoint) {
  console.error("Set AWS_ENDPOINT_URL_DYNAMODB to the endpoint that `dynamo local` prints.");
  process.exit(1);
}
const client = new DynamoDB({ endpoint });
const streams = new DynamoDBStreams({ endpoint });
const db = DynamoDBDocument.from(client);
const TableName = `twitter-${randomUUID()}`;
const BY_TAG = {
  IndexName: "by-tag",
  KeySchema: [
    { AttributeName: "tag", KeyType: "HASH" },
    { AttributeName: "tweet_id", KeyType: "RANGE" },
  ],
  Projection: { ProjectionType: "INCLUDE", NonKeyAttributes: ["author", "text"] },
};

/** Returns false if the handle is taken. */
async function signUp(user, name) {
  const Item = { PK: `USER#${user}`, SK: "PROFILE", name, tweets: 0, followers: 0, following: 0 };
  try {
    await db.put({ TableName, Item, ConditionExpression: "attribute_not_exists(PK)" });
    return true;
  } catch (error) {
    if (error instanceof ConditionalCheckFailedException) return false;
    throw error;
  }
}

async function profile(user) {
  return (await db.get({ TableName, Key: { PK: `USER#${user}`, SK: "PROFILE" }, ConsistentRead: true })).Item;
}

/**
 * Returns false if `follower` already follows `user`, is `user`, or if one of them has not signed up.
 * @param {string} follower
 * @param {string} user
 * @returns {Promise<boolean>}
 */
async function follow(follower, user) {
  const Item = { PK: `USER#${user}`, SK: `FOLLOWER#${follower}`, follower };
  const Put = { TableName, Item, ConditionExpression: "attribute_not_exists(PK)" };
  return follower !== user && transact([{ Put }, count(user, "followers", 1), count(follower, "following", 1)]);
}

/**
 * Returns false if `follower` does not follow `user`.
 * @param {string} follower
 * @param {string} user
 * @returns {Promise<boolean>}
 */
async function unfollow(follower, user) {
  const Key = { PK: `USER#${user}`, SK: `FOLLOWER#${follower}` };
  const Delete = { TableName, Key, ConditionExpression: "attribute_exists(PK)" };
  return follower !== user && transact([{ Delete }, count(user, "followers", -1), count(follower, "following", -1)]);
}

/**
 * The part of a transaction that changes a counter in a profile.
 * @param {string} user
 * @param {"followers" | "following"} counter
 * @param {number} step
 * @returns {object}
 */
function count(user, counter, step) {
  const Update = {
    TableName,
    Key: { PK: `USER#${user}`, SK: "PROFILE" },
    UpdateExpression: "ADD #counter :step",
    ConditionExpression: "attribute_exists(PK)",
    ExpressionAttributeNames: { "#counter": counter },
    ExpressionAttributeValues: { ":step": step },
  };
  return { Update };
}

/**
 * Makes all writes or none. Returns false if a condition fails. The SDK does not retry after a conflict.
 * @param {object[]} writes
 * @returns {Promise<boolean>}
 */
async function transact(writes) {
  for (let attempt = 1; ; attempt++) {
    try {
      await db.transactWrite({ TransactItems: writes });
      return true;
    } catch (error) {
      if (!(error instanceof TransactionCanceledException)) throw error;
      const codes = error.CancellationReasons.map((reason) => reason.Code);
      if (codes.includes("ConditionalCheckFailed")) return false;
      if (!codes.includes("TransactionConflict") || attempt === 8) throw error;
      await sleep(Math.random() * 25 * 2 ** attempt);
    }
  }
}

async function followers(user) {
  const all = [];
  let found;
  do {
    found = await page(user, "FOLLOWER#", found?.LastEvaluatedKey);
    all.push(...found.Items.map((item) => item.follower));
  } while (found.LastEvaluatedKey);
  return all;
}

/**
 * Stores the tweet, and a copy for each of its tags.
 * @param {string} author
 * @param {string} text
 * @returns {Promise<void>}
 */
async function tweet(author, text) {
  const counted = await db.update({
    TableName,
    Key: { PK: `USER#${author}`, SK: "PROFILE" },
    UpdateExpression: "ADD tweets :one",
    ConditionExpression: "attribute_exists(PK)",
    ExpressionAttributeValues: { ":one": 1 },
    ReturnValues: "UPDATED_NEW",
  });
  const id = `${Date.now()}#${author}#${String(counted.Attributes.tweets).padStart(10, "0")}`;
  await db.put({ TableName, Item: { PK: `USER#${author}`, SK: `TWEET#${id}`, author, text } });
  const tags = [...new Set(text.toLowerCase().match(/(?<=#)[\p{L}\p{N}_]+/gu))];
  await putAll(tags.map((tag) => ({ PK: `USER#${author}`, SK: `TAG#${tag}#${id}`, tag, tweet_id: id, author, text })));
}

/**
 * If the stream's record is of a new tweet, copies that into the timeline of each follower, and returns true.
 * @param {import("@aws-sdk/client-dynamodb-streams")._Record} record
 * @returns {Promise<boolean>}
 */
async function fanOut({ eventName, dynamodb: { Keys, NewImage } }) {
  if (eventName !== "INSERT" || !Keys.SK.S.startsWith("TWEET#")) return false;
  const copy = { SK: Keys.SK.S.replace("TWEET#", "TIMELINE#"), author: NewImage.author.S, text: NewImage.text.S };
  await putAll((await followers(copy.author)).map((reader) => ({ PK: `USER#${reader}`, ...copy })));
  return true;
}

/**
 * @param {string} StreamArn
 * @returns {AsyncGenerator<import("@aws-sdk/client-dynamodb-streams").Shard>}
 */
async function* shards(StreamArn) {
  let ExclusiveStartShardId;
  do {
    const { StreamDescription } = await streams.describeStream({ StreamArn, ExclusiveStartShardId });
    yield* StreamDescription.Shards;
    ExclusiveStartShardId = StreamDescription.LastEvaluatedShardId;
  } while (ExclusiveStartShardId);
}

/**
 * The records of the table's stream, from the oldest one on. It waits for new ones.
 * @returns {AsyncGenerator<import("@aws-sdk/client-dynamodb-streams")._Record>}
 */
async function* changes() {
  const StreamArn = (await client.describeTable({ TableName })).Table.LatestStreamArn;
  // A shard that is read to its end has undefined.
  const iterators = new Map();
  for (; ; await sleep(250)) {
    const unfinished = new Set();
    for await (const { ShardId, ParentShardId } of shards(StreamArn)) {
      if (!iterators.has(ShardId)) {
        const first = await streams.getShardIterator({ StreamArn, ShardId, ShardIteratorType: "TRIM_HORIZON" });
        iterators.set(ShardId, first.ShardIterator);
      }
      // A parent has the earlier changes of its children's items.
      if (iterators.get(ShardId) && !unfinished.has(ParentShardId)) {
        const { Records, NextShardIterator } = await streams.getRecords({ ShardIterator: iterators.get(ShardId) });
        yield* Records;
        iterators.set(ShardId, NextShardIterator);
      }
      if (iterators.get(ShardId)) unfinished.add(ShardId);
    }
  }
}

async function putAll(items) {
  const waiting = items.map((Item) => ({ PutRequest: { Item } }));
  while (waiting.length > 0) {
    const { UnprocessedItems } = await db.batchWrite({ RequestItems: { [TableName]: waiting.splice(0, 25) } });
    if (UnprocessedItems?.[TableName]) {
      waiting.push(...UnprocessedItems[TableName]);
      await sleep(100);
    }
  }
}

/** Up to 20 of a user's items of one kind, newest first. The next page begins after `LastEvaluatedKey`. */
function page(user, prefix, after) {
  return db.query({
    TableName,
    KeyConditionExpression: "PK = :user AND begins_with(SK, :prefix)",
    ExpressionAttributeValues: { ":user": `USER#${user}`, ":prefix": prefix },
    ScanIndexForward: false,
    Limit: 20,
    ConsistentRead: true,
    ExclusiveStartKey: after,
  });
}

/**
 * The 20 newest tweets of all users with this tag. The index is eventually consistent.
 * @param {string} tag
 * @returns {Promise<{ author: string, text: string }[]>}
 */
async function tagged(tag) {
  const { Items } = await db.query({
    TableName,
    IndexName: BY_TAG.IndexName,
    KeyConditionExpression: "tag = :tag",
    ExpressionAttributeValues: { ":tag": tag.toLowerCase() },
    ScanIndexForward: false,
    Limit: 20,
  });
  return Items;
}

function show(title, { Items }) {
  console.log(`${title}: ${Items.length} tweets, from '${Items[0].text}' back to '${Items.at(-1).text}'`);
}

/**
 * @param {string} title
 * @param {boolean} changed
 * @returns {Promise<void>}
 */
async function showCounters(title, changed) {
  const [{ following }, { followers }] = await Promise.all([profile("bob"), profile("carol")]);
  console.log(`${title}: ${changed ? "done" : "refused"}, @bob following=${following}, @carol followers=${followers}`);
}

async function demonstrate() {
  for (const name of ["Alice", "Bob", "Carol", "Alice"]) {
    const user = name.toLowerCase();
    console.log(`@${user}`, (await signUp(user, name)) ? "signed up" : "is taken");
  }
  await Promise.all([follow("bob", "alice"), follow("carol", "alice"), follow("carol", "bob")]);
  await showCounters("@bob follows @carol", await follow("bob", "carol"));
  await showCounters("@bob follows @carol again", await follow("bob", "carol"));
  await showCounters("@bob unfollows @carol", await unfollow("bob", "carol"));
  await showCounters("@bob unfollows @carol again", await unfollow("bob", "carol"));
  for (let number = 1; number <= 24; number++) await tweet("alice", `note ${number}`);
  await tweet("bob", "hello");
  // In a real application, a process of its own does this all the time.
  let left = 25;
  for await (const record of changes()) {
    if ((await fanOut(record)) && --left === 0) break;
  }

  const [alice, readers] = await Promise.all([profile("alice"), followers("alice")]);
  const names = readers.sort().join(" and ");
  console.log(`${alice.name} has ${alice.tweets} tweets and ${alice.followers} followers: ${names}`);
  show("@alice wrote", await page("alice", "TWEET#"));
  const newest = await page("carol", "TIMELINE#");
  show("@carol reads", newest);
  show("@carol reads on", await page("carol", "TIMELINE#", newest.LastEvaluatedKey));

  await tweet("alice", "#Rust on #Kubernetes");
  await tweet("bob", "learning #rust");
  for (const tag of ["rust", "kubernetes"]) {
    console.log(`#${tag}:`, (await tagged(tag)).map(({ author, text }) => `'${text}' by @${author}`).join(", "));
  }
}

await client.createTable({
  TableName,
  KeySchema: [
    { AttributeName: "PK", KeyType: "HASH" },
    { AttributeName: "SK", KeyType: "RANGE" },
  ],
  AttributeDefinitions: ["PK", "SK", "tag", "tweet_id"].map((AttributeName) => ({ AttributeName, AttributeType: "S" })),
  GlobalSecondaryIndexes: [BY_TAG],
  StreamSpecification: { StreamEnabled: true, StreamViewType: "NEW_IMAGE" },
  BillingMode: "PAY_PER_REQUEST",
});
try {
  await waitUntilTableExists({ client, maxWaitTime: 60 }, { TableName });
  await demonstrate();
} finally {
  await client.deleteTable({ TableName });
}
