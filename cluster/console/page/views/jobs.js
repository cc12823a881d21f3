// Jobs, and one of them with its attempts and logs.

import { call } from "../lib/api.js";
import { ask, confirm } from "../lib/dialog.js";
import { fill, h, href } from "../lib/dom.js";
import { bytes, duration, moment, taskName, whole } from "../lib/format.js";
import {
  actions,
  badge,
  button,
  card,
  empty,
  facts,
  heading,
  link,
  live,
  meter,
  muted,
  notice,
  table,
  tiles,
} from "../lib/widgets.js";
import { drawTimeline, judge, remarks } from "./timeline.js";

/** @type {Record<string, Tone>} */
const TONES = { Succeeded: "good", Failed: "bad", Cancelled: "plain" };
const NOTABLE_SHOWN_MAX = 20;

const jobName = (/** @type {number} */ job) => `job-${String(job).padStart(6, "0")}`;
const phase = (/** @type {Job} */ it) => badge(TONES[it.phase] ?? "info", it.phase.toLowerCase());
const took = (/** @type {Job} */ it) => duration(((it.ended ?? Date.now()) - it.submitted) / 1000);

/**
 * What unfinished tasks had done counts only while the job runs.
 * @param {TaskCounts} tasks
 * @param {Job} job
 */
const shareDone = (tasks, job) => (job.ended === null ? tasks.permille / 1000 : tasks.done / tasks.total);

/**
 * @param {TaskCounts} tasks
 * @param {Job} job
 * @param {string} label
 */
const progress = (tasks, job, label) =>
  h(
    "span",
    { class: "measured" },
    meter(shareDone(tasks, job), label),
    muted(`${whole(tasks.done)} of ${whole(tasks.total)}`),
  );

/**
 * @param {string} label
 * @param {TaskCounts} tasks
 * @param {Job} job
 * @returns {[label: string, value: Child, detail: Child]}
 */
function taskTile(label, tasks, job) {
  // Releases up to 0.4.0 stored the last count of running tasks with the job's end.
  const running = job.ended === null && `${whole(tasks.running)} running now`;
  return [label, `${whole(tasks.done)} of ${whole(tasks.total)}`, [running, meter(shareDone(tasks, job), label)]];
}

/** @param {Place} place */
export function showJobs({ root, query, signal }) {
  const before = Number(query.get("before")) || null;
  const content = live(signal, 2, async () => {
    const { jobs, next } = await call("call/mapreduce.list", before, signal);
    const list = table(
      [
        ["Job", (it) => link(href("job", { job: it.job }), jobName(it.job))],
        ["Name", (it) => h("bdi", {}, it.name), "text"],
        ["State", phase],
        ["Map", (it) => progress(it.maps, it, "Map tasks")],
        ["Reduce", (it) => progress(it.reduces, it, "Reduce tasks")],
        ["Submitted", (it) => moment(it.submitted)],
        ["Duration", took, "number"],
      ],
      jobs,
      ["No jobs here. ", h("code", {}, "onefold mr run"), " starts one."],
    );
    return [
      card(null, list),
      actions(
        before !== null && link(href("jobs"), "The latest"),
        next !== null && link(href("jobs", { before: next }), "Older jobs"),
      ),
    ];
  });
  fill(root, heading("Jobs"), content.element);
}

/**
 * @param {number} job
 * @param {Task | null} task
 * @param {AbortSignal} signal
 */
function showLogs(job, task, signal) {
  const logs = live(signal, 0, async () => {
    const all = await call("call/mapreduce.logs", { job, task }, signal);
    if (all.length === 0) return empty("No attempt has written to standard error.");
    return all.map((it) =>
      h(
        "div",
        {},
        h("h3", {}, `${taskName(it.task)}, attempt ${it.attempt} on node ${it.node}`),
        h("pre", { tabindex: 0 }, it.text),
      ),
    );
  });
  return ask(`Logs of ${task ? taskName(task) : jobName(job)}`, logs.element, null);
}

