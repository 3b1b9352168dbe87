"use strict";

/**
 * @typedef {{window: string, day: string, page: string, pv: number, uv: number}} Total
 * @typedef {{name: string, clock: string, windows: Total[], top: Total[], starts_ms: number[], window_ms: number}} Chart
 */

/**
 * Returns the distance of grid lines: 1, 2 or 5 times a power of ten, for at most five lines up to max.
 * @param {number} max
 * @returns {number}
 */
function gridStep(max) {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, max / 5)));
  return power * ([1, 2, 5].find((n) => 5 * n * power >= max) ?? 10);
}

/**
 * Returns the label of a window, as precise as its size needs.
 * @param {number} start in milliseconds
 * @param {number} size in milliseconds
 * @returns {string}
 */
function timeLabel(start, size) {
  const iso = new Date(start).toISOString().replace("T", " ");
  if (size % 86400000 === 0) return iso.slice(0, 10);
  if (size >= 1800000) return iso.slice(5, 16);
  if (size % 60000 === 0) return iso.slice(11, 16);
  return iso.slice(11, size % 1000 === 0 ? 19 : 23);
}

/**
 * Returns the full start of a window.
 * @param {number} start in milliseconds
 * @param {number} size in milliseconds
 * @returns {string}
 */
function startLabel(start, size) {
  return new Date(start).toISOString().replace("T", " ").slice(0, size % 86400000 === 0 ? 10 : size % 60000 === 0 ? 16 : 19);
}

/**
 * Returns what one window of a chart is called.
 * @param {Chart} chart
 * @returns {string}
 */
function noun(chart) {
  return /^\d/.test(chart.name) ? "window" : chart.name;
}

/**
 * Draws views as bars and visitors as a line. Each window has a slot on the time axis, also one without requests.
 * The chart is drawn in pixels, so that its text keeps its size on a narrow screen.
 * @param {Chart} data
 */
function drawChart(data) {
  const svg = /** @type {Element} */ (document.getElementById("chart"));
  const size = data.window_ms, starts = data.starts_ms;
  const newest = starts.at(-1) ?? Math.floor(Date.now() / size) * size;
  // The axis doubles when there is enough to fill most of it.
  const slots = starts.some((start) => start <= newest - 45 * size && start > newest - 60 * size) ? 60 : 30;
  const first = newest - (slots - 1) * size;
  const shown = data.windows.map((w, i) => ({ ...w, slot: (starts[i] - first) / size })).filter((w) => w.slot >= 0);

  const max = Math.max(4, ...shown.map((w) => w.pv)), step = gridStep(max), top = Math.ceil(max / step) * step;
  const left = 14 + 7 * top.toLocaleString("en").length, right = svg.clientWidth - 2, bottom = svg.clientHeight - 42;
  const width = (right - left) / slots;
  /** @type {(slot: number) => number} */
  const x = (slot) => left + (slot + 0.5) * width;
  /** @type {(count: number) => number} */
  const y = (count) => bottom - (count / top) * (bottom - 10);

  const parts = [];
  for (let count = 0; count <= top; count += step) {
    parts.push(`<path class="grid" d="M${left} ${y(count)}H${right}"/>`,
      `<text x="${left - 8}" y="${y(count) + 4}" text-anchor="end">${count.toLocaleString("en")}</text>`);
  }
  const labelWidth = 7 * timeLabel(newest, size).length;
  const every = [2, 5, 10, 15, 20].find((n) => n * width >= labelWidth + 30) ?? 30;
  for (let slot = 0; slot < slots; slot++) {
    const start = first + slot * size;
    if ((start / size) % every !== 0) continue;
    const middle = Math.min(Math.max(x(slot), labelWidth / 2), right - labelWidth / 2);
    parts.push(`<path class="axis" d="M${x(slot)} ${bottom}v5"/>`,
      `<text x="${middle}" y="${bottom + 19}" text-anchor="middle">${timeLabel(start, size)}</text>`);
  }
  for (const w of shown) {
    const title = `<title>${startLabel(first + w.slot * size, size)}: ${w.pv} views, ${w.uv} visitors</title>`;
    parts.push(`<rect class="pv" x="${x(w.slot) - 0.4 * width}" y="${y(w.pv)}" width="${0.8 * width}" height="${bottom - y(w.pv)}">`,
      `${title}</rect><circle class="uv" cx="${x(w.slot)}" cy="${y(w.uv)}" r="${Math.min(3.5, width / 3)}">${title}</circle>`);
  }
  // The line does not cross windows without requests.
  const line = shown.map((w, i) => `${shown[i - 1]?.slot === w.slot - 1 ? "L" : "M"}${x(w.slot)} ${y(w.uv)}`);
  parts.push(`<path class="uv" d="${line.join("")}"/>`, `<path class="axis" d="M${left} ${y(top)}V${bottom}H${right}"/>`,
    `<text x="${(left + right) / 2}" y="${bottom + 38}" text-anchor="middle"></text>`);
  svg.innerHTML = parts.join("");
  /** @type {Element} */ (svg.lastElementChild).textContent = `start of the ${noun(data)}, ${data.clock}`;
}
