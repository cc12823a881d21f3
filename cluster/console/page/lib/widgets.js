// The pieces that views are made of.

import { h, svg, update, visible } from "./dom.js";

const ICONS = {
  overview: "M3 12h4l3-8 4 16 3-8h4",
  nodes: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01",
  folder: "M3 6a1 1 0 0 1 1-1h5l2 3h9a1 1 0 0 1 1 1v9a1 1 0 0 1-1 1H4a1 1 0 0 1-1-1z",
  file: "M6 3h8l4 4v14H6zM14 3v4h4",
  keys: "M4 6h4M12 6h8M4 12h4M12 12h8M4 18h4M12 18h8",
  jobs: "M4 6h9M8 12h12M6 18h9",
  services: "M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9",
  access: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8zM4 21c0-4 3-6 8-6s8 2 8 6",
  recovery: "M4 12a8 8 0 1 0 3-6.2L4 8M4 3v5h5M12 8v4l3 2",
  connect: "M9 3v5M15 3v5M6 8h12v4a6 6 0 0 1-12 0zM12 18v3",
  good: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18zM8 12l3 3 5-6",
  warn: "M12 4l9 16H3zM12 10v4M12 17h.01",
  bad: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18zM9 9l6 6M15 9l-6 6",
  info: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18zM12 11v5M12 8h.01",
};

/** @param {keyof typeof ICONS} name */
export const icon = (name) =>
  svg(
    "svg",
    { class: `icon icon-${name}`, viewBox: "0 0 24 24", "aria-hidden": "true" },
    svg("path", { d: ICONS[name] }),
  );

/**
 * Words of the node as a sentence, with what stands in backticks as code.
 * @param {string} text
 */
