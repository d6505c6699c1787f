// The page Hot keys: the report of `dynamo hot`.

import { call, href, keyHref } from "./api.js";
import { action, bar, card, code, empty, fill, h, heading, muted, notice, pill, select, table } from "./dom.js";
import { base64, bytes, counted, line, number } from "./format.js";

/**
 * @typedef {{dataset: string, dynamodb: boolean, index: string | null, key: import("./api.js").Data | null,
 *   partition: number, homes: string[], per_s: number, error_per_s: number}} HotKey
 * @typedef {{per_s: number, even: boolean, keys: HotKey[]}} Ranking
 * @typedef {{began: string, seconds: number, counted: string[], warnings: string[]}
 *   & Record<"reads" | "writes" | "bytes", Ranking>} Report
 */

/** @type {Report | undefined} It stays while the user follows a key's link. */
let last;

/** @type {(hot: HotKey) => HTMLElement} */
function keyCell({ dataset, dynamodb, index, key }) {
  if (key === null) return pill(`needs the role ${dynamodb ? "backup" : "list"}`);
  const search = { index: index ?? "", hot: base64(key) };
  return h("a", { href: dynamodb ? href(["tables", dataset], search) : keyHref(dataset, key) }, code(line(key)));
}

/** @type {(title: string, ranking: Ranking, unit: (value: number) => string) => HTMLElement} */
function rankingCard(title, { per_s, even, keys }, unit) {
  const rows = keys.map((hot) => [
    keyCell(hot),
    `${hot.dynamodb ? "table" : "bucket"} ${hot.dataset}${hot.index ? `, index ${hot.index}` : ""}`,
    hot.homes.join(", "),
    String(hot.partition),
    unit(hot.per_s),
    hot.error_per_s ? `+${unit(hot.error_per_s)}` : "exact",
    h("span", {}, `${((100 * hot.per_s) / per_s).toFixed(1)}%`, bar(hot.per_s / keys[0].per_s)),
  ]);
  const numbers = ["Partition", "Per second", "Error", "Share"];
  const none = muted(per_s ? "No key stands out." : "None. Count again while your application runs.");
  const top = h("div", "row apart", h("h2", {}, title), muted(`${unit(per_s)} a second in all`));
  return card("", top, even ? none : table(["Key", "In", "Homes", ...numbers], rows, numbers));
}

/** @type {(report: Report) => HTMLElement[]} */
function parts(report) {
  const [began, nodes] = [new Date(report.began).toLocaleString(), counted(report.counted.length, "node")];
  return [
    muted(`Counted for ${counted(report.seconds, "second")} from ${began}, on ${nodes}.`),
    ...report.warnings.map((warning) => notice("warn", warning)),
    rankingCard("Reads", report.reads, number),
    rankingCard("Writes", report.writes, number),
    rankingCard("Bytes", report.bytes, bytes),
  ];
}

/** @type {import("./main.js").View} */
export async function hotView({ signal }) {
  const choices = ["3", "8", "30"];
  const seconds = select(choices, "8", choices.map((its) => `${its} seconds`));
  seconds.ariaLabel = "Duration";
  const idle = card("", empty("Nothing is counted yet", "The nodes count only on request. Press Count now."));
  const result = h("div", "stack rankings", ...(last ? parts(last) : [idle]));
  const count = async () => {
    fill(result, card("", empty("Counting…", `Each node watches its requests for ${seconds.value} seconds.`)));
    last = /** @type {Report} */ (await call("hot", { seconds: Number(seconds.value), top: 10 }, signal));
    fill(result, ...parts(last));
  };
  const below = "The busiest keys of the whole cluster. For a table, these are partition keys.";
  return [heading("Hot keys", { below }, seconds, action("Count now", result, count, "primary")), result];
}
