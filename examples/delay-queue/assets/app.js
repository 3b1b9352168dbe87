"use strict";
const at = id => document.getElementById(id);
const clock = ms => new Date(ms).toLocaleTimeString([], { hour12: false }) + "." + String(ms % 1000).padStart(3, "0");

// row shows one order. What others wrote is set as text.
function row(order, now) {
  const tr = document.createElement("tr");
  const cell = (text, kind) => {
    const td = tr.insertCell();
    td.textContent = text;
    if (kind) td.className = kind;
    return td;
  };
  cell(order.id);
  cell(order.item);
  cell(clock(order.due));
  if (order.arrived) {
    cell(clock(order.arrived));
    cell(`canceled, ${order.arrived - order.due} ms late`, "fired");
  } else if (order.paid) {
    cell("");
    cell("paid", "paid");
  } else {
    cell(order.due > now ? `in ${((order.due - now) / 1000).toFixed(1)} s` : "now");
    const button = document.createElement("button");
    button.textContent = "Pay";
    button.onclick = async () => {
      button.disabled = true;
      const answer = await fetch(`/orders/${encodeURIComponent(order.id)}/pay`, { method: "POST" });
      if (!answer.ok) at("state").textContent = await answer.text();
    };
    cell("").append(button);
  }
  return tr;
}

function chart(orders) {
  const late = orders.filter(o => o.arrived).slice(0, 45).reverse().map(o => o.arrived - o.due);
  const top = Math.max(10, ...late), svg = at("chart");
  svg.replaceChildren(...late.map((ms, i) => {
    const bar = document.createElementNS("http://www.w3.org/2000/svg", "rect");
    const height = Math.max(2, 150 * ms / top);
    for (const [name, value] of Object.entries({ x: i * 20 + 3, y: 160 - height, width: 14, height })) bar.setAttribute(name, value);
    return bar;
  }));
  at("top").textContent = `max ${top} ms`;
}

async function refresh() {
  try {
    const { now, counts, orders } = await (await fetch("/orders")).json();
    for (const name of ["scheduled", "cancelled", "fired"]) at(name).textContent = counts[name];
    at("late").textContent = `${counts.late_ms_p99} ms`;
    if (!document.querySelector("button:active")) at("orders").replaceChildren(...orders.map(o => row(o, now)));
    chart(orders);
    at("state").textContent = "one new order per second; about half are paid automatically";
  } catch {
    at("state").textContent = "the program has stopped";
  }
  setTimeout(refresh, 250);
}
refresh();
