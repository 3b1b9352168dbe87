// How the pages about groups, apps and the cluster show a state and a finding.
import { html } from "./dom.js";
import { Badge, Code } from "./view.js";

/** @type {Map<string, import("./view.js").Tone>} */
const tones = new Map([
  ["running", "ok"],
  ["stable", "ok"],
  ["failed", "bad"],
  ["silent", "bad"],
  ["empty", "neutral"],
  ["dead", "neutral"],
  ["stopped", "neutral"],
  ["following", "neutral"],
]);

/**
 * The state of a group, an app or a task. States of transition are warnings.
 * @param {{state: string}} props
 */
export function State({ state }) {
  const words = state.replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase() || "unknown";
  return html`<${Badge} tone=${tones.get(words) ?? "warn"}>${words}<//>`;
}

/** The usual tones and labels of findings. */
export const severities = {
  problem: { tone: "bad", label: "Problem" },
  warning: { tone: "warn", label: "Warning" },
  info: { tone: "info", label: "Note" },
};

/**
 * A list of diagnoses, each with what to do about it.
 * @param {{items: {tone: import("./view.js").Tone, label: string, text: unknown, advice?: unknown,
 *   command?: string, links?: unknown}[]}} props
 */
export function Findings({ items }) {
  return html`
    <ul class="findings">
      ${items.map(
        (f) => html`
          <li>
            <${Badge} tone=${f.tone}>${f.label}<//>
            <div>
              <p>${f.text}</p>
              ${f.advice && html`<p class="muted">${f.advice}</p>`}
              ${f.command && html`<${Code} text=${f.command} copy />`}
            </div>
            ${f.links && html`<div class="row end small">${f.links}</div>`}
          </li>`,
      )}
    </ul>`;
}
