// Keeps a page of the dashboard current. The server renders all HTML; this script only puts it in place, and draws the charts.
"use strict";
(() => {
  /** The maximum and minimum time span of the charts, in seconds. */
  const [MAX_SPAN_S, MIN_SPAN_S] = [900, 120];
  /** The maximum number of message rows that the page keeps; `search-report.html` says so. */
  const MAX_ROWS = 500;
  /** The milliseconds without an update after which the page says that it is out of date. */
  const STALE_AFTER_MS = 5000;
  /** The milliseconds after which a search connects again. */
  const RETRY_MS = 2000;
  /** The milliseconds within which a form is not sent again. */
  const DOUBLE_CLICK_MS = 800;

  const root = document.documentElement;
  const page = document.body.dataset.page;
  /** The server's time zone, in which it writes the tables and reads the forms. */
  const { timeZone } = root.dataset;
  const byId = (id) => document.getElementById(id);

  /** Sends a form to the server, with the header that proves that this script sent it. */
  function postForm(path, fields) {
    const headers = { "X-Sdtd-Request": localStorage.getItem("sdtd-secret") ?? "none" };
    return fetch(path, { method: "POST", headers, body: new URLSearchParams(fields) });
  }

  /** Redeems the token in the URL fragment for a session, or shows how to get a token. */
  async function logIn() {
    const token = new URLSearchParams(location.hash.slice(1)).get("token");
    const response = token && (await postForm("login", { token }));
    if (!response?.ok) return void (byId("login").hidden = false);
    localStorage.setItem("sdtd-secret", await response.text());
    location.replace(location.pathname.replace(/welcome$/, "") + location.search);
  }

  /** Parses HTML without running or loading anything in it. */
  function parseHtml(html) {
    const template = document.createElement("template");
    template.innerHTML = html;
    return template.content;
  }

  /** Updates the elements with the IDs of these parts. Focus, typed text and opened details stay as they are. */
  function morphParts(parts) {
    const callbacks = { beforeAttributeUpdated: (name, node) => name !== "open" && !(name === "value" && node.type === "text") };
    for (const part of [...parts]) Idiomorph.morph(byId(part.id), part, { callbacks });
    filterRows();
    updateChoices();
    showAction();
  }

  /** Gives the lists of the forms the names that the cluster has now. A choice that is gone leaves none. */
  function updateChoices() {
    for (const list of document.querySelectorAll("#choices datalist")) {
      const names = [...list.options].map((option) => option.value);
      for (const select of document.querySelectorAll(`select[data-choices=${list.dataset.choices}]`)) {
        const [chosen, old] = [select.value, [...select.options].filter((option) => option.value)];
        if (old.map((option) => option.value).join("\n") === names.join("\n")) continue;
        for (const option of old) option.remove();
        select.append(...names.map((name) => new Option(name)));
        if (old.length) select.value = chosen;
      }
    }
  }

  let shownStep;

  /** Brings an action into view when it begins, and when it asks. */
  function showAction() {
    const action = byId("action");
    if (!action || action.dataset.step === shownStep) return;
    const hasEnded = byId("verdict") !== null;
    if (!hasEnded || shownStep) action.scrollIntoView({ block: "nearest" });
    shownStep = action.dataset.step;
  }

  /** Hides the rows that lack the text of the filter. */
  function filterRows() {
    const text = byId("filter")?.value.toLowerCase();
    if (text === undefined) return;
    for (const row of document.querySelectorAll("#live tbody tr")) row.hidden = !row.textContent.toLowerCase().includes(text);
  }

  // Charts

  const points = new Map();
  const marks = new Map();
  let charts = [];

  /** Returns the value of a color of the current theme. */
  function themeColor(name) {
    return getComputedStyle(byId("content")).getPropertyValue(`--${name}`);
  }

  /** Formats a value of a chart; `?` if it is unknown. */
  function formatValue(value, unit, notation) {
    if (value === null || value === undefined) return "?";
    if (unit === "percent") return `${value}%`;
    if (unit === "count") return value.toLocaleString(root.lang, { notation });
    const power = Math.min(3, Math.floor(Math.log10(Math.max(value, 1)) / 3));
    const number = (value / 1000 ** power).toLocaleString(root.lang, { maximumSignificantDigits: 3 });
    return `${number} ${["", "k", "M", "G"][power]}${root.lang === "fr" ? "o" : "B"}${notation ? "" : "/s"}`;
  }

  /** Formats seconds since 1970 as a time of day. */
  function formatTime(seconds) {
    return new Date(seconds * 1000).toLocaleTimeString(root.lang, { hourCycle: "h23", timeZone });
  }

  /** Draws a vertical line for each run, restart and election. Many of them would hide the curve, and become ticks at the top. */
  function drawMarks(plot) {
    const { ctx, bbox } = plot;
    ctx.save();
    ctx.lineWidth = devicePixelRatio;
    const isCrowded = marks.size > 4;
    if (!isCrowded) ctx.setLineDash([3 * devicePixelRatio, 3 * devicePixelRatio]);
    for (const mark of marks.values()) {
      const x = Math.round(plot.valToPos(mark.time, "x", true)) + 0.5;
      if (x < bbox.left) continue;
      ctx.strokeStyle = themeColor({ run: "accent", role: "warning", started: "good" }[mark.kind] ?? "bad");
      ctx.stroke(new Path2D(`M${x},${bbox.top} v${isCrowded ? 8 * devicePixelRatio : bbox.height}`));
    }
    ctx.restore();
  }

  /** Shows the values under the cursor (or the newest values) above a chart, and the marks near the cursor below all charts. */
  function showValues(plot, figure) {
    const index = plot.cursor.idx ?? plot.data[0].length - 1;
    figure.querySelectorAll("b").forEach((label, series) => {
      label.textContent = formatValue(plot.data[series + 1][index], figure.dataset.unit);
    });
    const isNear = (mark) => plot.cursor.idx !== null && Math.abs(plot.valToPos(mark.time, "x") - plot.cursor.left) < 5;
    const texts = [...marks.values()].filter(isNear).map((mark) => `${formatTime(mark.time)} ${mark.text}`);
    byId("mark").textContent = texts.join(" · ") || byId("mark").dataset.hint;
  }

  /** Creates the chart in a figure; its series are named in the caption. */
  function createChart(figure) {
    const [target, unit] = [figure.querySelector(".plot"), figure.dataset.unit];
    const names = [...figure.querySelectorAll("[data-series]")].map((caption) => caption.dataset.series);
    const axis = { stroke: () => themeColor("faint"), ticks: { show: false }, font: "11px system-ui, sans-serif", gap: 2 };
    const size = () => ({ width: target.clientWidth, height: 130 });
    const options = {
      ...size(),
      padding: [8, 4, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false }, sync: { key: "charts" } },
      scales: {
        x: { time: false, range: (_, first, last) => [Math.min(first, last - MIN_SPAN_S), last] },
        y: { range: (_, __, highest) => [0, unit === "percent" ? 100 : Math.max(10, highest * 1.1)] },
      },
      axes: [
        { ...axis, size: 24, gap: 8, space: 55, incrs: [60, 120, 300, 600], grid: { show: false }, values: (_, times) => times.map((time) => formatTime(time).slice(0, 5)) },
        { ...axis, size: 48, space: 28, grid: { stroke: () => themeColor("line"), width: 1 }, values: (_, values) => values.map((value) => formatValue(value, unit, "compact")) },
      ],
      series: [{}, ...["accent", "second"].slice(0, names.length).map((color) => ({
        stroke: () => themeColor(color),
        fill: color === "accent" ? () => `${themeColor(color)}22` : undefined,
        width: 1.5,
        points: { show: false },
      }))],
      hooks: { draw: [drawMarks], setCursor: [(plot) => showValues(plot, figure)] },
    };
    const plot = new uPlot(options, [[], ...names.map(() => [])], target);
    new ResizeObserver(() => plot.setSize(size())).observe(target);
    return { plot, names, figure };
  }

  /** Adds points and marks, forgets old ones, and draws the charts again. */
  function addToCharts(update) {
    for (const point of update.points) points.set(point.time, point);
    for (const mark of update.marks) marks.set(mark.run ?? `${mark.time} ${mark.text}`, mark);
    const oldest = Math.max(...points.keys()) - MAX_SPAN_S;
    for (const entries of [points, marks]) entries.forEach((entry, key) => entry.time < oldest && entries.delete(key));
    const sorted = [...points.values()].sort((a, b) => a.time - b.time);
    for (const { plot, names, figure } of charts) {
      plot.setData(["time", ...names].map((name) => sorted.map((point) => point[name])));
      showValues(plot, figure);
    }
  }

  // Charts of the values in messages

  /** The number of colors for lines that the style sheet has. */
  const LINE_COLORS = 10;
  /** The digits of an axis's label. Its value is computed, so further ones would be rounding errors. */
  const TICK_DIGITS = 15;
  let valueCharts = [];
  let values;

  /** Formats a value of a message with all its digits, or else with at most `digits`. */
  function formatNumber(value, digits = 21) {
    return value?.toLocaleString(root.lang, { maximumSignificantDigits: digits }) ?? "–";
  }

  /** Writes each line's value at the pointer, or its newest one, into the legend. */
  function showLineValues({ plot, figure }) {
    const index = plot.cursor.idx ?? plot.data[0].length - 1;
    figure.querySelectorAll(".legend b").forEach((label, series) => {
      label.textContent = formatNumber(plot.data[series + 1].findLast((value, at) => at <= index && value !== null));
    });
  }

  /** Creates the plot and the legend of a chart anew, for the lines that it has now. */
  function createValuePlot(chart) {
    const { figure, lines } = chart;
    const target = figure.querySelector(".plot");
    const axis = { stroke: () => themeColor("faint"), ticks: { show: false }, font: "12px system-ui, sans-serif", gap: 6 };
    const formatTick = (time, step) => {
      if (step >= 86400) return new Date(time * 1000).toLocaleDateString(root.lang, { day: "numeric", month: "short", timeZone });
      return formatTime(time).slice(0, step < 60 ? 8 : 5);
    };
    const options = {
      width: target.clientWidth,
      height: target.clientHeight,
      padding: [10, 28, 0, 0],
      tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), timeZone),
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false } },
      // If the data cover less than the window, stretch them over the full width.
      scales: { x: { range: (_, first) => [Math.max(chart.now - chart.window, Math.min(first ?? 0, chart.now - 60)), chart.now] } },
      axes: [
        { ...axis, size: 32, gap: 11, space: 80, grid: { show: false }, values: (_, times, __, ___, step) => times.map((time) => formatTick(time, step)) },
        { ...axis, size: (_, texts) => 16 + 7 * Math.max(3, ...(texts ?? []).map((text) => text.length)), grid: { stroke: () => themeColor("line"), width: 1 }, values: (_, ticks) => ticks.map((tick) => formatNumber(tick, TICK_DIGITS)) },
      ],
      series: [{}, ...[...lines.values()].map(({ color, points }) => ({
        stroke: () => themeColor(`line-${color}`),
        width: 2,
        spanGaps: true,
        points: { show: () => points.size < 20, size: 5, fill: () => themeColor(`line-${color}`) },
      }))],
      hooks: { setCursor: [() => chart.plot && showLineValues(chart)] },
    };
    chart.plot?.destroy();
    chart.plot = null;
    chart.plot = new uPlot(options, [[], ...[...lines].map(() => [])], target);

    figure.querySelector(".legend").replaceChildren(...[...lines].map(([name, { color }]) => {
      const item = document.createElement("li");
      item.style.setProperty("--tone", `var(--line-${color})`);
      item.append(`${name} `, document.createElement("b"));
      return item;
    }));
  }

  /** Adds the points of an update to a chart, and draws it. A line keeps its color as long as it exists. */
  function updateValueChart(chart, update) {
    const { lines } = chart;
    let hasOtherLines = !chart.plot;
    for (const name of lines.keys()) if (!Object.hasOwn(update.lines, name)) hasOtherLines = lines.delete(name);
    for (const [name, added] of Object.entries(update.lines)) {
      if (!lines.has(name)) {
        const used = [...lines.values()].map((line) => line.color);
        lines.set(name, { color: [...Array(LINE_COLORS).keys()].find((color) => !used.includes(color)), points: new Map() });
        hasOtherLines = true;
      }
      const { points } = lines.get(name);
      if (update.is_whole) points.clear();
      for (const [time, value] of added) points.set(time, value);
      for (const time of points.keys()) if (time < update.now - update.window - 1) points.delete(time);
    }

    Object.assign(chart, { now: update.now, window: update.window });
    if (hasOtherLines) createValuePlot(chart);
    const all = [...lines.values()].map((line) => line.points);
    const times = [...new Set(all.flatMap((points) => [...points.keys()]))].sort((a, b) => a - b);
    chart.plot.setData([times, ...all.map((points) => times.map((time) => points.get(time) ?? null))]);
    showLineValues(chart);
    chart.figure.querySelector(".note").replaceChildren(parseHtml(update.note));
  }

  /** Prepares the figure of a chart, whose plot comes with its first update. */
  function createValueChart(figure) {
    const [chart, target] = [{ figure, lines: new Map() }, figure.querySelector(".plot")];
    new ResizeObserver(() => chart.plot?.setSize({ width: target.clientWidth, height: target.clientHeight })).observe(target);
    return chart;
  }

  /** Opens the one stream of all charts of values on the page, while the tab is visible. */
  function followValues() {
    values?.close();
    if (document.hidden || !valueCharts.length) return;
    values = new EventSource(`chart-values.events${location.search}`);
    values.onmessage = (event) => {
      const all = JSON.parse(event.data);
      // The charts of the inventory have changed.
      const isSame = all.length === valueCharts.length && all.every((update, index) => update.spec === valueCharts[index].figure.dataset.spec);
      if (all.length && !isSame) return void (values.close(), location.reload());
      all.forEach((update, index) => updateValueChart(valueCharts[index], update));
    };
  }

  // Live parts

  /** Fetches a part of the page that needs broker requests, and retries until it has loaded. */
  async function loadPart(element) {
    for (;;) {
      const response = await fetch(`${element.dataset.source}${location.search}`).catch(() => null);
      const text = (await response?.text()) ?? "";
      if (response?.ok) element.replaceChildren(parseHtml(text));
      else element.firstElementChild.textContent = text;
      if (response?.ok && !element.querySelector("[data-again]")) return;
      await new Promise((resolve) => setTimeout(resolve, 3000));
    }
  }

  let updates;
  let lastUpdate = Date.now();
  let lastOpened = 0;

  /** Opens the page's stream of updates while the tab is visible: a browser has only six connections to a server. */
  function followUpdates() {
    updates?.close();
    followValues();
    if (document.hidden) return;
    lastOpened = Date.now();
    updates = new EventSource(`${page}.events${location.search}`);
    updates.onopen = async () => charts.length && addToCharts(await (await fetch(`chart-points${location.search}`)).json());
    // EventSource stops reconnecting only if the server rejects the request, as a restarted server does, which needs a new token.
    updates.onerror = async () => updates.readyState === EventSource.CLOSED && (await fetch("chart-points")).status === 401 && location.reload();
    updates.addEventListener("parts", (event) => {
      morphParts(parseHtml(event.data).children);
      // Forms that were rendered before the hosts responded have nothing to choose from.
      const hasEmptyForms = document.body.dataset.connected === "0" && document.querySelector("select, #value-charts");
      if (hasEmptyForms && byId("status").dataset.connected === "1") location.reload();
    });
    updates.addEventListener("charts", (event) => {
      lastUpdate = Date.now();
      addToCharts(JSON.parse(event.data));
    });
  }

  /** Shows whether the page is stale, and reopens a silent event stream: a dead host never closes the connection. */
  function checkStaleness() {
    if (document.hidden || byId("status").dataset.connected === "0") lastUpdate = Date.now();
    byId("offline").hidden = Date.now() - lastUpdate < STALE_AFTER_MS;
    if (!byId("offline").hidden && Date.now() - lastOpened >= STALE_AFTER_MS) followUpdates();
  }

  /** Reads the logs every three seconds, except while the tab is hidden or text is selected. */
  async function followLogs() {
    for (;;) {
      if (!document.hidden && getSelection().isCollapsed) {
        const response = await fetch(`log-lines${location.search}`).catch(() => null);
        if (response?.ok) morphParts(parseHtml(await response.text()).children);
      }
      await new Promise((resolve) => setTimeout(resolve, 3000));
    }
  }

  /** Adds hits to the table, in the order of their time. */
  function addHits(hits, isNewestFirst) {
    const rows = document.querySelector("#hits tbody");
    const sorted = [...rows.children, ...hits].sort(({ dataset: a }, { dataset: b }) => a.time - b.time || a.offset - b.offset).slice(-MAX_ROWS);
    rows.replaceChildren(...(isNewestFirst ? sorted.reverse() : sorted));
  }

  /** Returns the parameters of the page's search, to go on after its last report with these of its counts. */
  function resumeSearch(...counts) {
    const [parameters, progress] = [new URLSearchParams(location.search), byId("search-progress").dataset];
    if (progress.resume) for (const name of ["resume", ...counts]) parameters.set(name, progress[name]);
    return parameters;
  }

  /** Runs the search in the page's URL, and shows its hits and how far it has read. It goes on after a lost connection. */
  function searchMessages() {
    const search = new EventSource(`search?${resumeSearch("read", "found")}`);
    let retry;
    const stop = () => {
      search.close();
      clearTimeout(retry);
      byId("stop-search").hidden = byId("search-lost").hidden = true;
      byId("resume-search").hidden = byId("search-progress").dataset.ending === "complete";
    };
    const showReport = (event) => {
      const report = parseHtml(event.data);
      const [progress, hits] = [report.firstElementChild, report.querySelectorAll("tr")];
      if (hits.length) addHits(hits, progress.dataset.newestFirst === "1");
      byId("search-progress").replaceWith(progress);
      byId("search-lost").hidden = true;
      if (event.type === "end") stop();
    };
    for (const type of ["progress", "end"]) search.addEventListener(type, showReport);
    // By itself, EventSource would begin the search again, and repeat its hits.
    search.onerror = () => {
      search.close();
      byId("search-lost").hidden = false;
      retry = setTimeout(searchMessages, RETRY_MS);
    };
    byId("stop-search").onclick = stop;
    byId("resume-search").onclick = () => (location.search = resumeSearch("read"));
  }

  const sentAt = new WeakMap();

  /** Sends the form of an action and goes to its plan, or shows why the server refuses it. */
  async function submitAction(event) {
    const form = event.target;
    if (form.method !== "post") return;
    event.preventDefault();
    // The second half of a double click would be refused, since the first has done the work.
    if (Date.now() - (sentAt.get(form) ?? 0) < DOUBLE_CLICK_MS) return;
    sentAt.set(form, Date.now());
    const response = await postForm(form.getAttribute("action"), new FormData(form, event.submitter)).catch(() => null);
    if (response?.ok && page !== "actions") return location.assign("actions");
    const refusal = byId("refusal");
    refusal.textContent = (response?.status !== 401 && (await response?.text())) || refusal.dataset.lost;
    refusal.hidden = response?.ok === true;
    if (!refusal.hidden) refusal.scrollIntoView({ block: "nearest" });
  }

  /** Remembers a choice for a year; the server reads it when it renders a page. */
  function savePreference(name, value) {
    document.cookie = `sdtd-${name}=${value}; max-age=31536000; SameSite=Strict`;
  }

  /** Switches between the light and the dark theme. */
  function switchTheme() {
    const isDark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    root.dataset.theme = isDark ? "light" : "dark";
    savePreference("theme", root.dataset.theme);
    for (const { plot } of [...charts, ...valueCharts]) plot?.redraw();
  }

  let previousKey;

  /** Handles `/` for the filter, `?` for the list of keys, and `g` with a letter for a page. */
  function handleKey(event) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.target.matches("input, select, textarea")) return void (event.key === "Escape" && event.target.blur());
    const link = previousKey === "g" && [...document.querySelectorAll("nav a")].find((link) => link.dataset.key === event.key);
    previousKey = event.key;
    if (link) link.click();
    else if (event.key === "?") byId("keys").showModal();
    else if (event.key === "/") document.querySelector("input[type=search]")?.focus();
    else return;
    event.preventDefault();
  }

  if (page === "login") {
    addEventListener("hashchange", logIn);
    return void logIn();
  }
  if (location.hash.startsWith("#token=")) history.replaceState(null, "", location.pathname + location.search);
  charts = [...document.querySelectorAll(".chart")].map(createChart);
  valueCharts = [...document.querySelectorAll(".value-chart")].map(createValueChart);
  document.querySelectorAll("[data-source]").forEach(loadPart);
  document.addEventListener("change", (event) => event.target.matches("#chart-form select") && event.target.form.submit());
  followUpdates();
  setInterval(checkStaleness, 1000);
  if (byId("log-lines")) followLogs();
  if (byId("hits")) searchMessages();
  document.addEventListener("visibilitychange", followUpdates);
  document.addEventListener("submit", submitAction);
  document.addEventListener("keydown", handleKey);
  byId("filter")?.addEventListener("input", filterRows);
  byId("theme").onclick = switchTheme;
  byId("show-keys").onclick = () => byId("keys").showModal();
  byId("language").onclick = () => {
    savePreference("language", byId("language").value);
    location.reload();
  };
})();
