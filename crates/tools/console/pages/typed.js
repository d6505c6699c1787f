// A set, a map or a counter, with its changes. Each passes the context of the read, so it removes only what is shown.

import { afterDeletion, call, go } from "./api.js";
import { action, card, code, empty, facts, field, form, h, muted, paged, row, table, toast } from "./dom.js";
import { base64, counted, line } from "./format.js";

/**
 * @typedef {import("./api.js").Data} Data
 * @typedef {{set?: Data[], map?: Record<string, Data>, counter?: string, context: string}} Typed
 * @typedef {(changes: object, stays?: (found: Typed) => boolean) => Promise<void>} Apply
 *   For a removal, `stays` says whether the key still has what was to go.
 */

/** @type {(found: Typed) => Data[][]} */
const entriesOf = ({ set, map }) => set?.map((member) => [member]) ?? Object.entries(map ?? {});

/** @type {(found: Typed) => boolean} */
const hasContent = (found) => entriesOf(found).length > 0 || (found.counter ?? "0") !== "0";

/** @type {(found: Typed, report: HTMLElement, apply: Apply | false) => HTMLElement[]} */
function content(found, report, apply) {
  const { set, counter } = found;
  if (counter !== undefined) return [facts([["Value", code(counter)]])];
  const entries = entriesOf(found);
  if (!entries.length) return [empty("This key is empty", "It exists from its first entry on.")];
  /** @param {Data[]} entry */
  const cells = (entry) => {
    const texts = entry.map((part) => code(line(part)));
    if (!apply) return texts;
    const stays = (/** @type {Typed} */ now) => entriesOf(now).some(([name]) => base64(name) === base64(entry[0]));
    const remove = action("Remove", report, () => apply({ remove: [entry[0]] }, stays));
    remove.ariaLabel = `Remove ${line(entry[0])}`;
    return [...texts, remove];
  };
  const columns = [...(set ? ["Member"] : ["Name", "Value"]), ...(apply ? [""] : [])];
  const count = muted(counted(entries.length, set ? "member" : "name"));
  return [count, paged(entries, (some) => table(columns, some.map(cells), [""]))];
}

/** @type {(found: Typed, report: HTMLElement, apply: Apply) => HTMLElement} */
function editor({ set, map }, report, apply) {
  const [first, value] = [h("input", { required: true }), h("input")];
  const [label, verb] = set ? ["Member", "Add"] : map ? ["Name", "Put"] : ["Amount", "Increment"];
  const changes = () => {
    if (set) return { add: [first.value] };
    return map ? { put: { [first.value]: value.value } } : { increment: first.value.trim() };
  };
  const save = action(verb, report, () => first.reportValidity() && apply(changes()), "primary");
  save.type = "submit";
  const remove = () => confirm("Delete this key?") && apply({ clear: true }, hasContent);
  const clear = action("Delete", report, remove, "bad");
  return form(() => {}, h("div", "row apart", row(field(label, first), map && field("Value", value), save), clear));
}

/** @type {(bucket: string, key: Data, found: Typed, mayWrite: boolean) => HTMLElement} */
export function typedCard(bucket, key, found, mayWrite) {
  const [report, here] = [h("div", "stack"), location.hash];
  /** @type {Apply} */
  const apply = async (changes, stays) => {
    await call("update", { bucket, key, changes, context: found.context });
    toast(stays ? await afterDeletion(bucket, key, stays) : "Saved");
    if (location.hash === here) go(here);
  };
  const title = found.set ? "Set" : found.map ? "Map" : "Counter";
  return card(title, ...content(found, report, mayWrite && apply), report, mayWrite && editor(found, report, apply));
}