export function sentence(text) {
  const whole = text
    .replace(/^[a-z]+(?= )/, (word) => word.charAt(0).toUpperCase() + word.slice(1))
    .replace(/[^.!?]$/, "$&.");
  return whole.split(/`([^`]+)`/).map((part, place) => (place % 2 ? h("code", {}, part) : part));
}

/** @param {unknown} error */
export const reason = (error) => (error instanceof Error ? error.message : String(error));

/**
 * @param {"good" | "warn" | "bad" | "info"} tone
 * @param {Child[]} content
 */
export const notice = (tone, ...content) =>
  h("div", { class: `notice ${tone}`, role: tone === "bad" ? "alert" : null }, icon(tone), h("div", {}, content));

/** @param {unknown} error */
export const failure = (error) => notice("bad", sentence(reason(error)));

/**
 * @param {Tone} tone
 * @param {string} text
 */
export const badge = (tone, text) => h("span", { class: `badge ${tone}` }, text);

/** @param {Child[]} content */
export const muted = (...content) => h("span", { class: "muted" }, content);

/** @param {Child[]} content */
export const empty = (...content) => h("p", { class: "empty" }, content);

/**
 * @param {string} to
 * @param {Child[]} content
 */
export const link = (to, ...content) => h("a", { href: to }, content);

/**
 * @param {string} label
 * @param {() => unknown} action What it throws is shown.
 * @param {string} [kind] `primary`, `danger`, `small`.
 */
export function button(label, action, kind = "") {
  const onclick = () =>
    Promise.resolve()
      .then(action)
      .catch((error) => toast("bad", reason(error)));
  return h("button", { type: "button", class: kind, onclick }, label);
}

/** @param {Child[]} content */
export const actions = (...content) => h("div", { class: "actions" }, content);

export const toasts = h("div", { class: "toasts", role: "status" });

/**
 * @param {"good" | "bad"} tone
 * @param {string} text
 */
export function toast(tone, text) {
  const shown = toasts.appendChild(notice(tone, sentence(text)));
  setTimeout(() => shown.remove(), tone === "bad" ? 12000 : 4000);
}

/**
 * @param {number} share From 0 to 1.
 * @param {string} label
 * @param {Tone} [tone]
 */
export function meter(share, label, tone = "info") {
  const percent = Math.round(Math.min(share || 0, 1) * 100);
  const bar = h("span", { style: { width: `${percent}%` } });
  return h("span", { class: `meter ${tone}`, role: "meter", "aria-label": label, "aria-valuenow": percent }, bar);
}

/**
 * A view's heading, which also names the browser's tab.
 * @param {string} title
 * @param {[string, string][]} trail Names and addresses of what is above it.
 * @param {Child[]} offered
 */
export function heading(title, trail = [], ...offered) {
  document.title = `${visible(title)} · Onefold`;
  const above =
    trail.length > 0 &&
    h(
      "nav",
      { class: "trail", "aria-label": "Path" },
      trail.map(([name, to]) => link(to, name)),
    );
  return h("header", { class: "heading" }, h("div", {}, above, h("h1", {}, h("bdi", {}, title))), actions(offered));
}

/**
 * @param {Child} title
 * @param {Child} content
 * @param {Child[]} offered
 */
export const card = (title, content, ...offered) =>
  h("section", { class: "card" }, title !== null && h("header", {}, h("h2", {}, title), actions(offered)), content);

/** @param {[label: string, value: Child, detail?: Child][]} all */
export const tiles = (all) =>
  h(
    "div",
    { class: "tiles" },
    all.map(([label, value, detail]) =>
      h("div", { class: "tile" }, muted(label), h("strong", {}, value), muted(detail)),
    ),
  );

/** @param {([label: string, value: Child] | false)[]} all */
export const facts = (all) =>
  h(
    "dl",
    {},
    all.map((it) => it && [h("dt", {}, it[0]), h("dd", {}, it[1])]),
  );

/** A table with more columns does not fit a phone. There each of its rows becomes a block of labelled values. */
const PHONE_COLUMNS_MAX = 3;

/**
 * @template R
 * @param {[title: string, cell: (row: R) => Child, kind?: string][]} columns Kinds: `number`, `text` (wraps), `mono`.
 * @param {R[]} rows
 * @param {Child} [none] What stands there without rows.
 */
export function table(columns, rows, none = "None.") {
  if (rows.length === 0) return empty(none);
  const head = h(
    "tr",
    {},
    columns.map(([title, , kind]) => h("th", { scope: "col", class: kind }, title)),
  );
  const body = rows.map((row) =>
    h(
      "tr",
      {},
      columns.map(([title, cell, kind]) => h("td", { class: kind, "data-label": title }, cell(row))),
    ),
  );
  const layout = columns.length > PHONE_COLUMNS_MAX && "stacks";
  return h("div", { class: "scrolls" }, h("table", { class: layout }, h("thead", {}, head), h("tbody", {}, body)));
}

/**
 * A region that draws itself again and again while it can be seen. When that fails, what it showed stays,
 * dimmed, below the reason.
 * @param {AbortSignal} signal
 * @param {number | (() => number)} seconds Between two times; 0 for only on request.
 * @param {(refresh: () => Promise<void>) => Promise<Child>} draw
 */
export function live(signal, seconds, draw) {
  const trouble = h("div", { class: "stack" });
  const content = h("div", { class: "stack" }, empty("Loading…"));
  let [turn, timer, hasShown] = [0, 0, false];
  async function refresh() {
    clearTimeout(timer);
    const mine = ++turn;
    if (signal.aborted) return;
    if (!hasShown || !document.hidden) {
      const [outcome] = await Promise.allSettled([draw(refresh)]);
      if (mine !== turn || signal.aborted) return;
      const isDrawn = outcome.status === "fulfilled";
      update(trouble, !isDrawn && failure(outcome.reason));
      if (isDrawn || !hasShown) update(content, isDrawn && outcome.value);
      content.classList.toggle("stale", !isDrawn);
      hasShown ||= isDrawn;
    }
    const pause = typeof seconds === "number" ? seconds : seconds();
    if (pause > 0) timer = setTimeout(refresh, pause * 1000);
  }
  refresh();
  return { element: h("div", { class: "stack" }, trouble, content), refresh };
}

/**
 * A field that tells its text once the typing rests. The key `/` leads to it.
 * @param {string} label
 * @param {string} value
 * @param {AbortSignal} signal
 * @param {(text: string) => void} onChange
 */
export function search(label, value, signal, onChange) {
  let timer = 0;
  const input = h("input", {
    type: "search",
    placeholder: label,
    "aria-label": label,
    spellcheck: "false",
    autocapitalize: "off",
  });
  input.value = value;
  input.oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(() => signal.aborted || onChange(input.value), 200);
  };
  return input;
}
