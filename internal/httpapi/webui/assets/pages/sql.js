// Runs a statement of weir sql. A link fills in the form, but runs nothing.
import {
  Command, Empty, Failure, Field, LongTable, Notice, Page, Panel,
  flag, html, plural, send, setQuery, site, useEffect, useLayoutEffect, usePoll, useRef, useState, weir,
} from "../kit/index.js";

/**
 * These follow the package console/internal/sql.
 * @typedef {{columns: {name: string, has_text: boolean}[], rows: (string | null)[][], truncated: boolean, warnings: string[] | null}} Result
 * @typedef {{records: number, passed_offsets: number, offsets: number, notice?: string, error?: string, remedy?: keyof typeof remedies,
 *   result?: Result}} Line
 */

const labels = {
  app: "Read an app’s input only up to its commits",
  cut: "Read all tables as of the same moment",
  skip: "Skip records that cannot be decoded",
};

/** What to do about an error, by the field of the request that the server names. */
const remedies = {
  app: `Enter its ID under “${labels.app}”.`,
  cut: `To go on without that, clear “${labels.cut}”.`,
  skip_undecodable: `To go on without such records, check “${labels.skip}”.`,
};

const showTables = "show tables";

/**
 * Sends a query, and calls show with each line of the response.
 * @param {object} body
 * @param {AbortSignal} signal
 * @param {(line: Line) => void} show
 */
async function ask(body, signal, show) {
  const response = await send("api/sql", { body, signal });
  const reader = /** @type {ReadableStream} */ (response.body).pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = (rest + part.value).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines.map((text) => JSON.parse(text))) {
      show(line);
      if (line.result || line.error) return;
    }
  }
  throw new Error("The connection ended before the query did.");
}

/** @param {{line: Partial<Line>}} props */
function Progress({ line: { records = 0, passed_offsets: passed = 0, offsets = 0, notice } }) {
  const stage = passed < offsets ? `, ${Math.floor((100 * passed) / offsets)} %` : "";
  return html`<p class="muted" role="status">Running: read ${plural(records, "record")}${stage}. ${notice}</p>`;
}

/** @param {{result: Result, records?: number, isTables: boolean}} props */
function Rows({ result, records = 0, isTables }) {
  const columns = result.columns.map(({ name, has_text: hasText }, i) => ({
    label: name || " ",
    numeric: !hasText,
    cell: (/** @type {(string | null)[]} */ row) => row[i] ?? html`<span class="muted">NULL</span>`,
  }));
  const title = (result.truncated ? "The first " : "") + plural(result.rows.length, isTables ? "table" : "row");
  return html`
    ${result.warnings?.map((text) => html`<${Notice} tone="warn">${text}<//>`)}
    <${Panel} title=${title} actions=${!isTables && html`<span class="muted">Read ${plural(records, "record")}</span>`} flush>
      ${result.rows.length ? html`<${LongTable} label="Result" columns=${columns} rows=${result.rows} />` : html`<${Empty} title="No rows" />`}
    <//>`;
}

/** @param {{text: string, remedy?: Line["remedy"]}} props */
function QueryError({ text, remedy }) {
  const [first, ...more] = text.split("\n");
  const excerpt = more[0]?.startsWith("  ");
  const message = (excerpt ? first : text) + (remedy ? `. ${remedies[remedy]}` : "");
  return html`<${Failure} error=${message} />${excerpt && html`<pre>${more.join("\n")}</pre>`}`;
}

/** Returns a statement that works on this cluster, or "" while that is not known. */
function useExample() {
  /** @type {import("../kit/api.js").Poll<{items: {name: string}[]}>} */
  const { data } = usePoll("api/topics?sort=-records&limit=1", { every: 0 });
  return data?.items[0] ? `select * from "${data.items[0].name}" limit 10` : data ? showTables : "";
}

/** @param {Record<string, string>} query @returns {string} what an answer depends on */
const formOf = ({ statement = "", app = "", cut, skip }) => JSON.stringify([statement, app, Boolean(cut), Boolean(skip)]);

/**
 * Runs one query at a time. Its answer belongs to the form as the URL had it then. A link, Back or a checkbox changes the URL, which
 * stops the query and drops the answer.
 * @param {Record<string, string>} query
 */
