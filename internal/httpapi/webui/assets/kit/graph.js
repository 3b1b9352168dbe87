// A graph with live figures. It is not in index.js, so that only the pages that draw one load dagre.
import { classes, html, loadStyle, useId, useLayoutEffect, useMemo, useRef, useState } from "./dom.js";
import { compact, rate } from "./format.js";
import { edgeID, nodeHeight, place, reachable, reversed } from "./layout.js";

await loadStyle(import.meta.resolve("./graph.css"));

/**
 * A node has three lines: caption, name and note. Nodes with a band are drawn in a row of their own, under that title.
 * @typedef {{id: string, kind: keyof typeof icons, caption: string, name: string, note?: string, tone?: "ok" | "warn" | "bad",
 *   href?: string, title?: string, band?: string}} GraphNode
 */
/** @typedef {import("./layout.js").Link & {rate?: number | null, lag?: number | bigint | null}} GraphEdge */
/** @typedef {import("./layout.js").Layout} Layout */

const cylinder = "M3 4c0-2.7 10-2.7 10 0s-10 2.7-10 0v8c0 2.7 10 2.7 10 0V4M3 8c0 2.7 10 2.7 10 0";
const icons = {
  table: "M2 3h12v10H2zM2 6.5h12M6.5 6.5V13",
  connector: "M6 1.5v3M10 1.5v3M3.5 4.5h9V7a4.5 4.5 0 0 1-9 0zM8 11.5v3",
  topic: "M1.5 4.5h13v7h-13zM5 4.5v7M8.2 4.5v7M11.4 4.5v7",
  app: "M8 1.5l5.6 3.2v6.6L8 14.5l-5.6-3.2V4.7zM6.6 5.8L10 8l-3.4 2.2z",
  group: "M6 7.5a2.3 2.3 0 1 0 0-4.6 2.3 2.3 0 0 0 0 4.6zM1.5 13.5a4.5 4 0 0 1 9 0M10.6 3.1a2.3 2.3 0 0 1 0 4.2M12.3 10a4 4 0 0 1 2.2 3.5",
  delay: "M8 14a6 6 0 1 0 0-12 6 6 0 0 0 0 12zM8 4.8V8l2.3 1.5",
  dead_letters: "M1.5 3.5h13v9h-13zM1.5 4l6.5 5 6.5-5",
  operator: "M2 3h12L9.5 8.5V13l-3-1.5v-3z",
  store: cylinder,
  stateful: cylinder, // an operator with its stores
};

/** The smallest scales that are chosen without being asked for. A graph that runs down has no other way left to fit. */
const readable = { full: 0.75, compact: 0.66, down: 0.5 };

const ruler = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));
ruler.font = `600 13px ${getComputedStyle(document.documentElement).fontFamily}`;

/** @param {GraphNode} node @returns {number} a width that does not depend on the figures */
function widthOf({ name, caption }) {
  const text = Math.max(ruler.measureText(name).width, ruler.measureText(caption).width * 0.85 + 18);
  return Math.min(230, Math.max(116, Math.ceil(text) + 26));
}

/**
 * Returns the node that an arrow key leads to: along an edge for left and right, and to the nearest node for up and down.
 * @param {string} key
 * @param {string} id
 * @param {Layout} layout
 * @param {GraphEdge[]} edges
 */
function neighbor(key, id, { nodes }, edges) {
  const here = nodes.get(id);
  if (!here) return undefined;
  const linked = new Set(edges.flatMap((e) => (e.from === id ? e.to : e.to === id ? e.from : [])));
  const offsets = [...nodes].map(([other, p]) => ({ other, x: p.x - here.x, y: p.y - here.y }));
  const beside = offsets.filter(({ other, y }) => linked.has(other) || y === 0);
  const candidates = {
    ArrowLeft: beside.filter(({ x }) => x < 0),
    ArrowRight: beside.filter(({ x }) => x > 0),
    ArrowUp: offsets.filter(({ y }) => y < -nodeHeight / 2),
    ArrowDown: offsets.filter(({ y }) => y > nodeHeight / 2),
  }[key];
  return candidates?.sort((a, b) => Math.hypot(a.x, a.y) - Math.hypot(b.x, b.y))[0]?.other;
}

