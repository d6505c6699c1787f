// The two texts of an item in the editor. Both keep all digits, and refuse an attribute that comes twice, of which
// JSON.parse would drop one value in silence.

/**
 * @typedef {import("./items.js").Item} Item
 * @typedef {import("./items.js").Typed} Typed
 */

const [SET, BINARY] = ["$set", "$binary"];
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]|[^\s,:[\]{}]+/g;

/** @type {(why: string) => Error} */
const refusal = (why) => new Error(`nothing was written: ${why}`);

/**
 * Short values stay on one line.
 * @type {(brackets: string, parts: string[], indent: string) => string}
 */
function enclose([open, close], parts, indent) {
  const flat = parts.join(", ");
  if (indent && flat.length < 80) return open + flat + close;
  return `${open}\n${indent}  ${parts.join(`,\n${indent}  `)}\n${indent}${close}`;
}

/** @type {(value: any, indent?: string) => string} */
export function printTyped(value, indent = "") {
  if (typeof value !== "object") return JSON.stringify(value);
  const [isList, entries] = [Array.isArray(value), Object.entries(value)];
  const isWrapper = indent && !isList && entries.length === 1;
  const deeper = isWrapper ? indent : `${indent}  `;
  const parts = entries.map(([name, its]) => (isList ? "" : `${JSON.stringify(name)}: `) + printTyped(its, deeper));
  return isWrapper ? `{${parts[0]}}` : enclose(isList ? "[]" : "{}", parts, indent);
}

/** @type {(item: Item, indent?: string) => string} */
export function printPlain(item, indent = "") {
  const parts = Object.entries(item).map(([name, its]) => `${JSON.stringify(name)}: ${plainOf(its, `${indent}  `)}`);
  return enclose("{}", parts, indent);
}

/** @type {(value: Typed, indent: string) => string} */
function plainOf(value, indent) {
  const [[type, inner]] = Object.entries(value);
  const list = (/** @type {Typed[]} */ all) => enclose("[]", all.map((its) => plainOf(its, `${indent}  `)), indent);
  if (type === "M") return printPlain(inner, indent);
  if (type === "L") return list(inner);
  if (Array.isArray(inner)) return `{"${SET}": ${list(inner.map((its) => ({ [type[0]]: its })))}}`;
  if (type === "B") return `{"${BINARY}": ${JSON.stringify(inner)}}`;
  return type === "N" ? inner : type === "NULL" ? "null" : JSON.stringify(inner);
}

/**
 * Whether plain JSON gives the item back. It does not if a map looks like a set or a binary value.
 * @type {(item: Item) => boolean}
 */
export function isPlain(item) {
  try {
    return JSON.stringify(parsePlain(printPlain(item))) === JSON.stringify(item);
  } catch {
    return false;
  }
}

/**
 * Reads an object. `convert` gets each value within it that is an object.
 * @type {(text: string, convert: (members: Item) => Typed) => Item}
 */
function parse(text, convert) {
  try {
    JSON.parse(text);
  } catch (cause) {
    throw refusal(/** @type {Error} */ (cause).message);
  }
  const tokens = (text.match(TOKENS) ?? []).reverse();
  const next = () => tokens.pop() ?? "";
  /** @type {() => Item} */
  const members = () => {
    const found = new Map();
    for (let token = next(); token !== "}"; token = next()) {
      if (found.has(JSON.parse(token))) throw refusal(`the attribute ${token} comes twice. Remove or rename one`);
      found.set(JSON.parse(token), value(next()));
    }
    return Object.fromEntries(found);
  };
  /** @type {(token: string) => Typed} */
  const value = (token) => {
    if (token === "{") return convert(members());
    if (token === "[") {
      const L = [];
      for (let inner = next(); inner !== "]"; inner = next()) L.push(value(inner));
      return { L };
    }
    if (token.startsWith('"')) return { S: JSON.parse(token) };
    return token === "null" ? { NULL: true } : /^[tf]/.test(token) ? { BOOL: token === "true" } : { N: token };
  };
  if (next() !== "{") throw refusal("an item is an object in braces");
  return members();
}

/** @type {(text: string) => Item} */
export function parsePlain(text) {
  return parse(text, (members) => {
    const [only, ...more] = Object.keys(members);
    if (more.length || ![SET, BINARY].includes(only)) return { M: members };
    if (only === BINARY && "S" in members[only]) return { B: members[only].S };
    /** @type {Typed[]} */
    const all = members[only].L ?? [];
    const type = ["S", "N", "B"].find((type) => only === SET && all.length && all.every((its) => type in its));
    if (type) return { [`${type}S`]: all.map((its) => its[type]) };
    throw refusal(`${BINARY} takes a string, and ${SET} a list of strings, of numbers or of binary values`);
  });
}

/** @type {(text: string) => Item} */
export function parseTyped(text) {
  const isTyped = (/** @type {Typed} */ its) => its.M && Object.keys(its.M).length === 1;
  if (!Object.values(parse(text, (M) => ({ M }))).every(isTyped)) {
    throw refusal('give each attribute its type, as in {"name": {"S": "text"}}');
  }
  return JSON.parse(text, (_, value) => {
    if (typeof value === "number") throw refusal('write a number in quotes, as in {"N": "1"}');
    return value;
  });
}
