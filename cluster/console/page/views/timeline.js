// A job's attempts over time, a lane for each node.

import { roundUp } from "../lib/chart.js";
import { h } from "../lib/dom.js";
import { count, duration, taskName } from "../lib/format.js";
import { empty, muted } from "../lib/widgets.js";

const ROW_PIXELS = 20;
/** A straggler takes this many times the median, as for the scheduler, and long enough to matter. */
const STRAGGLER_MEDIANS = 2;
const STRAGGLER_MS_MIN = 2000;

/** @typedef {Attempt & { took: number, isRepeated: boolean, isStraggler: boolean }} Judged */

/**
 * @param {Timeline} timeline
 * @returns {Judged[]}
 */
export function judge({ attempts, now }) {
  const took = (/** @type {Attempt} */ it) => Math.max((it.ended ?? now) - it.started, 0);
  const median = (/** @type {string} */ kind) => {
    const times = attempts
      .filter((it) => it.task.kind === kind && it.outcome === "succeeded")
      .map(took)
      .sort((a, b) => a - b);
    return times[times.length >> 1] ?? Infinity;
  };
  const usual = { Map: median("Map"), Reduce: median("Reduce") };
  const seen = new Set();
  return attempts.map((it) => {
    // The number tells also of attempts on nodes that are gone.
    const isRepeated = seen.has(taskName(it.task)) || !it.attempt.endsWith(".1");
    seen.add(taskName(it.task));
    return {
      ...it,
      took: took(it),
      isRepeated,
      isStraggler: took(it) > Math.max(STRAGGLER_MEDIANS * usual[it.task.kind], STRAGGLER_MS_MIN),
    };
  });
}

/** @param {Judged} it */
export const remarks = (it) =>
  [it.outcome, it.isRepeated && "repeated", it.isStraggler && "straggler"].filter(Boolean).join(", ");

/**
 * @param {Timeline} timeline
 * @param {Judged[]} attempts By their start.
 * @param {(task: Task) => unknown} onChoose
 */
export function drawTimeline({ silent, left_out }, attempts, onChoose) {
  if (attempts.length + silent.length === 0) return empty("No attempt has begun, or the nodes were restarted since.");
  const from = attempts[0]?.started ?? 0;
  const span = attempts.reduce((most, it) => Math.max(most, it.started + it.took - from), 1);
  const percent = (/** @type {number} */ ms) => `${(100 * ms) / span}%`;

  /** @param {number} node */
  function lane(node) {
    /** When each row is free again. @type {number[]} */
    const rows = [];
    const bars = attempts
      .filter((it) => it.node === node)
      .map((it) => {
        const free = rows.findIndex((end) => end <= it.started);
        const row = free < 0 ? rows.length : free;
        rows[row] = it.started + it.took;
        return h(
          "span",
          {
            class: `bar ${it.task.kind.toLowerCase()} ${remarks(it).replaceAll(",", "")}`,
            title: `${taskName(it.task)}, attempt ${it.attempt}: ${remarks(it)}, ${duration(it.took / 1000)}`,
            style: { left: percent(it.started - from), width: percent(it.took), top: `${row * ROW_PIXELS}px` },
            onclick: () => onChoose(it.task),
          },
          it.took / span > 0.06 && taskName(it.task),
        );
      });
    const height = `${Math.max(rows.length, 1) * ROW_PIXELS}px`;
    return h(
      "div",
      { class: "lane" },
      h("span", {}, `Node ${node}`),
      h("div", { style: { height } }, bars, silent.includes(node) && muted("No answer: its attempts are not shown.")),
    );
  }

  const every = roundUp(span / 6);
  const ticks = Array.from({ length: Math.ceil((0.95 * span) / every) }, (_, place) =>
    h(
      "span",
      { class: "tick", style: { left: percent(place * every) } },
      place > 0 ? duration((place * every) / 1000) : "0",
    ),
  );
  const nodes = [...new Set([...attempts.map((it) => it.node), ...silent])].sort((a, b) => a - b);
  const legend = ["map", "reduce", "failed", "stopped", "repeated", "straggler"].map((kind) =>
    h("span", {}, h("i", { class: `bar ${kind}` }), kind),
  );
  return [
    h(
      "div",
      {
        class: "timeline",
        role: "img",
        "aria-label": `${count(attempts.length, "attempt")} on ${count(nodes.length, "node")}`,
      },
      nodes.map(lane),
      h("div", { class: "lane" }, h("span"), h("div", {}, ticks)),
    ),
    h("div", { class: "legend" }, legend, left_out > 0 && muted(`${count(left_out, "earlier attempt")} not shown`)),
  ];
}
