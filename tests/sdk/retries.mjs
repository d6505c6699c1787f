// The work of retries.py with the JavaScript SDK's default retries. It prints a line for each call.
import { DynamoDBClient, PutItemCommand, UpdateItemCommand } from "@aws-sdk/client-dynamodb";

const db = new DynamoDBClient({});
const key = (p, s) => ({ p: { S: p }, s: { S: s } });

async function report(worker, kind, command) {
  const answer = await db.send(command).catch((error) => error);
  const outcome = answer instanceof Error ? answer.name : "ok";
  console.log(JSON.stringify([worker, kind, outcome, answer.$metadata?.attempts, Number(answer.Attributes?.n.N)]));
}

async function work(worker) {
  const TableName = "things";
  const one = { ":n": { N: "1" } };
  const add = { UpdateExpression: "ADD n :n", ExpressionAttributeValues: one, ReturnValues: "ALL_NEW" };
  for (let number = 0; ; number++) {
    await report(worker, "add", new UpdateItemCommand({ TableName, Key: key(worker, "count"), ...add }));
    const Item = key(`${worker}-${number}`, "lock");
    const lock = { TableName, Item, ConditionExpression: "attribute_not_exists(p)" };
    await report(worker, "lock", new PutItemCommand(lock));
  }
}

await Promise.all([0, 1, 2].map((number) => work(`js-${number}`)));
