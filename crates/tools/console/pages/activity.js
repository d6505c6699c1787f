// The page Activity: the clients' reads and writes since the console was opened, and the work behind them.

import { call, repeat } from "./api.js";
import { chart } from "./chart.js";
import { bar, card, failure, h, heading, muted, notice, pill, refresh, table } from "./dom.js";
import { compare, number } from "./format.js";
import { regionCard } from "./regions.js";

/**
 * @typedef {Record<"failed" | "rejected" | "throttled", number> & {calls: Record<string, number>}} Traffic
 *   `calls` counts them by their latency in microseconds.
 * @typedef {{id: string, clock_ms: number, traffic: Traffic | null}} Load
 * @typedef {{from: number, to: number, traffic?: Traffic}} Span It has no traffic if no node has answered.
 * @typedef {Record<"kind" | "state", string> & Record<"table" | "unit" | "note", string | null>
 *   & Record<"done" | "left", number>} Task
 */

const PAUSE_MS = 2000;
/** Beyond this, each two spans become one. */
const SPANS_MAX = 600;
const MISHAPS = /** @type {const} */ (["failed", "rejected", "throttled"]);

/** @type {Span[]} */
let spans = [];

/** @type {(sum: Traffic | undefined, more: Traffic | undefined, sign?: number) => Traffic | undefined} */
function add(sum, more, sign = 1) {
  if (!sum || !more) return sum ?? more;
  const result = { ...sum, calls: { ...sum.calls } };
  for (const name of MISHAPS) result[name] += sign * more[name];
  for (const [us, count] of Object.entries(more.calls)) result.calls[us] = (result.calls[us] ?? 0) + sign * count;
  return result;
}

/** Asks the nodes for their counts, on whichever page the user is. */
export async function record() {
  /** @type {Load[]} */
  let before = [];
  for (let from = Date.now(), width = PAUSE_MS; ; await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))) {
    /** @type {Load[]} */
    const loads = await call("loads").catch(() => []);
    // The counts of a node that has restarted begin anew.
    const changes = loads.map((now) => {
      const then = before.find((its) => its.id === now.id && its.clock_ms < now.clock_ms)?.traffic;
      const change = then && now.traffic ? add(now.traffic, then, -1) : undefined;
      const counts = change ? [...MISHAPS.map((name) => change[name]), ...Object.values(change.calls)] : [];
      return counts.every((count) => count >= 0) ? change : undefined;
    });
    const span = { from, to: Date.now(), traffic: changes.reduce((sum, more) => add(sum, more), undefined) };
    const last = spans.at(-1);
    if (last && last.to - last.from < width - PAUSE_MS / 2) spans[spans.length - 1] = joined(last, span);
    else if (last || span.traffic) spans.push(span);
    if (spans.length >= SPANS_MAX) {
      [spans, width] = [spans.flatMap((span, at) => (at % 2 ? [joined(spans[at - 1], span)] : [])), 2 * width];
    }
    [before, from] = [loads, span.to];
  }
}

/** @type {(one: Span, next: Span) => Span} */
const joined = (one, next) => ({ from: one.from, to: next.to, traffic: add(one.traffic, next.traffic) });

/** @type {(traffic: Traffic) => number} */
const callsOf = ({ calls }) => Object.values(calls).reduce((sum, count) => sum + count, 0);

/** @type {(traffic: Traffic, share: number) => number | undefined} */
function quantileMs(traffic, share) {
  let left = share * callsOf(traffic);
  // An object's numeric keys are in rising order.
  const found = Object.entries(traffic.calls).find(([, count]) => count > 0 && (left -= count) <= 0);
  return found && Number(found[0]) / 1000;
}

/** @type {() => HTMLElement[]} */
function charts() {
  if (!spans.length) return [card("", muted("The first figures come within seconds."))];
  /** @type {(name: string, tone: string, read: (traffic: Traffic, seconds: number) => number | undefined) => any} */
  const series = (name, tone, read) => {
    const values = spans.map(({ from, to, traffic }) => traffic && read(traffic, (to - from) / 1000));
    return { name, tone, values };
  };
  /** @type {(name: typeof MISHAPS[number], tone: string) => any} */
  const mishaps = (name, tone) => series(name, tone, (traffic, seconds) => traffic[name] / seconds);
  const wrong = { ...mishaps("rejected", "second"), name: "invalid or denied" };
  const times = spans.map((span) => span.to);
  const median = series("p50", "second", (traffic) => quantileMs(traffic, 0.5));
  return [
    chart("Requests a second", times, [series("all", "main", (traffic, seconds) => callsOf(traffic) / seconds)]),
    chart("Latency in ms", times, [median, series("p99", "main", (traffic) => quantileMs(traffic, 0.99))]),
    chart("Errors a second", times, [wrong, mishaps("failed", "bad")]),
    chart("Throttled requests a second", times, [mishaps("throttled", "warn")]),
  ];
}

/** @type {(task: Task) => import("./dom.js").Child} */
function progress({ done, left, unit }) {
  if (!done) return left > 0 && `${number(left)} ${unit} left`;
  return h("span", {}, `${number(done)} of ${number(done + left)} ${unit}`, bar(done / (done + left)));
}

/** @type {(lists: {nodes: {id: string, tasks: Task[]}[], not_listed: {id: string}[]}) => HTMLElement} */
function taskCard({ nodes, not_listed }) {
  const all = nodes.flatMap(({ id, tasks }) => tasks.map((task) => ({ id, ...task })));
  const active = all.filter((task) => task.state !== "resting");
  active.sort((one, other) => compare(one.state + one.kind + one.id, other.state + other.kind + other.id));
  const rows = active.map((task) => {
    const state = pill(task.state, task.state === "failing" ? "bad" : "good");
    return [task.kind, task.table, task.id, state, progress(task), h("span", { title: task.note ?? "" }, task.note)];
  });
  const resting = [...new Set(all.filter((task) => task.state === "resting").map((task) => task.kind))].sort();
  return card(
    "Background tasks",
    rows.length > 0 && table(["Task", "Table", "Node", "State", "Progress", "Note"], rows),
    muted(!rows.length && "No task works now. ", resting.length > 0 && `Resting: ${resting.join(", ")}.`),
    not_listed.length > 0 && notice("warn", `No list from ${not_listed.map((node) => node.id).join(", ")}.`),
  );
}

/** @type {import("./main.js").View} */
export async function activityView({ signal }) {
  const [figures, regions, tasks] = [h("div", "charts"), h("div", "stack"), h("div", "stack")];
  const draw = async () => refresh(figures, ...charts());
  const list = async () => refresh(tasks, await call("tasks", {}, signal).then(taskCard, failure));
  const link = async () => refresh(regions, await call("regions", {}, signal).then(regionCard, () => false));
  for (const update of [draw, link, list]) {
    update();
    repeat(update === draw ? PAUSE_MS / 2 : PAUSE_MS, signal, update);
  }
  const below = "The reads and writes of all tables and buckets, since you opened the console";
  return [heading("Activity", { below }), figures, regions, tasks];
}
