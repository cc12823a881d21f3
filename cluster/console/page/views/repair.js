// What is being repaired, and what the rest waits for.

import { h } from "../lib/dom.js";
import { bytes, count, duration, whole } from "../lib/format.js";
import { badge, card, empty, facts, sentence } from "../lib/widgets.js";

/** @param {Usage} files */
export const needsRepair = (files) =>
  files.chunks_under_replicated + files.chunks_unavailable + files.repairs_running + files.moves_running > 0;

/** @param {Usage} files */
function stillToCopy({ missing_bytes, copied_bytes_per_second: rate, repairs_running }) {
  // The rate is that of the last minute, and says nothing about repairs that have not begun.
  const hasPace = rate > 0 && repairs_running > 0;
  return bytes(missing_bytes) + (hasPace ? `, about ${duration(Math.ceil(missing_bytes / rate))}` : "");
}

/**
 * Only the leader of the files knows why chunks wait, so its words are shown, and nothing is guessed from the counts.
 * @param {WaitingChunks} waiting
 */
const cause = ({ chunks, reason }) => h("p", {}, sentence(`${count(chunks, "chunk")}: they ${reason}`));

/**
 * @param {Usage} files
 * @param {WaitingChunks[]} waiting
 * @param {Child[]} offered
 */
export function repairCard(files, waiting, ...offered) {
  if (!needsRepair(files) && files.uneven_bytes === 0)
    return card("Repair", empty("Nothing to repair: no chunk lacks a replica."), offered);
  const isCopying = files.repairs_running + files.moves_running > 0;
  const copies = `${count(files.repairs_running, "replica")} for repair, ${whole(files.moves_running)} for balance`;
  const content = facts([
    ["Under-replicated", `${whole(files.chunks_under_replicated)} of ${count(files.chunks, "chunk")}`],
    waiting.length > 0 && ["Why", waiting.map(cause)],
    files.chunks_unavailable > 0 && ["Without a live replica", badge("bad", count(files.chunks_unavailable, "chunk"))],
    ["Being copied", isCopying ? `${copies}, at ${bytes(files.copied_bytes_per_second)}/s` : "nothing"],
    files.missing_bytes > 0 && ["Still to copy", stillToCopy(files)],
    files.uneven_bytes > 0 && ["To even out the disks", bytes(files.uneven_bytes)],
  ]);
  return card("Repair", content, offered);
}
