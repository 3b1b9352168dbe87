import htm from "../lib/htm.js";
import { Fragment, h, options } from "../lib/preact.js";
import { escapeText, splitByDirection } from "./text.js";

export { useCallback, useEffect, useErrorBoundary, useId, useLayoutEffect, useMemo, useRef, useState } from "../lib/hooks.js";

// Preact makes a node without a type of each string that it renders, so no page can forget this.
options.vnode = (node) => {
  if (node.type != null || typeof node.props !== "string") return;
  const parts = splitByDirection(escapeText(node.props));
  if (parts.length === 1) {
    node.props = parts[0];
    return;
  }
  node.type = Fragment;
  node.props = { children: parts.map((part, i) => (i % 2 ? h("bdi", { textContent: part }) : part)) };
};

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
