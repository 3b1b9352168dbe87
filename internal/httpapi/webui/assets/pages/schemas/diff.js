/** @typedef {{kind: "same" | "del" | "ins", text: string}} Line */

/** Bounds the table of a comparison. Beyond it, all lines between the first and the last change count as replaced. */
const maxCells = 16_000_000;

/** @param {Line["kind"]} kind @param {string[]} texts @returns {Line[]} */
const mark = (kind, texts) => texts.map((text) => ({ kind, text }));

/**
 * Aligns two texts by their longest common subsequence.
 * @param {string[]} a
 * @param {string[]} b
 */
function align(a, b) {
  if (a.length * b.length > maxCells) return [...mark("del", a), ...mark("ins", b)];
  const common = Array.from({ length: a.length + 1 }, () => new Uint16Array(b.length + 1)); // of a from i on and b from j on
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    }
  }
  /** @type {Line[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < a.length && j < b.length) {
    const kind = a[i] === b[j] ? "same" : common[i + 1][j] >= common[i][j + 1] ? "del" : "ins";
    lines.push({ kind, text: kind === "ins" ? b[j] : a[i] });
    if (kind !== "ins") i++;
    if (kind !== "del") j++;
  }
  return [...lines, ...mark("del", a.slice(i)), ...mark("ins", b.slice(j))];
}

/**
 * Returns the lines of both texts, marked with what turns a into b.
 * @param {string[]} a
 * @param {string[]} b
 */
export function diffLines(a, b) {
  const shorter = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const middle = align(a.slice(head, a.length - tail), b.slice(head, b.length - tail));
  return [...mark("same", a.slice(0, head)), ...middle, ...mark("same", a.slice(a.length - tail))];
}

/**
 * Replaces each run of lines that are far from a change with its length.
 * @param {Line[]} lines
 */
export function collapse(lines) {
  const context = 6;
  /** @type {(Line | number)[]} */
  const shown = [];
  lines.forEach((line, i) => {
    const last = shown.at(-1);
    if (lines.slice(Math.max(0, i - context), i + context + 1).some((near) => near.kind !== "same")) shown.push(line);
    else if (typeof last === "number") shown[shown.length - 1] = last + 1;
    else shown.push(1);
  });
  return shown;
}
