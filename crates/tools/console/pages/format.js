// Numbers, sizes and keys as people read them.

/** @type {(value: number) => string} */
export function number(value) {
  return value.toLocaleString("en-US", { maximumFractionDigits: value < 100 ? 1 : 0 });
}

/** @type {(count: number, noun: string) => string} */
export function counted(count, noun) {
  return `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** @type {(count: number) => string} */
export function bytes(count) {
  const power = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), 4);
  return `${number(power ? count / 1024 ** power : Math.round(count))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/**
 * One short line. Characters that are invisible, or that change the text's direction, are escaped.
 * @type {(data: import("./api.js").Data) => string}
 */
export function line(data) {
  const text = typeof data === "string" ? data : `base64:${data.base64}`;
  const short = text.length > 200 ? `${text.slice(0, 200)}…` : text;
  return short.replace(/[\p{Cc}\p{Bidi_Control}]/gu, (found) => `\\u{${found.charCodeAt(0).toString(16)}}`);
}

/** @type {(data: import("./api.js").Data) => string} */
export function base64(data) {
  if (typeof data !== "string") return data.base64;
  return btoa(Array.from(new TextEncoder().encode(data), (byte) => String.fromCharCode(byte)).join(""));
}

/** @type {(word: string) => string} A constant of the API, such as NEW_IMAGE. */
export const words = (word) => word.toLowerCase().replaceAll("_", " ");

/** Sorts node-2 before node-10. */
export const compare = new Intl.Collator("en", { numeric: true }).compare;
