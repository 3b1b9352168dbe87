// Places the nodes of a graph from left to right. Unconnected parts are laid out one by one, which is much faster, and set in rows.
import { Graph, layout } from "../lib/dagre.js";

/** @typedef {{id: string, width: number, band?: string}} Box */
/** @typedef {{from: string, to: string, side?: boolean}} Link */
/** @typedef {{x: number, y: number}} Point */
/** @typedef {{compact?: boolean, down?: boolean}} Style compact edges have no room for labels; down is from top to bottom */
/**
 * Nodes are in reading order, and placed by their centers. An edge's point is the center of its label.
 * @typedef {{width: number, height: number, nodes: Map<string, Point & {width: number}>,
 *   edges: Map<string, Point & {path: string}>, bands: {title: string, y: number}[]}} Layout
 */

export const nodeHeight = 68;
const margin = 20;
const gap = 28;
const bend = 34; // the width in which an edge changes its height

/** @param {Link} link */
export const edgeID = (link) => JSON.stringify([link.from, link.to]);

/**
 * Returns the nodes that a node leads to, itself included.
 * @param {string} start
 * @param {Link[]} links
 */
export function reachable(start, links) {
  const found = new Set([start]);
  for (const id of found) for (const link of links) if (link.from === id) found.add(link.to);
  return found;
}

/** @param {Link[]} links */
export const reversed = (links) => links.map(({ from, to }) => ({ from: to, to: from }));

/**
 * Splits nodes by their bands if they have any. Otherwise it returns the connected parts, the largest first.
 * @param {Box[]} boxes
 * @param {Link[]} links
 */
function split(boxes, links) {
  const bands = new Set(boxes.map((box) => box.band));
  if (!bands.has(undefined)) return [...bands].map((band) => boxes.filter((box) => box.band === band));
  const both = [...links, ...reversed(links)];
  const parts = [];
  for (let rest = boxes; rest.length; ) {
    const ids = reachable(rest[0].id, both);
    parts.push(rest.filter((box) => ids.has(box.id)));
    rest = rest.filter((box) => !ids.has(box.id));
  }
  const size = (/** @type {Box[]} */ part) => part.length + links.filter((l) => !l.side && part.some((box) => box.id === l.to)).length;
  return parts.sort((a, b) => size(b) - size(a));
}

/**
 * Returns a path that is horizontal at each point, before it is moved.
 * @param {Point[]} points
 * @param {(p: Point) => Point} move
 */
function curve([first, ...rest], move) {
  const text = (/** @type {Point[]} */ ...points) => points.map(move).map((p) => `${p.x},${p.y}`).join(" ");
  const segments = rest.map((p, i) => {
    const last = rest[i - 1] ?? first;
    const x = (last.x + p.x) / 2;
    return `C${text({ x, y: last.y }, { x, y: p.y }, p)}`;
  });
  return `M${text(first)}${segments.join("")}`;
}

/**
 * Returns the points of an edge. dagre keeps a lane free for it in each column that it crosses, so it changes its height only
 * between columns. It bends next to them, so that its label is on a straight stretch.
 * @param {Point & {width: number}} from
 * @param {Point & {width: number}} to
 * @param {Point & {points: Point[]}} edge as dagre placed it
 * @param {Map<number, number>} columns the width of each column, by its center
 */
function route(from, to, edge, columns) {
  const direction = Math.sign(to.x - from.x);
  if (!direction) return { label: edge, points: edge.points };
  const lower = direction < 0 ? 20 : 0; // an edge that leads back keeps clear of the one that leads forward
  const start = { x: from.x + (direction * from.width) / 2, y: from.y + lower };
  const end = { x: to.x - (direction * to.width) / 2, y: to.y + lower };
  const lanes = [{ x: from.x, y: start.y }, ...edge.points.slice(1, -1).filter((p) => columns.has(p.x)), { x: to.x, y: end.y }];
  const half = (/** @type {Point} */ lane) => (direction * (columns.get(lane.x) ?? 0)) / 2;
  /** @type {Point} */
  let label = edge;
  const points = lanes.slice(1).flatMap((next, i) => {
    const leave = { x: lanes[i].x + half(lanes[i]), y: lanes[i].y };
    const enter = { x: next.x - half(next) - direction * 7, y: next.y }; // with room for the arrowhead
    if ((edge.x - lanes[i].x) * (next.x - edge.x) <= 0) return [leave, enter];
    const step = direction * Math.min(bend, Math.abs(enter.x - leave.x) / 2);
    const first = { x: edge.y !== leave.y ? leave.x + step : i ? leave.x : start.x, y: edge.y };
    const last = { x: enter.x - (edge.y === enter.y ? 0 : step), y: edge.y };
    label = { x: (first.x + last.x + direction * 4) / 2, y: edge.y };
    return edge.y === leave.y ? [last, enter] : [leave, first, last, enter];
  });
  return { label, points: [start, ...points, end] };
}

