// Three nodes in three zones with something of everything in them, and a browser to look at them with.

import { execFile, execFileSync, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { chromium } from "playwright-core";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const PROGRAM = process.env.PROGRAM ?? join(ROOT, "target/release/onefold");
const BASE_PORT = Number(process.env.BASE_PORT ?? 23000);
/** How long anything may take. Never a measure of speed. */
const PATIENCE_MS = 120000;

/** Names that have to stay text, and what is shown of each. */
export const ODD_NAMES = new Map([
  ["<img src=x onerror=alert(1)>.txt", "<img src=x onerror=alert(1)>.txt"],
  ["invoice\u202etxt.exe", "invoice‹U+202E›txt.exe"],
  ["two\nlines\u0007.txt", "two‹U+000A›lines‹U+0007›.txt"],
  ["a+b &amp; 100%25 #?.txt", "a+b &amp; 100%25 #?.txt"],
  ["שלום 2026.txt", "שלום 2026.txt"],
]);

export class Site {
  folder = mkdtempSync(join(tmpdir(), "onefold-console-"));
  /** @type {Map<number, import("node:child_process").ChildProcess>} */
  nodes = new Map();
  env = { PATH: process.env.PATH, XDG_CONFIG_HOME: this.folder, XDG_CACHE_HOME: this.folder };

  /**
   * @param {number} node
   * @param {number} port 0 to 3: peer, etcd, S3, HTTP.
   */
  address = (node, port) => `127.0.0.1:${BASE_PORT + 10 * node + port}`;
  peers = [1, 2, 3].map((node) => this.address(node, 0)).join();
  url = `http://${this.address(1, 3)}/`;

  /**
   * @param {number} node
   * @param {string[]} [own] Flags in place of those that make it one of the three.
   */
  start(node, own = [`--join=${this.peers}`, `--zone=zone-${"abc"[node - 1]}`]) {
    const ports = ["listen", "etcd-listen", "s3-listen", "http-listen"].map(
      (flag, port) => `--${flag}=${this.address(node, port)}`,
    );
    const flags = [...own, `--data-dir=node-${node}`, `--keyspace-port-offset=${node}`, "--stop-with-stdin"];
    this.nodes.set(
      node,
      spawn(PROGRAM, ["start", ...ports, ...flags], {
        cwd: this.folder,
        env: this.env,
        stdio: ["pipe", "ignore", "ignore"],
      }),
    );
  }

  /** @param {number} node */
  kill = (node) => this.nodes.get(node)?.kill("SIGKILL");

  /**
   * Runs a verb, and answers what it printed.
   * @param {string} words Split at spaces.
   * @param {string[]} rest Not split.
   */
  async run(words, ...rest) {
    const all = [`--endpoint=${this.peers}`, ...words.split(" "), ...rest];
    return (
      await promisify(execFile)(PROGRAM, all, { cwd: this.folder, env: this.env, maxBuffer: 1 << 28 })
    ).stdout.trim();
  }

  /** @param {string} words */
  async until(words) {
    for (const end = Date.now() + PATIENCE_MS; ; await setTimeout(200)) {
      try {
        return await this.run(words);
      } catch (error) {
        if (Date.now() > end) throw error;
      }
    }
  }

  /**
   * @param {string} path In the cluster.
   * @param {[string, string][]} files Names and contents.
   */
  async put(path, files) {
    const local = join(this.folder, "files", path);
    mkdirSync(local, { recursive: true });
    for (const [name, content] of files) writeFileSync(join(local, name), content);
    await this.run("fs put -r", local, path);
  }

  /** Starts and fills it: 10,000 files in one folder, and with the snapshots of that over 200,000. */
  async open() {
    for (const node of [1, 2, 3]) this.start(node);
    await this.until("status");
    for (const bucket of ["texts", "sensors", "inbox"]) await this.run(`fs mkdir /${bucket}`);
    await this.run("fs put -r", join(ROOT, "docs"), "/texts/docs");
    await this.put(
      "/texts/odd",
      [...ODD_NAMES.keys()].map((name) => [name, "<script>alert(1)</script>\u202e"]),
    );
    await this.put(
      "/sensors/day-01",
      Array.from({ length: 10000 }, (_, it) => [
        `reading-${String(it).padStart(5, "0")}.json`,
        `{"celsius": ${it % 40}}`,
      ]),
    );
    for (let day = 2; day <= 20; day++)
      await this.run(`fs snapshot /sensors/day-01 /sensors/day-${String(day).padStart(2, "0")}`);
    for (const [key, value] of [
      ["config/features", '{\n  "search": true\n}'],
      ["config/replicas", "3"],
      ["config/replicas", "5"],
      ["<b>\u202ekey</b>", "<i>\u0007</i>"],
    ]) {
      await this.run("kv put", key, value);
    }
    for (const words of [
      "kv keyspace create team-a",
      "user add ann",
      "group add analysts ann",
      "group grant analysts read:bucket/texts",
      "s3 key create --user ann --access-key ann --secret-key ann-secret",
    ]) {
      await this.run(words);
    }
    await this.run(
      `service deploy --name counter --port ${BASE_PORT + 60}`,
      join(ROOT, "crates/cli/tests/cluster/modules/counter.wat"),
    );
  }

  /** A job of which one task fails once, and one takes long wherever it runs. */
  async startJob() {
    await this.put(
      "/texts/parts",
      Array.from({ length: 6 }, (_, it) => [`part-${it}`, "a line of text\n".repeat(5000)]),
    );
    const mapper = `case $mapreduce_task_partition/$mapreduce_task_attempt_id in
      3/*.1) echo '<b>no space</b>' >&2; sleep 1; exit 1;; 4/*) sleep 25;; *) sleep 2;; esac; wc -l`;
    await this.run(
      "mr run --detach --input /texts/parts/ --output /texts/lines --reducers 2 --reducer cat --name",
      "<i>lines</i>",
      "--mapper",
      mapper,
    );
  }

  async close() {
    const ended = [...this.nodes.values()].map(
      (it) => it.exitCode ?? it.signalCode ?? new Promise((resolve) => it.on("exit", resolve).kill("SIGKILL")),
    );
    await Promise.all(ended);
    rmSync(this.folder, { recursive: true, force: true });
  }
}

export function launch() {
  const executablePath =
    process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  const args = [
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
  ];
  return chromium.launch({ executablePath, args });
}

/**
 * A tab of its own. With `PAGE_FROM_DISK`, changes of the page need no new build.
 * @param {import("playwright-core").Browser} browser
 * @param {import("playwright-core").BrowserContextOptions} [options]
 */
export async function newTab(browser, options) {
  const page = await browser.newPage({ viewport: { width: 1360, height: 860 }, ...options });
  page.setDefaultTimeout(PATIENCE_MS);
  if (process.env.PAGE_FROM_DISK) {
    await page.route("**/page/**", (route) =>
      route.fulfill({ path: join(ROOT, "cluster/console", new URL(route.request().url()).pathname) }),
    );
  }
  return page;
}
