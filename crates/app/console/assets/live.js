// Keeps an open page true: what has changed is taken from the same page, fetched anew. Without
// this file the page works as well, and stays as it was loaded.
"use strict";
const question = document.getElementById("q");
const key = document.getElementById("key");
document.querySelector("footer").classList.toggle("on", question !== null);
try {
  key.checked = localStorage.getItem("key") !== "off";
  key.addEventListener("change", () => localStorage.setItem("key", key.checked ? "on" : "off"));
} catch {
  // A browser that stores nothing: the key works until the page is closed.
}
document.addEventListener("keydown", (event) => {
  const isTyping = /^(INPUT|TEXTAREA|SELECT)$/.test(event.target.tagName);
  if (event.key === "/" && question && key.checked && !isTyping && !event.ctrlKey && !event.metaKey) {
    event.preventDefault();
    question.focus();
    question.select();
  }
});

// Times are shown and entered in the browser's time zone. Without this script, that is UTC.
const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
function clockFormat(date) {
  const hours = (date - Date.now()) / 3600e3;
  // A time that has just come, or a browser's clock that is slightly ahead, needs no weekday.
  if (hours > -1 && hours < 20) return {};
  return Math.abs(hours) < 6 * 24 ? { weekday: "short" } : { year: "numeric", month: "short", day: "numeric" };
}
function timestampFormat(date) {
  const day = date.toDateString() === new Date().toDateString() ? {} : { month: "short", day: "numeric" };
  return { ...day, second: "2-digit" };
}
const chartFormats = {
  time: { hour: "2-digit", minute: "2-digit" },
  weekday: { weekday: "short", hour: "2-digit", minute: "2-digit" },
  date: { day: "numeric", month: "short" },
};
function localize(page) {
  for (const chart of page.querySelectorAll("svg[data-format]")) {
    const format = new Intl.DateTimeFormat("en-GB", chartFormats[chart.dataset.format]);
    for (const label of chart.querySelectorAll("[data-at]")) {
      label.textContent = label.textContent.replace(/^.* UTC/, format.format(label.dataset.at * 1000));
    }
    chart.previousElementSibling.textContent = "Touch the chart or point at it to see its numbers.";
  }
  for (const time of page.querySelectorAll("time")) {
    const date = new Date(time.dateTime);
    const format = "clock" in time.dataset ? clockFormat(date) : timestampFormat(date);
    time.textContent = date.toLocaleString("en-GB", { ...format, hour: "2-digit", minute: "2-digit" });
  }
  for (const field of page.querySelectorAll("input[data-zone]")) field.value ||= zone;
  for (const link of page.querySelectorAll("a[data-zone]")) {
    link.setAttribute("href", `${link.getAttribute("href")}&zone=${encodeURIComponent(zone)}`);
  }
}
localize(document);

const more = document.querySelector(".more");
document.addEventListener("click", (event) => (more.open &&= more.contains(event.target)));

document.addEventListener("click", (event) => {
  for (const choices of document.querySelectorAll(".allow[open]")) choices.open = choices.contains(event.target);
});

// The line above a chart shows the numbers of the column under the pointer, or of the one that the arrow keys reach.
function chooseColumn(event) {
  const chart = event.target.closest?.("svg[data-format]");
  if (!chart) return;
  // A chart that has the focus is not refreshed, so only the keyboard may put it there.
  if (event.type === "mousedown") return event.preventDefault();
  const chosen = chart.querySelector(".chosen");
  const values = chart.querySelector(".values");
  const byKey = {
    ArrowLeft: chosen ? chosen.previousElementSibling : values.lastElementChild,
    ArrowRight: chosen ? chosen.nextElementSibling : values.lastElementChild,
    Home: values.firstElementChild,
    End: values.lastElementChild,
  };
  const isUnderPointer = (column) => event.clientX < column.getBoundingClientRect().right;
  const column = event.key ? !event.altKey && byKey[event.key] : [...values.children].find(isUnderPointer);
  if (!column) return;
  if (event.key) event.preventDefault();
  chosen?.classList.remove("chosen");
  column.classList.add("chosen");
  chart.previousElementSibling.textContent = column.textContent;
}
for (const type of ["pointerdown", "pointermove", "mousedown", "keydown"]) document.addEventListener(type, chooseColumn);

