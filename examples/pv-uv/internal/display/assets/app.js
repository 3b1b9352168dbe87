"use strict";

/**
 * @typedef {{valid: number, bad: number, ended?: boolean, gaps?: string[], problems?: string[]}} Input
 * @typedef {{zone?: string, days?: Total[], day_top?: Total[]}} Daily
 * @typedef {Chart & Daily & {periods?: Chart[], total: Total, total_top?: Total[], input: Input}} Snapshot
 */

/** @type {(id: string) => HTMLElement} */
const el = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @type {(n: number | undefined) => string} */
const number = (n) => n?.toLocaleString("en") ?? "–";

/** The most gaps that are listed. */
const shownGaps = 5;

/** @type {Snapshot | undefined} */
let snapshot;

/**
 * Returns a new element. Its text may come from a log, so it is never markup.
 * @param {string} tag
 * @param {string} text
 * @returns {HTMLElement}
 */
function element(tag, text) {
  return Object.assign(document.createElement(tag), { textContent: text });
}

/**
 * @param {string} id of a table's body
 * @param {Total[]} lines
 * @param {"page" | "day"} label
 */
function fillTable(id, lines, label) {
  const most = Math.max(1, ...lines.map((p) => p.pv));
  el(id).replaceChildren(...lines.map((p) => {
    const row = element("tr", ""), bar = element("i", "");
    const cells = [p[label], "", number(p.pv), number(p.uv)].map((text) => element("td", text));
    bar.style.width = `${(100 * p.pv) / most}%`;
    cells[1].className = "bar";
    cells[1].append(bar);
    row.append(...cells);
    return row;
  }));
}

/**
 * Says whether lines still arrive, and which are missing.
 * @param {Snapshot} data
 */
function showInput({ input, windows }) {
  const state = input.ended ? "the input has ended" : windows.length > 0 ? "live" : "waiting for data…";
  el("state").textContent = state + (input.bad > 0 ? ` · ${number(input.bad)} ${input.bad === 1 ? "line is" : "lines are"} not valid` : "");
  const gaps = input.gaps ?? [];
  const older = gaps.length > shownGaps ? [`${gaps.length - shownGaps} earlier gaps are in the program's log`] : [];
  const warnings = [...(input.problems ?? []), ...gaps.slice(-shownGaps).reverse(), ...older];
  el("warnings").hidden = warnings.length === 0;
  if (el("warnings").textContent === warnings.join("")) return; // a screen reader would announce them again
  el("warnings").replaceChildren(...warnings.map((text) => element("li", text)));
}

/**
 * Shows a button for each period, and returns the chart of the one that the address names.
 * @param {Snapshot} data
 * @returns {Chart}
 */
function choosePeriod(data) {
  const charts = [data, ...(data.periods ?? [])].sort((a, b) => a.window_ms - b.window_ms);
  const chosen = charts.find((c) => `#${c.name}` === location.hash) ?? data;
  if (el("periods").textContent !== charts.map((c) => c.name).join("")) { // new buttons would lose the focus
    const buttons = charts.map((c) => Object.assign(element("button", c.name), { onclick: () => location.replace(`#${c.name}`) }));
    el("periods").replaceChildren(...buttons);
  }
  for (const button of Array.from(el("periods").children)) button.setAttribute("aria-pressed", String(button.textContent === chosen.name));
  return chosen;
}

function show() {
  if (!snapshot) return;
  const chart = choosePeriod(snapshot), newest = chart.windows.at(-1), start = chart.starts_ms.at(-1);
  drawChart(chart);
  for (const word of Array.from(document.querySelectorAll(".noun"))) word.textContent = noun(chart);
  el("total-pv").textContent = number(snapshot.total.pv);
  el("total-uv").textContent = number(snapshot.total.uv);
  el("pv").textContent = number(newest?.pv);
  el("uv").textContent = number(newest?.uv);
  el("window").textContent = start === undefined ? "–" : startLabel(start, chart.window_ms);
  el("clock").textContent = chart.clock;
  fillTable("top", chart.top, "page");
  fillTable("total-top", snapshot.total_top ?? [], "page");
  el("daily").hidden = !snapshot.zone;
  el("zone").textContent = snapshot.zone ?? "";
  fillTable("days", snapshot.days ?? [], "day");
  fillTable("day-top", snapshot.day_top ?? [], "page");
}

addEventListener("hashchange", show);
const events = new EventSource("events");
events.addEventListener("message", (e) => {
  snapshot = /** @type {Snapshot} */ (JSON.parse(e.data));
  showInput(snapshot);
  show();
});
events.onerror = () => { el("state").textContent = "the program has stopped; restart it and this page will reconnect"; };
