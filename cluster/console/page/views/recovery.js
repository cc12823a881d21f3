// Scheduled backups, and the second site.

import { call } from "../lib/api.js";
import { fill } from "../lib/dom.js";
import { bytes, count, duration, moment, whole } from "../lib/format.js";
import { badge, card, empty, facts, heading, live, muted, sentence, table } from "../lib/widgets.js";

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

/** @param {BackupList} list */
function backupList({ count: all, newest }) {
  if (all === 0) return null;
  /** @typedef {BackupList["newest"][number]} Backup */
  const ifWhole = (/** @type {(backup: Backup) => string} */ show) => (/** @type {Backup} */ backup) =>
    backup.problem === null ? show(backup) : muted("–");
  const rows = table(
    [
      [
        "Backup",
        (backup) => [backup.name, backup.problem !== null && [" ", badge("bad", "unreadable"), " ", backup.problem]],
        "text",
      ],
      ["Taken", ifWhole((backup) => moment(backup.taken))],
      ["Files", ifWhole((backup) => whole(backup.files)), "number"],
      ["Size", ifWhole((backup) => bytes(backup.bytes)), "number"],
      ["Added", ifWhole((backup) => bytes(backup.stored_bytes)), "number"],
    ],
    newest,
  );
  const rest = all > newest.length && empty(sentence("`onefold backup list` lists all"));
  return card(`${count(all, "backup")} in the target`, [rows, rest]);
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
      ["Has all up to", (it) => moment(it.holds)],
      ["Behind by", (it) => duration((now - it.holds) / 1000), "number"],
    ],
    standbys,
    "No standby follows it.",
  );
  return [about, !following && followers];
}

/** @param {Place} place */
export function showRecovery({ root, signal }) {
  // Listing reads the target, so it is done again only when the schedule tells of a change.
  const list = live(signal, 0, async () => backupList(await call("call/backup.list", null, signal)));
  let listedAt = "";
  const scheduled = live(signal, 5, async () => {
    const schedule = await call("call/backup.schedule", null, signal);
    const state = JSON.stringify([schedule?.target, schedule?.last_success?.backup, schedule?.running_on]);
    if (listedAt && listedAt !== state) list.refresh();
    listedAt = state;
    return card("Backups", backups(schedule));
  });
  fill(
    root,
    heading("Recovery"),
    scheduled.element,
    list.element,
    live(signal, 5, async () => card("Standby", standby(await call("call/standby.status", null, signal)))).element,
  );
}
