// Services: who runs each, and how far its backup is behind.

import { call, ifMay, may } from "../lib/api.js";
import { ask, confirm } from "../lib/dialog.js";
import { fill, h, href } from "../lib/dom.js";
import { bytes, clock, count, moment, whole } from "../lib/format.js";
import {
  badge,
  button,
  card,
  empty,
  facts,
  heading,
  link,
  live,
  muted,
  notice,
  sentence,
  table,
  tiles,
} from "../lib/widgets.js";

/** @type {Record<string, Tone>} */
const TONES = { protected: "good", unavailable: "bad" };

const state = (/** @type {Service} */ it) => badge(TONES[it.state] ?? "warn", it.state);
const backup = (/** @type {Service} */ it) => (it.backup === null ? muted("none") : `Node ${it.backup}`);
const lag = (/** @type {Service} */ it) => (it.running ? bytes(it.running.lag_bytes) : muted("–"));

/** @param {Place} place */
export function showServices({ root, signal }) {
  const content = live(signal, 3, async () =>
    card(
      null,
      table(
        [
          ["Service", (it) => link(href("service", { name: it.name }), it.name)],
          ["State", state],
          ["Primary", (it) => `Node ${it.primary}`],
          ["Backup", backup],
          ["Lag", lag, "number"],
          ["Mode", (it) => it.mode, "wide"],
          ["Port", (it) => it.port, "number wide"],
          ["Memory", (it) => it.running && bytes(it.running.memory_bytes), "number wide"],
          ["Connections", (it) => it.running && whole(it.running.connections), "number wide"],
        ],
        await call("call/service.list", null, signal),
        ["No services here. ", h("code", {}, "onefold service deploy"), " starts one."],
      ),
    ),
  );
  fill(root, heading("Services"), content.element);
}

/** @param {Place} place */
export function showService({ root, query, signal }) {
  const name = query.get("name") ?? "";
  const content = live(signal, 3, async () => {
    const service = (await call("call/service.list", null, signal)).find((it) => it.name === name);
    if (!service) return card(null, empty("There is no such service."));
    const { running } = service;
    return [
      service.problem !== null && notice("warn", sentence(service.problem)),
      tiles([
        ["State", state(service), `in mode ${service.mode}`],
        ["Primary", `Node ${service.primary}`, running && count(running.fail_overs, "fail-over")],
        ["Backup", backup(service)],
        ["Lag", lag(service), running && `after ${count(running.position, "event")}`],
      ]),
      card(
        "Service",
        facts([
          [
            "Reached at",
            service.endpoints.map((it) => h("div", {}, it.address, it.problem !== null && muted(` ${it.problem}`))),
          ],
          ["Module", h("code", {}, service.module)],
          ["Deployed", moment(service.deployed)],
          !!running && [
            "Now",
            `${bytes(running.memory_bytes)} of memory, ${count(running.connections, "connection")}, ${count(running.faults, "fault")}`,
          ],
          !!running?.snapshot && ["Last snapshot", moment(running.snapshot)],
        ]),
      ),
    ];
  });
  const log = live(signal, 3, async () => {
    const [mayRead] = await may({ service: ["read", name] });
    if (!mayRead) return null;
    const lines = await call("call/service.log", name, signal);
    const text = lines
      .reverse()
      .map((it) => `${clock(it.time)}  ${it.text}`)
      .join("\n");
    return card("Log, the latest first", text ? h("pre", { tabindex: 0 }, text) : empty("It has written nothing."));
  });
  const move = () =>
    ask(`Move ${name}?`, h("p", {}, "Its backup becomes the primary. No request is lost."), "Move", () =>
      call("call/service.move", name),
    ).then(content.refresh);
  const remove = async () => {
    if (
      await confirm(
        `Remove ${name}?`,
        "Its whole state is lost.",
        "Remove",
        () => call("call/service.remove", name),
        name,
      )
    )
      location.hash = href("services");
  };
  fill(
    root,
    heading(
      name,
      [["Services", href("services")]],
      ifMay({ service: ["delete", name] }, button("Remove", remove, "danger")),
      ifMay({ service: ["operate", name] }, button("Move", move)),
    ),
    content.element,
    log.element,
  );
}