/** Returns the width of an element, or Infinity until it is rendered. @param {{current: HTMLElement | null}} viewport */
function useWidth(viewport) {
  const [available, setAvailable] = useState(Number.POSITIVE_INFINITY);
  useLayoutEffect(() => {
    const element = /** @type {HTMLElement} */ (viewport.current);
    const measure = () => setAvailable(element.clientWidth - 1);
    const observer = new ResizeObserver(() => requestAnimationFrame(measure)); // rendering at once would resize it again
    observer.observe(element);
    measure();
    return () => observer.disconnect();
  }, []);
  return available;
}

/**
 * Returns the scale, which fits the width until the user zooms. Fitting stops where the text would become unreadable.
 * @param {number} fitting the scale at which the graph fills the width
 * @param {number} smallest
 */
function useZoom(fitting, smallest) {
  const [chosen, setChosen] = useState(0);
  const scale = chosen || Math.min(1, Math.max(smallest, fitting));
  const by = (/** @type {number} */ factor) => setChosen(Math.min(2, Math.max(0.2, scale * factor)));
  return { scale, by, in: () => by(1.25), out: () => by(0.8), fit: () => setChosen(fitting < smallest ? fitting : 0) };
}

/** @param {PointerEvent & {currentTarget: HTMLElement}} event */
function pan({ currentTarget, buttons, pointerType, movementX, movementY }) {
  if (buttons === 1 && pointerType === "mouse") currentTarget.scrollBy(-movementX, -movementY);
}

/** @param {{node: GraphNode, at: {x: number, y: number, width: number}, dim: boolean, onActive: (id: string) => void}} props */
function NodeCard({ node, at, dim, onActive }) {
  const [enter, leave] = [() => onActive(node.id), () => onActive("")];
  return html`
    <${node.href ? "a" : "div"} class=${classes("node", `kind-${node.kind}`, node.tone && `is-${node.tone}`, dim && "dim")}
      ...${node.href ? { href: node.href } : { tabindex: 0, role: "group", "aria-label": `${node.caption} ${node.name}` }}
      data-node=${node.id} title=${node.title ?? [node.name, node.note].filter(Boolean).join("\n")} draggable=${false}
      style=${{ left: `${at.x - at.width / 2}px`, top: `${at.y - nodeHeight / 2}px`, width: `${at.width}px`, height: `${nodeHeight}px` }}
      onPointerEnter=${enter} onPointerLeave=${leave} onFocus=${enter} onBlur=${leave}>
      <span class="node-caption"><svg viewBox="0 0 16 16" aria-hidden="true"><path d=${icons[node.kind]} /></svg>${node.caption}</span>
      <span class="node-name">${node.name}</span>
      <span class="node-note">${node.note}</span>
    <//>`;
}

/** @param {{edges: GraphEdge[], layout: Layout, dim: (edge: GraphEdge) => boolean, byID: Map<string, GraphNode>, labeled: boolean}} props */
function Edges({ edges, layout, dim, byID, labeled }) {
  const id = useId();
  const drawn = edges.flatMap((edge) => {
    const at = layout.edges.get(edgeID(edge));
    return at ? { edge, at, state: edge.rate ? "flowing" : "idle" } : [];
  });
  const marker = (/** @type {string} */ state) => html`
    <marker id="${id}-${state}" class=${state} viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8"
      markerUnits="userSpaceOnUse" orient="auto"><path d="M0 0L8 4L0 8z" /></marker>`;
  return html`
    <svg class="edges" width=${layout.width} height=${layout.height} aria-hidden="true">
      <defs>${["flowing", "idle"].map(marker)}</defs>
      ${drawn.map(
        ({ edge, at, state }) =>
          html`<path class=${classes("edge", state, edge.side && "side", dim(edge) && "dim")} d=${at.path}
            marker-end="url(#${id}-${state})" />`,
      )}
    </svg>
    ${labeled && drawn.map(
      ({ edge, at }) => html`
        <div class=${classes("edge-label", dim(edge) && "dim")} style=${{ left: `${at.x}px`, top: `${at.y}px` }}>
          ${edge.rate != null && html`<span class=${classes("edge-rate", edge.rate > 0 && "flowing")}>${rate(edge.rate)}</span>`}
          ${Number(edge.lag) > 0 &&
          html`<span class=${classes("edge-lag", byID.get(edge.to)?.tone ?? "neutral")}>lag ${compact(edge.lag)}</span>`}
        </div>`,
    )}`;
}

