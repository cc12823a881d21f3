// The snippets of the page Connect, as the browser shows them, run by the real clients against each kind of port.

import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { homedir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { endpoint, etcdSnippet } from "../../cluster/console/page/lib/snippets.js";
import { Site, launch, newTab } from "./site.js";

const browser = await launch();
after(() => browser.close());

/** For each client, a command that succeeds where it is installed, and what its snippet has to print. */
const CLIENTS = {
  "AWS CLI": { probe: "command -v aws", prints: /cat/ },
  boto3: { probe: "python3 -c 'import boto3'", prints: /cat/ },
  rclone: { probe: "command -v rclone", prints: /cat/ },
  etcdctl: { probe: "command -v etcdctl", prints: /colour/ },
};

/** A CA, and a certificate from it that serves both the port and the client. */
const OWN_CERTIFICATE = `issue() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "$@"; }
  issue -subj /CN=ca -keyout ca.key -out etcd-ca.pem
  issue -subj /CN=client -keyout client.key -out client.pem -CA etcd-ca.pem -CAkey ca.key \\
    -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1`;
const CLUSTER_FILES = "cp node-1/tls/ca.pem ca.pem; cp node-1/tls/admin.pem login.pem";

/**
 * `before` runs ahead of the node. `files` brings what the page names into the folder in which the snippets run.
 * @type {Record<string, { flags: string, before?: string, files?: string, clients?: string[] }>}
 */
const KINDS = {
  "without TLS": { flags: "" },
  "with the cluster's own certificates": { flags: "--tls", files: CLUSTER_FILES },
  "with etcd's --auto-tls": { flags: "--auto-tls", clients: ["etcdctl"] },
  "with the operator's certificates for etcd": {
    flags: "--cert-file=client.pem --key-file=client.key --trusted-ca-file=etcd-ca.pem",
    before: OWN_CERTIFICATE,
    clients: ["etcdctl"],
  },
};

/**
 * Runs commands in the site's folder, where the clients find none of the user's settings.
 * @param {Site} site
 * @param {string} commands
 */
async function shell(site, commands) {
  const settings = join(site.folder, "no-settings");
  const env = { ...site.env, HOME: homedir(), AWS_CONFIG_FILE: settings, AWS_SHARED_CREDENTIALS_FILE: settings };
  const own = { RCLONE_CONFIG: join(site.folder, "rclone.conf"), AWS_EC2_METADATA_DISABLED: "true" };
  return (await promisify(execFile)("bash", ["--norc", "-ec", commands], { cwd: site.folder, env: { ...env, ...own } }))
    .stdout;
}

for (const [kind, { flags, before = "", files = "", clients = Object.keys(CLIENTS) }] of Object.entries(KINDS)) {
  test(`the snippets work ${kind}`, async (context) => {
    const site = new Site();
    context.after(() => site.close());
    await shell(site, before);
    site.start(1, flags.split(" ").filter(Boolean));
    for (const words of [
      "fs mkdir /photos",
      "fs put /dev/null /photos/cat",
      "kv put colour blue",
      "s3 key create --access-key app --secret-key app-secret --bucket photos --objects-only",
    ])
      await site.until(words);
    await shell(site, files);

    const page = await newTab(browser, { ignoreHTTPSErrors: true });
    context.after(() => page.close());
    await page.goto(await site.run("console"));
    await page.getByRole("link", { name: "Connect" }).click();
    const snippet = (/** @type {string} */ name) => page.getByRole("group", { name }).locator("pre").innerText();
    const key = (await snippet("First"))
      .replace("YOUR_ACCESS_KEY", "app")
      .replace("YOUR_SECRET_KEY", "app-secret")
      .replace("YOUR_BUCKET", "photos");

    for (const [client, { probe, prints }] of Object.entries(CLIENTS).filter(([name]) => clients.includes(name))) {
      const skip = spawnSync("sh", ["-c", probe]).status !== 0 && "it is not installed";
      await context.test(client, { skip }, async () => {
        const text = await snippet(client);
        const commands = client === "boto3" ? `python3 - <<'END'\n${text}\nEND` : text;
        assert.match(await shell(site, `${key}\n${commands}`), prints);
      });
    }
  });
}

test("a port that listens everywhere is named by the console's host, and IPv6 is quoted", () => {
  const port = { address: "node-1:2379", is_at_console_host: false, issuer: null, needs_client_certificate: false };
  assert.equal(endpoint(port, "[::1]"), "http://node-1:2379");
  const url = endpoint({ ...port, is_at_console_host: true }, "[::1]");
  assert.match(etcdSnippet(url, port), /^etcdctl --endpoints 'http:\/\/\[::1\]:2379' get/);
});
