// For a local cluster: sample traffic, and four steps that show the paper's mechanisms.

import { call, repeat } from "./api.js";
import { card, h, muted, refresh } from "./dom.js";
import { counted, number } from "./format.js";

const STEPS = [
  ["Start sample traffic", "A key's hash picks a partition. Each home of that partition stores the key."],
  ["Kill a node", "Writes go on. The next node on the ring takes the dead one's copy, and holds it as a hint."],
  ["Restart it", "The other nodes hand their hints over, and each home is complete again."],
  ["Add a node", "It takes over some partitions while the traffic goes on. All others stay where they are."],
];

// The traffic goes on while the user looks at other pages.
const traffic = { running: /** @type {AbortController | null} */ (null), written: 0, failed: 0, step: 0 };
const tally = muted();
const steps = STEPS.map(([title, text], at) => h("li", {}, h("b", {}, `${at + 1}. ${title}`), text));

export const trafficButton = h("button", { onclick: toggle }, "Start sample traffic");
export const guide = card("", h("div", "row apart", h("h2", {}, "Try it"), tally), h("ol", "columns guide", ...steps));

function toggle() {
  traffic.running?.abort();
  traffic.running = traffic.running ? null : new AbortController();
  refresh(trafficButton, `${traffic.running ? "Stop" : "Start"} sample traffic`);
  if (traffic.running) repeat(250, traffic.running.signal, write);
}

async function write() {
  try {
    const { written, failed } = await call("sample-traffic");
    traffic.written += written;
    traffic.failed += failed;
    refresh(tally, `${counted(traffic.written, "write")} acknowledged, ${number(traffic.failed)} failed`);
  } catch (error) {
    refresh(tally, `No traffic: ${/** @type {Error} */ (error).message}`);
  }
}

/**
 * Goes to the next step when the cluster shows that this one is done.
 * @type {(down: number, hints: number) => void}
 */
export function advance(down, hints) {
  if ([traffic.running, down, !down && !hints][traffic.step]) traffic.step += 1;
  steps.forEach((step, at) => (step.ariaCurrent = at === traffic.step ? "step" : null));
}
