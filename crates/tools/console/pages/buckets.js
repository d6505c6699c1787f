// The page Buckets, and one bucket's keys. Listing reads the whole bucket, so only a click begins it.

import { call, go, href, keyHref } from "./api.js";
import { action, card, code, empty, facts, field, fill, finder, form, h, heading, muted } from "./dom.js";
import { paged, row, table } from "./dom.js";
import { compare, counted, line } from "./format.js";

/** @typedef {{name: string, mode: string, r: number | null, w: number | null, strict: boolean}} Bucket */

const SETTINGS = ["Mode", "A read waits for", "A write waits for", "Quorum"];
const WRITES = new Map([
  ["set", "update KEY --add MEMBER"],
  ["map", "update KEY --put NAME=VALUE"],
  ["counter", "update KEY --increment 1"],
]);

/**
 * Each bucket's settings, by its name.
 * @type {(signal: AbortSignal) => Promise<Map<string, string[]>>}
 */
async function settings(signal) {
  /** @type {Bucket[]} */
  const buckets = await call("buckets", {}, signal);
  const quorum = (/** @type {number | null} */ count) => (count ? counted(count, "replica") : "a majority");
  const texts = (/** @type {Bucket} */ it) => [it.mode, quorum(it.r), quorum(it.w), it.strict ? "strict" : "sloppy"];
  return new Map(buckets.map((bucket) => [bucket.name, texts(bucket)]));
}

/** @type {import("./main.js").View} */
export async function bucketsView({ query, signal }) {
  const all = await settings(signal);
  /** @param {string} name */
  const cells = (name) => [h("a", { href: href(["buckets", name]) }, name), ...(all.get(name) ?? [])];
  const below = h("span", {}, `${counted(all.size, "bucket")}. Create one with `, code("dynamo bucket create NAME"));
  const list = finder([...all.keys()], query, (names) => table(["Name", ...SETTINGS], names.map(cells)));
  return [heading("Buckets", { below }), list];
}

/** @type {import("./main.js").View} */
export async function bucketView({ name: bucket, query, signal }) {
  const own = (await settings(signal)).get(bucket);
  if (!own) throw new Error(`there is no bucket ${bucket}. The page Buckets lists those that exist`);
  const [input, report] = [h("input", { value: query.get("prefix") ?? "", size: 40 }), h("div", "stack")];
  const idle = empty("Open a key, or list the keys", "A listing reads the whole bucket, also with a prefix.");
  const write = WRITES.get(own[0]) ?? "put KEY VALUE";
  const result = h("div", "stack", idle);

  /** @type {(prefix: string, earlier: import("./api.js").Data[], from?: string) => Promise<void>} */
  async function list(prefix, earlier, from) {
    history.replaceState(null, "", href(["buckets", bucket], { prefix }));
    const { keys, cursor, done, partitions } = await call("keys", { bucket, prefix, cursor: from }, signal);
    const all = earlier.concat(keys).sort((one, other) => compare(line(one), line(other)));
    const more = cursor && action("List more", report, () => list(prefix, all, cursor));
    const count = counted(all.length, "key") + (cursor ? ` so far, from ${done} of ${partitions} partitions` : "");
    /** @param {import("./api.js").Data} key */
    const cells = (key) => [h("a", { href: keyHref(bucket, key) }, code(line(key)))];
    const advice = prefix ? ["Try a shorter prefix."] : ["Try ", code(`dynamo ${write} --bucket ${bucket}`)];
    if (!all.length && !cursor) fill(result, empty("No keys", ...advice));
    else fill(result, row(muted(count), more), paged(all, (some) => table(["Key"], some.map(cells))));
    if (from && more) more.focus();
  }

  input.required = true;
  const listing = action("List keys", report, () => list(input.value, []));
  const controls = row(field("Key or prefix", input), h("button", "primary", "Open key"), listing);
  return [
    heading(bucket, { above: [["Buckets", href(["buckets"])]] }),
    card("", facts(SETTINGS.map((name, at) => [name, own[at]]))),
    card("Keys", form(() => go(keyHref(bucket, input.value)), controls), report, result),
  ];
}