function useAnswer(query) {
  const [line, setLine] = useState(/** @type {Partial<Line> | undefined} */ (undefined));
  const asked = useRef({ form: "", text: "", controller: new AbortController() });
  const form = formOf(query);
  const end = (/** @type {Partial<Line> | undefined} */ last) => {
    asked.current.controller.abort();
    setLine(last);
  };
  useLayoutEffect(() => {
    if (form !== asked.current.form) end(undefined);
  }, [form]);
  useEffect(() => () => asked.current.controller.abort(), []);

  /** @param {string} text to run @param {string} statement in the form, which stays there */
  const run = (text, statement) => {
    end({});
    asked.current = { form: formOf({ ...query, statement }), text, controller: new AbortController() };
    const { signal } = asked.current.controller;
    setQuery({ statement });
    const show = (/** @type {Partial<Line>} */ next) => signal.aborted || setLine((last) => ({ notice: last?.notice, ...next }));
    const body = { statement: text, app: query.app, cut: Boolean(query.cut), skip_undecodable: Boolean(query.skip) };
    ask(body, signal, show).catch((error) => show({ error: error.message }));
  };
  return { line, text: asked.current.text, run, stop: () => end({ error: "The query was stopped." }) };
}

/** @param {import("../kit/router.js").Route} route */
export default function SQL({ query }) {
  const [statement, setStatement] = useState(query.statement ?? "");
  useLayoutEffect(() => setStatement(query.statement ?? ""), [query.statement]);
  const { line, text, run, stop } = useAnswer(query);
  const example = useExample();
  const { app = "", cut, skip } = query;
  const running = Boolean(line && !line.result && !line.error);
  const edited = text !== showTables && text.trim() !== statement.trim();
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    if (statement.trim()) run(statement, statement);
  };
  const onKeyDown = (/** @type {KeyboardEvent} */ event) => event.key === "Enter" && (event.ctrlKey || event.metaKey) && submit(event);
  const toggle = (/** @type {string} */ name) => (/** @type {boolean} */ on) => setQuery({ statement, [name]: on ? 1 : null });
  const command = weir("sql", [statement.trim()], Boolean(cut) && "--cut", flag("--app", app), flag("--on-error", skip && "skip"));

  return html`
    <${Page} title="SQL" summary="Ask topics and stores, in PostgreSQL’s dialect. A query reads what is committed when it starts.">
      <${Panel}>
        <form class="stack" onSubmit=${submit}>
          <${Field} label="Statement" rows=${6} value=${statement} onChange=${setStatement} onKeyDown=${onKeyDown} placeholder=${example}
            help="Tables are TOPIC, latest.TOPIC and APP.STORE. DESCRIBE lists the columns of one. Ctrl+Enter runs the statement." />
          <${Field} label=${labels.app} placeholder="application ID" value=${app}
            onChange=${(/** @type {string} */ id) => setQuery({ statement, app: id || null })} />
          ${(!site.read_only || cut) &&
          html`<${Field} type="checkbox" label=${labels.cut} value=${Boolean(cut)} onChange=${toggle("cut")}
            help="The query then sees each transaction whole or not at all. For that, Weir’s brokers hold commits for a few milliseconds." />`}
          <${Field} type="checkbox" label=${labels.skip} value=${Boolean(skip)} onChange=${toggle("skip")} />
          <div class="row">
            <button type="submit" class="primary" disabled=${!statement.trim()}>Run</button>
            <button type="button" disabled=${!running} onClick=${stop}>Stop</button>
            <button type="button" onClick=${() => run(showTables, statement)}>Show tables</button>
          </div>
        </form>
      <//>
      ${running && html`<${Progress} line=${line} />`}
      ${line?.error && html`<${QueryError} text=${line.error} remedy=${line.remedy} />`}
      ${line?.result && edited && html`<${Notice}>This is the result of the statement before your changes.<//>`}
      ${line?.result && html`<${Rows} result=${line.result} records=${line.records} isTables=${text === showTables} />`}
      ${statement.trim() && html`<${Command} text=${command} />`}
    <//>`;
}
