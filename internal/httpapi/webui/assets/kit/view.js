import { classes, html, useEffect, useErrorBoundary, useId, useState } from "./dom.js";
import { href, useRoute } from "./router.js";
import { escapeText } from "./text.js";

/** @typedef {"ok" | "warn" | "bad" | "info" | "neutral"} Tone */

/**
 * The frame of a page. It also sets the title of the tab.
 * @param {{title: string, parent?: {label: string, href: string}, badges?: unknown, summary?: unknown, actions?: unknown,
 *   children?: unknown}} props
 */
export function Page({ title, parent, badges, summary, actions, children }) {
  useEffect(() => {
    document.title = `${escapeText(title)} · Weir`;
  }, [title]);
  return html`
    <div class="page-head">
      <div class="page-title">
        ${parent && html`<a class="parent" href=${parent.href}>${parent.label}</a>`}
        <div class="row"><h1>${title}</h1>${badges}</div>
        ${summary && html`<p class="muted">${summary}</p>`}
      </div>
      ${actions && html`<div class="row">${actions}</div>`}
    </div>
    ${children}`;
}

/**
 * A card. With a poll, it shows the poll's error or that it is loading, and its child is a function of the data. If that
 * function returns nothing, the card shows empty. A flush card has no padding, for a table.
 * @param {{title?: string, actions?: unknown, poll?: import("./api.js").Poll, empty?: unknown, flush?: boolean, children?: any}} props
 */
export function Panel({ title, actions, poll, empty, flush, children }) {
  return html`
    <section class="panel">
      ${(title || actions) &&
      html`<div class="panel-head">${title && html`<h2>${title}</h2>`}${actions && html`<div class="row">${actions}</div>`}</div>`}
      <div class=${classes("panel-body", flush && "flush")}>
        <${Boundary}>${poll ? html`<${Loaded} poll=${poll} empty=${empty}>${children}<//>` : children}<//>
      </div>
    </section>`;
}

/**
 * The content of a Panel with a poll, without the card.
 * @param {{poll: import("./api.js").Poll, empty?: unknown, children?: any}} props
 */
export function Loaded({ poll, empty, children }) {
  const { data, error, loading, reload } = poll;
  return html`
    ${error && html`<${Failure} error=${error} retry=${reload} stale=${data !== undefined} />`}
    <${Problems} problems=${data?.problems} />
    ${data === undefined ? loading && html`<${Loading} />` : (typeof children === "function" ? children(data) : children) || empty}`;
}

/**
 * Confines an exception during rendering to its children.
 * @param {{children?: unknown}} props
 */
export function Boundary({ children }) {
  const [error, retry] = useErrorBoundary();
  useEffect(() => {
    if (error) reportError(error);
  }, [error]);
  return error ? html`<${Failure} error=${error} retry=${retry} />` : children;
}

/**
 * Lists the parts of a response that the console could not read.
 * @param {{problems?: {source: string, message: string}[] | null}} props
 */
export function Problems({ problems }) {
  const title = (/** @type {string} */ s) => ({ acls: "ACLs", dlq: "Dead letters" })[s] ?? s.charAt(0).toUpperCase() + s.slice(1);
  return problems?.map((p) => html`<${Notice} tone="warn"><strong>${title(p.source)}:</strong> ${p.message}<//>`);
}

export const Loading = () => html`<p class="loading" role="status">Loading…</p>`;

/**
 * The text of an error. If it suggests another name for one in the page's address, that is a link.
 * @param {{text: string}} props
 */
function Message({ text }) {
  const { path, query } = useRoute();
  const [, before, name, after] = /^(.*did you mean )(.+?)(\?.*)$/s.exec(text) ?? [];
  const wrong = path.findLastIndex((segment, i) => i > 0 && before?.includes(` ${segment} `));
  return wrong < 0 ? text : html`${before}<a href=${href(path.with(wrong, name), query)}>${name}</a>${after}`;
}

/** @param {{error: Error | string, retry?: () => void, stale?: boolean}} props */
export function Failure({ error, retry, stale }) {
  return html`
    <div class="notice bad failure" role="alert">
      <div>
        <${Message} text=${typeof error === "string" ? error : error.message} />
        ${stale && html`<div class="small">The data below may be out of date.</div>`}
      </div>
      ${retry && html`<button type="button" onClick=${retry}>Retry</button>`}
    </div>`;
}

