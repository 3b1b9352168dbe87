// The copies of databases that run on the cluster, as weir copy has reported them.
import {
  Badge, Command, Empty, Facts, Findings, Loaded, Page, Panel, Stats,
  ago, bytes, count, duration, flag, href, html, plural, search, severities, site, usePoll, weir,
} from "../kit/index.js";
import { connectorsURL, loadConnectors } from "./connectors/api.js";
import { OverallState } from "./connectors/detail.js";

/**
 * These follow the package copystate.
 * @typedef {{time: string, result: string, rows: number, different_rows: number, undecided_rows: number, unequal_tables?: string[]}} Verification
 * @typedef {{name: string, source: string, target: string, state: string, updated: string, connectors: string[], tables: number,
 *   copied_tables: number, lag_seconds: number, lag_records: number, slot?: string, retained_bytes?: number,
 *   problems?: {text: string, advice?: string}[], warnings?: string[], set_aside?: {table: string, bytes: number, reason: string, remedy?: string, stopped?: boolean}[],
 *   verification?: Verification, location?: Location}} Copy
 * @typedef {{source: string, target: string, name?: string, data?: string, worker?: string, source_password_file?: string,
 *   target_password_file?: string, password_variables?: string[]}} Location
 */
/** @typedef {import("./connectors/api.js").Connector} Connector */

/** @type {Record<string, import("../kit/view.js").Tone>} */
const tones = {
  following: "ok", running: "ok", copying: "info", finished: "neutral", removed: "neutral", stopped: "warn", paused: "warn", unknown: "warn",
};

/** @type {Record<string, import("../kit/view.js").Tone>} */
const resultTones = { different: "bad", undecided: "warn" };

/** @param {Copy} c */
const hasEnded = (c) => c.state === "finished" || c.state === "removed";

/**
 * Returns the arguments and the flags with which a command finds a copy. Earlier releases report no location.
 * @param {Copy} c
 * @returns {[string[], import("../kit/command.js").Word[]]}
 */
function locate({ source, target, name, location: l = { source, target, name, worker: site.urls?.connect } }) {
  const files = [flag("--source-password-file", l.source_password_file), flag("--target-password-file", l.target_password_file)];
  return [[l.source, l.target], [flag("--name", l.name), flag("--data", l.data), flag("--url", l.worker), ...files].flat()];
}

/** @param {Copy} c */
const withPasswords = (c) => (c.location?.password_variables ? `, with ${c.location.password_variables.join(" and ")} set` : "");

/**
 * Returns a copy's state. "stopped" in a report means only that nothing reports. On a Connect cluster the connectors go on, so the
 * state is then theirs.
 * @param {Copy} c
 * @param {(Connector | undefined)[]} connectors the source and the sink, if this console's worker has them
 */
function stateOf(c, connectors) {
  if (c.state !== "stopped" || c.location?.data) return c.state;
  const states = connectors.flatMap(statesOf);
  if (states.includes("FAILED")) return "failing";
  return ["stopped", "paused", "unassigned", "restarting", "unknown"].find((state) => states.includes(state.toUpperCase())) ?? "running";
}

/** A task that runs but gets no record through counts as failed. @param {Connector | undefined} connector */
const statesOf = (connector) =>
  connector ? [connector.connector, ...connector.tasks].map((u) => (u.stalls?.some((s) => !s.partial) ? "FAILED" : u.state)) : ["UNKNOWN"];

/**
 * Returns the findings for a copy that nothing reports on.
 * @param {Copy} c
 * @param {(Connector | undefined)[]} connectors
 */
function silence(c, connectors) {
  const state = stateOf(c, connectors);
  const effects = {
    running: "The connectors go on copying, but the lag is not measured, no new table is added, and the topics are not trimmed.",
    unknown: `This console cannot see the connectors${c.location?.worker ? ` at ${c.location.worker}` : ""}, which may still be copying.`,
  };
  const unread = c.location?.data || statesOf(connectors[0]).some((s) => s !== "RUNNING" && s !== "UNKNOWN");
  return [
    c.slot && unread && {
      ...severities.warning,
      text: `The source keeps its WAL for the slot ${c.slot} until a connector reads it.`,
      advice: "Continue the copy, or end it with weir copy remove.",
    },
    {
      ...severities.warning,
      text: `The process of weir copy run last reported ${ago(c.updated)}. ${state === "running" || state === "unknown" ? effects[state] : ""}`,
      advice: `Start it again${withPasswords(c)}:`,
      command: weir("copy run", ...locate(c)),
    },
  ];
}

