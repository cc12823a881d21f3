// How a bucket is stored and protected: its code, quota, encryption and policy.

import { Refusal, call, isAdmin, may } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { bytes, whole } from "../lib/format.js";
import { field, read, s3 } from "../lib/s3.js";
import { badge, button, card, empty, facts, muted, sentence } from "../lib/widgets.js";
import { changeEncryption, changePolicy, changeQuota } from "./bucket-forms.js";

const FORBIDDEN = "You may not see it.";

/**
 * Each setting takes a right of its own.
 * @template T
 * @param {Promise<T>} asked
 * @returns {Promise<{ mayRead: boolean, value: T | null }>} The value is null where nothing is set.
 */
async function setting(asked) {
  try {
    return { mayRead: true, value: await asked };
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    if (error.status === 403) return { mayRead: false, value: null };
    if (error.status === 404 && error.code !== "NoSuchBucket") return { mayRead: true, value: null };
    throw error;
  }
}

/** @param {Element | null} configuration */
function encryption(configuration) {
  if (!configuration) return muted("None by default.");
  if (field(configuration, "SSEAlgorithm") === "AES256") return "SSE-S3";
  const key = field(configuration, "KMSMasterKeyID");
  return ["SSE-KMS", key !== "" && [" with the key ", h("code", {}, key)]];
}

/** @param {BucketDetails} bucket */
function storage({ storage, code, problem }) {
  const kept = code ? `erasure code ${code}` : "copies";
  const isChosen = storage === (code ?? "copies");
  return [
    kept,
    !isChosen && muted(` (the setting is ${storage})`),
    problem !== null && [" ", badge("warn", "not as set"), " ", sentence(problem)],
  ];
}

/** @param {BucketDetails} bucket */
function quota({ used, quota }) {
  const bounds = [];
  if (quota.bytes !== null) bounds.push(`${bytes(used.bytes)} of ${bytes(quota.bytes)}`);
  if (quota.files !== null) bounds.push(`${whole(used.files)} of ${whole(quota.files)} files`);
  return bounds.join(", ") || muted("None.");
}

/**
 * Indented without being parsed, so that it shows what is stored: parsing would drop a repeated name.
 * @param {string} policy
 */
function indented(policy) {
  let depth = 0;
  const line = () => `\n${"  ".repeat(depth)}`;
  return policy.replace(/"(?:[^"\\]|\\.)*"|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return ((depth += 1), token + line());
    if (token === "}" || token === "]") return ((depth = Math.max(depth - 1, 0)), line() + token);
    if (token === ",") return token + line();
    return token === ":" ? ": " : token.trim();
  });
}

/**
 * An access key that is no user gets only what S3 tells. A setting that somebody may not see is not offered for a change.
 * @param {string} bucket
 * @param {Place} place
 * @param {() => unknown} refresh
 */
export async function bucketCards(bucket, { me, signal }, refresh) {
  const [details, encrypted, policy, [mayEncrypt, maySetPolicy]] = await Promise.all([
    me.role === null ? null : call("call/files.bucket", bucket, signal).catch(() => null),
    setting(read({ bucket, encryption: "" }, signal)),
    setting(s3("GET", { bucket, policy: "" }, { signal }).then((answer) => answer.text())),
    may({ files: ["PutEncryptionConfiguration", bucket, null] }, { files: ["PutBucketPolicy", bucket, null] }),
  ]);
  /** @type {(label: string, form: () => Promise<boolean>) => Child} */
  const offer = (label, form) => button(label, () => form().then(refresh), "small");
  const rows = facts([
    !!details && ["Stored as", storage(details)],
    !!details && ["Quota", quota(details)],
    ["Encryption", encrypted.mayRead ? encryption(encrypted.value) : muted(FORBIDDEN)],
  ]);
  const policyText = indented(policy.value ?? "");
  return [
    card(
      "Storage",
      rows,
      details && isAdmin(me) && offer("Edit quota", () => changeQuota(bucket, details.quota)),
      encrypted.mayRead && mayEncrypt && offer("Edit encryption", () => changeEncryption(bucket, encrypted.value)),
    ),
    card(
      "Policy",
      policyText ? h("pre", {}, policyText) : empty(policy.mayRead ? "The bucket has no policy." : FORBIDDEN),
      policy.mayRead && maySetPolicy && offer("Edit policy", () => changePolicy(bucket, policyText)),
    ),
  ];
}