/** @param {Place} place */
export function showJob({ root, query, signal }) {
  const job = Number(query.get("job"));
  let mayRead = true;
  const logs = (/** @type {Task | null} */ task) => (mayRead ? showLogs(job, task, signal) : undefined);
  const taskButton = (/** @type {{ task: Task }} */ it) =>
    mayRead ? button(taskName(it.task), () => logs(it.task), "plain") : taskName(it.task);
  const cancel = () =>
    confirm(
      `Cancel ${jobName(job)}?`,
      "Its tasks are killed, and its output so far is removed.",
      "Cancel the job",
      () => call("call/mapreduce.cancel", job),
    );
  const cancelling = Object.assign(button("Cancel", cancel, "danger"), { hidden: true });
  const allLogs = Object.assign(
    button("Logs", () => logs(null)),
    { hidden: true },
  );
  const content = live(signal, 2, async () => {
    const [status, timeline, description] = await Promise.all([
      call("call/mapreduce.status", job, signal),
      call("call/mapreduce.timeline", job, signal),
      // An operator may see a job's progress, but not its commands and logs.
      call("call/mapreduce.describe", job, signal).catch((error) => {
        if (error.status !== 403) throw error;
        mayRead = false;
        return { user: "not shown", commands: [["not shown"]], input: ["not shown"] };
      }),
    ]);
    const { summary } = status;
    allLogs.hidden = !mayRead;
    cancelling.hidden = summary.ended !== null;
    const attempts = judge(timeline);
    const notable = attempts.filter((it) => it.isRepeated || it.isStraggler).sort((a, b) => b.took - a.took);
    const [, bucket, ...folder] = status.output.replace(/\/?$/, "/").split("/");
    const counters = Object.entries(status.counters).flatMap(([group, all]) =>
      Object.entries(all).map(([name, value]) => ({ group, name, value })),
    );
    return [
      status.error !== null && notice("bad", h("pre", {}, status.error)),
      tiles([
        ["State", phase(summary), `${summary.ended ? "took" : "for"} ${took(summary)}`],
        taskTile("Map tasks", summary.maps, summary),
        taskTile("Reduce tasks", summary.reduces, summary),
        ["Failed attempts", whole(status.failed_attempts)],
      ]),
      card("Attempts by node", drawTimeline(timeline, attempts, logs)),
      notable.length > 0 &&
        card(
          `Stragglers and repeated attempts${notable.length > NOTABLE_SHOWN_MAX ? `: the ${NOTABLE_SHOWN_MAX} longest of ${whole(notable.length)}` : ""}`,
          table(
            [
              ["Task", taskButton],
              ["Attempt", (it) => it.attempt],
              ["Node", (it) => it.node],
              ["How", remarks],
              ["Took", (it) => duration(it.took / 1000), "number"],
            ],
            notable.slice(0, NOTABLE_SHOWN_MAX),
          ),
        ),
      status.failures.length > 0 &&
        card(
          "Failures",
          table(
            [
              ["Task", taskButton],
              ["Attempt", (it) => it.attempt],
              ["Node", (it) => it.node],
              ["Reason", (it) => h("pre", {}, it.reason), "text"],
            ],
            status.failures,
          ),
        ),
      card(
        "Job",
        facts([
          ["Name", h("bdi", {}, summary.name)],
          ["Submitted", moment(summary.submitted)],
          ["User", h("bdi", {}, description.user ?? "anonymous")],
          ["Runs", h("pre", {}, description.commands.map((it) => it.join(": ")).join("\n"))],
          ["Reads", h("pre", {}, description.input.join("\n"))],
          ["Input", bytes(status.input_bytes)],
          ["Output", link(href("folder", { bucket, prefix: folder.join("/") }), status.output)],
        ]),
      ),
      counters.length > 0 &&
        card(
          "Counters",
          table(
            [
              ["Group", (it) => it.group, "text"],
              ["Counter", (it) => it.name, "text"],
              ["Value", (it) => whole(it.value), "number"],
            ],
            counters,
          ),
        ),
    ];
  });
  fill(root, heading(jobName(job), [["Jobs", href("jobs")]], cancelling, allLogs), content.element);
}
