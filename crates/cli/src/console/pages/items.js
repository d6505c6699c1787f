// Items of DynamoDB tables in a grid. Numbers stay strings, so they keep all their digits.

import { href } from "./api.js";
import { code, h, muted, table } from "./dom.js";
import { compare, counted, line } from "./format.js";

/**
 * @typedef {Record<string, any>} Typed A value in DynamoDB's JSON, such as {"N": "1"}.
 * @typedef {Record<string, Typed>} Item
 * @typedef {{AttributeName: string, KeyType: string}[]} KeySchema
 * @typedef {object} Index
 * @property {string} IndexName
 * @property {KeySchema} KeySchema
 * @property {{ProjectionType: string, NonKeyAttributes?: string[]}} Projection
 * @property {string} [IndexStatus]
 * @typedef {object} Table
 * @property {string} TableName
 * @property {string} TableArn
 * @property {string} TableStatus
 * @property {number} ItemCount
 * @property {number} TableSizeBytes
 * @property {KeySchema} KeySchema
 * @property {{AttributeName: string, AttributeType: string}[]} AttributeDefinitions
 * @property {Index[]} [GlobalSecondaryIndexes]
 * @property {Index[]} [LocalSecondaryIndexes]
 * @property {{StreamEnabled: boolean, StreamViewType: string}} [StreamSpecification]
 * @property {string} [LatestStreamArn]
 */

const COLUMNS_MAX = 24;

/** @type {(table: Table) => Index[]} */
export const indexesOf = (table) => [...(table.GlobalSecondaryIndexes ?? []), ...(table.LocalSecondaryIndexes ?? [])];

/** @type {(of: {KeySchema: KeySchema}, kind?: string) => string[]} */
export function keyNames(of, kind) {
  return of.KeySchema.filter((key) => !kind || key.KeyType === kind).map((key) => key.AttributeName);
}

/** @type {(table: Table, name: string) => string} */
export function typeOf(table, name) {
  return table.AttributeDefinitions.find((its) => its.AttributeName === name)?.AttributeType ?? "S";
}

/**
 * An attribute may have a name that every object inherits, such as `constructor`.
 * @type {(item: Item, name: string) => Typed | undefined}
 */
export const attribute = (item, name) => (Object.hasOwn(item, name) ? item[name] : undefined);

/** @type {(item: Item, names: string[]) => Item} */
export const pick = (item, names) => Object.fromEntries(names.map((name) => [name, item[name]]));

/** @type {(table: Table, item: Item) => string} */
export function itemHref(table, item) {
  return href(["tables", table.TableName, "item"], { key: JSON.stringify(pick(item, keyNames(table))) });
}

/** @type {(value: Typed, isNested?: boolean) => string} */
export function brief(value, isNested = false) {
  const [[type, inner]] = Object.entries(value);
  /** @type {(list: any[], each: (entry: any) => string) => string} */
  const some = (list, each) => list.slice(0, 20).map(each).join(", ") + (list.length > 20 ? ", …" : "");
  if (type === "M") return `{${some(Object.entries(inner), ([name, its]) => `${name}: ${brief(its, true)}`)}}`;
  if (type === "L") return `[${some(inner, (its) => brief(its, true))}]`;
  if (Array.isArray(inner)) return `<<${some(inner, (its) => brief({ [type[0]]: its }, true))}>>`;
  if (type === "B") return `base64:${inner}`;
  if (type === "S" && (isNested || !inner)) return JSON.stringify(inner);
  return type === "NULL" ? "null" : String(inner);
}

/**
 * With a table, its keys come first, and lead to the editor.
 * @type {(items: Item[], of?: Table) => HTMLElement}
 */
export function grid(items, of) {
  const keys = of ? keyNames(of) : [];
  const all = [...new Set([...keys, ...[...new Set(items.flatMap(Object.keys))].sort(compare)])];
  const names = all.slice(0, COLUMNS_MAX);
  /** @type {(item: Item, name: string) => import("./dom.js").Child} */
  const cell = (item, name) => {
    const value = attribute(item, name);
    const text = value && code(line(brief(value)));
    return of && name === keys.at(-1) ? h("a", { href: itemHref(of, item) }, text) : text;
  };
  const rest = all.length > names.length && muted(`Not shown: ${counted(all.length - names.length, "attribute")}.`);
  return h("div", "stack items", table(names.map(line), items.map((it) => names.map((name) => cell(it, name)))), rest);
}
