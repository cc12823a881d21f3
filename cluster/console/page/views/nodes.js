// Nodes by zone, their disks, what is busy, and what moves.

import { call, isAdmin, operates } from "../lib/api.js";
import { ask, confirm, copyable } from "../lib/dialog.js";
import { fill, h, href } from "../lib/dom.js";
import { bytes, count, duration, moment, short, whole } from "../lib/format.js";
import {
  actions,
  badge,
  button,
  card,
  empty,
  facts,
  heading,
  link,
  live,
  meter,
  muted,
  sentence,
  table,
  toast,
} from "../lib/widgets.js";
import { historyCharts } from "./history.js";
import { repairCard } from "./repair.js";
import { capacityOf, diskUse, memoryUse, processorUse } from "./resources.js";

/**
 * All that is known of each node.
 * @param {Health} health
 * @param {ClusterEvent[]} happened
 */
function joined({ status, members, groups, failed_disks }, happened) {
  return status.nodes.map((report) => ({
    ...report,
    member: members.find((it) => it.node === report.node),
    lastSign: happened.findLast((it) => it.node === report.node && ["silent", "died", "returned"].includes(it.kind)),
    groups: groups[report.node],
    failedDisks: failed_disks[report.node] ?? 0,
    capacity: capacityOf(report, status.files),
    server: status.files?.servers.find((it) => it.node === report.node),
  }));
}

/** @typedef {ReturnType<typeof joined>[0]} Known */

/** @param {number} node */
const nodeLink = (node) => link(href("node", { node }), `Node ${node}`);

/** @param {Known} node */
function state({ status, member, lastSign }) {
  const name = member?.state ?? "active";
  if (!status) {
    const trouble = lastSign?.kind === "died" ? "dead" : "no answer";
    const since =
      lastSign &&
      lastSign.kind !== "returned" &&
      h("small", { class: "below wraps" }, ` since ${moment(lastSign.time)}`);
    return [badge("bad", name === "active" ? trouble : `${name}, ${trouble}`), since];
  }
  const left = member?.chunks_left ? `, ${count(member.chunks_left, "chunk")} left` : "";
  return badge(name === "active" ? "good" : "warn", name + left);
}

/** @param {Known} node */
function disk({ capacity, failedDisks }) {
  return [diskUse(capacity), failedDisks > 0 && badge("bad", `${count(failedDisks, "disk")} out of service`)];
}

/** @param {Known} node */
function verified({ server }) {
  if (!server?.alive) return muted("not known");
  if (!server.scrub.began) return muted("not yet");
  const { runs, verified_bytes, began, damaged } = server.scrub;
  const text = runs ? `${bytes(verified_bytes)} of ${bytes(server.scrub.bytes)}` : moment(began);
  return [text, " ", damaged > 0 && badge("bad", `${whole(damaged)} damaged`)];
}

/** @param {Redundancy} redundancy */
function storage({ tolerance, classes }) {
  const margin =
    tolerance &&
    facts([
      ["Disks that may fail", whole(tolerance.disks)],
      ["Or nodes", whole(tolerance.nodes)],
      tolerance.racks > 0 && ["Or racks", whole(tolerance.racks)],
      tolerance.zones > 0 && ["Or zones", whole(tolerance.zones)],
    ]);
  const codes = table(
    [
      ["Setting", (it) => it.storage],
      ["Stored as", (it) => it.code ?? "copies"],
      ["Becomes", (it) => (it.target === it.code ? muted("–") : (it.target ?? "copies"))],
      ["Sealed data", (it) => bytes(it.bytes), "number"],
    ],
    classes,
    "No chunk is sealed yet.",
  );
  return card("Redundancy of files", [margin, codes]);
}

/** The latest events that the page shows. */
const EVENTS_SHOWN = 20;

/** The groups and the buckets that it shows. */
const BUSIEST_SHOWN = 10;

/** With more nodes than this, the table of all comes last, and those that need attention have their own. */
const SMALL_CLUSTER = 20;

/** @param {Placement} placement */
function busiestGroups({ groups }) {
  const busiest = groups
    .filter((it) => it.writes_per_second > 0)
    .sort((a, b) => b.writes_per_second - a.writes_per_second)
    .slice(0, BUSIEST_SHOWN);
  const all = table(
    [
      ["Group", (it) => it.name],
      ["Leader", (it) => nodeLink(it.leader)],
      ["Voters", (it) => it.voters.join(", ")],
      ["Writes/s", (it) => whole(it.writes_per_second), "number"],
    ],
    busiest,
  );
  return busiest.length > 0 && card("Busiest groups", all);
}