/** @param {Copy} c @param {(Connector | undefined)[]} connectors */
const findings = (c, connectors) => [
  ...(c.state === "stopped" ? silence(c, connectors) : []),
  ...(c.problems ?? []).map((p) => ({ ...severities.problem, text: p.text, advice: p.advice })),
  ...(c.set_aside ?? []).filter((a) => !a.stopped).map((a) => ({
    ...severities.info,
    text: `${a.table} (${bytes(a.bytes)}) is copied during weir copy finish, because ${a.reason}.`,
    advice: a.remedy && `To have it followed, run in the source: ${a.remedy}`,
  })),
  ...(c.warnings ?? []).map((text) => ({ ...severities.info, text })),
  c.verification?.result === "different" && {
    ...severities.problem,
    text: `The last verification found differences in ${c.verification.unequal_tables?.join(", ")}.`,
    command: !hasEnded(c) && weir("copy verify", ...locate(c), "--repair"),
  },
].filter(Boolean);

/** @param {Verification | undefined} v */
function verification(v) {
  if (!v) return { label: "Last verification", value: "none yet" };
  const rows = { different: v.different_rows, undecided: v.undecided_rows }[v.result] ?? v.rows;
  return { label: "Last verification", value: v.result, tone: resultTones[v.result], note: `${plural(rows, "row")}, ${ago(v.time)}` };
}

/** @param {string} name @param {Connector | undefined} found */
const connectorLine = (name, found) => html`
  <div class="row">
    ${found ? html`<a class="name" href=${href(["connectors", name])}>${name}</a><${OverallState} connector=${found} />` : name}
  </div>`;

/** @param {{copy: Copy, onWorker?: Connector[]}} props */
function CopyPanel({ copy: c, onWorker }) {
  const connectors = c.connectors.map((name) => onWorker?.find((found) => found.name === name));
  const state = stateOf(c, connectors);
  const live = c.state !== "stopped" && !hasEnded(c);
  const stats = [
    { label: "Lag", value: duration(live ? c.lag_seconds * 1000 : null), note: live && `${plural(c.lag_records, "record")} in the topics` },
    { label: "Tables", value: count(c.tables), note: c.copied_tables < c.tables && `${count(c.copied_tables)} are copied` },
    verification(c.verification),
  ];
  const facts = {
    Source: c.source,
    Target: c.target,
    Connectors: hasEnded(c) ? null : c.connectors.map((name, i) => connectorLine(name, connectors[i])),
    "Replication slot": c.slot && (live ? `${c.slot}, which retains ${bytes(c.retained_bytes ?? 0)}` : c.slot),
  };
  const items = findings(c, connectors);
  return html`
    <${Panel} title=${html`<span class="name">${c.name}</span>`} actions=${html`<${Badge} tone=${tones[state] ?? "bad"}>${state}<//>`}>
      <div class="stack">
        <${Stats} items=${stats} />
        ${items.length > 0 && html`<${Findings} items=${items} />`}
        <${Facts} items=${facts} />
        ${!hasEnded(c) &&
        html`<${Command} text=${weir("copy verify", ...locate(c))} label="On the command line${withPasswords(c)}" />`}
      </div>
    <//>`;
}

/** @param {import("../kit/router.js").Route} route */
export default function Copies({ path: [name] }) {
  /** @type {import("../kit/api.js").Poll<{items: Copy[]}>} */
  const poll = usePoll(`api/copies${search({ q: name })}`);
  const copies = poll.data?.items.filter((c) => !name || c.name === name) ?? [];
  const worker = usePoll(site.services.connect && copies.length > 0 && connectorsURL(), { load: loadConnectors });
  const example = weir("copy run", ["postgres://db1/shop", "mysql://weir@db2/shop"], flag("--url", site.urls?.connect));
  const empty = html`
    <${Panel} flush>
      <${Empty} title=${name ? "There is no such copy" : "No copies yet"} command=${example}>
        A copy keeps the tables of one database current in another, and can be verified row by row. Those that run on a Connect worker of
        this cluster are listed here.
      <//>
    <//>`;
  const panels = copies.map((c) => html`<${CopyPanel} key=${c.name} copy=${c} onWorker=${worker.error ? undefined : worker.data} />`);
  return html`
    <${Page} title=${name ?? "Copies"} parent=${name && { label: "Copies", href: href(["copies"]) }}>
      <${Loaded} poll=${worker.loading && copies.some((c) => c.state === "stopped") ? { ...poll, data: undefined, loading: true } : poll} empty=${empty}>${() => panels.length > 0 && panels}<//>
    <//>`;
}
