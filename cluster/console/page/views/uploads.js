// Files on their way to the cluster. They go on while other views are shown.

import { h, update } from "../lib/dom.js";
import { bytes, count, whole } from "../lib/format.js";
import { s3, upload } from "../lib/s3.js";
import { actions, button, meter, muted, reason } from "../lib/widgets.js";

/** A browser has six connections to a node; the views need the others. */
const AT_ONCE = 3;
const SHOWN_MAX = 20;

/** @typedef {{ bucket: string, key: string, file: File, sent: number, replaces: boolean }} Upload */

/** Says `idle` when the last one has ended. */
export const uploads = new EventTarget();
export const uploadsPanel = h("section", { class: "card uploads", "aria-label": "Uploads", hidden: true });

const fresh = () => ({
  waiting: /** @type {Upload[]} */ ([]),
  running: /** @type {Set<Upload>} */ (new Set()),
  /** Their names are taken. */
  held: /** @type {Upload[]} */ ([]),
  failed: /** @type {[Upload, string][]} */ ([]),
  done: 0,
  doneBytes: 0,
  allBytes: 0,
  stop: new AbortController(),
});
let batch = fresh();
let isDrawDue = false;

/**
 * What was dropped, with what is in its folders.
 * @param {DataTransfer | null} dropped
 * @returns {AsyncGenerator<[string, File]>}
 */
export async function* filesIn(dropped) {
  // It can be read only before the first wait.
  const found = [...(dropped?.items ?? [])].flatMap(
    (it) => /** @type {FileSystemEntry | File | null} */ (it.webkitGetAsEntry() ?? it.getAsFile()) ?? [],
  );
  for (const entry of found) {
    if (entry instanceof File) {
      yield [entry.name, entry];
    } else if (entry.isFile) {
      yield [
        entry.fullPath.slice(1),
        await new Promise((resolve, reject) => /** @type {FileSystemFileEntry} */ (entry).file(resolve, reject)),
      ];
    } else {
      const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader();
      /** @type {() => Promise<FileSystemEntry[]>} */
      const some = () => new Promise((resolve, reject) => reader.readEntries(resolve, reject));
      for (let inside = await some(); inside.length > 0; inside = await some()) found.push(...inside);
    }
  }
}

/**
 * @param {string} bucket
 * @param {string} key
 * @param {File} file
 * @param {boolean} [replaces]
 */
export function enqueue(bucket, key, file, replaces = false) {
  batch.waiting.push({ bucket, key, file, sent: 0, replaces });
  batch.allBytes += file.size;
  if (batch.running.size < AT_ONCE) work(batch);
  drawSoon();
}

export function cancelUploads() {
  batch.stop.abort();
  batch = fresh();
  drawSoon();
}

/** @param {typeof batch} mine */
async function work(mine) {
  for (let next; !mine.stop.signal.aborted && (next = mine.waiting.shift());) {
    const it = next;
    const target = { bucket: it.bucket, key: it.key };
    mine.running.add(it);
    try {
      if (
        !it.replaces &&
        (await s3("HEAD", target).then(
          () => true,
          () => false,
        ))
      ) {
        mine.held.push(it);
        mine.allBytes -= it.file.size;
      } else {
        await upload(target, it.file, (sent) => ((it.sent = sent), drawSoon()), mine.stop.signal);
        mine.done += 1;
        mine.doneBytes += it.file.size;
      }
    } catch (error) {
      mine.failed.push([it, reason(error)]);
      mine.allBytes -= it.file.size;
    }
    mine.running.delete(it);
    drawSoon();
  }
  if (mine.running.size === 0) uploads.dispatchEvent(new Event("idle"));
}

function drawSoon() {
  if (!isDrawDue) requestAnimationFrame(draw);
  isDrawDue = true;
}

function draw() {
  isDrawDue = false;
  const { waiting, running, held, failed, done, doneBytes, allBytes } = batch;
  const left = waiting.length + running.size;
  uploadsPanel.hidden = left + held.length + failed.length + done === 0;
  const sent = [...running].reduce((all, it) => all + it.sent, doneBytes);
  const title =
    left > 0 ? `Uploading: ${whole(done)} of ${count(done + left, "file")}` : `${count(done, "file")} uploaded`;
  const again = (/** @type {Upload[]} */ all, /** @type {boolean} */ replaces) =>
    all.forEach((it) => enqueue(it.bucket, it.key, it.file, replaces || it.replaces));
  const row = (/** @type {Upload} */ it, /** @type {string} */ remark) =>
    h("li", {}, h("bdi", {}, it.key), muted(remark));
  const rows = [
    ...failed.slice(0, SHOWN_MAX).map((it) => row(...it)),
    ...held.slice(0, SHOWN_MAX).map((it) => row(it, "exists already, and was left as it is")),
  ];
  update(
    uploadsPanel,
    h("header", {}, h("h2", { role: "status" }, title), button(left > 0 ? "Cancel" : "Close", cancelUploads, "small")),
    left > 0 &&
      h(
        "div",
        { class: "measured" },
        meter(sent / allBytes, "Uploaded"),
        muted(`${bytes(sent)} of ${bytes(allBytes)}`),
      ),
    rows.length > 0 && h("ul", {}, rows),
    rows.length > 0 &&
      actions(
        failed.length > 0 &&
          button(
            `Try ${count(failed.length, "file")} again`,
            () =>
              again(
                failed.splice(0).map(([it]) => it),
                false,
              ),
            "small",
          ),
        held.length > 0 && button(`Replace ${count(held.length, "file")}`, () => again(held.splice(0), true), "small"),
      ),
  );
}

addEventListener("beforeunload", (event) => batch.running.size > 0 && event.preventDefault());
