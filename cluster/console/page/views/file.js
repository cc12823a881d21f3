// One file: a look into it, its versions, and links to it.

import { Refusal, call, ifMay, may } from "../lib/api.js";
import { ask, choice, confirm, copyable } from "../lib/dialog.js";
import { fill, h, href } from "../lib/dom.js";
import { asPage, bytes, moment, whole } from "../lib/format.js";
import { address, list, s3 } from "../lib/s3.js";
import {
  actions,
  badge,
  button,
  card,
  empty,
  facts,
  failure,
  heading,
  link,
  live,
  muted,
  notice,
  table,
} from "../lib/widgets.js";
import { placeOf } from "./folder.js";

const KEY_ID = "x-amz-server-side-encryption-aws-kms-key-id";

/** @typedef {{ bucket: string, key: string, versionId: string | null }} Target */

const TEXT_BYTES_MAX = 256 << 10;
const IMAGE_BYTES_MAX = 32 << 20;

/** What the browser shows by itself, and the node sends as such. @type {Record<string, string>} */
const MEDIA = {
  png: "image/png",
  jpg: "image/jpeg",
  jpeg: "image/jpeg",
  gif: "image/gif",
  webp: "image/webp",
  avif: "image/avif",
  svg: "image/svg+xml",
  mp4: "video/mp4",
  webm: "video/webm",
  mp3: "audio/mpeg",
  ogg: "audio/ogg",
  wav: "audio/wav",
};

/**
 * @param {Target} target
 * @param {number} size
 * @param {string} storedType
 * @param {AbortSignal} signal
 * @returns {Promise<Child>}
 */
async function preview(target, size, storedType, signal) {
  if (size === 0) return empty("The file is empty.");
  const ending = target.key.split(".").at(-1)?.toLowerCase();
  const [, as] = Object.entries(MEDIA).find(([known, type]) => known === ending || type === storedType) ?? [];
  if (as?.startsWith("image") && size > IMAGE_BYTES_MAX) return empty("Too large for a preview.");
  if (as) {
    const src = address({ ...target, as });
    const shown = as.startsWith("image")
      ? h("img", { src, alt: "The file" })
      : h(as.startsWith("video") ? "video" : "audio", { src, controls: true, preload: "metadata" });
    shown.onerror = () => shown.replaceWith(empty(`The browser cannot show this as ${as}.`));
    return h("div", { class: "media" }, shown);
  }
  const response = await s3("GET", target, { headers: { range: `bytes=0-${TEXT_BYTES_MAX - 1}` }, signal });
  const isCut = size > TEXT_BYTES_MAX;
  const text = asPage(new Uint8Array(await response.arrayBuffer()), isCut);
  return [h("pre", { tabindex: 0 }, text), isCut && h("footer", { class: "muted" }, "Only the beginning is shown.")];
}

/** @param {Target} target */
async function share({ bucket, key, versionId }) {
  const lasts = choice("The link ends after", "seconds", [
    [3600, "1 hour"],
    [86400, "1 day"],
    [604800, "1 week"],
    [600, "10 minutes"],
  ]);
  const meaning = h(
    "p",
    { class: "muted" },
    "Whoever has it can download this file without signing in, for as long as you may.",
  );
  await ask("Share a link", [lasts, meaning], "Make the link", async (value) => {
    const { path, ends_s } = await call("share", [{ bucket, key, version: versionId }, Number(value("seconds"))]);
    ask(
      "The link",
      [
        copyable("Link", new URL(`.${path}`, location.href).href),
        h("p", { class: "muted" }, `It ends on ${moment(ends_s * 1000)}.`),
      ],
      null,
    );
  });
}

/**
 * @param {Target} target
 * @param {AbortSignal} signal
 * @param {() => void} reload
 */
