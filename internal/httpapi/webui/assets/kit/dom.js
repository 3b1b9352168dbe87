import htm from "../lib/htm.js";
import { h } from "../lib/preact.js";

export { useCallback, useEffect, useErrorBoundary, useId, useLayoutEffect, useMemo, useRef, useState } from "../lib/hooks.js";

/** Builds elements from a template. Interpolated strings are always text, never markup. */
export const html = htm.bind(h);

/**
 * Joins the class names that are not false or empty.
 * @param {...unknown} names
 */
export const classes = (...names) => names.filter(Boolean).join(" ");

/**
 * Loads a page's own style sheet. A module awaits it at its top level, so that the page is never shown without it.
 * @param {string} url from import.meta.resolve
 * @returns {Promise<unknown>}
 */
export function loadStyle(url) {
  return new Promise((resolve, reject) => {
    const onerror = () => reject(new Error(`${url} could not be loaded.`));
    document.head.append(Object.assign(document.createElement("link"), { rel: "stylesheet", href: url, onload: resolve, onerror }));
  });
}
