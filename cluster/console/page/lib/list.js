// A list of any length. Only the rows in sight exist, and pages are fetched ahead of the scrolling.

import { fill, h } from "./dom.js";
import { whole } from "./format.js";
import { empty, failure } from "./widgets.js";

/** As in the style sheet. */
const ROW_PIXELS = 40;
const ROWS_SPARE = 10;
/** Rows that are fetched beyond the last one in sight. */
const ROWS_AHEAD = 10000;
/** Browsers draw nothing much higher. */
const ROWS_MAX = 400000;

/**
 * @template R
 * @param {object} parts
 * @param {string} parts.kind The class that gives the columns their widths.
 * @param {string} parts.label
 * @param {[title: string, cell: (row: R) => Child, kind?: string][]} parts.columns
 * @param {AbortSignal} parts.signal
 */
export function longList({ kind, label, columns, signal }) {
  /** @type {R[]} */
  let rows = [];
  /** @type {Map<number, HTMLElement>} */
  const drawn = new Map();
  let [loading, current, fetchMore] = [new AbortController(), 0, () => {}];

  const head = h(
    "div",
    { class: "row head", role: "row" },
    columns.map(([title, , kind]) => h("span", { role: "columnheader", class: kind }, title)),
  );
  const body = h("div", { class: "rows", role: "rowgroup" });
  const note = h("div");
  const viewport = h("div", { class: "viewport", onscroll: draw, onkeydown: move }, body, note);
  const status = h("footer", { class: "muted", role: "status" });
  const element = h(
    "div",
    { class: `long ${kind}` },
    h("div", { role: "table", "aria-label": label }, head, viewport),
    status,
  );
  const observer = new ResizeObserver(draw);
  observer.observe(viewport);
  signal.addEventListener("abort", () => (observer.disconnect(), loading.abort()));

  const lastInSight = () => Math.ceil((viewport.scrollTop + viewport.clientHeight) / ROW_PIXELS);

  function draw() {
    body.style.height = `${rows.length * ROW_PIXELS}px`;
    const first = Math.max(Math.floor(viewport.scrollTop / ROW_PIXELS) - ROWS_SPARE, 0);
    const end = Math.min(lastInSight() + ROWS_SPARE, rows.length);
    for (const [place, row] of drawn) {
      if ((place < first || place >= end) && place !== current) drawn.delete(place) && row.remove();
    }
    for (let place = first; place < end; place++) {
      if (drawn.has(place)) continue;
      const cells = columns.map(([, cell, kind]) =>
        h("span", { role: "cell", class: kind }, cell(/** @type {R} */ (rows[place]))),
      );
      const row = h(
        "div",
        { class: "row", role: "row", "aria-rowindex": place + 2, style: { top: `${place * ROW_PIXELS}px` } },
        cells,
      );
      row.addEventListener("focusin", () => choose(place));
      const after = Math.min(...[...drawn.keys()].filter((it) => it > place));
      body.insertBefore(row, drawn.get(after) ?? null);
      drawn.set(place, row);
    }
    choose(current);
    fetchMore();
  }

  /** Tab stops at one row, and arrows lead to the others. @param {number} chosen */
  function choose(chosen) {
    current = chosen;
    for (const [place, row] of drawn) {
      for (const control of row.querySelectorAll("a, button, input"))
        control.setAttribute("tabindex", place === current ? "0" : "-1");
    }
  }

  /** @param {KeyboardEvent} event */
  function move(event) {
    const page = Math.floor(viewport.clientHeight / ROW_PIXELS);
    const step = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, End: rows.length, Home: -rows.length }[
      event.key
    ];
    if (!step || event.altKey) return;
    event.preventDefault();
    const place = Math.min(Math.max(current + step, 0), rows.length - 1);
    viewport.scrollTop = Math.min(
      Math.max(viewport.scrollTop, (place + 1) * ROW_PIXELS - viewport.clientHeight),
      place * ROW_PIXELS,
    );
    draw();
    /** @type {HTMLElement | null | undefined} */ (drawn.get(place)?.querySelector("a, button"))?.focus();
  }

  /**
   * Shows other rows.
   * @param {(from: string | null, signal: AbortSignal) => Promise<{ rows: R[], next: string | null }>} page
   * @param {Child} none What stands there without rows.
   */
  function load(page, none) {
    loading.abort();
    if (signal.aborted) return;
    const mine = (loading = new AbortController()).signal;
    /** @type {string | null} */
    let from = null;
    let isIdle = true;
    fetchMore = async () => {
      if (!isIdle || (from !== null && rows.length >= Math.min(lastInSight() + ROWS_AHEAD, ROWS_MAX))) return;
      isIdle = false;
      const [outcome] = await Promise.allSettled([page(from, mine)]);
      if (mine.aborted) return;
      if (from === null) {
        [rows, current, viewport.scrollTop] = [[], 0, 0];
        drawn.clear();
        fill(body);
      }
      if (outcome.status === "fulfilled") {
        rows.push(...outcome.value.rows);
        from = outcome.value.next;
        isIdle = from !== null;
        fill(note, !isIdle && rows.length === 0 && empty(none));
      } else {
        fill(note, failure(outcome.reason));
      }
      const rest = rows.length >= ROWS_MAX ? "; type the beginning of a name to see others" : ", more as you scroll";
      fill(status, `${whole(rows.length)} listed${from === null ? "" : rest}`);
      draw();
    };
    fill(status, "Loading…");
    fetchMore();
  }

  return { element, load };
}
