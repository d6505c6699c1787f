// The page Tables, and one DynamoDB table. The list has only names, because a description asks every partition for its
// count.

import { call, dynamodb, href } from "./api.js";
import { newTableCard } from "./define.js";
import { card, code, empty, facts, finder, h, heading, notice, pill, statePill, table } from "./dom.js";
import { bytes, counted, number, words } from "./format.js";
import { describe } from "./items.js";
import { searchCard } from "./search.js";
import { keyText, settingsCards } from "./settings.js";

/** @type {import("./main.js").View} */
export async function tablesView({ query, about, signal }) {
  if (query.has("new")) return [heading("New table", { above: [["Tables", href(["tables"])]] }), newTableCard()];
  /** @type {string[]} */
  const names = [];
  let ExclusiveStartTableName;
  do {
    const page = await dynamodb("ListTables", { ExclusiveStartTableName }, signal);
    names.push(...page.TableNames);
    ExclusiveStartTableName = page.LastEvaluatedTableName;
  } while (ExclusiveStartTableName);
  const cells = (/** @type {string} */ name) => [h("a", { href: href(["tables", name]) }, name)];
  const advice = ["Load those of your application with ", code("dynamo table create --from template.yaml"), "."];
  const list = names.length > 0 && finder(names, query, (some) => table(["Name"], some.map(cells)));
  const below = `${counted(names.length, "DynamoDB table")} that your access key may see`;
  const create = about.may_write && h("a", { className: "button", href: href(["tables"], { new: "" }) }, "New table");
  return [heading("Tables", { below }, create), list || card("", empty("No tables yet", ...advice))];
}

/** @type {(lacking: number, isIncomplete?: boolean) => import("./dom.js").Child} */
function outage(lacking, isIncomplete) {
  const majority = `There is no majority in ${counted(lacking, "partition")}, so their items take no writes. `;
  const count = "Some partitions do not answer, so the table may have more items than this page shows. ";
  const link = h("a", { href: href(["cluster"]) }, "See the cluster");
  return (lacking > 0 || isIncomplete) && notice("bad", lacking > 0 && majority, isIncomplete && count, link, ".");
}

/** @type {import("./main.js").View} */
export async function tableView({ name: TableName, query, about, signal }) {
  const own = await describe(TableName, signal);
  const [search, settings, lacking] = await Promise.all([
    searchCard(own, query, signal),
    settingsCards(own, about.may_write, signal),
    call("majority", {}, signal).catch(() => 0),
  ]);
  const [trouble, least] = [outage(lacking, own.CountsAreIncomplete), own.CountsAreIncomplete ? "at least " : ""];
  const create = h("a", { className: "button", href: href(["tables", TableName, "item"]) }, "New item");
  const down = h("button", { onclick: () => settings[0].scrollIntoView() }, "Indexes and settings");
  const summary = facts([
    ["State", trouble ? pill("partly unavailable", "bad") : statePill(words(own.TableStatus))],
    ["Partition key", keyText(own, own, "HASH")],
    ["Sort key", keyText(own, own, "RANGE")],
    ["Items", least + number(own.ItemCount)],
    ["Size", least + bytes(own.TableSizeBytes)],
  ]);
  const top = heading(TableName, { above: [["Tables", href(["tables"])]] }, down, about.may_write && create);
  return [top, trouble, card("", summary), search, ...settings];
}
