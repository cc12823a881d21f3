// Files, by S3's API behind the session.

import { Refusal, proof, request, unanswered } from "./api.js";

/** @typedef {Record<string, string | null | undefined>} Query */
/** @typedef {{ key: string, isFolder: boolean, bytes: number, modified: number, version: string | null, isLatest: boolean, isRemoved: boolean }} Entry */

const NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/";
/** Larger files go in parts, of which S3 takes 10,000. */
const PART_BYTES = 32 << 20;
const PARTS_MAX = 10000;

/** Only ever for XML that is read and never shown. */
const policy = /** @type {any} */ (window).trustedTypes?.createPolicy("console-xml", { createHTML: String });

/** @param {string} text */
const parse = (text) =>
  new DOMParser().parseFromString(policy?.createHTML(text) ?? text, "application/xml").documentElement;

/**
 * The text of the first element of that name.
 * @param {Element} within
 * @param {string} name
 */
export const field = (within, name) => within.getElementsByTagName(name)[0]?.textContent ?? "";

/**
 * An element of a document for S3.
 * @param {string} name
 * @param {(Element | string | false)[]} children
 */
export function xml(name, ...children) {
  const element = document.createElementNS(NAMESPACE, name);
  element.append(...children.filter((it) => it !== false));
  return element;
}

/** @param {Query} query */
function path(query) {
  const given = Object.entries(query).flatMap(([name, value]) => (typeof value === "string" ? [[name, value]] : []));
  return `s3?${new URLSearchParams(given)}`;
}

/**
 * Where the browser itself gets a file from.
 * @param {Query} query
 */
export const address = (query) => `api/${path({ ...query, proof: proof() })}`;

/**
 * @param {number} status
 * @param {string} text
 */
function refusal(status, text) {
  if (!text.startsWith("<"))
    return new Refusal(status, text.trim() || `the request was answered with status ${status}`);
  const error = parse(text);
  return new Refusal(status, field(error, "Message"), field(error, "Code"));
}

/**
 * @param {string} method
 * @param {Query} query
 * @param {RequestInit & { headers?: Record<string, string> }} [init]
 */
export async function s3(method, query, init = {}) {
  const response = await request(path(query), { ...init, method });
  if (!response.ok) throw refusal(response.status, await response.text());
  return response;
}

/**
 * @param {Query} query
 * @param {AbortSignal} [signal]
 */
export const read = async (query, signal) => parse(await (await s3("GET", query, { signal })).text());

/**
 * Sends a document, with the checksum that S3 demands. Pages without TLS get no digests from the browser.
 * @param {string} method
 * @param {Query} query
 * @param {Element} content
 */
export async function send(method, query, content) {
  const body = new TextEncoder().encode(new XMLSerializer().serializeToString(content));
  let crc = ~0;
  for (const byte of body) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  const checksum = btoa(String.fromCharCode(...[24, 16, 8, 0].map((shift) => (~crc >>> shift) & 255)));
  // There the header would be about the whole file.
  const headers = query.uploadId ? undefined : { "x-amz-checksum-crc32": checksum };
  return (await s3(method, query, { body, headers })).text();
}

/**
 * A page of what begins with `prefix`, in S3's order; `next` is the `from` of the page after it.
 * @param {{ bucket: string, prefix: string, from?: string | null, hasVersions?: boolean, isFlat?: boolean }} asked
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ entries: Entry[], next: string | null }>}
 */
export async function list({ bucket, prefix, from, hasVersions, isFlat }, signal) {
  const kind = hasVersions ? { versions: "", "key-marker": from } : { "list-type": "2", "continuation-token": from };
  const page = await read({ bucket, prefix, delimiter: isFlat ? null : "/", "encoding-type": "url", ...kind }, signal);
  const found = [...page.children].filter((it) =>
    ["Contents", "CommonPrefixes", "Version", "DeleteMarker"].includes(it.localName),
  );
  const entries = found.map((it) => ({
    key: decodeURIComponent(field(it, "Key") || field(it, "Prefix")),
    isFolder: it.localName === "CommonPrefixes",
    bytes: Number(field(it, "Size")),
    modified: Date.parse(field(it, "LastModified")),
    version: field(it, "VersionId") || null,
    isLatest: field(it, "IsLatest") !== "false",
    isRemoved: it.localName === "DeleteMarker",
  }));
  // The document has folders apart from files.
  entries.sort((a, b) =>
    a.key === b.key ? Number(b.isLatest) - Number(a.isLatest) || b.modified - a.modified : a.key < b.key ? -1 : 1,
  );
  const next = hasVersions ? decodeURIComponent(field(page, "NextKeyMarker")) : field(page, "NextContinuationToken");
  return { entries, next: field(page, "IsTruncated") === "true" ? next : null };
}

/**
 * Removes up to 1,000 files.
 * @param {string} bucket
 * @param {string[]} keys
 */
export async function remove(bucket, keys) {
  const fitsXml = (/** @type {string} */ key) => !/\p{C}|^\s|\s$/u.test(key);
  for (const key of keys.filter((it) => !fitsXml(it))) await s3("DELETE", { bucket, key });
  const objects = keys.filter(fitsXml).map((key) => xml("Object", xml("Key", key)));
  if (objects.length === 0) return;
  const result = parse(await send("POST", { bucket, delete: "" }, xml("Delete", xml("Quiet", "true"), ...objects)));
  if (field(result, "Code")) throw new Refusal(409, `${field(result, "Key")} stays: ${field(result, "Message")}`);
}

/**
 * Answers the ETag. Unlike `fetch`, this tells how far it is.
 * @param {Query} query
 * @param {Blob} content
 * @param {(sent: number) => void} onProgress
 * @param {AbortSignal} signal
 * @returns {Promise<string>}
 */
function put(query, content, onProgress, signal) {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const transfer = new XMLHttpRequest();
    const abort = () => transfer.abort();
    transfer.open("PUT", `api/${path(query)}`);
    transfer.setRequestHeader("onefold-proof", proof());
    transfer.upload.onprogress = (event) => onProgress(event.loaded);
    transfer.onloadend = () => {
      signal.removeEventListener("abort", abort);
      if (transfer.status === 200) resolve(transfer.getResponseHeader("etag") ?? "");
      else reject(transfer.status ? refusal(transfer.status, transfer.responseText) : unanswered());
    };
    signal.addEventListener("abort", abort);
    transfer.send(content);
  });
}

/**
 * Stores a file, whole or not at all.
 * @param {{ bucket: string, key: string }} target
 * @param {Blob} file
 * @param {(sent: number) => void} onProgress
 * @param {AbortSignal} signal
 */
export async function upload(target, file, onProgress, signal) {
  if (file.size <= PART_BYTES) return void (await put(target, file, onProgress, signal));
  const headers = { "content-type": file.type || "application/octet-stream" };
  const begun = await s3("POST", { ...target, uploads: "" }, { headers });
  const query = { ...target, uploadId: field(parse(await begun.text()), "UploadId") };
  const step = Math.max(PART_BYTES, Math.ceil(file.size / PARTS_MAX));
  const parts = xml("CompleteMultipartUpload");
  try {
    for (let at = 0; at < file.size; at += step) {
      const partNumber = String(at / step + 1);
      const tag = await put(
        { ...query, partNumber },
        file.slice(at, at + step),
        (sent) => onProgress(at + sent),
        signal,
      );
      parts.append(xml("Part", xml("PartNumber", partNumber), xml("ETag", tag)));
    }
    await send("POST", query, parts);
  } catch (error) {
    await Promise.allSettled([s3("DELETE", query)]);
    throw error;
  }
}
