// The page Cluster: its state in one sentence, the ring, the nodes, and a change of the ring. It refreshes itself.

import { call, repeat } from "./api.js";
import { action, bar, card, code, facts, failure, h, heading, muted, notice, refresh, toast } from "./dom.js";
import { bytes, counted, number } from "./format.js";
import { advance, guide, trafficButton } from "./guide.js";
import { NodeTable } from "./nodes.js";
import { RingDrawing, byZone } from "./ring.js";

/**
 * @typedef {import("./nodes.js").NodeFigures} NodeFigures
 * @typedef {{id: string, requests: number, clock_ms: number, hints: number}} Load
 * @typedef {{what: string, phase: string, cancelled: boolean, blocked_by: string[]}
 *   & Record<"steps" | "steps_done" | "copies" | "copies_done" | "bytes_expected", number>} Change
 * @typedef {{nodes: string[], demoted: boolean} & Record<"kind" | "summary" | "effect" | "advice", string>} Problem
 * @typedef {object} Status
 * @property {string} cluster
 * @property {string} asked
 * @property {number} ring_epoch
 * @property {NodeFigures[]} nodes
 * @property {Load[]} loads
 * @property {import("./ring.js").Ring} [ring]
 * @property {{change: Change | null, refilling: number} | null} progress
 * @property {{nodes: string[]} | null} possible_loss
 * @property {Problem[]} health_problems
 */

/** The page describes so many sick nodes and bad links. The table of nodes marks all of them. */
const PROBLEMS_MAX = 3;

/**
 * A node's own count of hints is newer than the one that gossip has carried.
 * @type {(node: NodeFigures, loads: Load[], earlier: Load[]) => NodeFigures}
 */
function withLoad(node, loads, earlier) {
  const [now, then] = [loads, earlier].map((list) => list.find((load) => load.id === node.id));
  const hasRun = now && then && now.clock_ms > then.clock_ms;
  const rate = hasRun ? (1000 * Math.max(now.requests - then.requests, 0)) / (now.clock_ms - then.clock_ms) : undefined;
  return { ...node, hints: now?.hints ?? node.hints, rate };
}

/** @type {(node: NodeFigures, problems: Problem[]) => NodeFigures} */
function withTrouble(node, problems) {
  const problem = problems.find(({ nodes }) => nodes.includes(node.id));
  if (!problem) return node;
  if (problem.kind === "bad-link") return { ...node, trouble: "bad link" };
  return { ...node, trouble: problem.demoted ? "demoted" : "sick" };
}

/** @type {(nodes: NodeFigures[]) => string} */
const names = (nodes) => (nodes.length > 3 ? counted(nodes.length, "node") : nodes.map((node) => node.id).join(", "));

/** @type {(status: Status, down: NodeFigures[], lacking: number, hints: number) => HTMLElement | null} */
function verdict({ asked, nodes, progress, health_problems }, down, lacking, hints) {
  const subject = h("b", {}, `${names(down)} ${down.length > 1 ? "are" : "is"} down. `);
  const damaged = nodes.filter((node) => ["full", "failing"].includes(node.disk));
  const unknown = nodes.filter((node) => node.state === "unknown");
  const unsure = nodes.filter((node) => node.state !== "up");
  const strained = nodes.filter((node) => node.strained);
  if (lacking) {
    const effect = `There is no majority in ${counted(lacking, "partition")}, so tables and strict buckets take no `;
    return notice("bad", subject, effect, "writes there. Start the nodes again.");
  }
  if (unknown.length) {
    return notice("warn", down.length > 0 && subject, `${asked} has not heard from ${names(unknown)} yet.`);
  }
  if (down.length) {
    const held = hints > 0 && ` The other nodes hold ${counted(hints, "hint")}: writes that wait for their home.`;
    return notice("warn", subject, "Each partition still has a majority of its homes.", held);
  }
  if (damaged.length) return notice("bad", `The disk of ${names(damaged)} takes no writes. Grow or replace it.`);
  if (unsure.length) return notice("warn", `Slow, starting or stopping: ${names(unsure)}.`);
  if (progress?.refilling) return notice("warn", `The nodes still fill ${counted(progress.refilling, "replica")}.`);
  // Their own notices say more than that the nodes are up.
  if (health_problems.length) return null;
  if (strained.length) return notice("warn", `The store is behind its writes on ${names(strained)}. Check the disks.`);
  if (hints) return notice("warn", h("b", {}, "All nodes are up. "), `They hand over ${counted(hints, "hint")}.`);
  return notice("good", h("b", {}, "All nodes are up. "), "No write waits for its home.");
}

