// The latest events in the audit logs of all nodes.

import { call } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { moment } from "../lib/format.js";
import { badge, button, card, heading, live, muted, notice, search, table } from "../lib/widgets.js";

const SHOWN_MAX = 200;

/** @type {Record<string, Tone>} */
const TONES = { done: "good", failed: "warn", refused: "bad" };

/** @param {Place} place */
export function showAudit({ root, signal }) {
  const refresh = () => content.refresh();
  const filter = search("Find a user, action or target…", "", signal, refresh);
  const kind = h(
    "select",
    { "aria-label": "Kind of events", onchange: refresh },
    ["Changes", "Refusals"].map((it) => h("option", {}, it)),
  );
  const content = live(signal, 0, async () => {
    const nodes = await call("call/audit.read", kind.value === "Refusals", signal);
    const silent = nodes.filter(([, lines]) => !lines).map(([node]) => node);
    /** @type {(AuditEvent & { node: number })[]} */
    const events = nodes.flatMap(([node, lines]) =>
      (lines ?? [])
        .filter((it) => it.toLowerCase().includes(filter.value.toLowerCase()))
        .map((it) => ({ ...JSON.parse(it), node })),
    );
    const latest = table(
      [
        ["When", (it) => moment(it.time_ms)],
        ["User", (it) => it.user ?? muted("–")],
        ["Action", (it) => it.action],
        [
          "Target",
          ({ target }) => target !== null && (typeof target === "string" ? target : JSON.stringify(target)),
          "text mono",
        ],
        ["Outcome", (it) => [badge(TONES[it.outcome] ?? "plain", it.outcome), " ", it.reason], "text"],
        ["From", (it) => it.from],
        ["Node", (it) => it.node, "number"],
      ],
      events
        .sort((a, b) => a.time_ms - b.time_ms)
        .slice(-SHOWN_MAX)
        .reverse(),
    );
    const scope = "Only the latest events are searched; each node has more in audit/ of its data directory.";
    return [
      silent.length > 0 && notice("warn", `The events of these nodes are missing: ${silent.join(", ")}.`),
      card(null, [latest, h("footer", { class: "muted" }, scope)]),
    ];
  });
  fill(root, heading("Audit log", [], filter, kind, button("Refresh", refresh)), content.element);
}
