// The two texts of an item in the editor. Both keep all digits, and refuse an attribute that comes twice, of which
// JSON.parse would drop one value in silence. Plain JSON has the wrappers of the crate `exchange`, in plain.rs.

/**
 * @typedef {import("./items.js").Item} Item
 * @typedef {import("./items.js").Typed} Typed
 */

const SET = "$set";
const BINARY = "$binary";
const MAP = "$map";
const STRING = "$string";
const WRAPPERS = [SET, BINARY, MAP, STRING];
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
  if (type === "M" && looksLikeWrapper(inner)) return `{"${MAP}": ${printPlain(inner, indent)}}`;
  if (type === "M") return printPlain(inner, indent);
  if (type === "L") return list(inner);
  if (Array.isArray(inner)) return `{"${SET}": ${list(inner.map((its) => ({ [type[0]]: its })))}}`;
  if (type === "B") return `{"${BINARY}": ${JSON.stringify(inner)}}`;
  return type === "N" ? inner : type === "NULL" ? "null" : JSON.stringify(inner);
}

/**
 * The commands also read a Buffer of Node.js as a binary value.
 * @type {(entries: Item) => boolean}
 */
function looksLikeWrapper(entries) {
  const names = Object.keys(entries);
  if (names.length === 1) return WRAPPERS.includes(names[0]);
  return names.length === 2 && names.includes("data") && entries.type?.S === "Buffer";
}

/**
 * Reads an object, and takes each object within it for a map.
 * @type {(text: string) => Item}
 */
function parse(text) {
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
    if (token === "{") return { M: members() };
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
  return unwrapEach(parse(text));
}

/** @type {(entries: Item) => Item} */
function unwrapEach(entries) {
  return Object.fromEntries(Object.entries(entries).map(([name, value]) => [name, unwrap(value)]));
}

/**
 * Replaces the wrappers in a value, from the outside in.
 * @type {(value: Typed) => Typed}
 */
function unwrap(value) {
  if (value.L) return { L: value.L.map(unwrap) };
  if (!value.M) return value;
  const [name, ...more] = Object.keys(value.M);
  if (more.length || !WRAPPERS.includes(name)) return { M: unwrapEach(value.M) };
  const inner = value.M[name];
  if (name === MAP && inner.M) return { M: unwrapEach(inner.M) };
  if (name === STRING && "S" in inner) return inner;
  if (name === BINARY && "S" in inner) return { B: inner.S };
  /** @type {Typed[]} */
  const all = name === SET && inner.L ? inner.L.map(unwrap) : [];
  const type = ["S", "N", "B"].find((type) => all.length && all.every((member) => type in member));
  if (type) return { [`${type}S`]: all.map((member) => member[type]) };
  throw refusal(
    `${SET} takes a list of strings, of numbers or of binary values, ${BINARY} and ${STRING} a string, and ${MAP} an ` +
      `object. For a map with such a name, write {"${MAP}": {"${name}": ...}}`,
  );
}

/** @type {(text: string) => Item} */
export function parseTyped(text) {
  const isTyped = (/** @type {Typed} */ its) => its.M && Object.keys(its.M).length === 1;
  if (!Object.values(parse(text)).every(isTyped)) {
    throw refusal('give each attribute its type, as in {"name": {"S": "text"}}');
  }
  return JSON.parse(text, (_, value) => {
    if (typeof value === "number") throw refusal('write a number in quotes, as in {"N": "1"}');
    return value;
  });
}
