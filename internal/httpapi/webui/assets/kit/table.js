import { usePoll } from "./api.js";
import { classes, html, useState } from "./dom.js";
import { Search } from "./form.js";
import { count } from "./format.js";
import { search, setQuery, useRoute } from "./router.js";
import { Empty, Panel } from "./view.js";

/**
 * A column with a sort key can be sorted. A numeric one is aligned right, and sorted downward first. An optional one is hidden
 * in a narrow window.
 * @template [T=any]
 * @typedef {{label: string, cell: (row: T) => unknown, sort?: string, numeric?: boolean, optional?: boolean, class?: string}} Column
 */

/**
 * A table. sort is a column's key, with a leading "-" for descending order. A column without a label holds actions.
 * @template T
 * @param {{label: string, columns: (Column<T> | false)[], rows: T[], rowKey?: (row: T) => unknown, rowClass?: (row: T) => unknown,
 *   sort?: string, onSort?: (sort: string) => void}} props
 */
export function Table({ label, columns, rows, rowKey, rowClass, sort, onSort }) {
  const shown = columns.filter((column) => column !== false);
  const style = (/** @type {Column<T>} */ c) => classes(c.numeric && "numeric", c.optional && "optional", !c.label && "actions", c.class);
  const heading = (/** @type {Column<T>} */ c) => {
    if (!c.sort || !onSort) return html`<th scope="col" class=${style(c)}>${c.label || html`<span class="sr-only">Actions</span>`}</th>`;
    const order = sort === c.sort ? "ascending" : sort === `-${c.sort}` ? "descending" : undefined;
    const next = (order ? order === "ascending" : c.numeric) ? `-${c.sort}` : c.sort;
    return html`
      <th scope="col" class=${style(c)} aria-sort=${order}><button type="button" onClick=${() => onSort(next)}>${c.label}</button></th>`;
  };
  return html`
    <div class="table" role="group" aria-label=${label} tabindex="0">
      <table>
        <thead><tr>${shown.map(heading)}</tr></thead>
        <tbody>
          ${rows.map(
            (row, i) => html`
              <tr key=${rowKey ? rowKey(row) : i} class=${classes(rowClass?.(row))}>
                ${shown.map((c) => html`<td class=${style(c)}>${c.cell(row)}</td>`)}
              </tr>`,
          )}
        </tbody>
      </table>
    </div>`;
}

/** @param {{offset: number, limit: number, total: number, onChange: (offset: number) => void}} props */
export function Pager({ offset, limit, total, onChange }) {
  if (offset === 0 && total <= limit) return null;
  const last = Math.max(0, Math.ceil(total / limit) - 1) * limit;
  const previous = Math.max(0, Math.min(last, offset - limit));
  const shown = offset < total ? `${count(offset + 1)}–${count(Math.min(total, offset + limit))}` : "0";
  return html`
    <div class="pager row end">
      <span class="muted">${shown} of ${count(total)}</span>
      <button type="button" disabled=${offset === 0} onClick=${() => onChange(previous)}>Previous</button>
      <button type="button" disabled=${offset + limit >= total} onClick=${() => onChange(offset + limit)}>Next</button>
    </div>`;
}

/**
 * A Table whose rows are all loaded, and shown a page at a time.
 * @template T
 * @param {Parameters<typeof Table<T>>[0] & {limit?: number}} props
 */
export function LongTable({ rows, limit = 100, ...rest }) {
  const [wanted, setOffset] = useState(0);
  const offset = wanted < rows.length ? wanted : 0;
  return html`
    <${Table} ...${rest} rows=${rows.slice(offset, offset + limit)} />
    <${Pager} offset=${offset} limit=${limit} total=${rows.length} onChange=${setOffset} />`;
}

/**
 * A panel with a table that the server filters, sorts and pages. The route takes q, sort, offset and limit, and returns
 * {items, total}. The page's URL holds the first three, after prefix if a page has several lists.
 * @template T
 * @param {{url: string, label: string, columns: (Column<T> | false)[], empty: unknown, rowKey?: (row: T) => unknown, title?: string,
 *   actions?: unknown, params?: import("./router.js").Params, sort?: string, limit?: number, every?: number, prefix?: string}} props
 *   label is the plural of the rows, in lower case; sort is the default order; params are further parameters of the request
 */
export function List({ url, label, columns, empty, rowKey, title, actions, params, sort: initial, limit = 50, every, prefix = "" }) {
  const { query } = useRoute();
  const q = query[`${prefix}q`] ?? "";
  const sort = query[`${prefix}sort`] ?? initial;
  const offset = Math.max(0, Number.parseInt(query[`${prefix}offset`], 10) || 0);
  const poll = usePoll(url + search({ ...params, q, sort, offset: offset || null, limit }), { every });
  const set = (/** @type {string} */ name) => (/** @type {string | number} */ value) =>
    setQuery({ [`${prefix}offset`]: null, [prefix + name]: value || null });
  const tools = html`<${Search} label="Filter ${label}" value=${q} onChange=${set("q")} />${actions}`;
  const nothing = q ? html`<${Empty} title="No ${label} match “${q}”">Change or clear the filter.<//>` : empty;
  return html`
    <${Panel} title=${title} actions=${tools} poll=${poll} empty=${nothing} flush>
      ${(/** @type {{items: T[] | null, total: number}} */ { items, total }) =>
        total > 0 &&
        html`
          <${Table} label=${label} columns=${columns} rows=${items ?? []} rowKey=${rowKey} sort=${sort} onSort=${set("sort")} />
          <${Pager} offset=${offset} limit=${limit} total=${total} onChange=${set("offset")} />`}
    <//>`;
}
