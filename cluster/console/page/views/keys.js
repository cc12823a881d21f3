// Keyspaces, their keys, and changes as they happen.

import { Refusal, call, ifMay, may } from "../lib/api.js";
import { area, ask, confirm, input } from "../lib/dialog.js";
import { fill, h, href, update, visible } from "../lib/dom.js";
import { asLine, asPage, asText, bytes, fromBase64, toBase64, whole } from "../lib/format.js";
import { longList } from "../lib/list.js";
import {
  actions,
  badge,
  button,
  card,
  facts,
  failure,
  heading,
  link,
  live,
  muted,
  search,
  table,
} from "../lib/widgets.js";

const EVENTS_SHOWN_MAX = 200;

const keyOf = (/** @type {KeyRecord} */ it) => asLine(fromBase64(it.key));
const glimpse = (/** @type {KeyRecord} */ it) =>
  h("bdi", { class: "muted" }, asLine(fromBase64(it.value), true).replace(/\s*\n\s*/g, " "));

/** @param {Place} place */
export function showKeyspaces({ root, signal }) {
  // Each listing asks all nodes. The default keyspace has an endpoint on each.
  let nodes = 0;
  const pause = () => Math.max(5, nodes / 2);
  const content = live(signal, pause, async (refresh) => {
    const all = await call("call/keyspace.list", null, signal);
    const mayDelete = await may(...all.map((it) => /** @type {Question} */ ({ keyspace: ["delete", it.name] })));
    nodes = Math.max(0, ...all.map((it) => it.endpoints.length));
    const remove = (/** @type {string} */ name) =>
      confirm(
        `Delete the keyspace ${name}?`,
        "All its keys and their history are lost.",
        "Delete",
        () => call("call/keyspace.delete", name),
        name,
      ).then(refresh);
    return card(
      null,
      table(
        [
          ["Keyspace", (it) => link(href("keys", { keyspace: it.name }), it.name)],
          [
            "State",
            (it) =>
              it.state !== "active"
                ? badge("warn", it.state)
                : it.leader === null
                  ? badge("bad", "no leader")
                  : it.usage?.is_full
                    ? badge("bad", "full")
                    : badge("good", "active"),
          ],
          ["Keys", (it) => it.usage && whole(it.usage.keys), "number"],
          [
            "Size",
            ({ usage }) =>
              usage && [
                bytes(usage.live_bytes + usage.history_bytes),
                usage.quota_bytes > 0 && muted(` of ${bytes(usage.quota_bytes)}`),
              ],
            "number",
          ],
          ["Revision", (it) => it.usage && whole(it.usage.revision), "number"],
          ["Nodes", (it) => it.members.map((node) => (node === it.leader ? `${node} (leads)` : node)).join(", ")],
          [
            "",
            (it) =>
              it.name !== "default" &&
              mayDelete[all.indexOf(it)] &&
              actions(button("Delete", () => remove(it.name), "small danger")),
          ],
        ],
        all,
        "There is no keyspace that you may see.",
      ),
    );
  });
  const name = () => input("Name", "name", {}, "Lower-case letters, digits and hyphens.");
  const create = () =>
    ask("New keyspace", name(), "Create", (value) =>
      call("call/keyspace.create", { name: value("name"), limits: {} }),
    ).then(content.refresh);
  fill(
    root,
    heading("Key-value", [], ifMay("new_keyspace", button("New keyspace", create, "primary"))),
    content.element,
  );
}

/**
 * Shows a key, and steps back through what it was.
 * @param {string} keyspace
 * @param {string} key In base64.
 * @param {() => void} onChange
 */
async function inspect(keyspace, key, onChange) {
  const latest = await call("kv/get", { keyspace, key });
  if (!latest) throw new Error("the key does not exist any more");
  const [mayWrite] = await may({ keyspace: ["write", keyspace] });
  const [name, { revision }] = [keyOf(latest), latest];
  const shown = h("div", { class: "stack" });
  const after = (/** @type {boolean} */ isDone) => isDone && (shown.closest("dialog")?.close(), onChange());
  const text = asText(fromBase64(latest.value));
  // A text field would change line ends, and hide the rest.
  const isEditable = text !== null && visible(text, true) === text;
  const edit = () =>
    ask(`Change ${name}`, area("Value", "value", text ?? ""), "Save", (value) =>
      call("kv/put", { keyspace, key, revision, value: toBase64(value("value")) }),
    ).then(after);
  const remove = () =>
    confirm(`Delete ${name}?`, "Its history stays until that is compacted.", "Delete", () =>
      call("kv/delete", { keyspace, key, revision }),
    ).then(after);

  /**
   * @param {KeyRecord} record
   * @param {unknown} [trouble]
   */
  function show(record, trouble) {
    const before = () =>
      call("kv/get", { keyspace, key, revision: record.revision - 1 }).then(
        (it) => it && show(it),
        (error) => show(record, error),
      );
    update(
      shown,
      h("pre", { tabindex: 0 }, asPage(fromBase64(record.value))),
      facts([
        ["Size", bytes(record.bytes)],
        ["Version", `${whole(record.version)}, written at revision ${whole(record.revision)}`],
        ["Created", `at revision ${whole(record.created)}`],
        record.lease !== null && ["Lease", h("code", {}, record.lease)],
      ]),
      h(
        "div",
        { class: "beside" },
        record.version > 1 && button("The version before", before, "small"),
        record === latest
          ? mayWrite && [isEditable && button("Change", edit, "small"), button("Delete", remove, "small danger")]
          : button("The latest", () => latest && show(latest), "small"),
      ),
      trouble !== undefined && failure(trouble),
    );
  }
  show(latest);
  await ask(name, shown, null);
}

