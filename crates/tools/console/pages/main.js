// Shows the view that the URL names, and keeps the token and the theme.

import { activityView, record } from "./activity.js";
import { call, draft } from "./api.js";
import { bucketView, bucketsView } from "./buckets.js";
import { clusterView } from "./cluster.js";
import { byId, failure, fill, h, heading, pill, row } from "./dom.js";
import { itemView } from "./editor.js";
import { hotView } from "./hot.js";
import { keyView } from "./key.js";
import { partiqlView } from "./partiql.js";
import { tableView, tablesView } from "./tables.js";

/** @typedef {(route: import("./api.js").Route) => Promise<import("./dom.js").Child[]>} View */

/**
 * The views of each page, by the length of their path.
 * @type {Map<string, View[]>}
 */
const VIEWS = new Map([
  ["cluster", [clusterView]],
  ["buckets", [bucketsView, bucketView, keyView]],
  ["tables", [tablesView, tableView, itemView]],
  ["partiql", [partiqlView]],
  ["activity", [activityView]],
  ["hot", [hotView]],
]);

let shown = { path: "", hash: "", leaving: new AbortController() };

/** @type {(path: string, query: URLSearchParams, signal: AbortSignal) => ReturnType<View>} */
async function render(path, query, signal) {
  const [page, ...rest] = path.split("/").map(decodeURIComponent);
  for (const link of byId("pages").querySelectorAll("a")) link.ariaCurrent = link.hash === `#/${page}` ? "page" : null;
  const view = VIEWS.get(page)?.[rest.length];
  if (!view) throw new Error("the console has no such page. Choose one at the top");
  const about = await call("about", {}, signal);
  for (const link of byId("pages").querySelectorAll("a")) {
    link.hidden = about.only_tables && !["#/tables", "#/partiql"].includes(link.hash);
  }
  const mode = about.may_write ? pill("Can write", "warn") : pill("Read-only");
  fill(byId("mode"), about.local_nodes.length ? pill("Local cluster") : mode);
  return view({ name: rest[0] ?? "", query, about, signal });
}

async function show() {
  if (draft.isChanged() && !confirm("Your changes are not saved. Discard them?")) {
    if (location.hash !== shown.hash) history.pushState(null, "", shown.hash);
    return;
  }
  draft.forget();
  // The token leaves the address bar, so that a view's URL can be shared.
  const given = new URLSearchParams(location.hash.startsWith("#token=") ? location.hash.slice(1) : "");
  if (given.has("token")) localStorage.setItem("token", given.get("token") ?? "");
  if (!/^#\/./.test(location.hash)) history.replaceState(null, "", `#/${given.get("page") ?? "cluster"}`);
  const [path] = location.hash.slice(2).split("?");
  const [main, leaving, isSamePath] = [byId("view"), new AbortController(), path === shown.path];
  shown.leaving.abort();
  shown = { path, hash: location.hash, leaving };
  main.ariaBusy = "true";
  const query = new URLSearchParams(location.hash.slice(2 + path.length));
  const children = await render(path, query, leaving.signal).catch((error) => [
    heading("This page can't be shown", {}),
    failure(error),
    row(h("button", { onclick: show }, "Try again")),
  ]);
  if (leaving.signal.aborted) return;
  const pressed = isSamePath && document.activeElement?.textContent;
  fill(main, ...children).ariaBusy = null;
  const title = main.querySelector("h1");
  document.title = `${title?.textContent} · Dynamo`;
  const again = [...main.querySelectorAll("button")].find((button) => button.textContent === pressed);
  (again ?? title)?.focus({ preventScroll: true });
  if (!isSamePath) scrollTo(0, 0);
}

const theme = /** @type {HTMLSelectElement} */ (byId("theme"));
document.documentElement.dataset.theme = theme.value = localStorage.getItem("theme") ?? "";
theme.onchange = () => localStorage.setItem("theme", (document.documentElement.dataset.theme = theme.value));
addEventListener("hashchange", show);
addEventListener("beforeunload", (event) => draft.isChanged() && event.preventDefault());
show();
record();
