// Is it healthy, and what to do if not.

import { call } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { bytes, count, duration, moment, whole } from "../lib/format.js";
import { card, heading, icon, live, muted, sentence, table, tiles } from "../lib/widgets.js";
import { historyCharts } from "./history.js";
import { needsRepair, repairCard } from "./repair.js";
import { capacityTile } from "./resources.js";

/** @typedef {Finding & { others: Finding[] }} Folded */

const TONES = /** @type {const} */ ({ note: "info", warning: "warn", failure: "bad" });

/** Findings of one check that are shown; further ones are only counted. */
const ALIKE_SHOWN = 5;
const MOUNTS_SHOWN = 20;
const DELIVERIES_SHOWN = 20;

/**
 * Makes one finding of those that several nodes have alike. They may differ in their figures, unless they are failures.
 * @param {Finding[]} findings The worst first.
 * @returns {Folded[]}
 */
function folded(findings) {
  /** @type {Map<string, Folded>} */
  const alike = new Map();
  for (const [place, finding] of findings.entries()) {
    const varying = finding.severity === "failure" ? new RegExp(`\\b${finding.node}\\b`, "g") : /\d[\d.,]*/g;
    const words = `${finding.severity} ${finding.problem}; ${finding.remedy}`.replace(varying, "#");
    const first = alike.get(words);
    if (finding.node === null || first?.node === finding.node) alike.set(`${place}`, { ...finding, others: [] });
    else if (first) first.others.push(finding);
    else alike.set(words, { ...finding, others: [] });
  }
  return [...alike.values()];
}

/** The folds that the reader has opened, which stay so when the page is drawn again. @type {Set<string>} */
const unfolded = new Set();

/** @param {Folded} finding */
function otherNodes({ check, node, others }) {
  if (others.length === 0) return null;
  const name = `${check} ${node}`;
  const ontoggle = (/** @type {Event} */ event) =>
    /** @type {HTMLDetailsElement} */ (event.target).open ? unfolded.add(name) : unfolded.delete(name);
  return h(
    "details",
    { open: unfolded.has(name), ontoggle },
    h("summary", {}, `Likewise on ${count(new Set(others.map((other) => other.node)).size, "other node")}`),
    others.map((other) => h("p", {}, sentence(other.problem))),
  );
}

/** @param {Folded[]} findings The worst first. */
function shortened(findings) {
  /** @type {Map<string, Folded[]>} */
  const alike = new Map();
  for (const it of findings) {
    const kind = `${it.severity} ${it.check}`;
    alike.set(kind, [...(alike.get(kind) ?? []), it]);
  }
  return [...alike.values()].flatMap((all) => {
    const first = all[ALIKE_SHOWN];
    if (!first || all.length === ALIKE_SHOWN + 1) return all;
    const problem = `and ${all.length - ALIKE_SHOWN} more about ${first.check.replace("_", " ")}`;
    const remedy = "`onefold doctor --output json` lists all";
    return [...all.slice(0, ALIKE_SHOWN), { ...first, problem, remedy, others: [] }];
  });
}

/** @param {Folded[]} findings The worst first. */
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
          otherNodes(it),
        ),
      ),
    ),
  );

/** @param {Folded[]} findings */
function verdict(findings) {
  const urgent = findings.filter((it) => it.severity !== "note");
  const tone = urgent.length === 0 ? "good" : TONES[urgent[0].severity];
  const title = urgent.length === 0 ? "The cluster is healthy" : `${count(urgent.length, "thing")} to see to`;
  return h(
    "section",
    { class: "card verdict" },
    h("header", { class: tone }, icon(tone), h("h2", { role: "status" }, title)),
    findingList(shortened(findings)),
  );
}

/** @param {Mount[]} mounts */
function mountList(mounts) {
  const list = table(
    [
      ["Folder", (it) => `/${it.bucket}/${it.mounted.folder}`],
      ["Mounted on", (it) => it.mounted.at],
      ["User", (it) => it.mounted.user || muted("–")],
      ["Access", (it) => (it.mounted.is_read_only ? "read" : "read and write")],
      ["Since", (it) => moment(it.since)],
    ],
    mounts.slice(0, MOUNTS_SHOWN),
    "Nothing is mounted.",
  );
  const rest = mounts.length > MOUNTS_SHOWN && muted(sentence("`onefold fs mounts` lists all"));
  return card(count(mounts.length, "mount"), [list, rest]);
}

/** @param {Delivery[]} deliveries */
function deliveryList(deliveries) {
  const list = table(
    [
      ["Webhook", (delivery) => delivery.webhook],
      ["Bucket", (delivery) => delivery.bucket],
      ["Backlog", (delivery) => whole(delivery.backlog), "number"],
      ["Lag", (delivery) => duration(delivery.lag_seconds), "number"],
      ["Error", (delivery) => delivery.error ?? muted("–"), "text"],
    ],
    deliveries.slice(0, DELIVERIES_SHOWN),
  );
  const rest = deliveries.length > DELIVERIES_SHOWN && muted(sentence("`onefold s3 webhook status` lists more"));
  return card("Notifications", [list, rest]);
}

/**
 * @param {NodeReport[]} nodes
 * @param {Member[]} members
 */
function zonesThatAnswer(nodes, members) {
  const zoneOf = new Map(members.map((member) => [member.node, member.location.zone]));
  const zones = (/** @type {NodeReport[]} */ some) =>
    new Set(some.map(({ node }) => zoneOf.get(node)).filter(Boolean)).size;
  const all = zones(nodes);
  if (all === 0) return "no zones are named";
  const answering = zones(nodes.filter((node) => node.status));
  return answering === all ? `in ${count(all, "zone")}` : `in ${answering} of ${count(all, "zone")}`;
}

/** @param {Place} place */
export function showOverview({ root, signal }) {
  const state = live(signal, 3, async () => {
    const { findings, status, members, mounts, deliveries, waiting_chunks } = await call("call/health", null, signal);
    const { files, nodes } = status;
    const unknown = "no answer";
    return [
      verdict(folded(findings)),
      tiles([
        [
          "Nodes that answer",
          `${nodes.filter((it) => it.status).length} of ${nodes.length}`,
          zonesThatAnswer(nodes, members),
        ],
        [
          "Files",
          files ? whole(files.files) : "–",
          files ? `${bytes(files.file_bytes)} in ${count(files.buckets, "bucket")}` : unknown,
        ],
        capacityTile(status),
        [
          "Under-replicated chunks",
          files ? whole(files.chunks_under_replicated) : "–",
          files ? `of ${whole(files.chunks)}` : unknown,
        ],
      ]),
      files && needsRepair(files) && repairCard(files, waiting_chunks),
      mounts.length > 0 && mountList(mounts),
      deliveries.length > 0 && deliveryList(deliveries),
    ];
  });
  fill(root, heading("Overview"), state.element, historyCharts(null, signal));
}
