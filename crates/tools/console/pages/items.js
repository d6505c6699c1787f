// Items of DynamoDB tables in a grid. Numbers stay strings, so they keep all their digits.

import { dynamodb, href } from "./api.js";
import { fill, h, row, table } from "./dom.js";
import { compare, line } from "./format.js";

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
 * @property {boolean} [CountsAreIncomplete]
 * @property {boolean} [DeletionProtectionEnabled]
 * @property {string} [expiresBy] The attribute of its TTL.
 * @property {{ReadCapacityUnits: number}} ProvisionedThroughput
 */

const TYPE_NAMES = new Map(
  Object.entries({ S: "string", N: "number", B: "binary", BOOL: "boolean", NULL: "null", L: "list", M: "map" }),
);
/** Items get a column for each attribute if they fill this share of the cells, and have few attributes. */
const [DENSE, COLUMNS_MAX] = [0.6, 12];

/** @type {boolean | undefined} The user's choice. */
let wantsColumns;

/** @type {(TableName: string, signal: AbortSignal) => Promise<Table>} */
export async function describe(TableName, signal) {
  const [{ Table }, { TimeToLiveDescription }] = await Promise.all(
    ["DescribeTable", "DescribeTimeToLive"].map((operation) => dynamodb(operation, { TableName }, signal)),
  );
  return { ...Table, expiresBy: TimeToLiveDescription.AttributeName };
}

/** @type {(value: Typed) => string} When an item with this TTL expires. */
export function expiry(value) {
  const date = new Date(1000 * Number(value.N));
  if (!value.N) return "never: not a number";
  if (!(date.getUTCFullYear() < 10_000)) return "never: not in seconds";
  if (date.getTime() < Date.now() - 5 * 365 * 86_400_000) return "never: over five years ago";
  return `${date.toISOString().slice(0, 19).replace("T", " ")} UTC`;
}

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
  const isUnclear = () => /^$|^[\s"{[]|\s$|^<<|^base64:|^(true|false|null)$/.test(inner) || !isNaN(inner);
  if (type === "S" && (isNested || isUnclear())) return JSON.stringify(inner);
  return type === "NULL" ? "null" : String(inner);
}

/** @type {(value: Typed) => HTMLElement} Its colour and its tooltip show the type. */
function shown(value) {
  const [type] = Object.keys(value);
  const title = TYPE_NAMES.get(type) ?? `set of type ${TYPE_NAMES.get(type[0])}`;
  return h("code", { className: `type-${type}`, title }, line(brief(value)));
}

/**
 * The table's keys come first, and lead to the editor. Then come the attributes that most items have. Items of several
 * kinds share few attributes, so each of them gets its own list instead of empty cells.
 * @type {(items: Item[], of?: Table) => HTMLElement}
 */
export function grid(items, of) {
  /** @type {Map<string, number>} */
  const uses = new Map();
  for (const name of items.flatMap(Object.keys)) uses.set(name, (uses.get(name) ?? 0) + 1);
  const ownKeys = of ? keyNames(of) : [];
  const keys = ownKeys.filter((name) => uses.has(name));
  const others = [...uses.keys()].filter((name) => !keys.includes(name));
  others.sort((one, other) => Number(uses.get(other)) - Number(uses.get(one)) || compare(one, other));
  const filled = others.reduce((sum, name) => sum + Number(uses.get(name)), 0);
  const isDense = filled >= DENSE * others.length * items.length && others.length <= COLUMNS_MAX;

  /** @type {(item: Item, name: string) => import("./dom.js").Child} */
  const cell = (item, name) => {
    const value = attribute(item, name);
    const isLink = of && name === ownKeys.at(-1) && ownKeys.every((key) => attribute(item, key));
    if (!value) return undefined;
    const text = isLink ? h("a", { href: itemHref(of, item) }, shown(value)) : shown(value);
    return name === of?.expiresBy ? h("span", {}, text, " ", h("span", "muted", expiry(value))) : text;
  };
  /** @type {(item: Item) => HTMLElement} */
  const list = (item) => {
    const pair = (/** @type {string} */ name) => h("span", {}, h("span", "muted", line(name)), " ", cell(item, name));
    return h("div", "attributes", ...others.filter((name) => attribute(item, name)).map(pair));
  };
  const element = h("div", "stack items");
  const draw = () => {
    const hasColumns = wantsColumns ?? isDense;
    const names = hasColumns ? [...keys, ...others] : keys;
    const rows = items.map((item) => [...names.map((name) => cell(item, name)), ...(hasColumns ? [] : [list(item)])]);
    const onclick = () => {
      wantsColumns = !hasColumns;
      draw().querySelector("button")?.focus();
    };
    const turn = h("button", { onclick }, hasColumns ? "Show as lists" : `Show as ${uses.size} columns`);
    return fill(element, table([...names.map(line), ...(hasColumns ? [] : ["Attributes"])], rows), row(turn));
  };
  return draw();
}
