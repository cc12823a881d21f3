// Lines over time, with the values at the pointer or the arrow keys.

import { h, svg, update } from "./dom.js";
import { clock } from "./format.js";

/** @typedef {[name: string, value: (point: Point) => number | undefined]} Series */

const [HEIGHT, LEFT, RIGHT, TOP, BOTTOM] = [170, 74, 14, 10, 24];

/**
 * A round number that is at least `least`.
 * @param {number} least
 * @param {number} base 1024 for bytes.
 */
export function roundUp(least, base = 1000) {
  const unit = base ** Math.floor(Math.log(least) / Math.log(base));
  return unit * ([1, 2, 5, 10, 20, 50, 100, 200, 500].find((it) => it * unit >= least) ?? base);
}

/**
 * @param {string} title
 * @param {Series[]} series
 * @param {{ format: (value: number) => string, least: number, base?: number }} axis
 * @param {AbortSignal} signal
 */
export function lineChart(title, series, { format, least, base }, signal) {
  /** @type {Chart} */
  let chart = { window: { from_s: 0, until_s: 0, step_s: 1 }, points: [], silent: [] };
  /** @type {Point | undefined} */
  let chosen;
  const when = h("span", { class: "muted" });
  const legend = h("div", { class: "legend" });
  const plot = svg("svg", {
    height: HEIGHT,
    tabindex: 0,
    role: "img",
    "aria-label": `${title}; arrow keys go through the values`,
  });
  const element = h("section", { class: "card chart" }, h("header", {}, h("h2", {}, title), when), plot, legend);

  /** @param {number} seconds */
  function x(seconds) {
    const { from_s, until_s } = chart.window;
    return LEFT + ((plot.clientWidth - LEFT - RIGHT) * (seconds - from_s)) / (until_s - from_s);
  }

  function draw() {
    const { points, window } = chart;
    if (window.until_s === 0 || plot.clientWidth === 0) return;
    const top =
      roundUp(Math.max(least, ...series.flatMap(([, value]) => points.map((it) => value(it) ?? 0))) / 2, base) * 2;
    const y = (/** @type {number} */ value) => HEIGHT - BOTTOM - ((HEIGHT - TOP - BOTTOM) * value) / top;
    const levels = [0, top / 2, top].map((level) => [
      svg("line", { class: "grid", x1: LEFT, x2: x(window.until_s), y1: y(level), y2: y(level) }),
      svg("text", { x: LEFT - 8, y: y(level) + 4, "text-anchor": "end" }, level ? format(level) : "0"),
    ]);
    const every = [120, 300, 600, 1800, 3600, 7200].find((it) => x(it) - x(0) > 64) ?? 14400;
    const times = [];
    for (let at = Math.ceil(window.from_s / every) * every; at <= window.until_s; at += every) {
      times.push(svg("text", { x: x(at), y: HEIGHT - 6, "text-anchor": "middle" }, clock(at * 1000).slice(0, 5)));
    }
    const lines = series.map(([, value], place) => {
      let before = -Infinity;
      const steps = points.map((point) => {
        const level = value(point);
        if (level === undefined) return "";
        // What was not measured stays a gap; a lone value is a dot.
        const isJoined = point.from_s - before <= window.step_s;
        before = point.from_s;
        return `${isJoined ? "L" : "M"}${x(point.from_s).toFixed(1)} ${y(level).toFixed(1)}${isJoined ? "" : "h0"}`;
      });
      return svg("path", { class: `series-${place}`, d: steps.join("") });
    });
    const cursor =
      chosen && svg("line", { class: "cursor", x1: x(chosen.from_s), x2: x(chosen.from_s), y1: TOP, y2: y(0) });
    update(plot, levels, times, lines, cursor);
    const shown = chosen ?? points.at(-1);
    update(when, shown ? clock(shown.from_s * 1000) : "no measurements");
    update(
      legend,
      series.map(([name, value], place) => {
        const level = shown && value(shown);
        return h(
          "span",
          {},
          h("i", { class: `series-${place}` }),
          name,
          h("b", {}, level === undefined ? "–" : format(level)),
        );
      }),
    );
  }

  /** @param {Point} [point] */
  function choose(point) {
    chosen = point;
    draw();
  }

  plot.onpointermove = (event) => {
    const distance = (/** @type {Point} */ it) =>
      Math.abs(x(it.from_s) - event.clientX + plot.getBoundingClientRect().left);
    choose(chart.points.toSorted((a, b) => distance(a) - distance(b))[0]);
  };
  plot.onpointerleave = plot.onblur = () => choose();
  plot.onkeydown = (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    const place = chart.points.findLastIndex((it) => it.from_s <= (chosen?.from_s ?? Infinity));
    if (step) choose(chart.points[place + step] ?? chosen);
  };
  const observer = new ResizeObserver(draw);
  observer.observe(element);
  signal.addEventListener("abort", () => observer.disconnect());

  return {
    element,
    show(/** @type {Chart} */ next) {
      chart = next;
      draw();
    },
  };
}