/**
 * Lays out one part. Its addTo puts it into a layout, with its top left corner at a point. A part that runs down is laid out from left to
 * right too, and then mirrored at its diagonal.
 * @param {Box[]} boxes
 * @param {Link[]} all
 * @param {Style} style
 */
function arrange(boxes, all, { compact, down }) {
  /** @param {{width: number, height: number}} size */
  const turn = ({ width, height }) => (down ? { width: height, height: width } : { width, height });
  const ids = new Set(boxes.map((box) => box.id));
  const links = all.filter((link) => ids.has(link.from) && ids.has(link.to));
  const graph = new Graph();
  graph.setGraph({ rankdir: "LR", ranksep: 16, nodesep: 22, edgesep: 14 });
  // dagre breaks a cycle where it returns to the node that was added first, so the start of the main path goes first.
  const main = links.filter((link) => !link.side);
  const order = (/** @type {Box} */ { id }) => (main.some((l) => l.to === id) ? 1 : main.some((l) => l.from === id) ? 0 : 2);
  for (const box of [...boxes].sort((a, b) => order(a) - order(b))) graph.setNode(box.id, turn({ width: box.width, height: nodeHeight }));
  for (const link of links) {
    const forks = links.some((l) => l !== link && (l.from === link.from || l.to === link.to));
    const label = compact ? { width: forks ? 26 : 10, height: 10 } : { width: forks ? 46 + bend : 46, height: 36 };
    graph.setEdge(link.from, link.to, { ...label, labelpos: "c", weight: link.side ? 1 : 8 });
  }
  layout(graph);
  /** @type {Map<number, number>} */
  const columns = new Map();
  for (const { x, width } of boxes.map((box) => graph.node(box.id))) columns.set(x, Math.max(width, columns.get(x) ?? 0));
  const addTo = (/** @type {Layout} */ out, /** @type {Point} */ corner) => {
    const move = (/** @type {Point} */ p) => ({ x: (down ? p.y : p.x) + corner.x, y: (down ? p.x : p.y) + corner.y });
    const placed = boxes.map((box) => ({ ...box, ...move(graph.node(box.id)) }));
    for (const node of placed.sort((a, b) => (down && a.y - b.y) || a.x - b.x || a.y - b.y)) out.nodes.set(node.id, node);
    for (const link of links) {
      const { label, points } = route(graph.node(link.from), graph.node(link.to), graph.edge(link.from, link.to), columns);
      out.edges.set(edgeID(link), { ...move(label), path: curve(points, move) });
    }
  };
  const { width, height } = turn(graph.graph());
  return { width, height, addTo, spacing: links.length ? 5 * gap : 12, band: boxes[0].band ?? (links.length ? "" : "Not connected") };
}

/**
 * @param {Box[]} boxes
 * @param {Link[]} links between these boxes
 * @param {Style} [style]
 * @returns {Layout}
 */
export function place(boxes, links, style = {}) {
  const parts = split(boxes, links).map((part) => arrange(part, links, style));
  const right = margin + Math.max(style.down ? 0 : 720, ...parts.map((part) => part.width));
  /** @type {Layout} */
  const out = { width: 0, height: 0, nodes: new Map(), edges: new Map(), bands: [] };
  let corner = { x: margin, y: margin };
  let band = "";
  for (const part of parts) {
    if (out.height && part.band !== band) corner = { x: margin, y: out.height + gap };
    if (corner.x + part.width > right) corner = { x: margin, y: out.height + Math.min(gap, part.spacing) };
    if (part.band !== band) {
      band = part.band;
      out.bands.push({ title: band, y: corner.y });
      corner.y += gap;
    }
    part.addTo(out, corner);
    out.width = Math.max(out.width, corner.x + part.width + margin);
    out.height = Math.max(out.height, corner.y + part.height);
    corner.x += part.width + part.spacing;
  }
  out.height += margin;
  return out;
}
