// The parts that pages are made of. A string always becomes a text node: no code here or elsewhere parses HTML.

import { number } from "./format.js";

/** @typedef {Node | string | false | null | undefined} Child */

/**
 * Replaces the children.
 * @type {<E extends Element>(element: E, ...children: Child[]) => E}
 */
export function fill(element, ...children) {
  element.replaceChildren(...children.flatMap((child) => child || []));
  return element;
}

/**
 * The same, but only if they differ. So a view that refreshes itself keeps the user's selection.
 * @type {(element: Element, ...children: Child[]) => void}
 */
export function refresh(element, ...children) {
  const wanted = fill(/** @type {Element} */ (element.cloneNode()), ...children);
  if (!wanted.isEqualNode(element)) fill(element, ...wanted.childNodes);
}

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {string | Partial<HTMLElementTagNameMap[Tag]>} properties A string is the class.
 * @param {Child[]} children
 */
export function h(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  Object.assign(element, typeof properties === "string" ? { className: properties } : properties);
  return fill(element, ...children);
}

/** @type {(...children: Child[]) => HTMLElement} */
export const row = (...children) => h("div", "row", ...children);
/** @type {(...children: Child[]) => HTMLElement} */
export const muted = (...children) => h("p", "muted", ...children);
/** @type {(text: string) => HTMLElement} */
export const code = (text) => h("code", {}, text);
/** @type {(text: string, tone?: string) => HTMLElement} */
export const pill = (text, tone = "") => h("span", `pill ${tone}`, text);
/** @type {(state: string) => HTMLElement} */
export const statePill = (state) => pill(state, { up: "good", active: "good", down: "bad" }[state] ?? "warn");
/** @type {(tone: string, ...children: Child[]) => HTMLElement} */
export const notice = (tone, ...children) => h("p", `notice ${tone}`, ...children);
/** @type {(title: string, ...advice: Child[]) => HTMLElement} */
export const empty = (title, ...advice) => h("div", "empty", h("h2", {}, title), muted(...advice));
/** @type {(label: string, control: HTMLElement) => HTMLElement} */
export const field = (label, control) => h("label", {}, h("span", {}, label), control);
/** @type {(title: string, ...children: Child[]) => HTMLElement} */
export const card = (title, ...children) => h("section", "card", title && h("h2", {}, title), ...children);

/**
 * `above` has the names and URLs of the views that lead here.
 * @type {(title: string, more: {above?: string[][], below?: Child}, ...actions: Child[]) => HTMLElement}
 */
export function heading(title, { above = [], below }, ...actions) {
  const trail = h("div", "muted", ...above.flatMap(([name, href]) => [h("a", { href }, name), " / "]));
  return h("div", "row apart", h("div", {}, trail, h("h1", { tabIndex: -1 }, title), muted(below)), row(...actions));
}

/** @type {(pairs: [string, Child][], kind?: string) => HTMLElement} */
export function facts(pairs, kind = "") {
  const fact = (/** @type {[string, Child]} */ [name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value));
  return h("dl", `facts ${kind}`, ...pairs.map(fact));
}

/** @type {(share: number, tone?: string) => HTMLElement} */
export function bar(share, tone = "") {
  const element = h("span", `bar ${tone}`);
  element.style.setProperty("--share", `${Math.round(100 * share) || 0}%`);
  return element;
}

/** @type {(options: string[], value?: string | null, labels?: string[]) => HTMLSelectElement} */
export function select(options, value, labels = options) {
  return h("select", {}, ...options.map((its, at) => h("option", { value: its, selected: its === value }, labels[at])));
}

/**
 * `numbers` names the columns that are aligned to the right.
 * @type {(columns: string[], rows: Child[][], numbers?: string[]) => HTMLElement}
 */
export function table(columns, rows, numbers = []) {
  /** @type {(tag: "th" | "td", cells: Child[]) => HTMLElement} */
  const line = (tag, cells) =>
    h("tr", {}, ...cells.map((cell, at) => h(tag, numbers.includes(columns[at]) ? "number" : {}, cell)));
  const body = h("tbody", {}, ...rows.map((cells) => line("td", cells)));
  return h("div", "scroll", h("table", {}, h("thead", {}, line("th", columns)), body));
}

/**
 * Shows a long list 50 entries at a time.
 * @type {<T>(entries: T[], show: (some: T[]) => Child) => HTMLElement}
 */
export function paged(entries, show) {
  const [size, body, place] = [50, h("div"), muted()];
  const [back, forth] = [-size, size].map((by) => h("button", { onclick: () => turn(by) }, by < 0 ? "Back" : "Next"));
  let first = 0;
  /** @param {number} by */
  function turn(by) {
    if (first + by in entries) first += by;
    const end = Math.min(first + size, entries.length);
    fill(body, show(entries.slice(first, end)));
    fill(place, `${number(first + 1)} to ${number(end)} of ${number(entries.length)}`);
    [back.ariaDisabled, forth.ariaDisabled] = [first === 0, end === entries.length].map((is) => (is ? "true" : null));
  }
  turn(0);
  return h("div", "stack", entries.length > size && row(back, forth, place), body);
}

/**
 * A paged list with a field that narrows it by name. The URL keeps the field's text.
 * @type {(names: string[], query: URLSearchParams, show: (some: string[]) => Child) => HTMLElement}
 */
export function finder(names, query, show) {
  const [input, list] = [h("input", { type: "search", value: query.get("name") ?? "" }), h("div")];
  const narrow = () => {
    const found = names.filter((name) => name.toLowerCase().includes(input.value.toLowerCase()));
    return fill(list, found.length ? paged(found, show) : empty("No name matches", "Try fewer letters."));
  };
  input.oninput = () => {
    history.replaceState(null, "", `${location.hash.split("?")[0]}?${new URLSearchParams({ name: input.value })}`);
    narrow();
  };
  return card("", row(field("Find by name", input)), narrow());
}

/** @type {(error: unknown) => HTMLElement} */
export function failure(error) {
  const text = error instanceof Error ? error.message : String(error);
  const sentence = text.replace(/^[a-z](?=[a-z']* )/, (first) => first.toUpperCase());
  return Object.assign(notice("bad", sentence), { role: "alert" });
}

/**
 * A button that ignores clicks while its work runs. An error goes into `report`.
 * @type {(label: string, report: Element, work: () => unknown, kind?: string) => HTMLButtonElement}
 */
export function action(label, report, work, kind = "") {
  const button = h("button", { type: "button", className: kind }, label);
  button.onclick = async () => {
    // `disabled` would take the keyboard's focus away.
    if (button.ariaDisabled) return;
    button.ariaDisabled = "true";
    fill(report);
    try {
      await work();
    } catch (error) {
      fill(report, failure(error));
    }
    button.ariaDisabled = null;
  };
  return button;
}

/** @type {(submit: () => void, ...children: Child[]) => HTMLElement} */
export function form(submit, ...children) {
  const element = h("form", "stack", ...children);
  element.onsubmit = (event) => {
    event.preventDefault();
    submit();
  };
  return element;
}

/** @type {(id: string) => HTMLElement} */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @type {(text: string) => void} */
export function toast(text) {
  const message = h("span", {}, text);
  fill(byId("toast"), message);
  setTimeout(() => message.remove(), 4000);
}
