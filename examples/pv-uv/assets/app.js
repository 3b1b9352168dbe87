"use strict";

const el = (id) => document.getElementById(id);
const clock = (w) => w.replace("T", " ").replace("Z", "");

function pages(top) {
  const most = Math.max(1, ...top.map((p) => p.pv));
  el("top").replaceChildren(...top.map((p) => {
    const row = document.createElement("tr");
    const cells = [p.page, "", p.pv, p.uv].map((text) => {
      const cell = document.createElement("td");
      cell.textContent = text;
      return cell;
    });
    const bar = document.createElement("i");
    bar.style.width = `${(100 * p.pv) / most}%`;
    cells[1].className = "bar";
    cells[1].append(bar);
    row.append(...cells);
    return row;
  }));
}

function show(data) {
  drawChart(data);
  if (data.windows.length === 0) return;
  const newest = data.windows[data.windows.length - 1];
  el("pv").textContent = newest.pv.toLocaleString("en");
  el("uv").textContent = newest.uv.toLocaleString("en");
  el("window").textContent = clock(newest.window);
  el("state").textContent = "live";
  pages(data.top);
}

const events = new EventSource("events");
events.onmessage = (e) => show(JSON.parse(e.data));
events.onerror = () => { el("state").textContent = "the program has stopped; restart it and this page will reconnect"; };
