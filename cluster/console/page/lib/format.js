// Numbers, times and bytes for people.

const WHOLE = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

/** Each is 1,024 times the one before. */
export const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** @param {number} number */
export const whole = (number) => WHOLE.format(number);

/** @param {number} number */
export const short = (number) => SHORT.format(number);

/**
 * @param {number} number
 * @param {string} noun
 */
export const count = (number, noun) => `${whole(number)} ${noun}${number === 1 ? "" : "s"}`;

/** @param {number} number */
export function bytes(number) {
  const power = Math.min(Math.max(Math.floor(Math.log2(number) / 10), 0), 5);
  const scaled = number / 1024 ** power;
  return `${scaled < 1000 ? short(scaled) : Math.round(scaled)} ${BYTE_UNITS[power]}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 1) return `${short(Math.max(seconds, 0) * 1000)} ms`;
  if (seconds < 60) return `${short(seconds)} s`;
  const part = (/** @type {number} */ unit, /** @type {number} */ wrap) => Math.floor(seconds / unit) % wrap;
  if (seconds < 3600) return `${part(60, 60)} min ${part(1, 60)} s`;
  if (seconds < 86400) return `${part(3600, 24)} h ${part(60, 60)} min`;
  return `${part(86400, Infinity)} d ${part(3600, 24)} h`;
}

/**
 * A time in the browser's zone, in the form that `onefold` prints and reads.
 * @param {number} ms Since 1970.
 */
export function moment(ms) {
  const offsetMs = -new Date(ms).getTimezoneOffset() * 60_000;
  const local = new Date(ms + offsetMs).toISOString().slice(0, 19).replace("T", " ");
  if (offsetMs === 0) return `${local} UTC`;
  return `${local} ${offsetMs < 0 ? "-" : "+"}${new Date(Math.abs(offsetMs)).toISOString().slice(11, 16)}`;
}

/** @param {number} ms Since 1970. */
export const clock = (ms) => CLOCK.format(ms);

/** @param {Task} task */
export const taskName = (task) => `${task.kind === "Map" ? "m" : "r"}-${String(task.index).padStart(5, "0")}`;

/** @param {string} text */
export const toBase64 = (text) =>
  btoa(Array.from(new TextEncoder().encode(text), (it) => String.fromCharCode(it)).join(""));

/** @param {string} base64 */
export const fromBase64 = (base64) => Uint8Array.from(atob(base64), (it) => it.charCodeAt(0));

/**
 * The text in some bytes; null if they are not UTF-8.
 * @param {Uint8Array} content
 * @param {boolean} [isCut] Whether they may end within a character.
 */
export function asText(content, isCut = false) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(content, { stream: isCut });
  } catch {
    return null;
  }
}

/** @param {number} byte */
const hex = (byte) => byte.toString(16).padStart(2, "0");

/** @param {number} byte */
const ascii = (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : null);

/**
 * Any bytes on one line.
 * @param {Uint8Array} content
 * @param {boolean} [isCut]
 */
export const asLine = (content, isCut = false) =>
  asText(content, isCut) ?? Array.from(content, (it) => ascii(it) ?? `\\x${hex(it)}`).join("");

/**
 * Text as it is, and the beginning of anything else as `xxd` shows it.
 * @param {Uint8Array} content
 * @param {boolean} [isCut]
 */
export function asPage(content, isCut = false) {
  const text = content.includes(0) ? null : asText(content, isCut);
  if (text !== null) return text;
  const lines = [];
  for (let at = 0; at < Math.min(content.length, 1024); at += 16) {
    const row = [...content.subarray(at, at + 16)];
    const letters = row.map((it) => ascii(it) ?? ".").join("");
    lines.push(`${at.toString(16).padStart(4, "0")}  ${row.map(hex).join(" ").padEnd(47)}  ${letters}`);
  }
  return lines.join("\n") + (content.length > 1024 ? "\n…" : "");
}
