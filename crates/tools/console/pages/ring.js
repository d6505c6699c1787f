// Draws the ring: a slice for each partition, and a band for each of its homes. A zone has a hue, and its nodes have
// shades of it. Each node is one path, so the drawing stays small with many partitions.

import { fill, h, refresh } from "./dom.js";
import { compare, number } from "./format.js";

/**
 * @typedef {{id: string, zone: string}} Member
 * @typedef {{epoch: number, members: Member[], homes: number[][]}} Ring `homes` has places in `members`.
 */

const HUES = [255, 180, 305, 135, 220, 335];
const [OUTER, INNER] = [94, 55];
const MOVED_MS = 20_000;
/** Of more partitions, only every second or fourth is drawn, and so on. Thinner slices would be invisible. */
const SLICES_MAX = 512;
export const DOWN = "#e5484d";

/** @type {(one: Member, other: Member) => number} */
export const byZone = (one, other) => compare(one.zone, other.zone) || compare(one.id, other.id);

/** @type {(tag: string, attributes: Record<string, string | number>, ...children: (Node | string)[]) => SVGElement} */
function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  return fill(element, ...children);
}

/** @type {(radius: number, partition: number, partitions: number) => string} */
function arc(radius, partition, partitions) {
  const step = Math.ceil(partitions / SLICES_MAX);
  if (partition % step) return "";
  const [from, to] = [partition, partition + step].map((edge) => {
    const angle = (2 * Math.PI * edge) / partitions;
    return `${(radius * Math.sin(angle)).toFixed(4)} ${(-radius * Math.cos(angle)).toFixed(4)}`;
  });
  return `M${from}A${radius} ${radius} 0 0 1 ${to}`;
}

/** @type {(colour: string, label: string) => HTMLElement} */
export function swatch(colour, label) {
  const square = h("span", "swatch");
  square.style.setProperty("--tone", colour);
  return h("span", {}, square, label);
}

export class RingDrawing {
  /** @type {Ring | undefined} */
  ring;
  /** @type {Map<string, {path: SVGElement, colour: string, partitions: number}>} */
  nodes = new Map();
  picture = svg("svg", { class: "ring", viewBox: "-100 -100 200 200", role: "img" });
  legend = h("div", "row muted");
  #centre = svg("g", {});
  #marks = svg("path", { class: "moved", "stroke-width": 2.5 });
  /** @type {Map<number, number>} When each partition last got another home. */
  #movedAt = new Map();
  /** @type {string[]} */
  #zones = [];

  /** @param {Ring} ring */
  draw(ring) {
    const { members, homes } = ring;
    const [width, arcs] = [(OUTER - INNER) / homes[0].length, members.map(() => /** @type {string[]} */ ([]))];
    homes.forEach((places, partition) => {
      const sorted = places.toSorted((one, other) => byZone(members[one], members[other]));
      sorted.forEach((place, band) => arcs[place].push(arc(OUTER - (band + 0.5) * width, partition, homes.length)));
      const before = this.ring?.homes[partition].map((place) => this.ring?.members[place].id);
      if (before && places.some((at) => !before.includes(members[at].id))) this.#movedAt.set(partition, Date.now());
    });
    this.ring = ring;
    this.#zones = [...new Set(members.map((member) => member.zone))].sort(compare);
    this.nodes.clear();
    members.forEach((member, place) => {
      const mates = members.filter((its) => its.zone === member.zone).sort(byZone);
      const colour = this.#colour(member.zone, mates.indexOf(member) / Math.max(mates.length - 1, 1));
      const path = svg("path", { d: arcs[place].join(""), "stroke-width": width * 0.86 }, svg("title", {}, member.id));
      this.follow(path, member.id);
      this.nodes.set(member.id, { path, colour, partitions: arcs[place].length });
    });
    fill(this.picture, ...[...this.nodes.values()].map((node) => node.path), this.#marks, this.#centre);
  }

  /** @type {(zone: string, shade: number) => string} */
  #colour(zone, shade) {
    return `oklch(${0.62 + 0.17 * shade} ${0.12 - 0.04 * shade} ${HUES[this.#zones.indexOf(zone) % HUES.length]})`;
  }

  /**
   * Highlights a node's partitions while the pointer or the keyboard is on an element.
   * @type {(element: HTMLElement | SVGElement, id: string) => void}
   */
  follow(element, id) {
    element.onpointerenter = element.onfocus = () => this.nodes.get(id)?.path.classList.add("chosen");
    element.onpointerleave = element.onblur = () => this.nodes.get(id)?.path.classList.remove("chosen");
  }

  /** Shows that the nodes' states are unknown. */
  forget() {
    this.nodes.forEach(({ path }) => path.style.setProperty("--tone", "var(--line)"));
    refresh(this.#centre, svg("text", {}, (this.picture.ariaLabel = "No node answers")));
    refresh(this.legend);
    this.#marks.removeAttribute("d");
  }

  /**
   * Paints the nodes that are down. Returns how many partitions lack a majority of their homes.
   * @param {string[]} down
   * @param {boolean} isUnsure Whether the state of some other node is unknown.
   */
  paint(down, isUnsure) {
    const { members = [], homes = [] } = this.ring ?? {};
    this.nodes.forEach(({ path, colour }, id) => path.style.setProperty("--tone", down.includes(id) ? DOWN : colour));
    const moved = [...this.#movedAt].filter(([, at]) => Date.now() < at + MOVED_MS);
    this.#marks.setAttribute("d", moved.map(([partition]) => arc(OUTER + 3, partition, homes.length)).join(""));
    const missing = homes.map((places) => places.filter((place) => down.includes(members[place].id)).length);
    const short = missing.filter(Boolean).length;
    const others = isUnsure ? "some homes are unknown" : "all homes are up";
    const state = short ? `${number(short)} with a home down` : others;
    this.picture.ariaLabel = `The ring has ${homes.length} partitions: ${state}`;
    refresh(
      this.#centre,
      svg("text", { class: "large", y: -4 }, number(homes.length)),
      svg("text", { y: 7 }, "partitions"),
      svg("text", { y: 20, class: short ? "bad" : isUnsure ? "warn" : "good" }, state),
    );
    const zones = this.#zones.map((zone) => swatch(this.#colour(zone, 0), zone || "no zone"));
    const marks = [short > 0 && swatch(DOWN, "down"), moved[0] && swatch("var(--text)", "moved")];
    refresh(this.legend, ...zones, ...marks, homes.length > SLICES_MAX && `(1 in ${homes.length / SLICES_MAX} drawn)`);
    return missing.filter((count) => 2 * count >= homes[0].length).length;
  }
}
