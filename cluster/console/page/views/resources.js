// How much of its processor, memory and disks a node uses, and the capacity of all nodes.

import { h } from "../lib/dom.js";
import { bytes, count, short } from "../lib/format.js";
import { meter, muted } from "../lib/widgets.js";

/**
 * @param {number} share
 * @param {string} label
 * @param {string} text
 * @param {Tone} [tone]
 */
const gauge = (share, label, text, tone) => h("span", { class: "gauge" }, text, meter(share, label, tone));

/**
 * Older nodes tell nothing of their processor, and no node knows its use in its first seconds.
 * @param {NodeReport} node
 */
export function processorUse({ processor }) {
  if (!processor) return muted("–");
  const cores = count(processor.cores, "core");
  if (processor.used_millicores === null) return cores;
  const share = Math.min(processor.used_millicores / 1000 / processor.cores, 1);
  return gauge(share, "Share of its cores that is used", `${short(Math.round(100 * share))}% of ${cores}`);
}

/** @param {NodeReport} node */
export function memoryUse({ memory }) {
  if (!memory || memory.resident_bytes === null) return muted("–");
  const { resident_bytes: used, budget_bytes: budget } = memory;
  const tone = used > budget ? "warn" : "info";
  return gauge(used / budget, "Share of its memory budget that is used", `${bytes(used)} of ${bytes(budget)}`, tone);
}

/**
 * What a node stores, and that plus what is free for it. What other programs keep on its disks is in neither.
 * @param {NodeReport} node
 * @param {Usage | null} files
 * @returns {{ used: number, total: number, isFull: boolean } | null} Null unless its figures are current.
 */
export function capacityOf({ node, status }, files) {
  const server = files?.servers.find((server) => server.node === node);
  if (!status || !server?.alive) return null;
  const used = server.used_bytes + status.log_bytes + status.table_bytes;
  return { used, total: used + server.free_bytes, isFull: server.is_full };
}

/** @param {ReturnType<typeof capacityOf>} capacity */
export function diskUse(capacity) {
  if (!capacity) return muted("–");
  const { used, total, isFull } = capacity;
  const text = `${bytes(used)} of ${bytes(total)}${isFull ? ", full" : ""}`;
  return gauge(used / total, "Share of its capacity that is used", text, isFull ? "bad" : "info");
}

/**
 * @param {Health["status"]} status
 * @returns {[label: string, value: Child, detail: Child]}
 */
export function capacityTile({ nodes, files }) {
  const counted = nodes.flatMap((node) => {
    const capacity = capacityOf(node, files);
    return capacity ? [{ ...capacity, host: node.address.replace(/:\d+$/, "") }] : [];
  });
  if (counted.length === 0) return ["Capacity used", "–", "no answer"];
  const used = counted.reduce((sum, node) => sum + node.used, 0);
  const total = counted.reduce((sum, node) => sum + node.total, 0);
  const shareMachine = new Set(counted.map((node) => node.host)).size < counted.length;
  const detail = [
    `of ${bytes(total)}`,
    counted.length < nodes.length && ` on ${counted.length} of ${nodes.length} nodes`,
    shareMachine && "; nodes that share a disk each count it",
    meter(used / total, "Share of the capacity that is used"),
  ];
  return ["Capacity used", bytes(used), detail];
}
