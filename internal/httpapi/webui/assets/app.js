// The shell: navigation, theme, and the page that the URL names.
import { Badge, Boundary, Empty, Loaded, Page, Panel, href, html, site, usePoll, useRef, useRoute, useState } from "./kit/index.js";
import { render } from "./lib/preact.js";

/**
 * A page is the default export of pages/NAME.js, and is shown at #/NAME. The first is also shown at #/.
 * A page with a service exists only if that service does.
 * @type {{name: string, label: string, service?: string}[]}
 */
const allPages = [
  { name: "flow", label: "Flow" },
  { name: "apps", label: "Apps" },
  { name: "why", label: "Why no output?" },
  { name: "topics", label: "Topics" },
  { name: "groups", label: "Groups" },
  { name: "stores", label: "Stores" },
  { name: "sql", label: "SQL" },
  { name: "connectors", label: "Connectors", service: "connect" },
  { name: "copies", label: "Copies" },
  { name: "schemas", label: "Schemas", service: "registry" },
  { name: "delays", label: "Delays", service: "delay" },
  { name: "dead-letters", label: "Dead letters", service: "dlq" },
  { name: "mirrors", label: "Mirrors" },
  { name: "backups", label: "Backups" },
  { name: "cluster", label: "Cluster" },
];

/**
 * Applies a theme and remembers it. Without one, it applies the remembered theme, if any.
 * @param {string} [theme]
 */
function applyTheme(theme) {
  try {
    if (theme) localStorage.setItem("weir-theme", theme);
    theme ??= localStorage.getItem("weir-theme") ?? undefined;
  } catch {
    // Storage is disabled, so the choice lasts until the page is loaded again.
  }
  if (theme) document.documentElement.dataset.theme = theme;
}

function ThemeSwitch() {
  const preferred = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const isDark = () => (document.documentElement.dataset.theme ?? preferred) === "dark";
  const [dark, setDark] = useState(isDark);
  const toggle = () => {
    applyTheme(isDark() ? "light" : "dark");
    setDark(isDark());
  };
  return html`
    <button type="button" class="quiet theme" aria-label="Dark theme" aria-pressed=${dark} title="Switch the theme" onClick=${toggle}>
      <svg viewBox="0 0 20 20" width="18" height="18" aria-hidden="true">
        <circle cx="10" cy="10" r="7.5" fill="none" stroke="currentColor" stroke-width="1.5" />
        <path d="M10 2.5a7.5 7.5 0 0 1 0 15z" fill="currentColor" />
      </svg>
    </button>`;
}

/** @param {{name: string} & import("./kit/router.js").Route} props */
function LazyPage({ name, path, query }) {
  const poll = usePoll(`./pages/${name}.js`, { every: 0, load: (file) => import(file) });
  // A browser remembers a failed import until the page is loaded again.
  return html`
    <${Loaded} poll=${{ ...poll, reload: () => location.reload() }}>
      ${(/** @type {{default: unknown}} */ module) =>
        html`<${Boundary} key=${href(path)}><${module.default} path=${path} query=${query} /><//>`}
    <//>`;
}

const NotFound = () => html`
  <${Page} title="Page not found">
    <${Panel}><${Empty} title="There is no such page">Its service may not be configured. <a href="#/">Go to the first page.</a><//><//>
  <//>`;

function Shell() {
  const { path, query } = useRoute();
  const main = useRef(/** @type {HTMLElement | null} */ (null));
  const poll = usePoll("api/console", { every: 0 });
  Object.assign(site, poll.data);
  const pages = allPages.filter((p) => poll.data && (site.pages?.includes(p.name) ?? true) && (!p.service || site.services[p.service]));
  const page = path.length ? pages.find((p) => p.name === path[0]) : pages[0];
  const link = (/** @type {typeof allPages[0]} */ p) => html`
    <a href=${href(p === pages[0] ? [] : [p.name])} aria-current=${p === page ? "page" : undefined}>${p.label}</a>`;
  return html`
    <header class="top">
      <button type="button" class="skip" onClick=${() => main.current?.focus()}>Skip to the content</button>
      <a class="brand" href="#/"><img src="./icon.svg" alt="" width="24" height="24" />Weir</a>
      <nav aria-label="Pages">${pages.map(link)}</nav>
      <div class="row session">
        ${site.read_only && html`<${Badge} tone="warn" title="This console cannot change anything">Read-only<//>`}
        ${site.user && html`<span class="user muted" title="Logged in as ${site.user}">${site.user}</span>`}
        <${ThemeSwitch} />
      </div>
    </header>
    <main ref=${main} tabindex="-1">
      <${Loaded} poll=${poll}>
        ${page ? html`<${LazyPage} key=${page.name} name=${page.name} path=${path.slice(1)} query=${query} />` : html`<${NotFound} />`}
      <//>
    </main>`;
}

applyTheme();
addEventListener("hashchange", (event) => {
  if (event.isTrusted && event.oldURL.split("?")[0] !== event.newURL.split("?")[0]) scrollTo(0, 0);
});
render(html`<${Shell} />`, /** @type {Element} */ (document.getElementById("app")));
