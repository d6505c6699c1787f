// The page PartiQL. The URL has the statement, but only a click runs it, because it may write.

import { call, dynamodb, href } from "./api.js";
import { action, card, empty, fill, h, heading, muted, notice, paged, row } from "./dom.js";
import { downloader } from "./download.js";
import { counted } from "./format.js";
import { describe, grid } from "./items.js";

/** @type {import("./main.js").View} */
export async function partiqlView({ query, about, signal }) {
  const [value, placeholder] = [query.get("statement") ?? "", `SELECT * FROM "Users" WHERE id = 'alice'`];
  const input = h("textarea", { value, placeholder, rows: 5, spellcheck: false, ariaLabel: "Statement" });
  const result = h("div", "stack");

  /** @type {(Statement: string, from?: string) => Promise<unknown>} */
  async function run(Statement, from) {
    if (!Statement.trim()) throw new Error("type a statement first");
    history.replaceState(null, "", href(["partiql"], { statement: Statement }));
    /** @type {{table: string, selects: boolean}} */
    const { table: name, selects } = await call("statement", { text: Statement }, signal);
    const parameters = { Statement, NextToken: from, Limit: selects ? 1000 : undefined };
    /** @type {{Items?: import("./items.js").Item[], NextToken?: string}} */
    const { Items = [], NextToken } = await dynamodb("ExecuteStatement", parameters, selects ? signal : undefined);
    if (!selects && !Items.length) return fill(result, notice("good", "The statement has succeeded."));
    const more = NextToken && action("Read on", result, () => run(Statement, NextToken));
    const top = h("div", "row apart", muted(counted(Items.length, from ? "further item" : "item")), more);
    const none = empty("No items", more ? "The table has more to read." : "Try a wider condition.");
    // The table only orders and links the items, so a failure is no error.
    const table = Items.length ? await describe(name, signal).catch(() => undefined) : undefined;
    const download = selects && Items.length > 0 && downloader("result", "ExecuteStatement", parameters, signal);
    fill(result, card("", top, Items.length ? paged(Items, (some) => grid(some, table)) : none, download));
    if (from && more) more.focus();
  }

  const button = action("Run", result, () => run(input.value), "primary");
  input.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) button.click();
  });
  const verbs = about.may_write ? "SELECT, INSERT, UPDATE or DELETE" : "SELECT";
  const below = `One ${verbs} on a DynamoDB table. Without a partition key, a SELECT scans the table.`;
  return [heading("PartiQL", { below }), card("", input, row(button, muted("or Ctrl+Enter"))), result];
}
