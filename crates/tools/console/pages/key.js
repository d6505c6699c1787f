// One key of a bucket: its homes, its siblings side by side, and an editor. A save passes the context of the read, so
// it replaces exactly the shown values.

import { afterDeletion, call, draft, go, href } from "./api.js";
import { action, card, empty, facts, failure, h, heading, muted, notice, row, select } from "./dom.js";
import { statePill, toast } from "./dom.js";
import { base64, bytes, line } from "./format.js";
import { typedCard } from "./typed.js";

/**
 * @typedef {import("./api.js").Data} Data
 * @typedef {{id: string, zone: string, state: string}} Home
 * @typedef {{partition: number, homes: Home[], values?: Data[], context: string, problem?: string}} Found
 */

/** @type {(value: Data) => string} */
const textOf = (value) => (typeof value === "string" ? value : value.base64);

/** @type {(value: Data) => string} */
function sizeOf(value) {
  return typeof value === "string" ? bytes(new Blob([value]).size) : `${bytes(atob(value.base64).length)}, in base64`;
}

/**
 * A text field turns each carriage return into a line feed, so such a text is edited in base64.
 * @type {(value: Data) => Data}
 */
function editable(value) {
  return typeof value === "string" && value.includes("\r") ? { base64: base64(value) } : value;
}

/**
 * The union, if all siblings are JSON lists of strings, as carts are. Parsing would round other lists' numbers.
 * @type {(values: Data[]) => string | undefined}
 */
function union(values) {
  try {
    const lists = values.map((value) => JSON.parse(textOf(value)));
    const areTexts = lists.every((list) => Array.isArray(list) && list.every((item) => typeof item === "string"));
    return areTexts ? JSON.stringify([...new Set(lists.flat())]) : undefined;
  } catch {
    return undefined;
  }
}

/** @type {(bucket: string, key: Data, found: Found) => {element: HTMLElement, take: (value: Data) => void}} */
function editor(bucket, key, { values = [], context }) {
  const [merges, report, here] = [values.length > 1, h("div", "stack"), location.hash];
  const title = merges ? "Merged value" : "Value";
  const input = h("textarea", { rows: 8, spellcheck: false, ariaLabel: title });
  const encoding = select(["text", "base64"], "text", ["As text", "As base64"]);
  encoding.ariaLabel = "Encoding";
  /** @param {Data} value */
  const take = (value) => {
    const shown = editable(value);
    [input.value, encoding.value] = [textOf(shown), typeof shown === "string" ? "text" : "base64"];
    input.focus();
  };
  take((merges ? union(values) : values[0]) ?? "");
  const first = input.value;
  draft.isChanged = () => input.isConnected && input.value !== first;
  /** @param {string} outcome */
  const finish = (outcome) => {
    toast(outcome);
    if (location.hash !== here) return;
    draft.forget();
    go(here);
  };
  const save = async () => {
    if (!input.value && !confirm("Save an empty value?")) return;
    const value = encoding.value === "text" ? input.value : { base64: input.value.trim() };
    const { siblings } = await call("put", { bucket, key, context, value });
    finish(siblings > 1 ? "Saved beside a concurrent write" : "Saved");
  };
  const remove = async () => {
    if (!confirm("Delete this key?")) return;
    await call("delete", { bucket, key, context });
    finish(await afterDeletion(bucket, key, (now) => now.values.length > 0));
  };
  const saving = row(action(merges ? "Save merge" : "Save", report, save, "primary"), encoding);
  const buttons = h("div", "row apart", saving, values.length > 0 && action("Delete", report, remove, "bad"));
  const proposal = union(values) ? "This is the union of the lists. " : "";
  const hint = merges ? `${proposal}It replaces all siblings above.` : "This key has no value. A save creates it.";
  return { element: card(title, muted(values.length === 1 ? sizeOf(values[0]) : hint), input, report, buttons), take };
}

/** @type {import("./main.js").View} */
export async function keyView({ name: bucket, query, about, signal }) {
  const key = query.get("key") ?? { base64: query.get("base64") ?? "" };
  /** @type {Found} */
  const found = await call("get", { bucket, key }, signal);
  const { partition, homes, values, problem } = found;
  /** @type {(home: Home) => [string, HTMLElement]} */
  const home = ({ id, zone, state }) => [zone ? `Home in ${zone}` : "Home", row(id, statePill(state))];
  const above = [["Buckets", href(["buckets"])], [bucket, href(["buckets", bucket])]];
  const top = [
    heading(line(key), { above }, h("button", { onclick: () => go(location.hash) }, "Read again")),
    card("", facts([["Partition", String(partition)], ...homes.map(home)])),
  ];
  if (!values) return [...top, typedCard(bucket, key, found, about.may_write)];
  const [editing, merges] = [about.may_write && !problem && editor(bucket, key, found), values.length > 1];
  /** @type {(value: Data, at: number) => HTMLElement} */
  const sibling = (value, at) => {
    const use = editing && h("button", { onclick: () => editing.take(value) }, "Use this one");
    const text = h("pre", { tabIndex: 0 }, textOf(value));
    return card(merges ? `Sibling ${at + 1}` : "Value", text, h("div", "row apart", muted(sizeOf(value)), use));
  };
  const advice = editing ? "Merge them below." : "To merge them, start the console with --write.";
  const why = "These writes did not know of each other, so the cluster has kept them all. ";
  return [
    ...top,
    problem && failure(problem),
    merges && notice("warn", h("b", {}, `${values.length} siblings. `), why, advice),
    values.length > (editing ? 1 : 0) && h("div", "columns", ...values.map(sibling)),
    !editing && !problem && !values.length && card("", empty("This key has no value", "Check the key and its bucket.")),
    editing && editing.element,
  ];
}
