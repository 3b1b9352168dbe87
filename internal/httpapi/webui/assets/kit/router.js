import { useLayoutEffect, useState } from "./dom.js";

/** @typedef {Record<string, string | number | bigint | boolean | null | undefined>} Params */
/** @typedef {{path: string[], query: Record<string, string>}} Route */

/**
 * Returns "?a=1&b=2", or "". Parameters that are empty, false, null or undefined are left out.
 * @param {Params} [params]
 */
export function search(params = {}) {
  const set = Object.entries(params).filter(([, value]) => value !== "" && value !== false && value != null);
  return set.length ? `?${new URLSearchParams(set.map(([name, value]) => [name, String(value)]))}` : "";
}

/**
 * Returns the address of a view: href(["topics", name], {tab: "config"}).
 * @param {string[]} path
 * @param {Params} [params]
 */
export const href = (path, params) => `#/${path.map(encodeURIComponent).join("/")}${search(params)}`;

/** @param {string} segment */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment; // typed by hand, with a bare %
  }
}

/** @returns {Route} */
function currentRoute() {
  const [path, ...query] = location.hash.slice(1).split("?");
  return { path: path.split("/").filter(Boolean).map(decode), query: Object.fromEntries(new URLSearchParams(query.join("?"))) };
}

/**
 * Goes to a view.
 * @param {string[]} path
 * @param {Params} [params]
 */
export function navigate(path, params) {
  location.hash = href(path, params);
}

/**
 * Changes parameters of the current view. It adds no entry to the history unless push is set.
 * @param {Params} changes
 * @param {{push?: boolean}} [options]
 */
export function setQuery(changes, { push = false } = {}) {
  const { path, query } = currentRoute();
  // The history API refuses an address with a user name, which location accepts.
  location[push ? "assign" : "replace"](href(path, { ...query, ...changes }));
  dispatchEvent(new Event("hashchange")); // the browser's own event comes too late for a field that is being typed in
}

/** Returns the current route, and renders again when it changes. */
export function useRoute() {
  const [, setHash] = useState(location.hash);
  useLayoutEffect(() => {
    const update = () => setHash(location.hash);
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return currentRoute();
}