/** @param {{tone?: Tone, children?: unknown}} props */
export const Notice = ({ tone = "info", children }) => html`<div class="notice ${tone}"><div>${children}</div></div>`;

/**
 * Says that there is nothing to show, and what to do about it.
 * @param {{title: string, command?: string, children?: unknown}} props
 */
export function Empty({ title, command, children }) {
  return html`
    <div class="empty">
      <p class="empty-title">${title}</p>
      ${children && html`<div class="muted">${children}</div>`}
      ${command && html`<${Code} text=${command} copy />`}
    </div>`;
}

/** @param {{tone?: Tone, title?: string, children?: unknown}} props */
export const Badge = ({ tone = "neutral", title, children }) => html`<span class="badge ${tone}" title=${title}>${children}</span>`;

/**
 * Returns the selected tab's id, which is in the URL. The first is the default.
 * @param {{id: string}[]} tabs
 * @param {string} [param]
 */
export function useTab(tabs, param = "tab") {
  const { query } = useRoute();
  return (tabs.find((tab) => tab.id === query[param]) ?? tabs[0]).id;
}

/**
 * Links to the parts of a page, followed by the selected tab's view if it has one. Changing the tab drops the other parameters.
 * @param {{tabs: {id: string, label: unknown, view?: () => unknown}[], param?: string}} props
 */
export function Tabs({ tabs, param = "tab" }) {
  const { path } = useRoute();
  const selected = useTab(tabs, param);
  return html`
    <nav class="tabs" aria-label="Sections">
      ${tabs.map(
        ({ id, label }, i) =>
          html`<a href=${href(path, { [param]: i > 0 && id })} aria-current=${id === selected ? "page" : undefined}>${label}</a>`,
      )}
    </nav>
    <${Boundary} key=${selected}>${tabs.find((tab) => tab.id === selected)?.view?.()}<//>`;
}

/**
 * Names and values. Those whose value is empty, false, null or undefined are left out.
 * @param {{items: Record<string, unknown>}} props
 */
export function Facts({ items }) {
  const shown = Object.entries(items).filter(([, value]) => value !== "" && value !== false && value != null);
  return html`<dl class="facts">${shown.map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;
}

/**
 * A row of large figures.
 * @param {{items: ({label: string, value: unknown, note?: unknown, tone?: Tone} | false)[]}} props
 */
export function Stats({ items }) {
  return html`
    <dl class="stats">
      ${items.map(
        (item) =>
          item &&
          html`<div>
            <dt>${item.label}</dt>
            <dd class=${classes("figure", item.tone)}>${item.value}</dd>
            ${item.note && html`<dd class="small muted">${item.note}</dd>`}
          </div>`,
      )}
    </dl>`;
}

/**
 * Preformatted text, with a button that copies it if copy is set. Children are shown in place of the text.
 * @param {{text: string, copy?: boolean, children?: unknown}} props
 */
export function Code({ text, copy, children }) {
  const id = useId();
  const [copied, setCopied] = useState("");
  const onClick = async () => {
    try {
      await navigator.clipboard.writeText(text);
      setCopied(text);
    } catch {
      getSelection()?.selectAllChildren(/** @type {Element} */ (document.getElementById(id))); // plain HTTP has no clipboard
    }
  };
  return html`
    <div class="code">
      <pre id=${id} tabindex="0">${children ?? text}</pre>
      ${copy && html`<button type="button" class="quiet" onClick=${onClick}>${copied === text ? "Copied" : "Copy"}</button>`}
    </div>`;
}

/**
 * A small line chart whose axis starts at zero.
 * @param {{values?: (number | bigint)[] | null, label: string, width?: number, height?: number}} props
 */
export function Sparkline({ values, label, width = 96, height = 22 }) {
  if (!values || values.length < 2) return null;
  const top = Math.max(...values.map(Number)) || 1;
  const points = values.map((v, i) => `${(i * width) / (values.length - 1)},${height - 1 - (Number(v) / top) * (height - 3)}`).join(" ");
  return html`
    <svg class="sparkline" width=${width} height=${height} viewBox="0 0 ${width} ${height}" role="img" aria-label=${label}>
      <polygon points="0,${height} ${points} ${width},${height}" />
      <polyline points=${points} />
    </svg>`;
}
