// The card Regions: this region's links, and what each table has sent and received.

import { bar, card, h, muted, notice, pill, table } from "./dom.js";
import { number } from "./format.js";

/**
 * @typedef {{ended: string, differences: number, examples: string[]}} Check
 * @typedef {Record<"table" | "state", string> & Record<"lag_ms" | "backlog_entries" | "copied_percent", number>
 *   & {problem: string | null, split: boolean, last_check: Check | null}} Flow
 * @typedef {Record<"region" | "endpoint", string> & Record<"round_trip_ms" | "skew_ms", number>
 *   & {problem: string | null, tables: Flow[]}} Link
 * @typedef {{from: string, state: string, complete_until: string | null}} Received
 * @typedef {{region: string | null, replicator: {running: boolean, reported: string} | null, links: Link[],
 *   tables: {name: string, note: string | null, received: Received[]}[], problems: {message: string}[]}} Status
 */

/** The thresholds of the alerts. */
const [SKEW_MS, LAG_MS] = [5000, 60_000];
const FLOW_COLUMNS = ["Table", "To", "State", "Lag", "Backlog", "Last check"];

/** @type {(ms: number, limit?: number) => import("./dom.js").Child} */
function span(ms, limit = Infinity) {
  const text = Math.abs(ms) < 1000 ? `${ms} ms` : `${number(Math.round(ms / 100) / 10)} s`;
  return Math.abs(ms) > limit ? pill(text, "warn") : text;
}

/** @type {(check: Check | null) => import("./dom.js").Child} */
function comparison(check) {
  if (!check) return "none yet";
  const result = check.differences ? pill(`${number(check.differences)} differ`, "bad") : pill("equal", "good");
  return h("span", { title: check.examples.join("\n") }, result, ` ${check.ended}`);
}

/** @type {(link: Link) => import("./dom.js").Child[]} */
function linkRow(link) {
  if (link.problem) return [link.region, pill("down", "bad"), "", "", link.endpoint];
  return [link.region, pill("up", "good"), span(link.round_trip_ms), span(link.skew_ms, SKEW_MS), link.endpoint];
}

/** @type {(link: Link, flow: Flow) => import("./dom.js").Child[]} */
function flowRow(link, flow) {
  if (flow.split) return [flow.table, link.region, pill("split", "bad"), "", "", ""];
  const isStuck = Boolean(link.problem || flow.problem);
  const word = isStuck && flow.state === "sending" ? "waiting" : flow.state;
  const copied = flow.state === "copying" && bar(flow.copied_percent / 100);
  const state = h("span", {}, pill(word, word === "sending" ? "good" : "warn"), copied);
  const behind = [span(flow.lag_ms, LAG_MS), number(flow.backlog_entries)];
  return [flow.table, link.region, state, ...behind, comparison(flow.last_check)];
}

/** @type {(name: string, received: Received) => import("./dom.js").Child[]} */
function receivedRow(name, { from, state, complete_until: until }) {
  return [name, from, pill(state, state === "current" ? "good" : "warn"), until ?? "not known"];
}

/** @type {(status: Status) => HTMLElement | false} */
export function regionCard({ region, replicator, links, tables, problems }) {
  if (!replicator) return false;
  const flows = links.flatMap((link) => link.tables.map((flow) => flowRow(link, flow)));
  const received = tables.flatMap((its) => its.received.map((one) => receivedRow(its.name, one)));
  const notes = [...problems.map((its) => its.message), ...tables.flatMap((its) => its.note ?? [])];
  return card(
    `The region ${region}`,
    ...notes.map((note) => notice("warn", note)),
    table(["Link", "State", "Round trip", "Skew", "Endpoint"], links.map(linkRow)),
    flows.length ? table(FLOW_COLUMNS, flows) : muted("No table replicates."),
    received.length > 0 && table(["Table", "From", "Received", "Complete until"], received),
  );
}
