// Draws some lines over time.

import { card, h, row } from "./dom.js";
import { number } from "./format.js";

/** @typedef {{name: string, tone: string, values: (number | undefined)[]}} Series It has a gap where a value lacks. */

const [WIDTH, HEIGHT, LEFT, TOP, BOTTOM] = [600, 170, 48, 8, 22];

/** @type {(tag: string, attributes: Record<string, string | number>, ...children: (Node | string)[]) => Element} */
function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...children);
  return element;
}

/** @type {(value: number) => number} The next round number. */
function roundedUp(value) {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 1)));
  return power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= value) ?? 10);
}

/** @type {(title: string, times: number[], series: Series[]) => HTMLElement} */
export function chart(title, times, series) {
  const [first, last] = [times[0], Math.max(times[times.length - 1], times[0] + 1)];
  const most = roundedUp(Math.max(0, ...series.flatMap(({ values }) => values.map((value) => value ?? 0))));
  const x = (/** @type {number} */ time) => LEFT + ((WIDTH - LEFT - 4) * (time - first)) / (last - first);
  const y = (/** @type {number} */ value) => TOP + (HEIGHT - TOP - BOTTOM) * (1 - value / most);
  const levels = [0, most / 2, most].flatMap((level) => [
    svg("line", { x1: LEFT, x2: WIDTH, y1: y(level), y2: y(level) }),
    svg("text", { x: LEFT - 8, y: y(level) + 4, "text-anchor": "end" }, number(level)),
  ]);
  const clocks = [first, last].map((time, at) => {
    const place = { x: x(time), y: HEIGHT - 4, "text-anchor": at ? "end" : "start" };
    return svg("text", place, new Date(time).toLocaleTimeString("en-GB"));
  });
  const lines = series.map(({ tone, values }) => {
    const steps = values.map((value, at) => {
      const point = value === undefined ? "" : `${x(times[at]).toFixed(1)} ${y(value).toFixed(1)}`;
      return point && (values[at - 1] === undefined ? `M${point}h0` : `L${point}`);
    });
    return svg("path", { class: tone, d: steps.join("") });
  });
  const latest = series.map(({ name, values }) => `${name} ${number(values.at(-1) ?? NaN).replace("NaN", "–")}`);
  const legend = row(...series.map(({ tone }, at) => h("span", {}, h("span", `swatch ${tone}`), latest[at])));
  const box = { class: "chart", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": `${title}: ${latest}` };
  return card("", h("div", "row apart", h("h2", {}, title), legend), svg("svg", box, ...levels, ...clocks, ...lines));
}
