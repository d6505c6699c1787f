// Edits one item as DynamoDB's typed JSON, which keeps all digits, sets and binary values. A save writes only the
// changed attributes, and only if they are still as they were read.

import { dynamodb, go, href } from "./api.js";
import { action, card, empty, h, heading, muted, toast } from "./dom.js";
import { compare, line } from "./format.js";
import { attribute, brief, itemHref, keyNames, pick, typeOf } from "./items.js";

/**
 * @typedef {import("./items.js").Item} Item
 * @typedef {import("./items.js").Table} Table
 */

/**
 * JSON with each short value on one line.
 * @type {(value: any, indent?: string) => string}
 */
function print(value, indent = "") {
  if (typeof value !== "object") return JSON.stringify(value);
  const [isList, entries] = [Array.isArray(value), Object.entries(value)];
  const isWrapper = indent && !isList && entries.length === 1;
  const [[open, close], deeper] = [isList ? "[]" : "{}", isWrapper ? indent : `${indent}  `];
  const parts = entries.map(([name, inner]) => (isList ? "" : `${JSON.stringify(name)}: `) + print(inner, deeper));
  const flat = parts.join(", ");
  if (isWrapper || (indent && flat.length < 80)) return open + flat + close;
  return `${open}\n${deeper}${parts.join(`,\n${deeper}`)}\n${indent}${close}`;
}

/** @type {(text: string) => Item} */
function parse(text) {
  try {
    const item = JSON.parse(text, (_, value) => {
      if (typeof value === "number") throw new Error('write a number in quotes, as in {"N": "1"}');
      return value;
    });
    const isObject = (/** @type {unknown} */ its) => its && typeof its === "object" && !Array.isArray(its);
    if (isObject(item) && Object.values(item).every(isObject)) return item;
    throw new Error('give each attribute its type, as in {"name": {"S": "text"}}');
  } catch (cause) {
    throw new Error(`nothing was written: ${/** @type {Error} */ (cause).message}`, { cause });
  }
}

/**
 * Writes if the named attributes are as in `read`. The API's older parameters have no limit on their number.
 * @type {(operation: string, parameters: object, read: Item, names: string[], conflict: string) => Promise<void>}
 */
async function writeIf(operation, parameters, read, names, conflict) {
  const expected = names.map((name) => [name, attribute(read, name) ? { Value: read[name] } : { Exists: false }]);
  await dynamodb(operation, { ...parameters, Expected: Object.fromEntries(expected) }).catch((error) => {
    throw error.name === "ConditionalCheckFailedException" ? new Error(conflict) : error;
  });
}

/**
 * Returns what to tell the user.
 * @type {(table: Table, read: Item | undefined, edited: Item) => Promise<string>}
 */
async function save(table, read, edited) {
  const [{ TableName }, keys] = [table, keyNames(table)];
  if (!read) {
    const conflict = "an item with this key exists: nothing was written. Choose another key";
    await writeIf("PutItem", { TableName, Item: edited }, {}, keys, conflict);
    return "Saved";
  }
  const names = [...new Set([read, edited].flatMap(Object.keys))];
  const changed = names.filter((it) => JSON.stringify(attribute(read, it)) !== JSON.stringify(attribute(edited, it)));
  if (!changed.length) return "Nothing has changed";
  if (keys.some((name) => changed.includes(name))) {
    throw new Error("a key can't change: nothing was written. Create a new item instead");
  }
  const updates = changed.map((it) => [it, attribute(edited, it) ? { Value: edited[it] } : { Action: "DELETE" }]);
  const parameters = { TableName, Key: pick(read, keys), AttributeUpdates: Object.fromEntries(updates) };
  const conflict = "another client has changed what you edited: nothing was written. Copy your text, and read again";
  await writeIf("UpdateItem", parameters, read, [...keys, ...changed], conflict);
  return "Saved";
}

/** @type {import("./main.js").View} */
export async function itemView({ name: TableName, query, about, signal }) {
  /** @type {Item | null} */
  const Key = JSON.parse(query.get("key") ?? "null");
  /** @type {[{Table: Table}, {Item?: Item}]} */
  const [{ Table: table }, { Item: read }] = await Promise.all([
    dynamodb("DescribeTable", { TableName }, signal),
    Key ? dynamodb("GetItem", { TableName, Key, ConsistentRead: true }, signal) : {},
  ]);
  const [keys, back, report] = [keyNames(table), href(["tables", TableName]), h("div", "stack")];
  const title = Key ? keys.map((name) => line(brief(Key[name]))).join(" · ") : "New item";
  const again = Key && h("button", { onclick: () => go(location.hash) }, "Read again");
  const top = heading(title, { above: [["Tables", href(["tables"])], [TableName, back]] }, again);
  if (Key && !read) return [top, card("", empty("No item has this key", "It may be deleted. Search the table again."))];

  const blank = Object.fromEntries(keys.map((name) => [name, { [typeOf(table, name)]: "" }]));
  const value = print(read ? pick(read, [...keys, ...Object.keys(read).sort(compare)]) : blank);
  const rows = Math.min(Math.max(value.split("\n").length + 2, value.length / 150, 12), 28);
  const input = h("textarea", { value, rows, spellcheck: false, readOnly: !about.may_write, ariaLabel: "Item" });
  if (!about.may_write) return [top, card("", input, muted("To edit items, start the console with --write."))];

  const store = async () => {
    const edited = parse(input.value);
    toast(await save(table, read, edited));
    if (!signal.aborted) go(itemHref(table, edited));
  };
  const remove = async () => {
    if (!read || !confirm("Delete this item?")) return;
    const conflict = "another client has changed the item: nothing was deleted. Read it again";
    await writeIf("DeleteItem", { TableName, Key }, read, Object.keys(read), conflict);
    toast("Deleted");
    if (!signal.aborted) go(back);
  };
  const help = "S is a string, N a number in quotes, B base64, L a list and M a map. SS, NS and BS are sets.";
  const buttons = [action("Save", report, store, "primary"), read && action("Delete", report, remove, "bad")];
  return [top, card("", input, muted(help), report, h("div", "row apart", ...buttons))];
}
