// Saves all pages of a result as lines of DynamoDB JSON, which `dynamo import` reads without loss.

import { dynamodb } from "./api.js";
import { action, fill, h, muted, row, toast } from "./dom.js";
import { counted } from "./format.js";

/** The file is built in the tab's memory. */
const MEGABYTES_MAX = 100;

/** @type {(name: string, operation: string, parameters: object, signal: AbortSignal) => HTMLElement} */
export function downloader(name, operation, parameters, signal) {
  const report = h("div");
  const download = async () => {
    let file = new Blob();
    let count = 0;
    /** @type {{Items: object[], LastEvaluatedKey?: object, NextToken?: string}} */
    let page = { Items: [] };
    do {
      const place = { Limit: undefined, ExclusiveStartKey: page.LastEvaluatedKey, NextToken: page.NextToken };
      page = await patiently(() => dynamodb(operation, { ...parameters, ...place }, signal));
      file = new Blob([file, ...page.Items.map((Item) => `${JSON.stringify({ Item })}\n`)]);
      if (file.size > MEGABYTES_MAX * 1e6) {
        throw new Error(`the result has over ${MEGABYTES_MAX} MB: nothing was saved. Use dynamo export or dynamo sql`);
      }
      count += page.Items.length;
      fill(report, muted(`${counted(count, "item")} so far`));
    } while (page.LastEvaluatedKey || page.NextToken);
    const href = URL.createObjectURL(file);
    h("a", { href, download: `${name}.jsonl` }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
    fill(report);
    toast(`Saved ${counted(count, "item")}`);
  };
  return row(action("Download all pages", report, download), report);
}

/**
 * Waits while a limit is used up.
 * @type {<T>(read: () => Promise<T>) => Promise<T>}
 */
async function patiently(read) {
  for (;;) {
    try {
      return await read();
    } catch (error) {
      if (!/Throttling|Exceeded/.test(/** @type {Error} */ (error).name)) throw error;
      await new Promise((resolve) => setTimeout(resolve, 1000));
    }
  }
}