/** @type {(loss: {nodes: string[]}) => HTMLElement} */
function lossNotice({ nodes }) {
  const [title, cause] = ["Acknowledged writes may be lost. ", `The disks of ${nodes.join(", ")} have lost data. `];
  return notice("bad", h("b", {}, title), cause, code("dynamo status"), " says what to do.");
}

/** @type {(problem: Problem) => HTMLElement} */
function problemNotice({ kind, demoted, summary, effect, advice }) {
  const [headline, ...evidence] = summary.replace(/^the /, "The ").split(": ");
  const tone = kind === "sick-node" && !demoted ? "bad" : "warn";
  return notice(tone, h("b", {}, `${headline}: `), `${evidence.join(": ")}. ${effect}. ${advice}.`);
}

/** @type {(change: Change) => HTMLElement} */
function changeCard({ what, phase, cancelled, blocked_by, steps, steps_done, copies, copies_done, bytes_expected }) {
  const all = Math.max(steps, 1);
  const step = `Step ${Math.min(steps_done + 1, all)} of ${all}, ${phase}: ${copies_done} of ${copies} copies.`;
  return card(
    `${cancelled ? "A change is being taken back" : "The ring changes"}: ${what}`,
    bar((steps_done + (copies_done / copies || 0)) / all),
    muted(`${step} About ${bytes(bytes_expected)} move in all.`),
    ...blocked_by.map((why) => notice("warn", `It waits: ${why}`)),
  );
}

/** @type {import("./main.js").View} */
export async function clusterView({ about, signal }) {
  const [isLocal, drawing, source] = [about.local_nodes.length > 0, new RingDrawing(), h("span")];
  const [report, state, change, figures] = [1, 2, 3, 4].map(() => h("div", "stack"));
  const table = new NodeTable(drawing, isLocal, report);
  /** @type {Load[][]} The last answers. A rate over several of them is calmer. */
  let loads = [];
  /** @type {NodeFigures[]} These are shown if no node answers, so that the user can restart them. */
  let nodes = about.local_nodes.map((id) => ({ id, zone: "", state: "", hints: 0, keys: 0, disk: "", disk_bytes: 0 }));

  /** @param {Status} status */
  function show(status) {
    if (status.ring) drawing.draw(status.ring);
    nodes = status.nodes.map((node) => withLoad(node, status.loads, loads.flat())).sort(byZone);
    loads = [...loads.slice(-4), status.loads];
    const sum = (/** @type {"hints" | "rate" | "disk_bytes"} */ of) => nodes.reduce((n, its) => n + (its[of] ?? 0), 0);
    const down = nodes.filter((node) => node.state === "down");
    const unknown = nodes.filter((node) => node.state === "unknown").length;
    const lacking = drawing.paint(down.map((node) => node.id), unknown > 0);
    table.show(nodes.map((node) => withTrouble(node, status.health_problems)));
    refresh(source, `${status.cluster}, as ${status.asked} sees it`);
    const loss = status.possible_loss && lossNotice(status.possible_loss);
    const problems = status.health_problems.slice(0, PROBLEMS_MAX).map(problemNotice);
    refresh(state, loss, ...problems, verdict(status, down, lacking, sum("hints")));
    refresh(change, status.progress?.change && changeCard(status.progress.change));
    /** @type {[string, string][]} */
    const pairs = [
      ["Nodes up", unknown ? "–" : `${nodes.length - down.length} of ${nodes.length}`],
      ["Requests a second", nodes.some((node) => node.rate !== undefined) ? number(Math.round(sum("rate"))) : "–"],
      ["Hints held", number(sum("hints"))],
      ["On disk", bytes(sum("disk_bytes"))],
      ["Ring epoch", number(status.ring_epoch)],
    ];
    refresh(figures, card("", facts(pairs, "figures")));
    advance(down.length, sum("hints"));
  }

  /** @param {unknown} error */
  function showSilence(error) {
    refresh(state, failure(error));
    [source, figures, change].forEach((part) => refresh(part));
    drawing.forget();
    table.show(nodes.map((node) => ({ ...node, state: "unknown", rate: undefined })), true);
  }

  const update = () => call("cluster", { epoch: drawing.ring?.epoch }, signal).then(show, showSilence);
  await update();
  repeat(isLocal ? 500 : 2000, signal, update);
  const add = action("Add a node", report, () => call("add-node").then(() => toast("The new node is a member")));
  const caption = muted("Each slice is a partition, with a band for each home. Point at a node to see its share.");
  const ring = card("Ring", drawing.picture, drawing.legend, caption);
  return [
    heading("Cluster", { below: source }, isLocal && trafficButton, isLocal && add),
    report,
    state,
    figures,
    h("div", "overview", ring, h("div", "stack", change, card("Nodes", table.element), isLocal && guide)),
  ];
}
