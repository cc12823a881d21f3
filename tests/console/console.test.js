// The console as a person uses it, in Chromium, on real nodes. The tests run in order.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { ODD_NAMES, Site, launch, newTab } from "./site.js";

const site = new Site();
const browser = await launch();
const page = await newTab(browser);
/** Scripts that ran or failed, what the policy blocked, and requests to others. @type {string[]} */
const mishaps = [];
page.on("dialog", (dialog) => (mishaps.push(`a script ran: ${dialog.message()}`), dialog.dismiss()));
page.on("pageerror", (error) => mishaps.push(String(error)));
page.on(
  "console",
  (line) => line.type() === "error" && !line.text().startsWith("Failed to load resource") && mishaps.push(line.text()),
);
page.on("request", (request) => request.url().startsWith(site.url) || mishaps.push(request.url()));

const open = (/** @type {string} */ view) => page.goto(`${site.url}#/${view}`);
const see = (/** @type {string | RegExp} */ text) => page.getByText(text).first().waitFor();
const follow = (/** @type {string} */ name) => page.getByRole("link", { name, exact: true }).click();
const press = (/** @type {string} */ name) => page.getByRole("button", { name, exact: true }).last().click();

/**
 * Fills the topmost dialog in, and waits until it has been taken.
 * @param {string} verb
 * @param {Record<string, string>} [fields] By their labels.
 */
async function answer(verb, fields = {}) {
  const dialog = page.locator("dialog[open]").last();
  const shown = await dialog.elementHandle();
  for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label).first().fill(value);
  await dialog.getByRole("button", { name: verb, exact: true }).click();
  await shown?.waitForElementState("hidden");
}

/**
 * With `SCREENS`, keeps pictures in that folder. Nothing may be wider than the screen, and no table may need scrolling.
 * @param {string} name
 */
async function look(name) {
  for (const [kind, width, height, colorScheme] of /** @type {const} */ ([
    ["phone", 390, 800, "light"],
    ["dark", 1360, 860, "dark"],
    ["light", 1360, 860, "light"],
  ])) {
    await page.setViewportSize({ width, height });
    await page.emulateMedia({ colorScheme });
    if (process.env.SCREENS)
      await page.screenshot({ path: join(process.env.SCREENS, `${name}-${kind}.png`), fullPage: true });
    assert.ok(
      await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
      `${name} is too wide for ${kind}`,
    );
    const cutOff = await page
      .locator(".scrolls")
      .evaluateAll((all) =>
        all.filter((table) => table.scrollWidth > table.clientWidth).map((table) => table.textContent),
      );
    assert.deepEqual(cutOff, [], `a table of ${name} is cut off on ${kind}`);
  }
}

/**
 * @param {string} name
 * @param {string} text
 */
async function drop(name, text) {
  const dataTransfer = await page.evaluateHandle(
    ([name, text]) => {
      const dropped = new DataTransfer();
      dropped.items.add(new File([text], name));
      return dropped;
    },
    [name, text],
  );
  await page.dispatchEvent(".view", "drop", { dataTransfer });
}

before(() => site.open());
afterEach(() => assert.deepEqual(mishaps.splice(0), []));
after(() => Promise.all([browser.close(), site.close()]));

