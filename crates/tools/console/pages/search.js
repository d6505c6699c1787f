// Query and Scan of one table, with filters and paging. The URL has the whole search, and the page's place in it.

import { call, dynamodb, go, href } from "./api.js";
import { card, empty, failure, field, fill, form, h, muted, row, select } from "./dom.js";
import { downloader } from "./download.js";
import { counted, number } from "./format.js";
import { grid, indexesOf, keyNames, pick, typeOf } from "./items.js";

/**
 * @typedef {import("./items.js").Table} Table
 * @typedef {string[]} Condition An attribute, an operator, a type or none, and up to two values.
 * @typedef {{attribute: string, operator: string, types: string[], values: string[]}} Comparison
 */

const PAGE_ITEMS = 25;
/** With a filter, a page ends after this many calls, so that one click does not read a whole large table. */
const CALLS_MAX = 10;
const FOR_KEYS = ["=", "<", "<=", ">", ">=", "between", "begins with"];
const FOR_FILTERS = [...FOR_KEYS, "<>", "contains", "exists", "not exists"];

/** @type {(table: Table, name: string | null) => Table | import("./items.js").Index} */
const targetOf = (table, name) => indexesOf(table).find((index) => index.IndexName === name) ?? table;

/** @type {(query: URLSearchParams, name: string) => Condition[]} */
const conditionsIn = (query, name) => query.getAll(name).map((text) => JSON.parse(text));

/** Turns conditions into expressions. Names and values go into placeholders, so they may be any text. */
class Expressions {
  /** @type {{ExpressionAttributeNames?: Record<string, string>, ExpressionAttributeValues?: Record<string, object>}} */
  placeholders = {};
  #count = 0;