async function versions({ bucket, key, versionId: shown }, signal, reload) {
  const page = await list({ bucket, prefix: key, hasVersions: true }, signal).catch((error) => {
    // Who may read a file need not be allowed to list its versions.
    if (error instanceof Refusal && error.status === 403) return { entries: [], next: null };
    throw error;
  });
  const all = page.entries.filter((it) => it.key === key && !it.isFolder);
  if (all.every((it) => it.version === "null" && !it.isRemoved)) return null;
  const [mayRestore, mayDestroy] = await may(
    { files: ["PutObject", bucket, key] },
    { files: ["DeleteObjectVersion", bucket, key] },
  );
  const restore = (/** @type {string | null} */ version) => {
    const headers = { "x-amz-copy-source": `/${bucket}/${encodeURIComponent(key)}?versionId=${version}` };
    return s3("PUT", { bucket, key }, { headers }).then(reload);
  };
  const destroy = async (/** @type {string | null} */ versionId) => {
    if (
      await confirm("Delete this version?", "It cannot be brought back.", "Delete", () =>
        s3("DELETE", { bucket, key, versionId }),
      )
    )
      reload();
  };
  return card(
    page.next === key ? `The latest ${whole(all.length)} versions` : "Versions",
    table(
      [
        [
          "Made",
          (it) =>
            it.isRemoved || it.version === shown
              ? moment(it.modified)
              : link(href("file", { bucket, key, version: it.version }), moment(it.modified)),
        ],
        [
          "",
          (it) => [
            it.isLatest && badge("good", "latest"),
            " ",
            it.isRemoved && badge("plain", "deleted"),
            it.version === shown && badge("info", "shown"),
          ],
        ],
        ["Version", (it) => h("code", {}, it.version)],
        ["Size", (it) => !it.isRemoved && bytes(it.bytes), "number"],
        [
          "",
          (it) =>
            actions(
              mayRestore && !it.isLatest && !it.isRemoved && button("Restore", () => restore(it.version), "small"),
              mayDestroy && button("Delete", () => destroy(it.version), "small danger"),
            ),
        ],
      ],
      all,
    ),
  );
}

/** @param {Place} place */
export async function showFile(place) {
  const { root, query, signal } = place;
  const [bucket, key] = [query.get("bucket") ?? "", query.get("key") ?? ""];
  const target = { bucket, key, versionId: query.get("version") };
  const [name, trail] = placeOf(bucket, key);
  const reload = () => (target.versionId ? (location.hash = href("file", { bucket, key })) : showFile(place));
  const history = live(signal, 0, () => versions(target, signal, reload)).element;
  fill(root, heading(name, trail), empty("Loading…"));
  const remove = async () => {
    const isDone = await confirm(`Delete ${name}?`, "A bucket that keeps versions can bring it back.", "Delete", () =>
      s3("DELETE", { bucket, key }),
    );
    if (isDone) location.hash = trail.at(-1)?.[1] ?? "";
  };
  const removal =
    !target.versionId && ifMay({ files: ["DeleteObject", bucket, key] }, button("Delete", remove, "danger"));

  const [outcome] = await Promise.allSettled([s3("HEAD", target, { signal })]);
  if (signal.aborted) return;
  if (outcome.status === "rejected") {
    // The answer to HEAD has no words.
    const error = await s3("GET", target, { headers: { range: "bytes=0-0" }, signal }).then(
      () => outcome.reason,
      (error) => error,
    );
    if (signal.aborted) return;
    if (error.message.includes("encryption-customer-key")) {
      const words = "This file is encrypted with a client's key (SSE-C). Only an S3 client with that key can read it.";
      return void fill(root, heading(name, trail, removal), notice("info", words), history);
    }
    const words = { 403: "you may not read this file", 404: "there is no such file now" }[Number(error.status)];
    return void fill(root, heading(name, trail), failure(words ?? error), history);
  }
  const header = (/** @type {string} */ name) => outcome.value.headers.get(name) ?? "";
  const [size, type] = [Number(header("content-length")), header("onefold-stored-type")];
  const expires = header("x-amz-expiration").match(/expiry-date="([^"]+)"/)?.[1];
  const download = h("a", { class: "button primary", href: address(target), download: true }, "Download");
  fill(
    root,
    heading(
      name,
      trail,
      removal,
      button("Share", () => share(target)),
      download,
    ),
    card(
      null,
      facts([
        ["Size", [bytes(size), size >= 1024 && muted(` (${whole(size)} bytes)`)]],
        ["Modified", moment(Date.parse(header("last-modified")))],
        ["Type", type],
        ["ETag", h("code", {}, header("etag").replaceAll('"', ""))],
        !!target.versionId && ["Version", h("code", {}, target.versionId)],
        !!header("x-amz-server-side-encryption") && ["Encryption", header("x-amz-server-side-encryption")],
        !!header(KEY_ID) && ["Named key", h("code", {}, header(KEY_ID))],
        !!expires && ["Expires", moment(Date.parse(expires))],
      ]),
    ),
    live(signal, 0, async () => card("Preview", await preview(target, size, type, signal))).element,
    history,
  );
}
