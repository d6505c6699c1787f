// The table of nodes. Rows and buttons stay in place between two refreshes, so that a click or the focus is not lost.

import { call } from "./api.js";
import { action, bar, fill, h, pill, refresh, statePill, table } from "./dom.js";
import { bytes, number } from "./format.js";
import { DOWN, swatch } from "./ring.js";

/**
 * @typedef {object} NodeFigures
 * @property {string} id
 * @property {string} zone
 * @property {string} state
 * @property {number} hints
 * @property {number} keys
 * @property {string} disk
 * @property {number} disk_bytes
 * @property {boolean} [strained]
 * @property {string} [trouble] What is wrong with its health, or with one of its links.
 * @property {number} [incarnation] 0 if the node has never told its figures.
 * @property {number} [rate] Requests a second, once the node has answered twice.
 */

const NUMBERS = ["Partitions", "Requests/s", "Hints held", "Keys", "Disk"];

export class NodeTable {
  /** @type {Map<string, {row: HTMLTableRowElement, button: HTMLElement}>} */
  #rows = new Map();

  /**
   * @param {import("./ring.js").RingDrawing} drawing
   * @param {boolean} isLocal
   * @param {Element} report Where the errors of buttons go.
   */
  constructor(drawing, isLocal, report) {
    this.drawing = drawing;
    this.isLocal = isLocal;
    this.report = report;
    this.element = table(["Node", "Zone", "State", ...NUMBERS, ...(isLocal ? ["Process"] : [])], [], NUMBERS);
  }

  /** @param {string} id */
  #add(id) {
    const [name, ...cells] = [h("td", { tabIndex: 0 }), h("td"), h("td"), ...NUMBERS.map(() => h("td", "number"))];
    /** @type {HTMLElement} */
    const button = action("", this.report, () => call(String(button.textContent).toLowerCase(), { node: id }));
    const entry = { row: h("tr", {}, name, ...cells, this.isLocal && h("td", {}, button)), button };
    this.drawing.follow(name, id);
    this.#rows.set(id, entry);
    return entry;
  }

  /**
   * @param {NodeFigures[]} nodes
   * @param {boolean} isSilent Whether no node answers.
   */
  show(nodes, isSilent = false) {
    const busiest = Math.max(...nodes.map((node) => node.rate ?? 0));
    // A long table scrolls, so its nodes in trouble come first.
    const rank = (/** @type {NodeFigures} */ node) => Number(nodes.length > 12 && node.state === "up" && !node.trouble);
    const rows = nodes.toSorted((one, other) => rank(one) - rank(other)).map((node) => {
      const { row, button } = this.#rows.get(node.id) ?? this.#add(node.id);
      const drawn = this.drawing.nodes.get(node.id);
      const disk = node.strained ? pill("strained", "warn") : bytes(node.disk_bytes);
      const figures = [
        node.hints ? pill(number(node.hints), "warn") : "0",
        number(node.keys),
        ["full", "failing"].includes(node.disk) ? pill(node.disk, "bad") : disk,
      ];
      const cells = [
        [swatch(node.state === "down" ? DOWN : (drawn?.colour ?? "var(--edge)"), node.id)],
        [node.zone],
        [statePill(node.trouble ?? node.state)],
        [number(drawn?.partitions ?? 0)],
        [node.rate === undefined ? "–" : number(Math.round(node.rate)), bar((node.rate ?? 0) / busiest)],
        ...figures.map((figure) => [node.incarnation ? figure : "–"]),
      ];
      cells.forEach((children, at) => refresh(row.cells[at], ...children));
      refresh(button, isSilent || node.state === "down" ? "Restart" : "Kill");
      button.ariaLabel = `${button.textContent} ${node.id}`;
      return row;
    });
    const body = /** @type {Element} */ (this.element.querySelector("tbody"));
    if (rows.length !== body.children.length || rows.some((row, at) => row !== body.children[at])) fill(body, ...rows);
  }
}
