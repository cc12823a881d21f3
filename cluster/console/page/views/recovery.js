// Scheduled backups, and the second site.

import { call } from "../lib/api.js";
import { fill } from "../lib/dom.js";
import { bytes, duration, moment } from "../lib/format.js";
import { badge, card, empty, facts, heading, live, sentence, table } from "../lib/widgets.js";

/** @param {BackupSchedule | null} schedule */
function backups(schedule) {
  if (!schedule) return empty(sentence("no backups are scheduled; see `onefold backup schedule --help`"));
  const { last_success: last, last_failure: failure, retention, running_on } = schedule;
  const kept = Object.entries(retention ?? {})
    .filter(([, count]) => count > 0)
    .map(([kind, count]) => `${count} ${kind}`);
  return facts([
    ["Target", [schedule.target, " ", badge("plain", schedule.encrypted ? "encrypted" : "not encrypted")]],
    ["Every", duration(schedule.interval_seconds)],
    ["Kept", kept.join(", ") || "all"],
    [
      "Last backup",
      last
        ? `${moment(last.began)}: stored ${bytes(last.stored_bytes)} in ${duration(last.duration_ms / 1000)}`
        : badge("warn", "none yet"),
    ],
    !!failure && [
      "Last failure",
      [badge(failure.at > (last?.began ?? 0) ? "bad" : "plain", moment(failure.at)), " ", sentence(failure.reason)],
    ],
    ["Next", running_on === null ? moment(schedule.next) : badge("info", `runs on node ${running_on}`)],
  ]);
}

/** @param {Sites} sites */
function standby({ now, following, standbys, is_halted, promotion, problem }) {
  const isStuck = problem !== null && (following?.phase === "following" || following?.phase === "copying");
  const phase = isStuck ? "does not follow" : (following?.phase ?? "");
  const about = facts([
    ["This cluster", following ? ["a standby ", badge(problem ? "warn" : "info", phase)] : "a primary"],
    !!following && ["Its primary", `${following.primary} at ${following.addresses.join(", ")}`],
    !!following && ["Behind by", duration(following.lag_ms / 1000)],
    is_halted && ["Writes", badge("bad", "refused: a standby is too far behind")],
    !!promotion && [promotion.is_planned ? "Switched to" : "Promoted", moment(promotion.at)],
    problem !== null && ["Problem", sentence(problem)],
  ]);
  const followers = table(
    [
      ["Standby", (it) => it.cluster],
      ["Has all up to", (it) => moment(it.holds), "wide"],
      ["Behind by", (it) => duration((now - it.holds) / 1000), "number"],
    ],
    standbys,
    "No standby follows it.",
  );
  return [about, !following && followers];
}

/** @param {Place} place */
export function showRecovery({ root, signal }) {
  fill(
    root,
    heading("Recovery"),
    live(signal, 5, async () => card("Backups", backups(await call("call/backup.schedule", null, signal)))).element,
    live(signal, 5, async () => card("Standby", standby(await call("call/standby.status", null, signal)))).element,
  );
}