/** @param {BucketLoad[]} buckets The busiest first. */
function busiestBuckets(buckets) {
  const all = table(
    [
      ["Bucket", (it) => link(href("folder", { bucket: it.name }), it.name)],
      ["Requests/s", (it) => short(it.requests_per_second), "number"],
      ["Received", (it) => `${bytes(it.received_bytes_per_second)}/s`, "number"],
      ["Sent", (it) => `${bytes(it.sent_bytes_per_second)}/s`, "number"],
    ],
    buckets.slice(0, BUSIEST_SHOWN),
  );
  return buckets.length > 0 && card("Busiest buckets", all);
}

/** @param {Placement} placement */
function moves(placement) {
  const all = table(
    [
      ["Group", (it) => it.name],
      ["To", (it) => nodeLink(it.to)],
      ["Why", (it) => it.reason, "text"],
      ["Waits for", (it) => it.waits_for, "text"],
      ["For", (it) => duration(it.elapsed_s), "number"],
    ],
    placement.moves,
  );
  return placement.moves.length > 0 && card("Replicas that move", all);
}

/** @param {ClusterEvent[]} all */
function events(all) {
  const latest = table(
    [
      ["When", (it) => moment(it.time)],
      ["Event", (it) => badge(it.kind === "died" ? "bad" : it.kind === "silent" ? "warn" : "plain", it.kind)],
      ["What", (it) => it.text, "text"],
    ],
    all.slice(-EVENTS_SHOWN).reverse(),
  );
  return all.length > 0 && card("Events", latest);
}

async function invite() {
  const token = await call("call/node.invite", { secs: 3600, nanos: 0 });
  const how = h(
    "p",
    {},
    "Give it to ",
    h("code", {}, "onefold start"),
    " on the new machine, in ",
    h("code", {}, "ONEFOLD_TOKEN"),
    ". It works once, for an hour.",
  );
  await ask("Add a node", [copyable("Token", token), how], null);
}

/** @param {Known} node */
const placeOf = ({ member }) => [member?.location.zone, member?.location.rack].filter(Boolean).join(" / ");

/**
 * @param {Known[]} nodes
 * @param {Placement | null} placement
 */
function nodeTable(nodes, placement) {
  const writes = new Map(placement?.nodes.map((it) => [it.node, whole(it.writes_per_second)]));
  return table(
    [
      ["Node", (it) => [nodeLink(it.node), h("small", { class: "below" }, it.address)]],
      ["State", state],
      ["Zone / rack", (it) => placeOf(it) || muted("–")],
      ["Processor", processorUse],
      ["Memory", memoryUse],
      ["Disk", disk],
      ["Replicas", (it) => (it.server?.alive ? whole(it.server.chunks) : muted("–")), "number"],
      ["Leads", (it) => (it.groups ? `${it.groups.leads} of ${it.groups.holds}` : muted("–")), "number"],
      ["Writes/s", (it) => (it.status && writes.get(it.node)) ?? muted("–"), "number"],
      ["Up for", (it) => (it.status ? duration(it.status.uptime_s) : muted("–")), "number"],
      ["Version", (it) => it.status?.version ?? muted("–")],
    ],
    nodes,
  );
}

/** @param {Place} place */
export function showNodes({ root, signal, me }) {
  const content = live(signal, 3, async () => {
    // A cluster without a controller still has nodes to show.
    const [health, placement, happened, buckets] = await Promise.all([
      call("call/health", null, signal),
      call("call/cluster.placement", null, signal).catch(() => null),
      call("call/cluster.events", null, signal).catch(() => []),
      call("call/cluster.busiest_buckets", null, signal).catch(() => null),
    ]);
    const nodes = joined(health, happened).sort((a, b) => placeOf(a).localeCompare(placeOf(b)));
    const isLarge = nodes.length > SMALL_CLUSTER;
    const troubled = nodes.filter(
      (it) => !it.status || it.failedDisks > 0 || it.server?.is_full || it.member?.state !== "active",
    );
    const verify = () =>
      call("call/node.scrub_files", null).then(() => toast("good", "every node reads and verifies its replicas"));
    return [
      !isLarge && card(null, nodeTable(nodes, placement)),
      isLarge &&
        card(
          `${nodes.filter((it) => it.status).length} of ${nodes.length} nodes answer`,
          troubled.length > 0
            ? nodeTable(troubled, placement)
            : empty("All are active, and no disk is full or out of service."),
        ),
      health.status.files &&
        repairCard(
          health.status.files,
          health.waiting_chunks,
          operates(me) && button("Verify all replicas", verify, "small"),
        ),
      health.redundancy && storage(health.redundancy),
      placement && moves(placement),
      placement && busiestGroups(placement),
      buckets && busiestBuckets(buckets),
      events(happened),
      isLarge && card("All nodes", nodeTable(nodes, placement)),
    ];
  });
  fill(root, heading("Nodes", [], isAdmin(me) && button("Add a node", invite)), content.element);
}

