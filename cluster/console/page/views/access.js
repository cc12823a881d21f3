// Users, groups and access keys. Who is no administrator sees their own.

import { call, isAdmin } from "../lib/api.js";
import { area, ask, choice, confirm, copyable, input } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { whole } from "../lib/format.js";
import { actions, badge, button, card, heading, live, muted, search, table } from "../lib/widgets.js";

const SHOWN_MAX = 200;

/** @type {[string, string][]} */
const ROLES = [
  ["member", "member: only what is granted"],
  ["client", "client: reads and writes every keyspace"],
  ["reader", "reader: reads everything"],
  ["operator", "operator: looks after nodes; no data"],
  ["admin", "admin: everything"],
];

const nameOf = (/** @type {HolderInfo} */ it) => it.holder.user ?? it.holder.group ?? "";
const words = (/** @type {string} */ text) => text.split(/[\s,]+/).filter(Boolean);

/** @param {AbortSignal} signal */
async function holders(signal) {
  /** @type {HolderInfo[]} */
  const all = [];
  for (;;) {
    const page = await call("call/rights.list", all.at(-1)?.holder ?? null, signal);
    if (page.length === 0) return withNetworkGrants(all, signal);
    all.push(...page);
  }
}

/** @type {(all: HolderInfo[], signal: AbortSignal) => Promise<HolderInfo[]>} */
async function withNetworkGrants(all, signal) {
  const byHolder = new Map(all.map((info) => [JSON.stringify(info.holder), info]));
  let page = await call("call/rights.list_network", null, signal);
  while (page.length > 0) {
    for (const [holder, grants] of page) byHolder.get(JSON.stringify(holder))?.rights.grants.push(...grants);
    page = await call("call/rights.list_network", page.at(-1)?.[0] ?? null, signal);
  }
  return all;
}

function addUser() {
  return ask("New user", [input("Name", "name"), choice("Role", "role", ROLES)], "Add", async (value) => {
    const token = await call("call/user.add", [
      { name: value("name"), role: value("role") },
      { secs: 3600, nanos: 0 },
    ]);
    const how = h(
      "p",
      {},
      "For ",
      h("code", {}, "onefold login"),
      " on the user's machine. It works once, for an hour.",
    );
    if (token) ask(`A token for ${value("name")}`, [copyable("Token", token), how], null);
  });
}

function addGroup() {
  const fields = [input("Name", "name"), input("Users", "users", { required: false }, "Separated by spaces.")];
  return ask("New group", fields, "Add", (value) =>
    call("call/rights.change", [{ group: value("name") }, { join: words(value("users")) }]),
  );
}

/** Sends only the differences: what somebody else has changed meanwhile stays. @param {HolderInfo} info */
function changeRights(info) {
  const { holder, rights, memberships } = info;
  const fields = [
    holder.group !== undefined &&
      input("Users", "users", { required: false, value: memberships.join(" ") }, "Separated by spaces."),
    area("Grants, one a line", "grants", rights.grants.join("\n"), [
      "Such as ",
      h("code", {}, "write:bucket/logs-*"),
      ": read, write or own; a keyspace, bucket or service. Or call:URL and serve:HOST, for services.",
    ]),
    area("Policy", "policy", rights.policy ?? "", "For less than a bucket, in IAM's language. May be empty."),
  ];
  return ask(`Rights of ${nameOf(info)}`, fields, "Save", async (value) => {
    /** @type {(change: string, all: string[], but: string[]) => Promise<unknown>} */
    const apply = async (change, all, but) => {
      const changed = all.filter((word) => !but.includes(word));
      const isOfGrants = change === "grant" || change === "revoke";
      const onNetwork = changed.filter((word) => isOfGrants && /^(call|serve):/.test(word));
      if (isOfGrants && onNetwork.length > 0) await call(`call/rights.${change}_network`, [holder, onNetwork]);
      const some = changed.filter((word) => !onNetwork.includes(word));
      return some.length > 0 && call("call/rights.change", [holder, { [change]: some }]);
    };
    if (value("policy") !== (rights.policy ?? ""))
      await call("call/rights.change", [holder, { policy: value("policy").trim() || null }]);
    await apply("grant", words(value("grants")), rights.grants);
    await apply("revoke", rights.grants, words(value("grants")));
    if (holder.group === undefined) return;
    await apply("join", words(value("users")), memberships);
    await apply("leave", memberships, words(value("users")));
  });
}