/**
 * Shows the changes below a prefix until `signal` ends.
 * @param {KeyAsked} asked
 * @param {HTMLElement} into
 * @param {AbortSignal} signal
 */
async function watch(asked, into, signal) {
  /** @type {KeyRecord[]} */
  let events = [];
  let revision = 0;
  const show = (/** @type {unknown} */ trouble) =>
    update(
      into,
      card("Changes, the latest first", [
        trouble !== undefined && failure(trouble),
        table(
          [
            ["Key", (it) => h("bdi", {}, keyOf(it)), "text mono"],
            ["Change", (it) => (it.is_deleted ? badge("warn", "delete") : badge("info", "put"))],
            ["Revision", (it) => whole(it.revision)],
            ["Value", glimpse, "text mono"],
          ],
          events,
          "Watching. Nothing has changed yet.",
        ),
      ]),
    );
  while (!signal.aborted) {
    try {
      revision ||= (await call("kv/list", asked, signal)).revision + 1;
      show(undefined);
      const batch = await call("kv/watch", { ...asked, revision }, signal);
      revision = batch.next;
      events = [...batch.events.reverse(), ...events].slice(0, EVENTS_SHOWN_MAX);
      show(undefined);
      await new Promise((resolve) => setTimeout(resolve, 250));
    } catch (error) {
      if (signal.aborted) return;
      show(error);
      if (!(error instanceof Refusal && [0, 503].includes(error.status))) return;
      await new Promise((resolve) => setTimeout(resolve, 2000));
    }
  }
}

/** @param {Place} place */
export function showKeys({ root, query, signal }) {
  const keyspace = query.get("keyspace") ?? "default";
  const rows = longList({
    kind: "keys",
    label: "Keys",
    signal,
    columns: [
      [
        "Key",
        (/** @type {KeyRecord} */ it) => button(keyOf(it), () => inspect(keyspace, it.key, reload), "plain"),
        "mono",
      ],
      ["Value", glimpse, "wide mono"],
      ["Size", (it) => bytes(it.bytes), "number"],
      ["Revision", (it) => muted(whole(it.revision)), "number wide"],
    ],
  });
  const filter = search("Keys that begin with…", query.get("begins") ?? "", signal, (begins) => {
    history.replaceState(null, "", href("keys", { keyspace, begins }));
    reload();
    rewatch();
  });
  const watches = h("input", { type: "checkbox", onchange: rewatch });
  const changes = h("div", { class: "stack changes" });
  let watching = new AbortController();
  signal.addEventListener("abort", () => watching.abort());

  const wanted = () => ({ keyspace, key: toBase64(filter.value) });

  function reload() {
    const asked = wanted();
    rows.load(
      async (from, signal) => {
        const { records, next } = await call("kv/list", { ...asked, from }, signal);
        return { rows: records, next };
      },
      filter.value ? "No key begins so." : "There are no keys.",
    );
  }

  function rewatch() {
    watching.abort();
    watching = new AbortController();
    fill(changes);
    if (watches.checked) watch(wanted(), changes, watching.signal);
  }

  const create = () =>
    ask("New key", [input("Key", "key", { value: filter.value }), area("Value", "value", "")], "Create", (value) =>
      call("kv/put", { keyspace, key: toBase64(value("key")), value: toBase64(value("value")) }).then(reload),
    );
  root.classList.add("tall");
  fill(
    root,
    heading(
      keyspace,
      [["Key-value", href("keyspaces")]],
      ifMay({ keyspace: ["write", keyspace] }, button("New key", create, "primary")),
    ),
    h(
      "section",
      { class: "card" },
      h("div", { class: "toolbar" }, filter, h("label", {}, watches, "Watch"), button("Refresh", reload)),
      rows.element,
    ),
    changes,
  );
  reload();
}