/**
 * @param {Known} known
 * @param {() => unknown} refresh
 */
function upkeep({ node, member }, refresh) {
  const undo = member?.state === "draining";
  const meaning = undo
    ? "It leads and takes chunks again."
    : "It stops leading and its chunks are copied to other nodes. It keeps its votes, and this can be taken back.";
  const verb = undo ? "Stop draining" : "Drain";
  const drain = () =>
    ask(`${verb} node ${node}?`, h("p", {}, meaning), verb, () => call("call/node.drain", { node, undo })).then(
      refresh,
    );
  const remove = () =>
    confirm(
      `Remove node ${node}?`,
      "Its data goes to other nodes; then it leaves permanently.",
      "Remove",
      () => call("call/node.remove", { node, force: false }),
      String(node),
    ).then(refresh);
  return actions(button(verb, drain, "small"), button("Remove", remove, "small danger"));
}

/** @param {ChunkDisk[]} disks */
function diskTable(disks) {
  /** @param {ChunkDisk} disk */
  const room = ({ size_bytes, free_bytes, state }) => {
    const bar = meter(1 - free_bytes / size_bytes, "Share of the disk that is used", state === "full" ? "bad" : "info");
    return h("span", { class: "measured" }, bar, muted(`${bytes(free_bytes)} of ${bytes(size_bytes)} free`));
  };
  return table(
    [
      ["Folder", (it) => it.path, "text"],
      ["State", (it) => badge(it.problem ? "bad" : it.state === "active" ? "good" : "warn", it.state)],
      ["Room", (it) => (it.size_bytes > 0 ? room(it) : it.problem ? sentence(it.problem) : muted("–")), "text"],
      ["Replicas", (it) => whole(it.replicas), "number"],
      ["Damaged", (it) => whole(it.replicas_damaged), "number"],
      ["Errors", (it) => whole(it.errors_total), "number"],
    ],
    disks,
    "It has none, and takes no chunks.",
  );
}

/** @param {Place} place */
export function showNode({ root, query, signal, me }) {
  const id = Number(query.get("node"));
  const content = live(signal, 3, async (refresh) => {
    const health = await call("call/health", Number.isSafeInteger(id) && id > 0 ? id : null, signal);
    const happened = await call("call/cluster.events", null, signal).catch(() => []);
    const node = joined(health, happened).find((it) => it.node === id);
    if (!node) return card(null, empty("The cluster has no such node."));
    const { status, member } = node;
    const about = facts([
      ["State", state(node)],
      node.error !== null && ["Reason", node.error],
      [
        "Place",
        [member?.location.zone, member?.location.rack].filter(Boolean).join(", rack ") ||
          muted("no zone or rack named"),
      ],
      ["Peer port", node.address],
      !!status && ["Client ports", `etcd ${status.etcd}, S3 ${status.s3}, HTTP ${status.http}`],
      !!status && ["Running", `version ${status.version}, for ${duration(status.uptime_s)}`],
      !!status && ["Processor", processorUse(node)],
      !!status && ["Memory", memoryUse(node)],
      ["Disk", disk(node)],
      !!status && [
        "Stored",
        [
          !!node.server?.alive && `${bytes(node.server.used_bytes)} chunks, `,
          `${bytes(status.log_bytes)} log, ${bytes(status.table_bytes)} table`,
        ],
      ],
      ["Replicas verified", verified(node)],
    ]);
    const groups = table(
      [
        ["Group", (it) => health.group_names[it.group] ?? it.group],
        ["Role", (it) => badge(it.role === "leader" ? "info" : it.role === "follower" ? "plain" : "warn", it.role)],
        ["Leader", (it) => (it.leader === null ? badge("bad", "none") : nodeLink(it.leader))],
        ["Term", (it) => whole(it.term), "number"],
        ["Committed", (it) => whole(it.commit), "number"],
        ["To apply", (it) => whole(Math.max(it.commit - it.applied, 0)), "number"],
      ],
      status?.groups ?? [],
      "It holds none, and passes requests on to the nodes that do.",
    );
    return [
      card("Machine", about, operates(me) && upkeep(node, refresh)),
      health.disks && card("Disks", diskTable(health.disks)),
      status && card("Raft groups", groups),
    ];
  });
  fill(root, heading(`Node ${id}`, [["Nodes", href("nodes")]]), content.element, historyCharts(id, signal));
}
