// The buckets, and what their accounts use.

import { call, ifMay, isAdmin, oversees } from "../lib/api.js";
import { ask, input } from "../lib/dialog.js";
import { fill, href } from "../lib/dom.js";
import { bytes, moment, whole } from "../lib/format.js";
import { field, read, s3 } from "../lib/s3.js";
import { badge, button, card, heading, icon, link, live, muted, table } from "../lib/widgets.js";

/**
 * An access key that is no user gets S3's list, which has no sizes.
 * @param {Place} place
 * @returns {Promise<Bucket[]>}
 */
async function buckets({ me, signal }) {
  if (me.role !== null) return call("call/files.buckets", null, signal);
  const found = (await read({}, signal)).getElementsByTagName("Bucket");
  return [...found].map((it) => ({ name: field(it, "Name"), created: Date.parse(field(it, "CreationDate")) }));
}

function create() {
  return ask(
    "New bucket",
    input("Name", "name", {}, "3 to 63 lower-case letters, digits, hyphens and dots."),
    "Create",
    async (value) => {
      await s3("PUT", { bucket: value("name") });
      location.hash = href("folder", { bucket: value("name") });
    },
  );
}

/** @param {AccountUsage} account */
function rates({ limits }) {
  const all = [];
  if (limits.requests_per_second !== null) all.push(`${whole(limits.requests_per_second)} requests/s`);
  if (limits.bytes_per_second !== null) all.push(`${bytes(limits.bytes_per_second)}/s`);
  return all.join(", ") || muted("–");
}

/**
 * @param {number} used
 * @param {number | null} quota
 * @param {(number: number) => string} format
 */
const ofQuota = (used, quota, format) => [format(used), quota !== null && muted(` of ${format(quota)}`)];

/**
 * Nothing where there is only one account without limits, or before an upgrade is finished.
 * @param {AbortSignal} signal
 */
async function accounts(signal) {
  const usage = await call("call/s3.account_usage", null, signal).catch(() => null);
  const all = usage?.accounts ?? [];
  const hasLimits = all.some((account) => Object.values(account.limits).some((limit) => limit !== null));
  if (all.length < 2 && !hasLimits) return null;
  return card(
    "Accounts",
    table(
      [
        ["Account", (account) => account.name],
        ["Buckets", (account) => whole(account.buckets), "number"],
        ["Objects", (account) => ofQuota(account.objects, account.limits.objects, whole), "number"],
        ["Size", (account) => ofQuota(account.bytes, account.limits.bytes, bytes), "number"],
        ["Requests", (account) => whole(account.requests), "number"],
        ["Refused", (account) => whole(account.refused_requests), "number"],
        ["Received", (account) => bytes(account.received_bytes), "number"],
        ["Sent", (account) => bytes(account.sent_bytes), "number"],
        ["Rate limits", rates],
      ],
      all,
    ),
  );
}

/**
 * Nothing where there are none.
 * @param {AbortSignal} signal
 */
async function namedKeys(signal) {
  const keys = await call("call/s3.kms_list", null, signal).catch(() => []);
  if (keys.length === 0) return null;
  return card(
    "Named keys",
    table(
      [
        ["Key", (key) => [key.name, " ", key.is_disabled && badge("warn", "disabled")]],
        ["Held by", (key) => (key.vault_key === null ? "the cluster" : `Vault's key ${key.vault_key}`)],
        ["Versions", (key) => whole(key.versions), "number"],
        ["Rotated", (key) => moment(key.rotated)],
      ],
      keys,
    ),
  );
}

/** @param {Place} place */
export function showBuckets(place) {
  const content = live(place.signal, 10, async () =>
    card(
      null,
      table(
        [
          ["Bucket", (it) => link(href("folder", { bucket: it.name }), icon("folder"), it.name)],
          ["Files", (it) => (it.used ? ofQuota(it.used.files, it.quota?.files ?? null, whole) : muted("–")), "number"],
          ["Size", (it) => (it.used ? ofQuota(it.used.bytes, it.quota?.bytes ?? null, bytes) : muted("–")), "number"],
          [
            "Versions",
            (it) =>
              it.versioning === "Enabled"
                ? badge("info", "kept")
                : muted(it.versioning === "Suspended" ? "suspended" : "–"),
          ],
          ["Created", (it) => moment(it.created)],
        ],
        await buckets(place),
        "There is no bucket that you may see.",
      ),
    ),
  );
  const readsAll = isAdmin(place.me) || place.me.role === "reader";
  fill(
    place.root,
    heading("Files", [], ifMay({ files: ["CreateBucket", "", null] }, button("New bucket", create, "primary"))),
    content.element,
    readsAll && live(place.signal, 30, () => accounts(place.signal)).element,
    oversees(place.me) && live(place.signal, 30, () => namedKeys(place.signal)).element,
  );
}
