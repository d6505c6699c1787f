// The page Tables, and one DynamoDB table with its indexes, stream and tags. The list has only names, because a
// description asks every partition for its count.

import { dynamodb, href } from "./api.js";
import { card, code, empty, facts, finder, h, heading, muted, statePill, table } from "./dom.js";
import { bytes, counted, line, number } from "./format.js";
import { indexesOf, keyNames, typeOf } from "./items.js";
import { searchCard } from "./search.js";

/** @typedef {import("./items.js").Table} Table */

/** @type {import("./main.js").View} */
export async function tablesView({ query, signal }) {
  /** @type {string[]} */
  const names = [];
  let ExclusiveStartTableName;
  do {
    const page = await dynamodb("ListTables", { ExclusiveStartTableName }, signal);
    names.push(...page.TableNames);
    ExclusiveStartTableName = page.LastEvaluatedTableName;
  } while (ExclusiveStartTableName);
  const cells = (/** @type {string} */ name) => [h("a", { href: href(["tables", name]) }, name)];
  const advice = ["Create one with an AWS SDK, with ", code("aws dynamodb create-table"), ", or as a DynamoTable."];
  const list = names.length > 0 && finder(names, query, (some) => table(["Name"], some.map(cells)));
  const below = `${counted(names.length, "DynamoDB table")} that your access key may see`;
  return [heading("Tables", { below }), list || card("", empty("No tables yet", ...advice))];
}

/** @type {(word: string) => string} */
const plain = (word) => word.toLowerCase().replaceAll("_", " ");

/** @type {(owner: Table, of: Table | import("./items.js").Index, kind: string) => string} */
const keyText = (owner, of, kind) => keyNames(of, kind).map((it) => `${it} (${typeOf(owner, it)})`).join(", ") || "–";

/** @type {(owner: Table) => HTMLElement} */
function indexCard(owner) {
  const rows = indexesOf(owner).map((index) => [
    h("a", { href: href(["tables", owner.TableName], { index: index.IndexName }) }, index.IndexName),
    index.IndexStatus ? "global" : "local",
    keyText(owner, index, "HASH"),
    keyText(owner, index, "RANGE"),
    index.Projection.NonKeyAttributes?.join(", ") ?? plain(index.Projection.ProjectionType),
    statePill(plain(index.IndexStatus ?? "ACTIVE")),
  ]);
  const columns = ["Name", "Kind", "Partition key", "Sort key", "Attributes", "State"];
  return card("Indexes", rows.length ? table(columns, rows) : muted("None. UpdateTable adds a global index."));
}

/** @type {(owner: Table) => HTMLElement} */
function streamCard({ TableName, StreamSpecification: stream, LatestStreamArn = "" }) {
  if (!stream?.StreamEnabled) return card("Stream", muted("Off. UpdateTable switches it on."));
  const [records, watch] = [plain(stream.StreamViewType), code(`dynamo watch --table ${TableName}`)];
  return card("Stream", facts([["Records have", records], ["Follow it with", watch], ["ARN", code(LatestStreamArn)]]));
}

/** @type {import("./main.js").View} */
export async function tableView({ name: TableName, query, about, signal }) {
  /** @type {Table} */
  const own = (await dynamodb("DescribeTable", { TableName }, signal)).Table;
  const [search, { TimeToLiveDescription: expiry }, { Tags = [] }] = await Promise.all([
    searchCard(own, query, signal),
    dynamodb("DescribeTimeToLive", { TableName }, signal),
    dynamodb("ListTagsOfResource", { ResourceArn: own.TableArn }, signal),
  ]);
  const tags = Tags.map((/** @type {{Key: string, Value: string}} */ tag) => [line(tag.Key), line(tag.Value)]);
  const create = h("a", { className: "button", href: href(["tables", TableName, "item"]) }, "New item");
  const summary = facts([
    ["State", statePill(plain(own.TableStatus))],
    ["Partition key", keyText(own, own, "HASH")],
    ["Sort key", keyText(own, own, "RANGE")],
    ["Items", number(own.ItemCount)],
    ["Size", bytes(own.TableSizeBytes)],
    ["Items expire by", expiry.AttributeName ?? "–"],
  ]);
  return [
    heading(TableName, { above: [["Tables", href(["tables"])]] }, about.may_write && create),
    card("", summary),
    search,
    indexCard(own),
    h("div", "columns", streamCard(own), card("Tags", tags.length ? facts(tags) : muted("None."))),
  ];
}