test("a link signs in once", async () => {
  await page.goto(site.url);
  await see("Secret key");
  await look("sign-in");
  const link = (await site.run("console")).replace(/^.*#/, `${site.url}#`);
  await page.goto(link);
  await see("Nodes that answer");
  await see(/^200,\d{3}$/);
  assert.ok(!page.url().includes("link"));
  const other = await newTab(browser);
  await other.goto(link);
  await other.getByText("used already").waitFor();
  await other.close();
});

test("10,000 files are a few rows, which the keyboard goes through", async () => {
  await follow("Files");
  await see("200,000");
  await look("buckets");
  await follow("sensors");
  await follow("day-07/");
  await see("10,000 listed");
  assert.ok((await page.getByRole("row").count()) < 60);
  await look("folder");
  await page.getByRole("link", { name: "reading-00000.json" }).focus();
  for (const key of ["End", "ArrowUp", "Enter"]) await page.keyboard.press(key);
  await see('{"celsius": 38}');
  await page.goBack();
  await see("listed");
  await page.keyboard.press("/");
  await page.keyboard.type("reading-0777");
  await see(/^10 listed$/);
});

test("odd names stay text, and lead to their files", async () => {
  for (const shown of ODD_NAMES.values()) {
    await open("folder?bucket=texts&prefix=odd/");
    await follow(shown);
    await see("<script>alert(1)</script>‹U+202E›");
    assert.equal(await page.locator("h1").textContent(), shown);
    assert.equal(await page.title(), `${shown} · Onefold`);
  }
  await page.goBack();
  await see("5 listed");
  await look("odd-names");
  await follow("texts");
  await page.getByLabel("Select odd/").check();
  await press("Delete 1 item");
  await answer("Delete");
  assert.doesNotMatch(await site.run("fs ls /texts"), /odd/);
});

test("files are dropped, replaced, restored, shared, and given rules", async () => {
  await open("lifecycle?bucket=inbox");
  await press("Keep versions");
  await answer("Keep versions");
  await see("is kept as a version");
  await press("New rule");
  await answer("Add the rule", {
    "Name of the rule": "<old>",
    "For names": "tmp/",
    "Delete files": "30",
    "Delete older": "7",
  });
  await see("files expire after 30 days; older versions go after 7 days");
  await look("settings");

  await follow("inbox");
  await see("Nothing here");
  await drop("note.txt", "first");
  await see("1 file uploaded");
  await drop("note.txt", "second");
  await press("Replace 1 file");
  await see("2 files uploaded");
  await press("Close");
  await follow("note.txt");
  await see("second");
  await press("Restore");
  await see("first");
  await see("latest");
  await look("file");
  await press("Share");
  await answer("Make the link");
  assert.equal(await (await fetch(await page.getByLabel("Link", { exact: true }).inputValue())).text(), "first");
  await answer("Done");
  await page.locator(".heading").getByRole("button", { name: "Delete" }).click();
  await answer("Delete");
  await see("Nothing here");
  await page.getByLabel("Show deleted").check();
  await follow("note.txt");
  await press("Restore");
  await see("first");
});

test("a large file goes in parts and comes back the same; a picture runs nothing", async () => {
  const [path, content] = [join(site.folder, "large.bin"), randomBytes(40 << 20)];
  writeFileSync(path, content);
  await open("folder?bucket=inbox");
  await page.locator("input[type=file]").setInputFiles(path);
  await drop(
    "mark.svg",
    '<svg xmlns="http://www.w3.org/2000/svg" width="90" height="90"><script>alert(1)</script><circle cx="45" cy="45" r="40"/></svg>',
  );
  await see("2 files uploaded");
  await press("Close");
  await follow("large.bin");
  const [download] = await Promise.all([page.waitForEvent("download"), follow("Download")]);
  assert.ok(content.equals(readFileSync(await download.path())));
  await open("file?bucket=inbox&key=mark.svg");
  await page.waitForFunction(
    () => /** @type {HTMLImageElement | null} */ (document.querySelector(".media img"))?.naturalWidth === 90,
  );
  const source = await page.locator(".media img").evaluate((/** @type {HTMLImageElement} */ it) => it.src);
  await assert.rejects(page.goto(source), /Download is starting/);
});

test("keys are looked up, changed and watched", async () => {
  await follow("Key-value");
  await see("team-a");
  await look("keyspaces");
  await follow("default");
  await see("<b>‹U+202E›key</b>");
  await page.getByLabel("Watch").check();
  await see("Nothing has changed yet");
  await site.run("kv put config/colour blue");
  await page.locator(".changes").getByText("blue").waitFor();
  await press("config/replicas");
  await press("The version before");
  await page.locator("dialog pre").getByText("3").waitFor();
  await press("The latest");
  await press("Change");
  await answer("Save", { Value: "seven" });
  await page.locator(".changes").getByText("seven").waitFor();
  assert.match(await site.run("kv get config/replicas"), /seven/);
  await look("keys");
});

test("a running job shows its retry, its straggler and its logs", async () => {
  await site.startJob();
  await follow("Jobs");
  await see("<i>lines</i>");
  await look("jobs");
  await follow("job-000001");
  for (const kind of ["failed", "repeated", "straggler.running"])
    await page.locator(`.lane .bar.${kind}`).first().waitFor();
  await look("job");
  await press("m-00003");
  await page.locator("dialog").getByText("<b>no space</b>").waitFor();
  await answer("Done");
  await page.locator(".tile").getByText("succeeded").waitFor();
  await look("job-ended");
});

test("a service is moved to its backup", async () => {
  await follow("Services");
  await see("protected");
  await look("services");
  await follow("counter");
  const [primary, backup] = [1, 2].map((place) => page.locator(".tile strong").nth(place));
  const next = (await backup.textContent()) ?? "";
  await press("Move");
  await answer("Move");
  await primary.getByText(next).waitFor();
  await look("service");
});

test("users, rights and keys are made", async () => {
  await follow("Access");
  await press("New user");
  await answer("Add", { Name: "bob" });
  await page.getByRole("row", { name: /^bob/ }).getByRole("button", { name: "Rights" }).click();
  await answer("Save", { Grants: "write:bucket/inbox\nread:keyspace/team-*" });
  await see("read:keyspace/team-*");
  await press("New access key");
  await page.getByLabel("For").selectOption("bob");
  await answer("Create");
  const key = await page.getByLabel("Access key", { exact: true }).inputValue();
  await answer("Done");
  await page.getByRole("row", { name: `${key} bob` }).waitFor();
  await look("access");
});

test("buckets, folders, keyspaces and groups are made, a job is cancelled, a node is drained", async () => {
  await open("buckets");
  await press("New bucket");
  await answer("Create", { Name: "fresh" });
  await press("New folder");
  await answer("Create", { Name: "here" });
  await follow("here/");
  await see("Nothing here");
  // A folder of the disk, as a file manager drops it.
  const data = {
    items: [],
    files: [fileURLToPath(new URL("../../docs/security", import.meta.url))],
    dragOperationsMask: 1,
  };
  const pointer = await page.context().newCDPSession(page);
  for (const type of /** @type {const} */ (["dragEnter", "dragOver", "drop"]))
    await pointer.send("Input.dispatchDragEvent", { type, x: 700, y: 400, data });
  await see(/\d+ files uploaded/);
  await press("Close");
  assert.match(await site.run("fs cat /fresh/here/security/rights.md"), /^# Rights/);

  await open("keyspaces");
  await press("New keyspace");
  await answer("Create", { Name: "team-b" });
  await follow("team-b");
  await press("New key");
  await answer("Create", { Key: "größe", Value: "7" });
  await press("größe");
  await press("Delete");
  await answer("Delete");
  await see("There are no keys");
  await open("keyspaces");
  await page
    .getByRole("row", { name: /^team-b/ })
    .getByRole("button")
    .click();
  await answer("Delete", { Type: "team-b" });

  await open("access");
  await press("New group");
  await answer("Add", { Name: "editors", Users: "ann" });
  await see("analysts, editors");

  await site.run("mr run --detach --name long --input /fresh/here/ --output /fresh/out --mapper", "sleep 600");
  await open("jobs");
  await page.getByRole("row", { name: /long/ }).getByRole("link").click();
  await press("Cancel");
  await answer("Cancel the job");
  await page.locator(".tile").getByText("cancelled").waitFor();

  await open("node?node=2");
  for (const verb of ["Drain", "Stop draining"]) {
    await press(verb);
    await answer(verb);
  }
  await open("nodes");
  await press("Verify all replicas");
  await see("verifies its replicas");
});

test("a job that has failed has nothing running", async () => {
  await site.put("/texts/doomed", [
    ["a", "bad"],
    ["b", "slow"],
  ]);
  const job = "mr run --name doomed --lines-per-map 1 --input /texts/doomed/ --output /texts/never --mapper";
  await assert.rejects(site.run(job, "if grep -q slow; then sleep 600; fi; exit 3"));
  await open("jobs");
  await page
    .getByRole("row", { name: /doomed/ })
    .getByRole("link")
    .click();
  await page.locator(".tile .badge").getByText("failed").waitFor();
  assert.doesNotMatch(await page.locator(".tiles").innerText(), /running/);
  await page.locator(".lane .bar.running").first().waitFor({ state: "detached" });
  await look("job-failed");
});

test("a bucket's quota, encryption and policy are changed", async () => {
  for (const words of [
    "fs mkdir /ledger",
    "fs storage /ledger 2+1",
    "fs quota /ledger --bytes 1234567",
    "s3 kms create books",
  ])
    await site.run(words);
  await open("lifecycle?bucket=ledger");
  for (const text of ["erasure code 2+1", "of 1.18 MiB", "None by default", "has no policy"]) await see(text);
  const dialog = page.locator("dialog[open]");
  const isRefused = async (/** @type {RegExp} */ reason) => {
    await press("Save");
    await dialog.getByRole("alert").getByText(reason).waitFor();
  };

  await press("Edit quota");
  await answer("Save", { Files: "7" });
  await see("0 of 7 files");
  assert.match(await site.run("fs quota /ledger --output json"), /\b1234567\b/);
  await press("Edit quota");
  await dialog.getByLabel("Unit").selectOption("GiB");
  await dialog.getByLabel("Size").fill("1e30");
  await isRefused(/too large/);
  await look("edit-quota");
  await answer("Save", { Size: "1.5", Files: "" });
  await see(/^0 B of 1.5 GiB$/);

  await press("Edit encryption");
  await dialog.getByLabel("Default encryption").selectOption("AES256");
  await answer("Save");
  await see(/^SSE-S3$/);
  await press("Edit encryption");
  await dialog.getByLabel("Default encryption").selectOption("aws:kms");
  await dialog.getByLabel("Key name").fill("absent");
  await isRefused(/absent/);
  await look("edit-encryption");
  await answer("Save", { "Key name": "books" });
  await see("SSE-KMS with the key books");

  const statement = { Sid: "<b>a, b</b>", Effect: "Deny", Principal: "*", Action: "s3:DeleteObject" };
  const policy = JSON.stringify({ Statement: [{ ...statement, Resource: "arn:aws:s3:::ledger/*" }] });
  await press("Edit policy");
  await dialog.getByLabel("Policy in JSON").fill(policy.slice(0, -1));
  await isRefused(/./);
  await look("edit-policy");
  await answer("Save", { "Policy in JSON": policy });
  await see('"Sid": "<b>a, b</b>"');
  await look("bucket");

  await press("Edit policy");
  await answer("Save", { "Policy in JSON": "" });
  await see("has no policy");
  await press("Edit encryption");
  await dialog.getByLabel("Default encryption").selectOption("None");
  await answer("Save");
  await see("None by default");
  await open("buckets");
  await page.getByRole("row", { name: /books.*the cluster/ }).waitFor();
});

test("each node shows what it uses, and an older one what it tells", async () => {
  await follow("Nodes");
  const row = (/** @type {number} */ node) =>
    page
      .locator("table")
      .first()
      .locator("tbody tr")
      .nth(node - 1);
  const cell = (/** @type {number} */ node, /** @type {string} */ label) =>
    row(node).locator(`[data-label="${label}"]`);
  for (const node of [1, 2, 3]) {
    await cell(node, "Processor")
      .getByText(/^\d+% of \d+ cores?$/)
      .waitFor();
    for (const label of ["Memory", "Disk"])
      await cell(node, label)
        .getByText(/^[\d.]+ .iB of [\d.]+ .iB$/)
        .waitFor();
    assert.match(await cell(node, "Up for").innerText(), /^\d/);
    assert.match(await cell(node, "Version").innerText(), /^\d+\.\d+\.\d+/);
  }
  await look("nodes-healthy");
  await page.route("**/api/call/health", async (route) => {
    const health = await (await route.fetch()).json();
    health.status.nodes[1].processor = null;
    await route.fulfill({ json: health });
  });
  await cell(2, "Processor").getByText("–").waitFor();
  await page.unrouteAll({ behavior: "wait" });
  await follow("Overview");
  await page.locator(".tile", { hasText: /^Capacity used[\d.]+ .iBof [\d.]+ .iB/ }).waitFor();
  await follow("Connect");
  await see(`http://${site.address(1, 2)}`);
  await look("connect");
});

test("a note that each node has stands once", async () => {
  const note = (/** @type {number} */ node) => {
    const problem = `the disk of node ${node} takes ${20 + node} ms for a sync`;
    return { severity: "note", check: "disk", node, problem, remedy: "use a faster disk" };
  };
  await page.route("**/api/call/health", async (route) => {
    const health = await (await route.fetch()).json();
    await route.fulfill({ json: { ...health, findings: [1, 2, 3].map(note) } });
  });
  await follow("Overview");
  await page.getByText("Likewise on 2 other nodes").click();
  await see("node 3 takes 23 ms");
  assert.equal(await page.locator(".findings li").count(), 1);
  await page.waitForResponse("**/api/call/health");
  await look("folded");
  assert.ok(await page.getByText("node 3 takes 23 ms").isVisible());
  await page.unrouteAll({ behavior: "wait" });
});

test("backups, the standby and the audit log are shown", async () => {
  await follow("Recovery");
  await see("No backups are scheduled");
  await see("No standby follows it");
  await site.run("backup schedule set --every 1h", join(site.folder, "backups"));
  await see("not encrypted");
  await see("1 backup in the target");
  await page.getByRole("row", { name: /200,\d{3}/ }).waitFor();
  await look("recovery");
  await follow("Audit log");
  await page.getByRole("row", { name: /keyspace.delete.*team-b.*done/ }).waitFor();
  await look("audit");
});

test("a broken node is told of, with what to do", async () => {
  await follow("Overview");
  await see("3 of 3");
  await page.locator(".chart path[d^=M]").first().waitFor({ state: "attached" });
  await look("overview");
  site.kill(3);
  await see("2 of 3");
  await page.locator(".findings").getByText("does not answer").first().waitFor();
  await page.locator(".findings").getByText("under-replicated").first().waitFor();
  await see("in 2 of 3 zones");
  await see("on 2 of 3 nodes");
  await look("broken");
  await follow("Nodes");
  await see(/no answer since \d/);
  await see(/chunks?: they wait for a node or disk that holds no other replica/);
  assert.doesNotMatch(await page.locator("main").innerText(), /room/);
  await look("nodes");
  // A node that leads a group is linked there too.
  await page.getByRole("link", { name: "Node 1", exact: true }).first().click();
  await see("Raft groups");
  await see("Disks");
  await look("node");
});

test("an old cookie leads to the sign-in, and a member sees only what is granted", async () => {
  const [cookies, proof] = [
    await page.context().cookies(),
    await page.evaluate(() => localStorage.getItem("onefold-proof") ?? ""),
  ];
  await press("Sign out");
  await see("Secret key");
  await page.context().addCookies(cookies);
  await page.evaluate((proof) => localStorage.setItem("onefold-proof", proof), proof);
  await page.reload();
  await see("The session has ended");
  await page.getByLabel("Access key").fill("ann");
  await page.getByLabel("Secret key").fill("ann-secret");
  await page.keyboard.press("Enter");
  await see("texts");
  assert.equal(await page.getByRole("link", { name: /sensors|Nodes/ }).count(), 0);
  await follow("texts");
  await see("docs/");
  assert.equal(await page.getByRole("checkbox", { name: /^Select/ }).count(), 0);
  assert.equal(await page.getByRole("button", { name: /Upload|New folder/ }).count(), 0);
  await open("lifecycle?bucket=texts");
  await see("Stored as");
  assert.equal(await page.getByRole("button", { name: /^Edit/ }).count(), 0);
  await open("folder?bucket=sensors");
  await page.getByRole("alert").waitFor();
  await site.run("user remove ann");
  await page.getByRole("navigation", { name: "Sections" }).getByText("Jobs").click();
  await see("The session has ended");
});

test("without a majority one still gets in, and is told", async () => {
  site.kill(2);
  await page.goto(await site.until("console"));
  await see("1 of 3");
  await page.locator(".findings").getByText("no leader").first().waitFor();
  await look("no-majority");
});