  /** @type {(type: string, text: string) => string} */
  #value(type, text) {
    if (type === "BOOL" && !["true", "false"].includes(text)) throw new Error("a boolean is true or false");
    const placeholder = `:v${this.#count++}`;
    const value = { [type]: type === "NULL" || (type === "BOOL" ? text === "true" : text) };
    (this.placeholders.ExpressionAttributeValues ??= {})[placeholder] = value;
    return placeholder;
  }

  /** @type {(text: string) => string} */
  #name(text) {
    const placeholder = `#n${this.#count++}`;
    (this.placeholders.ExpressionAttributeNames ??= {})[placeholder] = text;
    return placeholder;
  }

  /** @type {(attribute: string) => string[]} `address.city` may be a name, or a path. */
  #paths(attribute) {
    const steps = attribute.split(".").map((step) => /^([^[\]]+)((?:\[\d+\])*)$/.exec(step));
    const isPath = /[.[]/.test(attribute) && steps.every(Boolean);
    const path = () => steps.map((step) => this.#name(step?.[1] ?? "") + step?.[2]).join(".");
    return [this.#name(attribute), ...(isPath ? [path()] : [])];
  }

  /**
   * In a filter, a condition holds if it does for any meaning of its attribute and its value.
   * @param {Comparison[]} comparisons
   */
  all(comparisons, isFilter = false) {
    const each = comparisons.map(({ attribute, operator, types, values: [first, second] }) => {
      const [paths, word] = [isFilter ? this.#paths(attribute) : [this.#name(attribute)], operator.replace(" ", "_")];
      /** @type {(path: string, type: string) => string} */
      const test = (path, type) => {
        if (operator.endsWith("exists")) return `attribute_${word}(${path})`;
        const value = this.#value(type, first);
        if (operator === "between") return `${path} BETWEEN ${value} AND ${this.#value(type, second)}`;
        return /\w/.test(operator) ? `${word}(${path}, ${value})` : `${path} ${operator} ${value}`;
      };
      const tests = paths.flatMap((path) => types.map((type) => test(path, type)));
      const joint = ["<>", "not exists"].includes(operator) ? " AND " : " OR ";
      return tests.length > 1 ? `(${tests.join(joint)})` : tests[0];
    });
    return each.join(" AND ") || undefined;
  }
}

/**
 * A range with an empty end is open on that side.
 * @type {(operator: string, first: string, second: string) => {operator: string, values: string[]}}
 */
function operands(operator, first, second) {
  if (operator !== "between") return { operator, values: [first] };
  if (first && second) return { operator, values: [first, second] };
  return second ? { operator: "<=", values: [second] } : { operator: ">=", values: [first] };
}

/**
 * The types that values may have. The server says what a number is.
 * @type {(operator: string, texts: string[], signal: AbortSignal) => Promise<string[]>}
 */
async function possibleTypes(operator, texts, signal) {
  if (operator.endsWith("exists") || operator === "begins with") return ["S"];
  /** @type {string[]} */
  const types = await call("types", { texts }, signal);
  if (!types.length) throw new Error(`${texts[0]} is above ${texts[1]}: give the lower end of a range first`);
  if (["=", "<>"].includes(operator)) {
    if (["true", "false"].includes(texts[0])) types.push("BOOL");
    if (texts[0] === "null") types.push("NULL");
  }
  return types;
}

/** @type {(conditions: Condition[], signal: AbortSignal) => Promise<Comparison[]>} */
function comparisonsOf(conditions, signal) {
  const each = conditions.map(async ([attribute, chosen, type, first, second]) => {
    const { operator, values } = operands(chosen, first, second);
    return { attribute, operator, values, types: type ? [type] : await possibleTypes(operator, values, signal) };
  });
  return Promise.all(each);
}

/**
 * The page Hot keys does not know a key's type, so its links have the key as the nodes report it: its bytes in base64,
 * with commas between the attributes of an index's key. This turns them into the values of a Query.
 * @type {(table: Table, query: URLSearchParams) => URLSearchParams}
 */
function withHotKey(table, query) {
  const names = keyNames(targetOf(table, query.get("index")), "HASH");
  const bytes = atob(query.get("hot") ?? "");
  const parts = names.length > 1 ? bytes.split(", ") : [bytes];
  if (parts.length !== names.length) throw new Error("a part of this key has a comma. Open the table, and query it");
  const bytesOf = (/** @type {string} */ part) => Uint8Array.from(part, (byte) => byte.charCodeAt(0));
  /** @type {(part: string) => string} */
  const text = (part) => new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytesOf(part));
  const keys = parts.map((part, at) => ["key", typeOf(table, names[at]) === "B" ? btoa(part) : text(part)]);
  return new URLSearchParams([["run", "Query"], ["index", query.get("index") ?? ""], ...keys]);
}

/**
 * Reads one item more than it shows, so that the last page offers no next one.
 * @type {(table: Table, query: URLSearchParams, signal: AbortSignal) => Promise<HTMLElement>}
 */
async function results(table, query, signal) {
  const [target, expressions] = [targetOf(table, query.get("index")), new Expressions()];
  const isQuery = query.get("run") === "Query";
  const keys = keyNames(target, "HASH").map((name, at) => [name, "=", typeOf(table, name), query.getAll("key")[at]]);
  const ofKeys = await comparisonsOf(isQuery ? [...keys, ...conditionsIn(query, "sort")] : [], signal);
  const FilterExpression = expressions.all(await comparisonsOf(conditionsIn(query, "filter"), signal), true);
  const parameters = {
    TableName: table.TableName,
    IndexName: query.get("index") || undefined,
    KeyConditionExpression: expressions.all(ofKeys),
    ScanIndexForward: isQuery ? query.get("order") !== "descending" : undefined,
    FilterExpression,
    Limit: FilterExpression ? 500 : PAGE_ITEMS + 1,
    ...expressions.placeholders,
  };
  /** @type {import("./items.js").Item[]} */
  const items = [];
  let [next, read, calls] = [JSON.parse(query.get("after") ?? "null") ?? undefined, 0, 0];
  do {
    const page = await dynamodb(isQuery ? "Query" : "Scan", { ...parameters, ExclusiveStartKey: next }, signal);
    items.push(...page.Items);
    [next, read] = [page.LastEvaluatedKey, read + page.ScannedCount];
  } while (next && items.length <= PAGE_ITEMS && ++calls < CALLS_MAX);
  if (items.splice(PAGE_ITEMS).length) next = pick(items[PAGE_ITEMS - 1], [...keyNames(table), ...keyNames(target)]);

  /** @type {(label: string, place: string[][]) => HTMLElement} */
  const turn = (label, place) => {
    const url = href(["tables", table.TableName], [...[...query].filter(([name]) => name !== "after"), ...place]);
    return h("button", { onclick: () => go(url) }, label);
  };
  const count = counted(items.length, "item") + (FilterExpression ? ` of ${number(read)} read` : "");
  const [first, further] = [turn("First page", []), turn("Next page", [["after", JSON.stringify(next)]])];
  const pager = row(query.has("after") && first, next && further);
  const advice = isQuery || FilterExpression ? "Try a wider search." : "There are none yet.";
  const none = next ? empty("No match so far", "The next page reads on.") : empty("No items", advice);
  const top = h("div", "row apart", muted(count, !next && ". This is the last page."), pager);
  const download = downloader(table.TableName, isQuery ? "Query" : "Scan", parameters, signal);
  return h("div", "stack", top, ...(items.length ? [grid(items, table), download] : [none]));
}

/**
 * The fields for an operator and its values.
 * @type {(labels: string[], operators: string[], given?: Condition) =>
 *   {fields: HTMLElement[], read: (name: string, type: string) => Condition}}
 */
function comparison([forOperator, forValue], operators, [, chosen, , ...values] = []) {
  const [operator, inputs] = [select(operators, chosen), [0, 1].map((at) => h("input", { value: values[at] ?? "" }))];
  const fields = [field(forOperator, operator), field(forValue, inputs[0]), field("and", inputs[1])];
  const adapt = () => {
    [fields[1].hidden, fields[2].hidden] = [operator.value.endsWith("exists"), operator.value !== "between"];
  };
  operator.onchange = adapt;
  adapt();
  return { fields, read: (name, type) => [name, operator.value, type, ...inputs.map((input) => input.value)] };
}

/** @typedef {{element: HTMLElement, read: () => string[][]}} Fields `read` gives their part of the URL. */

/** @type {(given?: Condition) => Fields} */
function filterFields(given = []) {
  const name = h("input", { value: given[0] ?? "", required: true, placeholder: "address.city" });
  const type = select(["", "S", "N", "B", "BOOL"], given[2], ["any", "string", "number", "base64", "boolean"]);
  const { fields, read } = comparison(["Condition", "Value"], FOR_FILTERS, given);
  const element = row(field("Attribute", name), ...fields, field("Type", type));
  element.append(h("button", { type: "button", onclick: () => element.remove() }, "Remove"));
  const text = () => JSON.stringify(read(name.value, type.value));
  return { element, read: () => (element.isConnected ? [["filter", text()]] : []) };
}

/** @type {(table: Table, query: URLSearchParams) => Fields} */
function keyFields(table, query) {
  const target = targetOf(table, query.get("index"));
  const [names, [sort]] = [keyNames(target, "HASH"), keyNames(target, "RANGE")];
  const inputs = names.map((_, at) => h("input", { value: query.getAll("key")[at] ?? "", required: true }));
  const range = comparison(["Sort key", `${sort} (optional)`], FOR_KEYS, conditionsIn(query, "sort")[0]);
  const order = select(["ascending", "descending"], query.get("order"));
  const sorting = sort ? [...range.fields, field("Order", order)] : [];
  const read = () => {
    const condition = range.read(sort, typeOf(table, sort));
    const pairs = [...inputs.map((input) => ["key", input.value]), ["order", order.value]];
    const [, operator, , first, second] = condition;
    const hasValue = operands(operator, first, second).values.some(Boolean);
    return hasValue ? [...pairs, ["sort", JSON.stringify(condition)]] : pairs;
  };
  return { element: row(...names.map((name, at) => field(name, inputs[at])), ...sorting), read };
}

/** @type {(table: Table, given: URLSearchParams, signal: AbortSignal) => Promise<HTMLElement>} */
export async function searchCard(table, given, signal) {
  const query = given.has("hot") ? withHotKey(table, given) : given;
  const names = indexesOf(table).map((index) => index.IndexName);
  const index = select(["", ...names], query.get("index"), ["the table", ...names]);
  const kind = select(["Scan", "Query"], query.get("run"));
  let keys = keyFields(table, query);
  const filters = conditionsIn(query, "filter").map((condition) => filterFields(condition));
  const [keySlot, filterSlot] = [row(), h("div", "stack", ...filters.map((filter) => filter.element))];
  const adapt = () => fill(keySlot, kind.value === "Query" && keys.element);
  kind.onchange = adapt;
  index.onchange = () => {
    keys = keyFields(table, new URLSearchParams({ index: index.value }));
    adapt();
  };
  const addFilter = () => {
    const filter = filterFields();
    filters.push(filter);
    filterSlot.appendChild(filter.element).querySelector("input")?.focus();
  };
  const run = () => {
    const parts = [...(kind.value === "Query" ? [keys] : []), ...filters].flatMap((fields) => fields.read());
    go(href(["tables", table.TableName], [["run", kind.value], ["index", index.value], ...parts]));
  };
  const adding = h("button", { type: "button", onclick: addFilter }, "Add a filter");
  const source = row(field("Read by", kind), field("From", index), adapt(), adding, h("button", "primary", "Run"));
  return card("Items", form(run, source, filterSlot), await results(table, query, signal).catch(failure));
}
