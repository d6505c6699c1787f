import { setTimeout } from "node:timers/promises";
import { DynamoDB } from "@aws-sdk/client-dynamodb";

const db = new DynamoDB();
const [TableName, key] = [process.env.TABLE, { p: { S: "javascript" } }];
const sessions = new Set();
let [calls, failed] = [0, 0];
for (;;) {
  try {
    await db.putItem({ TableName, Item: key });
    await db.getItem({ TableName, Key: key });
    sessions.add((await db.config.credentials()).accessKeyId);
    calls += 2;
  } catch (error) {
    failed += 1;
    console.log(String(error));
  }
  console.log(`${calls} calls, ${failed} failed, ${sessions.size} sessions`);
  await setTimeout(500);
}
