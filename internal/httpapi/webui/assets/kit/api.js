import { useEffect, useRef, useState } from "./dom.js";

/**
 * The response of api/console. The shell fills it in before it shows a page.
 * @type {{services: Record<string, boolean>, prefixes?: Record<string, string>, urls?: Record<string, string>, pages?: string[],
 *   read_only?: boolean, user?: string, bootstrap?: string, secure?: boolean}}
 */
export const site = { services: {} };

/**
 * Escapes the interpolated parts of a URL: url`api/topics/${name}`.
 * @param {TemplateStringsArray} strings
 * @param {...(string | number | bigint)} parts
 */
export const url = (strings, ...parts) => String.raw(strings, ...parts.map((part) => encodeURIComponent(String(part))));

/**
 * Returns the URL of a path in a service's own API.
 * @param {"connect" | "registry" | "delay" | "dlq"} service
 * @param {string} path without a leading slash
 */
export const serviceURL = (service, path) => (site.prefixes?.[service] ?? `${service}/`) + path;

/**
 * Resolves a relative URL for fetch and EventSource, which refuse one whose base has a user name.
 * @param {string} path
 */
export const absolute = (path) => new URL(path, location.origin + location.pathname).href;

/**
 * Parses JSON. An integer that a number cannot hold becomes a bigint.
 * @param {string} text
 * @returns {any}
 */
export function parseJSON(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text); // a reviver is ten times slower
  /** @type {(key: string, value: unknown, context?: {source?: string}) => unknown} */
  const exact = (_, value, { source = "" } = {}) => (!Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value);
  return JSON.parse(text, exact);
}

/**
 * Writes JSON, with each bigint as a number.
 * @param {unknown} value
 * @param {number} [indent]
 */
export function stringifyJSON(value, indent) {
  return JSON.stringify(value, (_, v) => (typeof v === "bigint" ? /** @type {any} */ (JSON).rawJSON(String(v)) : v), indent);
}

/** A failed request. Its message can be shown to the user. The status is 0 if there was no response. */
export class RequestError extends Error {
  /**
   * @param {string} message
   * @param {number} status
   * @param {any} [body]
   */
  constructor(message, status, body) {
    super(message);
    this.status = status;
    this.body = body;
  }
}

/** @typedef {{method?: string, body?: unknown, signal?: AbortSignal}} RequestOptions */

/**
 * Sends a request, and returns a successful response with its body unread. The method defaults to POST if there is a body.
 * A body is sent as JSON, except that a Blob is sent as it is.
 * @param {string} path
 * @param {RequestOptions} [options]
 */
export async function send(path, { body, method = body === undefined ? "GET" : "POST", signal } = {}) {
  // A browser resolves these segments, even escaped: DELETE connectors/./offsets would delete the connector "offsets".
  if (/\/\.\.?(\/|$)/.test(path.split("?")[0])) {
    throw new RequestError("A browser cannot address the names “.” and “..”. Use the weir command.", 0);
  }
  const response = await fetch(absolute(path), {
    method,
    signal,
    headers: method === "GET" ? {} : { "Content-Type": "application/json" },
    body: body instanceof Blob ? body : stringifyJSON(body),
  }).catch((error) => {
    throw signal?.aborted ? error : new RequestError("The server cannot be reached. Check that it is running.", 0);
  });
  if (response.ok) return response;
  const text = await response.text();
  let failure;
  try {
    failure = parseJSON(text);
  } catch {
    failure = { message: text.startsWith("<") ? "" : text.trim().slice(0, 300) }; // from a proxy
  }
  throw new RequestError(failure?.message || `The server responded with status ${response.status}.`, response.status, failure);
}

/**
 * Like send, but returns the parsed body, or null if there is none.
 * @param {string} path
 * @param {RequestOptions} [options]
 * @returns {Promise<any>}
 */
export async function request(path, options) {
  const text = await (await send(path, options)).text();
  return text ? parseJSON(text) : null;
}

/** Makes every usePoll load again at once. */
export const refresh = () => dispatchEvent(new Event("weir-refresh"));

/**
 * @template [T=any]
 * @typedef {{data?: T, error?: Error, loading: boolean, reload: () => void}} Poll
 */

const retryAfterError = 10_000;

/** After this time a poll says that its service hangs. The console's own routes fail earlier. */
const patience = 20_000;

/**
 * Loads a URL, and again after each interval while the tab is visible. The last data stays after an error, and while only the
 * URL's parameters change.
 * @template [T=any]
 * @param {string | null | false | undefined} path nothing is loaded without one
 * @param {{every?: number, load?: (path: string, options: {signal: AbortSignal}) => Promise<T>}} [options]
 *   every is in milliseconds, and 0 loads once; load replaces request, for example to combine several
 * @returns {Poll<T>}
 */
export function usePoll(path, { every = 2000, load = request } = {}) {
  const [state, setState] = useState(/** @type {{path?: string, data?: T, error?: Error}} */ ({}));
  const reload = useRef(() => {});
  const loader = useRef(load);
  loader.current = load;
  useEffect(() => {
    if (!path) return;
    let controller = new AbortController();
    let timer = 0;
    let due = false;
    const run = async () => {
      clearTimeout(timer);
      due = document.hidden;
      if (due) return;
      controller.abort();
      controller = new AbortController();
      const { signal } = controller;
      const show = (/** @type {{data?: T, error?: Error}} */ result) =>
        setState((last) => ({ data: last.path === path ? last.data : undefined, path, ...result }));
      timer = setTimeout(show, patience, { error: new RequestError("There is no response yet. The service may be busy or hung.", 0) });
      const result = await loader.current(path, { signal }).then(
        (data) => ({ data, error: undefined }),
        (error) => ({ error }),
      );
      if (signal.aborted) return;
      clearTimeout(timer);
      show(result);
      if (every) timer = setTimeout(run, result.error ? Math.max(every, retryAfterError) : every);
    };
    const resume = () => due && run();
    reload.current = run;
    addEventListener("weir-refresh", run);
    document.addEventListener("visibilitychange", resume);
    run();
    return () => {
      controller.abort();
      clearTimeout(timer);
      reload.current = () => {};
      removeEventListener("weir-refresh", run);
      document.removeEventListener("visibilitychange", resume);
    };
  }, [path, every]);
  const current = state.path === path;
  const related = path && state.path?.split("?")[0] === path.split("?")[0];
  return {
    data: related ? state.data : undefined,
    error: current ? state.error : undefined,
    loading: Boolean(path) && !current,
    reload: () => reload.current(),
  };
}