/**
 * Draws nodes from left to right. The layout is computed again only when the nodes or edges change, not their figures.
 * Pointing at a node, or focusing it, fades whatever is neither upstream nor downstream of it.
 * A compact graph has no figures on its edges, and runs from top to bottom if it would not fit the width otherwise.
 * @param {{label: string, nodes: GraphNode[], edges: GraphEdge[], compact?: boolean}} props
 */
export function Graph({ label, nodes, edges, compact: isCompact = false }) {
  const shape = JSON.stringify([nodes.map((n) => n.id + n.name).sort(), edges.map(edgeID).sort()]);
  const lay = (/** @type {boolean} */ down) =>
    place(nodes.map((n) => ({ id: n.id, band: n.band, width: widthOf(n) })), edges, { compact: isCompact, down });
  const across = useMemo(() => lay(false), [shape]);
  const viewport = useRef(/** @type {HTMLElement | null} */ (null));
  const available = useWidth(viewport);
  const down = isCompact && available / across.width < readable.compact;
  const layout = useMemo(() => (down ? lay(true) : across), [across, down]);
  const zoom = useZoom(available / layout.width, down ? readable.down : isCompact ? readable.compact : readable.full);
  const [active, setActive] = useState("");
  const byID = new Map(nodes.map((n) => [n.id, n]));
  const lit = byID.has(active) && new Set([...reachable(active, edges), ...reachable(active, reversed(edges))]);
  const dim = (/** @type {string} */ id) => lit && !lit.has(id);

  const onKeyDown = (/** @type {KeyboardEvent & {target: HTMLElement}} */ event) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const next = neighbor(event.key, event.target.dataset.node ?? "", layout, edges);
    const card = next && viewport.current?.querySelector(`[data-node="${CSS.escape(next)}"]`);
    const act = card instanceof HTMLElement ? () => card.focus() : { "+": zoom.in, "=": zoom.in, "-": zoom.out, 0: zoom.fit }[event.key];
    if (!act) return;
    event.preventDefault();
    act();
  };
  const onWheel = (/** @type {WheelEvent} */ event) => {
    if (!event.ctrlKey && !event.metaKey) return;
    event.preventDefault();
    zoom.by(event.deltaY < 0 ? 1.1 : 1 / 1.1);
  };
  return html`
    <div class=${classes("graph", down && "down")} role="group" aria-label=${label} ref=${viewport}
      onKeyDown=${onKeyDown} onWheel=${onWheel} onPointerMove=${pan}>
      <div class="graph-extent" style=${{ width: `${layout.width * zoom.scale}px`, height: `${layout.height * zoom.scale}px` }}>
        <div class="graph-canvas" style=${{ width: `${layout.width}px`, transform: `scale(${zoom.scale})` }}>
          ${layout.bands.map(({ title, y }) => html`<div class="band" style=${{ top: `${y}px` }}>${title}</div>`)}
          <${Edges} edges=${edges} layout=${layout} byID=${byID} labeled=${!isCompact}
            dim=${(/** @type {GraphEdge} */ e) => dim(e.from) || dim(e.to)} />
          ${[...layout.nodes].map(
            ([id, at]) => html`<${NodeCard} key=${id} node=${byID.get(id)} at=${at} dim=${dim(id)} onActive=${setActive} />`,
          )}
        </div>
      </div>
    </div>
    <div class="graph-foot row spread small muted">
      <span class="row legend">
        <span><i class="flowing" />${isCompact ? "Records flow" : "Records per second"}</span><span><i />Idle or not measured</span>
        <span><i class="side" />${isCompact ? "Reads its store" : "Side branch"}</span>
        <span class="optional">Arrow keys move between nodes</span>
      </span>
      <span class="row zoom">
        <button type="button" class="quiet" aria-label="Zoom out" onClick=${zoom.out}>−</button>
        <span>${Math.round(zoom.scale * 100)}%</span>
        <button type="button" class="quiet" aria-label="Zoom in" onClick=${zoom.in}>+</button>
        <button type="button" class="quiet" onClick=${zoom.fit}>Fit</button>
      </span>
    </div>`;
}
