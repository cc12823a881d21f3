// The forms that change a bucket's quota, default encryption and policy.

import { call } from "../lib/api.js";
import { area, ask, choice, input } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { BYTE_UNITS } from "../lib/format.js";
import { field, s3, send, xml } from "../lib/s3.js";

const KMS = "aws:kms";

/**
 * The largest unit in which a size is whole, so that a form which is saved unchanged changes nothing.
 * @param {number | null} size
 */
function unitOf(size) {
  if (!size) return 1024 ** BYTE_UNITS.indexOf("GiB");
  return 1024 ** BYTE_UNITS.findLastIndex((_, power) => size % 1024 ** power === 0);
}

/**
 * @param {string} text Empty for no limit.
 * @param {number} unit
 */
function limit(text, unit) {
  if (text === "") return null;
  const number = Math.round(Number(text) * unit);
  if (!Number.isSafeInteger(number)) throw new Error("this limit is too large; leave it empty for none");
  return number;
}

/**
 * @param {string} bucket
 * @param {Quota} quota
 */
export function changeQuota(bucket, quota) {
  const unit = unitOf(quota.bytes);
  const number = { type: "number", min: 0, required: false, placeholder: "no limit" };
  /** @type {[number, string][]} */
  const units = BYTE_UNITS.map((name, power) => [1024 ** power, name]);
  const fields = [
    h(
      "div",
      { class: "pair" },
      input("Size", "size", { ...number, step: "any", value: quota.bytes === null ? "" : quota.bytes / unit }),
      choice("Unit", "unit", units, unit),
    ),
    input("Files", "files", { ...number, value: quota.files }),
    h("p", { class: "muted" }, "Older versions count too. Writes beyond a limit are refused; nothing is deleted."),
  ];
  return ask(`Quota of ${bucket}`, fields, "Save", (value) => {
    const wanted = { bytes: limit(value("size"), Number(value("unit"))), files: limit(value("files"), 1) };
    return call("call/files.set_quota", [bucket, wanted]);
  });
}

/**
 * @param {string} bucket
 * @param {Element | null} configuration The present one.
 */
export function changeEncryption(bucket, configuration) {
  const present = (/** @type {string} */ name) => (configuration ? field(configuration, name) : "");
  /** @type {[string, string][]} */
  const kinds = [
    ["", "None"],
    ["AES256", "SSE-S3: with the cluster's key"],
    [KMS, "SSE-KMS: with a named key"],
  ];
  const kind = choice("Default encryption", "algorithm", kinds, present("SSEAlgorithm"));
  const key = input("Key name", "key", { required: false, value: present("KMSMasterKeyID") }, [
    h("code", {}, "onefold s3 kms create"),
    " makes one.",
  ]);
  key.hidden = present("SSEAlgorithm") !== KMS;
  kind.onchange = () => (key.hidden = kind.querySelector("select")?.value !== KMS);
  const scope = h("p", { class: "muted" }, "This applies to new files. Those that exist stay as they are.");
  return ask(`Encryption of ${bucket}`, [kind, key, scope], "Save", (value) => {
    const query = { bucket, encryption: "" };
    const algorithm = value("algorithm");
    if (algorithm === "") return s3("DELETE", query);
    const keyName = algorithm === KMS ? value("key").trim() : "";
    const rule = xml(
      "Rule",
      xml(
        "ApplyServerSideEncryptionByDefault",
        xml("SSEAlgorithm", algorithm),
        keyName !== "" && xml("KMSMasterKeyID", keyName),
      ),
      // The form has no field for this, so what a client has set stays.
      algorithm === KMS && present("BucketKeyEnabled") === "true" && xml("BucketKeyEnabled", "true"),
    );
    return send("PUT", query, xml("ServerSideEncryptionConfiguration", rule));
  });
}

/**
 * The text goes to the node as it was typed. Only the node judges it.
 * @param {string} bucket
 * @param {string} policy Empty if there is none.
 */
export function changePolicy(bucket, policy) {
  const text = area("Policy in JSON", "policy", policy, "A bucket policy as in S3. Leave it empty to remove it.", 16);
  return ask(`Policy of ${bucket}`, text, "Save", (value) => {
    const query = { bucket, policy: "" };
    const body = value("policy").trim();
    return body === "" ? s3("DELETE", query) : s3("PUT", query, { body });
  });
}
