// Edits one item as plain JSON, or as DynamoDB's typed JSON. A save writes only the changed attributes, and only if
// they are still as they were read.

import { draft, dynamodb, go, href } from "./api.js";
import { action, card, empty, failure, field, fill, h, heading, muted, row, select, toast } from "./dom.js";
import { compare, line } from "./format.js";
import { attribute, brief, describe, expiry, itemHref, keyNames, pick, typeOf } from "./items.js";
import { parsePlain, parseTyped, printPlain, printTyped } from "./plain.js";

/**
 * @typedef {import("./items.js").Item} Item
 * @typedef {import("./items.js").Table} Table
 */

const FORMS = {
  plain: {
    print: printPlain,
    parse: parsePlain,
    help: 'Numbers keep all their digits. A set is {"$set": ["a", "b"]}, and a binary value {"$binary": "BASE64"}.',
  },
  typed: {
    print: printTyped,
    parse: parseTyped,
    help: "S is a string, N a number in quotes, B base64, L a list and M a map. SS, NS and BS are sets.",
  },
};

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
  /** @type {[Table, {Item?: Item}]} */
  const [table, { Item: found }] = await Promise.all([
    describe(TableName, signal),
    Key ? dynamodb("GetItem", { TableName, Key, ConsistentRead: true }, signal) : {},
  ]);
  const [keys, back, report] = [keyNames(table), href(["tables", TableName]), h("div", "stack")];
  const read = query.has("clone") ? undefined : found;
  const title = Key && !query.has("clone") ? keys.map((name) => line(brief(Key[name]))).join(" · ") : "New item";
  const again = Key && h("button", { onclick: () => go(location.hash) }, "Read again");
  const top = heading(title, { above: [["Tables", href(["tables"])], [TableName, back]] }, again);
  if (Key && !found) {
    return [top, card("", empty("No item has this key", "It may be deleted. Search the table again."))];
  }

  const blankOf = (/** @type {string} */ type) => ({ [type]: type === "N" ? "0" : "" });
  const blank = Object.fromEntries(keys.map((name) => [name, blankOf(typeOf(table, name))]));
  const first = found ? pick(found, [...keys, ...Object.keys(found).sort(compare)]) : blank;
  const wanted = localStorage.getItem("form") !== "typed" ? "plain" : "typed";
  const [choice, help] = [select(["plain", "typed"], wanted, ["Plain JSON", "DynamoDB JSON"]), muted()];
  let form = FORMS[wanted];
  const value = form.print(first);
  const rows = Math.min(Math.max(value.split("\n").length + 2, value.length / 150, 12), 28);
  const input = h("textarea", { value, rows, spellcheck: false, readOnly: !about.may_write, ariaLabel: "Item" });
  const explain = () => fill(help, about.may_write ? form.help : "To edit items, start the console with --write.");
  choice.onchange = () => {
    try {
      const [item, next] = [form.parse(input.value), choice.value === "plain" ? FORMS.plain : FORMS.typed];
      [input.value, form] = [next.print(item), next];
      localStorage.setItem("form", choice.value);
      fill(report);
      explain();
    } catch (error) {
      choice.value = form === FORMS.plain ? "plain" : "typed";
      fill(report, failure(error));
    }
  };
  const ttl = table.expiresBy && attribute(first, table.expiresBy);
  const parts = [row(field("Form", choice)), ttl && muted(`Expires ${expiry(ttl)}`), input, explain(), report];
  if (!about.may_write) return [top, card("", ...parts)];

  if (!signal.aborted) draft.isChanged = () => input.value !== form.print(first);
  const store = async () => {
    const edited = form.parse(input.value);
    toast(await save(table, read, edited));
    if (signal.aborted) return;
    draft.forget();
    go(itemHref(table, edited));
  };
  const remove = async () => {
    if (!read || !confirm("Delete this item?")) return;
    const conflict = "another client has changed the item: nothing was deleted. Read it again";
    await writeIf("DeleteItem", { TableName, Key }, read, Object.keys(read), conflict);
    toast("Deleted");
    if (signal.aborted) return;
    draft.forget();
    go(back);
  };
  const clone = read && h("a", { className: "button", href: `${itemHref(table, read)}&clone` }, "Clone");
  const saving = row(action("Save", report, store, "primary"), clone);
  const buttons = [saving, read && action("Delete", report, remove, "bad")];
  return [top, card("", ...parts, h("div", "row apart", ...buttons))];
}
