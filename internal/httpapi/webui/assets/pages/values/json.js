// JSON with colors, on one line or as a tree that folds. It works on tokens, since JSON.parse would round numbers and reorder names.
import { Code, html, plural, prettyJSON, useState } from "../../kit/index.js";

/** @typedef {{name?: string, token: string, children?: Node[]}} Node token is a scalar, or the bracket that opens the children */

/** The tree is slow beyond these, and shows plain text. */
const maxTokens = 20_000;
const maxDepth = 40;
/** Objects and arrays are folded at first if they are this deep, or have more members. */
const openDepth = 4;
const openMembers = 100;

/** Splits JSON, or its beginning. @param {string} text */
const tokenize = (text) => text.match(/"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\],:]|[^\s"{}[\],:]+/g) ?? [];

/** @param {string} token @param {boolean} [isName] */
function colored(token, isName) {
  if ("{}[],:".includes(token)) return token;
  const kind = isName ? "name" : token[0] === '"' ? "string" : /^[-\d]/.test(token) ? "number" : "literal";
  return html`<span class="json-${kind}">${token}</span>`;
}

/** Returns the name that a token stands for. @param {string} token @returns {string} */
function nameOf(token) {
  try {
    return JSON.parse(token);
  } catch {
    return token; // it is cut off
  }
}

/**
 * Shows JSON, or its beginning, on one line.
 * @param {{text: string, marked?: string[]}} props marked names members of the outermost object
 */
export function InlineJSON({ text, marked = [] }) {
  const tokens = tokenize(text).slice(0, 200);
  let depth = 0;
  let end = 0;
  return tokens.map((token, i) => {
    const start = text.indexOf(token, end);
    const space = start > end && " ";
    end = start + token.length;
    depth += Number("{[".includes(token)) - Number("}]".includes(token));
    const isName = tokens[i + 1] === ":";
    return [space, isName && depth === 1 && marked.includes(nameOf(token)) ? html`<mark>${token}</mark>` : colored(token, isName)];
  });
}

/** @param {string[]} tokens of valid JSON @returns {Node | undefined} nothing if it is too deep */
function parse(tokens) {
  /** @type {Node} */
  const root = { token: "[", children: [] };
  const open = [root];
  for (const [i, token] of tokens.entries()) {
    if ("}]".includes(token)) open.pop();
    if ("}],:".includes(token) || tokens[i + 1] === ":") continue;
    /** @type {Node} */
    const node = { name: tokens[i - 1] === ":" ? tokens[i - 2] : undefined, token };
    open.at(-1)?.children?.push(node);
    if (!"{[".includes(token)) continue;
    node.children = [];
    if (open.push(node) > maxDepth) return undefined;
  }
  return root.children?.[0];
}

/** @param {{node: Node, depth: number, last: boolean, notes?: Map<string, unknown>, note?: unknown}} props */
function Branch({ node: { name, token, children }, depth, last, notes, note }) {
  const [open, setOpen] = useState(depth === 0 || (depth < openDepth && Number(children?.length) <= openMembers));
  const label = name && html`${note ? html`<mark>${name}</mark>` : colored(name, true)}${": "}`;
  const closing = { "{": "}", "[": "]" }[token];
  const end = html`${closing}${last ? "" : ","}${note}`;
  if (!children?.length) return html`<div>${label}${colored(token)}${end}</div>`;
  const members = plural(children.length, token === "{" ? "field" : "element");
  const toggle = html`<button type="button" class="json-fold" aria-expanded=${open} onClick=${() => setOpen(!open)}
    aria-label="${name ? nameOf(name) : "Value"} with ${members}"></button>`;
  if (!open) return html`<div>${toggle}${label}${token}<span class="muted"> ${members} </span>${end}</div>`;
  const child = (/** @type {Node} */ n, /** @type {number} */ i) =>
    html`<${Branch} node=${n} depth=${depth + 1} last=${i === children.length - 1} note=${n.name && notes?.get(nameOf(n.name))} />`;
  return html`<div>${toggle}${label}${token}<div class="json-members">${children.map(child)}</div>${end}</div>`;
}

/**
 * Shows JSON as a tree.
 * @param {{text: string, label: string, truncated?: boolean, notes?: Map<string, unknown>}} props
 *   notes marks members of the outermost object, and stands after them
 */
export function JSONTree({ text, label, truncated, notes }) {
  const tokens = truncated ? [] : tokenize(text);
  const root = tokens.length <= maxTokens ? parse(tokens) : undefined;
  return html`
    <${Code} text=${prettyJSON(text)} copy=${!truncated}>
      ${root && html`<div class="json" role="group" aria-label=${label}><${Branch} key=${text} node=${root} depth=${0} last notes=${notes} /></div>`}
    <//>`;
}
