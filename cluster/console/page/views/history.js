// The charts of the cluster, or of one node.

import { call } from "../lib/api.js";
import { lineChart } from "../lib/chart.js";
import { h } from "../lib/dom.js";
import { bytes, duration, short } from "../lib/format.js";
import { live, muted } from "../lib/widgets.js";

/** @type {[number, string][]} */
const SPANS = [
  [900, "15 min"],
  [3600, "1 h"],
  [3 * 3600, "3 h"],
  [12 * 3600, "12 h"],
];
let seconds = 900;

/**
 * @param {number | null} node
 * @param {AbortSignal} signal
 */
export function historyCharts(node, signal) {
  const times = { format: duration, least: 0.002 };
  const percentile = (/** @type {0 | 1} */ place) =>
    /** @type {import("../lib/chart.js").Series[]} */ ([
      ["etcd", (it) => it.etcd_times?.[place]],
      ["S3", (it) => it.s3_times?.[place]],
      ["Disk sync", (it) => it.sync_times?.[place]],
    ]);
  const charts = [
    lineChart(
      "Requests a second",
      [
        ["etcd", (it) => it.etcd_rate],
        ["S3", (it) => it.s3_rate],
        ["Raft commands", (it) => it.command_rate],
      ],
      { format: short, least: 2 },
      signal,
    ),
    lineChart(
      "Throughput",
      [
        ["S3 in", (it) => it.s3_received_rate],
        ["S3 out", (it) => it.s3_sent_rate],
        ["Peer port", (it) => it.peer_rate],
      ],
      { format: (it) => `${bytes(it)}/s`, least: 2048, base: 1024 },
      signal,
    ),
    lineChart("Latency, 99th percentile", percentile(1), times, signal),
    lineChart("Latency, median", percentile(0), times, signal),
    lineChart(
      "Space used",
      [["Chunks, log and table", (it) => it.used_bytes]],
      { format: bytes, least: 2048, base: 1024 },
      signal,
    ),
  ];
  const remark = live(signal, 10, async () => {
    const chart = await call("call/console.history", { seconds, node }, signal);
    for (const it of charts) it.show(chart);
    return (
      chart.silent.length > 0 &&
      muted(`The charts lack what these nodes measured, since they do not answer: ${chart.silent.join(", ")}.`)
    );
  });
  const spans = SPANS.map(([span, name]) => {
    const onchange = () => ((seconds = span), remark.refresh());
    return h("label", {}, h("input", { type: "radio", name: "span", checked: span === seconds, onchange }), name);
  });
  return [
    h(
      "header",
      { class: "heading" },
      h("h2", {}, "Activity"),
      h("div", { class: "segments", role: "radiogroup", "aria-label": "Time shown" }, spans),
    ),
    h(
      "div",
      { class: "charts" },
      charts.map((it) => it.element),
    ),
    remark.element,
  ];
}
