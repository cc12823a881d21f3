// Is it healthy, and what to do if not.

import { call } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { bytes, count, whole } from "../lib/format.js";
import { heading, icon, live, muted, sentence, tiles } from "../lib/widgets.js";
import { historyCharts } from "./history.js";
import { repairs } from "./nodes.js";

const TONES = /** @type {const} */ ({ note: "info", warning: "warn", failure: "bad" });

/** @param {Finding[]} findings The worst first. */
const findingList = (findings) =>
  findings.length > 0 &&
  h(
    "ul",
    { class: "findings" },
    findings.map((it) =>
      h(
        "li",
        { class: TONES[it.severity] },
        icon(TONES[it.severity]),
        h(
          "div",
          {},
          h("p", {}, h("span", { class: "unseen" }, `${it.severity}: `), sentence(it.problem)),
          muted(sentence(it.remedy)),
        ),
      ),
    ),
  );

/** @param {Finding[]} findings */
function verdict(findings) {
  const urgent = findings.filter((it) => it.severity !== "note");
  const tone = urgent.length === 0 ? "good" : TONES[urgent[0].severity];
  const title = urgent.length === 0 ? "The cluster is healthy" : `${count(urgent.length, "thing")} to see to`;
  return h(
    "section",
    { class: "card verdict" },
    h("header", { class: tone }, icon(tone), h("h2", { role: "status" }, title)),
    findingList(findings),
  );
}

/** @param {Place} place */
export function showOverview({ root, signal }) {
  const state = live(signal, 3, async () => {
    const { findings, status, members } = await call("call/health", null, signal);
    const { files, nodes } = status;
    const zones = new Set(members.filter((it) => it.state !== "removed").map((it) => it.location.zone));
    const sum = (/** @type {(server: Server) => number} */ part) =>
      files?.servers.reduce((all, it) => all + part(it), 0) ?? 0;
    const unknown = "no answer";
    return [
      verdict(findings),
      tiles([
        [
          "Nodes that answer",
          `${nodes.filter((it) => it.status).length} of ${nodes.length}`,
          `in ${count(Math.max(zones.size, 1), "zone")}`,
        ],
        [
          "Files",
          files ? whole(files.files) : "–",
          files ? `${bytes(files.file_bytes)} in ${count(files.buckets, "bucket")}` : unknown,
        ],
        [
          "Free on the disks",
          files ? bytes(sum((it) => (it.alive ? it.free_bytes : 0))) : "–",
          files ? `${bytes(sum((it) => it.used_bytes))} in replicas` : unknown,
        ],
        [
          "Chunks short of replicas",
          files ? whole(files.chunks_under_replicated) : "–",
          files ? `of ${whole(files.chunks)}` : unknown,
        ],
      ]),
      files && files.repairs_running + files.moves_running + files.missing_bytes > 0 && repairs(files),
    ];
  });
  fill(root, heading("Overview"), state.element, historyCharts(null, signal));
}
