// Calls the console's server, and makes the URLs of views.

/**
 * @typedef {string | {base64: string}} Data A key or a value of a bucket.
 * @typedef {{may_write: boolean, only_tables: boolean, local_nodes: string[]}} About
 * @typedef {object} Route
 * @property {string} name The bucket or table in the URL, if any.
 * @property {URLSearchParams} query
 * @property {About} about
 * @property {AbortSignal} signal Aborts when the user leaves the view.
 */

/** @type {(name: string, parameters?: object, signal?: AbortSignal) => Promise<any>} */
export async function call(name, parameters, signal) {
  const headers = { authorization: `Bearer ${localStorage.getItem("token")}` };
  const body = JSON.stringify({ call: name, ...parameters });
  const response = await fetch("api", { method: "POST", headers, body, signal }).catch(() => {
    // Only a read has a signal.
    const fate = signal ? "" : ", so a change may or may not have been made";
    throw new Error(`the console's process does not answer${fate}. Start it again, and open the URL that it prints`);
  });
  const answer = await response.json();
  if (!response.ok) throw new Error(answer.error);
  return answer;
}

const KEY_ADVICE = "Start the console with this cluster's AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.";
const ADVICE = new Map([
  ["UnrecognizedClientException", KEY_ADVICE],
  ["InvalidSignatureException", KEY_ADVICE],
  ["ResourceNotFoundException", "The page Tables lists those that exist."],
]);

/**
 * Calls the DynamoDB API. An error has the API's name for it.
 * @type {(operation: string, parameters: object, signal?: AbortSignal) => Promise<any>}
 */
export async function dynamodb(operation, parameters, signal) {
  const answer = await call("dynamodb", { operation, parameters }, signal);
  if (!answer.__type) return answer;
  const name = answer.__type.split("#").pop();
  const message = (answer.message ?? answer.Message ?? name).replace(/\.?$/, ".");
  throw Object.assign(new Error(`${message} ${ADVICE.get(name) ?? ""}`.trim()), { name });
}

/**
 * Says what a deletion in a bucket has achieved. A concurrent write survives it, and only another read shows that.
 * @type {(bucket: string, key: Data, stays: (found: any) => boolean) => Promise<string>}
 */
export async function afterDeletion(bucket, key, stays) {
  const found = await call("get", { bucket, key }).catch(() => undefined);
  if (!found || found.problem) return "What you saw is deleted, but the key can't be read again";
  return stays(found) ? "What you saw is deleted, but another client's write stays" : "Deleted";
}

/** @type {(path: string[], query?: Record<string, string> | string[][]) => string} */
export function href(path, query) {
  const search = new URLSearchParams(query).toString();
  return `#/${path.map(encodeURIComponent).join("/")}${search && "?"}${search}`;
}

/** @type {(bucket: string, key: Data) => string} */
export function keyHref(bucket, key) {
  return href(["buckets", bucket, "key"], typeof key === "string" ? { key } : key);
}

/** What the user has typed into the present view. The console asks before it leaves a changed one. */
export const draft = {
  isChanged: () => false,
  forget() {
    draft.isChanged = () => false;
  },
};

/**
 * Opens a view. If it is the present one, it is read again.
 * @type {(url: string) => void}
 */
export function go(url) {
  if (url === location.hash) dispatchEvent(new Event("hashchange"));
  else location.hash = url;
}

/**
 * Repeats some work with a pause, while the tab is visible and until the signal aborts.
 * @type {(pauseMs: number, signal: AbortSignal, work: () => Promise<void>) => Promise<void>}
 */
export async function repeat(pauseMs, signal, work) {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    if (signal.aborted) return;
    if (!document.hidden) await work();
  }
}
