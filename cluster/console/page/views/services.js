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

const state = (/** @type {DetailedService} */ service) =>
  service.program?.failure ? badge("bad", "failed") : badge(TONES[service.state] ?? "warn", service.state);
const backup = (/** @type {Service} */ it) => (it.backup === null ? muted("none") : `Node ${it.backup}`);
const lag = (/** @type {Service} */ it) => (it.running ? bytes(it.running.lag_bytes) : muted("–"));

/** @type {(signal: AbortSignal) => Promise<DetailedService[]>} */
async function services(signal) {
  const [all, details] = await Promise.all([
    call("call/service.list", null, signal),
    call("call/service.details", null, signal),
  ]);
  return all.map((service) => ({ ...service, ...details[service.name] }));
}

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
          ["Kind", (service) => service.kind],
          ["Mode", (it) => it.mode],
          ["Port", (it) => it.port, "number"],
          ["Memory", (it) => it.running && bytes(it.running.memory_bytes), "number"],
          ["Connections", (it) => it.running && whole(it.running.connections), "number"],
        ],
        await services(signal),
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
    const service = (await services(signal)).find((it) => it.name === name);
    if (!service) return card(null, empty("There is no such service."));
    const { running, program, hosts = [], nodes_without_certificate: uncertified = [] } = service;
    const [mayRestart] = program?.failure ? await may({ service: ["write", name] }) : [false];
    return [
      service.problem !== null && notice("warn", sentence(service.problem)),
      mayRestart && button("Restart", restart),
      uncertified.map((node) => notice("warn", `The certificate of node ${node} lacks one of its host names.`)),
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
          hosts.length > 0 && ["Host names", hosts.join(", ")],
          ["Kind", service.kind],
          ["Module", h("code", {}, service.module)],
          ["Deployed", moment(service.deployed)],
          !!running && [
            "Now",
            `${bytes(running.memory_bytes)} of memory, ${count(running.connections, "connection")}, ${count(running.faults, "fault")}`,
          ],
          !!program && service.kind === "events" && ["Waiting asynchronous writes", whole(program.waiting_orders)],
          !!program && service.kind !== "events" && ["Scratch files", bytes(program.scratch_bytes)],
          !!program && service.kind !== "events" && ["Open calls", whole(program.open_calls)],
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
  /** @type {() => Promise<unknown>} */
  const restart = () =>
    ask(`Restart ${name}?`, h("p", {}, "Its program starts anew, with its scratch files."), "Restart", () =>
      call("call/service.restart", name),
    ).then(content.refresh);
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
