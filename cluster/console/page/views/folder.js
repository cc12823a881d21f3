// What is in a folder.

import { call, ifMay, may } from "../lib/api.js";
import { ask, confirm, input } from "../lib/dialog.js";
import { fill, h, href } from "../lib/dom.js";
import { bytes, count, moment } from "../lib/format.js";
import { longList } from "../lib/list.js";
import { list, remove, s3 } from "../lib/s3.js";
import { badge, button, heading, icon, muted, reason, search, toast } from "../lib/widgets.js";
import { enqueue, filesIn, uploads } from "./uploads.js";

/** @typedef {import("../lib/s3.js").Entry} Entry */

/** Stands for the files of a folder in a question about rights. */
const ANY_NAME = "*";

/**
 * The name of a file or folder, and the way to it.
 * @param {string} bucket
 * @param {string} key
 * @returns {[string, [string, string][]]}
 */
export function placeOf(bucket, key) {
  /** @type {[string, string][]} */
  const trail = [
    ["Files", href("buckets")],
    [bucket, href("folder", { bucket })],
  ];
  let prefix = "";
  for (const part of key.match(/[^/]*\/|[^/]+$/g) ?? []) {
    prefix += part;
    trail.push([part.replace(/(?<=.)\/$/s, ""), href("folder", { bucket, prefix })]);
  }
  return [trail.pop()?.[0] ?? "", trail];
}

/**
 * @param {string} bucket
 * @param {Entry[]} entries
 * @param {(removed: number) => void} onProgress Throws to stop.
 */
async function removeAll(bucket, entries, onProgress) {
  let removed = 0;
  const removeSome = async (/** @type {Entry[]} */ some) => {
    onProgress(removed);
    await remove(
      bucket,
      some.map((it) => it.key),
    );
    removed += some.length;
  };
  const files = entries.filter((it) => !it.isFolder);
  while (files.length > 0) await removeSome(files.splice(0, 1000));
  for (const { key: prefix } of entries.filter((it) => it.isFolder)) {
    /** @type {string | null} */
    let from = null;
    do {
      /** @type {Awaited<ReturnType<typeof list>>} */
      const page = await list({ bucket, prefix, from, isFlat: true });
      await removeSome(page.entries);
      from = page.next;
    } while (from !== null);
  }
}

/** @param {Place} place */
export function showFolder({ root, query, signal, me }) {
  const [bucket, prefix] = [query.get("bucket") ?? "", query.get("prefix") ?? ""];
  /** @type {Set<Entry>} */
  const chosen = new Set();
  let mayDelete = false;
  const nameOf = (/** @type {Entry} */ it) => it.key.slice(prefix.length);

  /** @param {Entry} entry */
  function tick(entry) {
    const onchange = () => (chosen.delete(entry) || chosen.add(entry), showChosen());
    return (
      mayDelete &&
      !entry.isRemoved &&
      h("input", { type: "checkbox", checked: chosen.has(entry), "aria-label": `Select ${nameOf(entry)}`, onchange })
    );
  }

  /** @param {Entry} entry */
  function name(entry) {
    const to = entry.isFolder
      ? href("folder", { bucket, prefix: entry.key })
      : href("file", { bucket, key: entry.key });
    return h(
      "a",
      { href: to, title: nameOf(entry) },
      icon(entry.isFolder ? "folder" : "file"),
      h("bdi", {}, nameOf(entry)),
    );
  }

  const rows = longList({
    kind: "files",
    label: "Files and folders",
    signal,
    columns: [
      ["", tick],
      ["Name", name],
      ["Size", (it) => (it.isRemoved ? badge("plain", "deleted") : !it.isFolder && bytes(it.bytes)), "number"],
      ["Modified", (it) => !it.isFolder && muted(moment(it.modified)), "number wide"],
    ],
  });
  const filter = search("Names that begin with…", query.get("begins") ?? "", signal, (begins) => {
    history.replaceState(null, "", href("folder", { bucket, prefix, begins }));
    reload();
  });
  const withRemoved = h("input", { type: "checkbox", onchange: reload });
  const totals = muted();
  const removal = button("", removeChosen, "danger");

  function showChosen() {
    fill(removal, `Delete ${count(chosen.size, "item")}`).hidden = chosen.size === 0;
  }

  function reload() {
    chosen.clear();
    showChosen();
    const asked = { bucket, prefix: prefix + filter.value, hasVersions: withRemoved.checked };
    rows.load(
      async (from, signal) => {
        const [{ entries, next }, allowed] = await Promise.all([
          list({ ...asked, from }, signal),
          may({ files: ["DeleteObject", bucket, prefix + ANY_NAME] }),
        ]);
        [mayDelete] = allowed;
        return { rows: entries.filter((it) => it.isLatest && it.key !== prefix), next };
      },
      filter.value ? "No name begins so." : "Nothing here. If you may upload, drop files or folders on this page.",
    );
    if (me.role === null) return;
    call("call/files.totals", `/${bucket}/${prefix}`, signal).then(
      (all) => fill(totals, `${count(all.files, "file")}, ${bytes(all.bytes)}`),
      () => fill(totals),
    );
  }

  async function removeChosen() {
    const entries = [...chosen];
    const what = entries.length === 1 ? nameOf(entries[0]) : count(entries.length, "item");
    const progress = h("span");
    const scope = entries.some((it) => it.isFolder) ? "Folders go with all that is in them. " : "";
    let hasBegun = false;
    await confirm(
      `Delete ${what}?`,
      [scope, "A bucket that keeps versions can bring them back. ", progress],
      "Delete",
      () =>
        removeAll(bucket, entries, (removed) => {
          if (!progress.isConnected) throw new Error("cancelled");
          hasBegun = true;
          fill(progress, removed > 0 && `${count(removed, "file")} deleted so far.`);
        }),
    );
    if (hasBegun) reload();
  }

  const newFolder = () =>
    ask("New folder", input("Name", "name"), "Create", (value) =>
      s3("PUT", { bucket, key: `${prefix}${value("name")}/` }).then(reload),
    );
  const picker = h("input", { type: "file", multiple: true, hidden: true });
  picker.onchange = () => {
    for (const file of picker.files ?? []) enqueue(bucket, prefix + file.name, file);
    picker.value = "";
  };
  root.ondragover = () => root.classList.add("dropping");
  root.ondragleave = () => root.classList.remove("dropping");
  root.ondrop = async (/** @type {DragEvent} */ event) => {
    root.classList.remove("dropping");
    try {
      for await (const [path, file] of filesIn(event.dataTransfer)) enqueue(bucket, prefix + path, file);
    } catch (error) {
      toast("bad", `not all that was dropped can be read: ${reason(error)}`);
    }
  };
  uploads.addEventListener("idle", reload, { signal });

  const settings = h("a", { class: "button", href: href("lifecycle", { bucket }) }, "Settings");
  root.classList.add("tall");
  fill(
    root,
    heading(
      ...placeOf(bucket, prefix),
      ifMay({ files: ["GetLifecycleConfiguration", bucket, null] }, settings),
      ifMay(
        { files: ["PutObject", bucket, prefix + ANY_NAME] },
        button("New folder", newFolder),
        button("Upload", () => picker.click(), "primary"),
      ),
      picker,
    ),
    h(
      "section",
      { class: "card" },
      h("div", { class: "toolbar" }, filter, h("label", {}, withRemoved, "Show deleted"), totals, removal),
      rows.element,
    ),
  );
  reload();
}
