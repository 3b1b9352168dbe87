// Keys and values in the readable form that the server gives them, for records and dead letters.
import { Badge, Code, html, loadStyle, prettyJSON, time } from "../../kit/index.js";
import { InlineJSON, JSONTree } from "./json.js";

await loadStyle(import.meta.resolve("./values.css"));

/**
 * @typedef {{operation: string, row: string, changed?: {name: string, before: string, after: string}[], unknown?: string[]}} Change
 * @typedef {{text: string, json?: boolean, truncated?: boolean, origin?: string, window?: {start_ms: number, end_ms?: number},
 *   change?: Change}} View
 */

/** @type {Record<string, import("../../kit/view.js").Tone>} */
const tones = { insert: "ok", update: "info", delete: "bad", truncate: "bad" };

/** @type {Record<string, string>} */
const origins = { schema: "decoded with its schema", envelope: "the payload of Connect's envelope" };

/** Returns the view of text that a service has made. @param {string} text @returns {View} */
export function viewOf(text) {
  try {
    return { text, json: typeof JSON.parse(text) === "object" };
  } catch {
    return { text };
  }
}

/** @param {Change} change */
const operation = (change) => html`<${Badge} tone=${tones[change.operation] ?? "neutral"}>${change.operation}<//>`;

/** @param {NonNullable<View["window"]>} w */
export const windowText = (w) => (w.end_ms == null ? time(w.start_ms) : `${time(w.start_ms)} – ${time(w.end_ms)}`);

/** Returns the type that binary data was taken for, or nothing. @param {View} view */
const guessed = ({ origin }) => (origin && !origins[origin] ? origin : undefined);

/** Says how a view was obtained. @param {View} view */
export const originNote = (view) => origins[view.origin ?? ""] ?? (guessed(view) && `read as ${view.origin}`);

/** Shows a view on one line. An update begins with its changes, which may be far into its row. @param {{view: View}} props */
export function InlineView({ view }) {
  const { change, window } = view;
  if (change) {
    const changed = change.changed ?? [];
    return html`
      ${operation(change)}
      ${changed.slice(0, 3).map((f) => html`<mark class="changed">${f.name}: ${f.before} → ${f.after}</mark>`)}
      <${InlineJSON} text=${change.row} marked=${changed.map((f) => f.name)} />
      ${change.operation !== "delete" && change.unknown && html`<span class="muted">${` not sent: ${change.unknown.join(", ")}`}</span>`}`;
  }
  return html`
    ${guessed(view) && html`<span class="tag">${view.origin}</span>`}
    ${view.json ? html`<${InlineJSON} text=${view.text} />` : view.text}
    ${window && html`<span class="muted">${` @ ${windowText(window)}`}</span>`}`;
}

/** Shows a whole view. @param {{view: View, label: string}} props */
export function FullView({ view, label }) {
  const { change, window, text, truncated } = view;
  const whole = view.json
    ? html`<${JSONTree} text=${text} truncated=${truncated} label=${label} />`
    : html`<${Code} text=${prettyJSON(text)} copy=${!truncated} />`;
  if (!change) return html`${whole}${window && html`<p class="muted">In the window of ${windowText(window)}</p>`}`;
  const notes = new Map(change.changed?.map((f) => [f.name, html`<span class="json-note">was ${f.before}</span>`]));
  return html`
    <div class="row">
      ${operation(change)}
      <span class="small muted">
        ${change.operation === "update" && notes.size === 0 && "No changed field is known. The event may lack the old row."}
      </span>
    </div>
    ${change.row && html`<${JSONTree} text=${change.row} truncated=${truncated} label="Row" notes=${notes} />`}
    ${change.unknown &&
    html`<p class="small muted">Not shown, because the event may have only placeholders for them: ${change.unknown.join(", ")}</p>`}
    <details><summary class="small muted">The whole change event${change.unknown && ", with the placeholders"}</summary>${whole}</details>`;
}