// Names are completed while they are typed.
const names = document.getElementById("names");
let typed = 0;
if (names) {
  question.addEventListener("input", () => {
    clearTimeout(typed);
    typed = setTimeout(async () => {
      const text = question.value.trim();
      if (text.length < 2) return;
      const answer = await fetch("api/v1/records?limit=10&q=" + encodeURIComponent(text));
      if (!answer.ok) return;
      const found = new Set((await answer.json()).items.map((row) => row.name.replace(/\.$/, "")));
      names.replaceChildren(...[...found].map((name) => new Option(name)));
    }, 200);
  });
}

// What the server says each second goes into the figures. All else is taken from the same page,
// fetched anew, once something has changed, and as the chart moves on.
const parts = [...document.querySelectorAll("[data-refresh]")].map((part) => part.id);
const hasLiveChart = document.getElementById("chart") !== null;
let events;
let said;
let due = 0;
async function refresh() {
  clearTimeout(due);
  due = 0;
  if (document.hidden) return;
  try {
    const answer = await fetch(location.href);
    if (answer.status === 401) location.reload();
    if (!answer.ok) return;
    const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
    localize(fresh);
    const [focused, place] = [document.activeElement, placeOf(document.activeElement)];
    unfold(fresh, unfolded());
    for (const id of parts) {
      const [now, then] = [fresh.getElementById(id), document.getElementById(id)];
      const isInUse = then.querySelector(".allow[open], :is(input, select, svg):focus");
      if (now && now.innerHTML !== then.innerHTML && !isInUse) then.replaceChildren(...now.childNodes);
    }
    const moved = focused.isConnected ? 0 : refocus(place);
    if (moved && place[0].top > 0 && place[0].top < innerHeight) scrollBy(0, moved);
    document.title = fresh.title;
    const icon = (page) => page.querySelector("link[rel=icon]");
    if (icon(fresh).getAttribute("href") !== icon(document).getAttribute("href")) {
      icon(document).setAttribute("href", icon(fresh).getAttribute("href"));
    }
  } catch {
    // The server restarts, perhaps: the next time tells.
  }
}

// Changes that come together are shown together.
function soon() {
  due ||= setTimeout(refresh, 100);
}

function tell(status) {
  const figures = document.querySelectorAll("[data-field]");
  let sum = 0;
  for (const figure of figures) {
    let value = status[figure.dataset.field];
    if (value === null) return soon();
    if (figure.dataset.unit === " %") {
      // Rounding the running sum makes the percentages add up to 100.
      const before = Math.round(sum);
      sum += value;
      value = Math.round(sum) - before;
    }
    const digits = figure.dataset.unit === " %" || value >= 9.95 ? 0 : 1;
    figure.textContent = value.toLocaleString("en", { minimumFractionDigits: digits, maximumFractionDigits: digits }) + figure.dataset.unit;
  }
  const says = [status.title, status.text, status.problem_count, figures.length > 0];
  const isNew = said && said !== says.join();
  said = says.join();
  if (isNew || (hasLiveChart && (status.queries_per_s !== null) !== figures.length > 0)) soon();
}

// A host that has lost its power closes no connection, so only a request finds out that it is gone.
async function checkServer() {
  if (document.hidden) return;
  const icon = document.querySelector("link[rel=icon]").href;
  const answer = await fetch(icon, { cache: "no-store", signal: AbortSignal.timeout(4000) }).catch(() => null);
  // A reverse proxy answers in the place of a server that is gone.
  document.getElementById("gone").hidden = answer !== null && answer.status < 500;
}
setInterval(checkServer, 5000);

// A hidden tab is silent.
function listen() {
  if (document.hidden) {
    events?.close();
    events = undefined;
  } else if (!events) {
    events = new EventSource("api/v1/events");
    events.addEventListener("status", (event) => tell(JSON.parse(event.data)));
    events.addEventListener("change", soon);
  }
}
if (parts.includes("state")) {
  listen();
  document.addEventListener("visibilitychange", () => {
    listen();
    refresh();
  });
  setInterval(refresh, hasLiveChart ? 5400 : 30000);
} else if (parts.includes("entries") || parts.includes("services")) {
  const follow = () => setTimeout(() => refresh().then(follow), 2000);
  follow();
} else if (document.querySelector(".paused")) {
  setInterval(refresh, 30000);
}