/** @param {string[]} users Whom it may be for; the empty name is nobody. */
function addKey(users) {
  const whose = choice(
    "For",
    "user",
    users.map((it) => [it, it || "no user: all files, and nothing else"]),
  );
  const meaning = h(
    "p",
    { class: "muted" },
    "A user's key works at S3, and signs in to the console with all the user's rights.",
  );
  return ask("New access key", [whose, meaning], "Create", async (value) => {
    const wanted = { loopback_only: false };
    const key = await (value("user")
      ? call("call/s3.user_key_create", [value("user"), wanted])
      : call("call/s3.key_create", wanted));
    ask(
      "The new access key",
      [
        copyable("Access key", key.access_key),
        copyable("Secret key", key.secret_key),
        h("p", {}, "The secret is not shown again."),
      ],
      null,
    );
  });
}

/** @param {Place} place */
export function showAccess({ root, signal, me }) {
  const mayChange = isAdmin(me);
  const filter = search("Find a name…", "", signal, () => content.refresh());
  const content = live(signal, 0, async (refresh) => {
    const [all, keys] = await Promise.all([holders(signal), call("call/s3.key_list", null, signal)]);
    const users = all.filter((it) => it.holder.user !== undefined);
    const owners = new Map(users.flatMap((it) => it.access_keys.map((key) => [key, nameOf(it)])));
    const adding = (/** @type {string} */ label, /** @type {() => Promise<boolean>} */ add) =>
      button(label, () => add().then(refresh), "small");

    /**
     * @template R
     * @param {Parameters<typeof table<R>>[0]} columns
     * @param {R[]} rows
     * @param {(row: R) => string} text
     */
    function found(columns, rows, text) {
      const fitting = rows.filter((it) => text(it).toLowerCase().includes(filter.value.toLowerCase()));
      const rest =
        fitting.length > SHOWN_MAX &&
        h("footer", { class: "muted" }, `${SHOWN_MAX} of ${whole(fitting.length)}; find others by name.`);
      return [table(columns, fitting.slice(0, SHOWN_MAX)), rest];
    }

    /** @param {HolderInfo} it */
    function offered(it) {
      const remove = () =>
        it.role
          ? confirm(
              `Remove ${nameOf(it)}?`,
              "The user's logins, sessions, shared links and access keys end at once.",
              "Remove",
              () => call("call/user.remove", nameOf(it)),
            )
          : confirm(`Remove ${nameOf(it)}?`, "Its users lose what the group gave them.", "Remove", () =>
              call("call/group.remove", nameOf(it)),
            );
      return (
        mayChange &&
        actions(
          button("Rights", () => changeRights(it).then(refresh), "small"),
          button("Remove", () => remove().then(refresh), "small danger"),
        )
      );
    }

    const rights = (/** @type {HolderInfo} */ it) =>
      h(
        "span",
        { class: "chips" },
        it.rights.grants.map((grant) => h("code", {}, grant)),
        it.rights.policy !== null && badge("plain", "policy"),
      );
    const removeKey = (/** @type {string} */ key) =>
      confirm(`Remove ${key}?`, "Programs, sessions and links that use it stop working.", "Remove", () =>
        call("call/s3.key_remove", key),
      ).then(refresh);
    const memberships = (/** @type {HolderInfo} */ it) => it.memberships.join(", ");
    return [
      card(
        "Users",
        found(
          [
            ["User", nameOf],
            ["Role", (it) => badge(it.role === "admin" ? "info" : "plain", it.role ?? "")],
            ["Groups", memberships, "text"],
            ["Grants", rights, "text"],
            ["", offered],
          ],
          users,
          nameOf,
        ),
        mayChange && adding("New user", addUser),
      ),
      card(
        "Groups",
        found(
          [
            ["Group", nameOf],
            ["Users", memberships, "text"],
            ["Grants", rights, "text"],
            ["", offered],
          ],
          all.filter((it) => it.holder.group !== undefined),
          nameOf,
        ),
        mayChange && adding("New group", addGroup),
      ),
      card(
        "Access keys",
        found(
          [
            ["Access key", (it) => h("code", {}, it.access_key)],
            ["User", (it) => owners.get(it.access_key) ?? muted("none")],
            [
              "Limits",
              (it) =>
                h(
                  "span",
                  { class: "chips" },
                  it.policy !== null && badge("plain", "policy"),
                  it.loopback_only && badge("plain", "loopback only"),
                ),
            ],
            ["", (it) => actions(button("Remove", () => removeKey(it.access_key), "small danger"))],
          ],
          keys,
          (it) => `${it.access_key} ${owners.get(it.access_key) ?? ""}`,
        ),
        adding("New access key", () => addKey(mayChange ? [...users.map(nameOf), ""] : [me.name])),
      ),
    ];
  });
  fill(root, heading("Access", [], filter), content.element);
}
